package ops

import (
	"context"
	"maps"
	"slices"
	"strings"

	"skylark/codec"
	"skylark/internal/shared/insight"
)

// memberChecks has the answers of the brokers that can check a group's members.
type memberChecks struct {
	answers []Answer[insight.MemberCheck]
	// complete says that these are all brokers that answer.
	complete bool
}

// checkMembers asks in a session of its own and ignores errors, which the other requests of a diagnosis report.
func (s *Session) checkMembers(ctx context.Context, group string) (c memberChecks) {
	readers, _ := s.Readers(ctx) // they have been looked up
	probe, h := s.fork(), &insight.GroupHeader{Group: group, Members: new(true)}
	s.mu.Lock()
	probe.down = maps.Clone(s.down)
	s.mu.Unlock()
	all, _ := Gather(ctx, probe, Only(readers...), func(b Broker) (insight.MemberCheck, error) {
		check, err := decodeInsight[insight.MemberCheck](probe.Call(ctx, b, Request(codec.ReqInspectGroup, h)))
		if insight.IsUnsupported(err) {
			err = nil
		}
		return check, err
	})
	asked := len(all)
	c.answers = slices.DeleteFunc(all, func(a Answer[insight.MemberCheck]) bool { return !a.Value.Checked })
	c.complete = asked > 0 && len(c.answers) == asked
	return c
}

// confirmSharedIDs replaces the ids that have several connections with those that have several consumers.
func (g *Group) confirmSharedIDs(c memberChecks) {
	if g.idsConfirmed = c.complete; c.complete {
		g.sharedIDs = map[string][]string{}
		for _, a := range c.answers {
			maps.Copy(g.sharedIDs, a.Value.SharedIDs)
		}
	}
}

// addSharedIDs leaves out groups that pop: they divide no queues, and a gRPC client is a member once for each proxy.
func (d *Diagnosis) addSharedIDs(before, after *Group) {
	if !slices.ContainsFunc(after.Queues, func(q Progress) bool { return q.Owner != "" && !q.Popped }) {
		return
	}
	for _, id := range sortedKeys(after.sharedIDs) {
		if before.sharedIDs[id] == nil {
			continue
		}
		f := d.add(SharedClientID, nil, "{0} is connected from {1}", id, strings.Join(after.sharedIDs[id], ", "))
		if !after.idsConfirmed {
			f.Advice = "They consume the same queues. Give each process its own instanceName. " +
				"A single client that has just moved to another proxy looks the same, and needs no change."
		}
	}
}
