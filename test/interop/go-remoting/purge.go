package main

import (
	"os/exec"
	"slices"
	"strings"
	"time"
)

// purgeWith is the skylark program, if the broker can purge.
var purgeWith = env("PURGE_WITH", "")

func purge(s *scope) string {
	t, p := s.topic(1), s.producer()
	running := s.collect(s.id("GID"), t, all)
	send(p, t, "A", "first", 1)
	running.await(1, 60*time.Second)
	running.c.Suspend()
	send(p, t, "A", "early", 32) // for the pull that is under way
	send(p, t, "A", "purged", 1)
	out, err := exec.Command(purgeWith, "admin", "-n", strings.Join(namesrv, ";"), "topic", "purge", t, "--yes").
		CombinedOutput()
	check(err == nil, "%v: %s", err, out)
	running.c.Resume()
	send(p, t, "A", "new", 1)
	fresh := s.collect(s.id("GID"), t, all)
	for _, r := range []*received{running, fresh} {
		until(40*time.Second, "the new message", func() bool { return slices.Contains(r.set(), "new0") })
	}
	check(!slices.Contains(running.set(), "purged0") && fresh.size() == 1, "got %v and %v", running.set(), fresh.set())
	return "both go on"
}
