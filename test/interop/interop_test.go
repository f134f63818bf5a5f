//go:build interop

package interop

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/testkit/launch"
)

var (
	flagNamesrv = flag.String("namesrv", os.Getenv("NAMESRV"), "name server of a running system")
	flagTarget  = flag.String("target", cmp.Or(os.Getenv("INTEROP_TARGET"), "skylark"), "skylark or java")
	flagClients = flag.String("clients", os.Getenv("INTEROP_CLIENTS"), "clients, with commas between")
	flagOnly    = flag.String("only", os.Getenv("INTEROP_ONLY"), "regular expression of scenarios")
	flagSet     = flag.String("set", cmp.Or(os.Getenv("INTEROP_SET"), "core"), "short, core or all")
	flagLanes   = flag.Int("lanes", 5, "scenarios of a client that run at a time")
	flagPort    = flag.Int("port", 0, "name server port of a started system, the broker's is 11 above; 0: free ones")
	flagLimit   = flag.Duration("limit", 15*time.Minute, "time for one client")
)

// TestInterop runs every chosen client, one after the other, against one system. No other test runs beside it: a client
// that starts on a starved machine gives up after the 3 s that it waits for the name server.
func TestInterop(t *testing.T) {
	set := *flagSet
	require.Contains(t, scenarioSets, set, "-set")
	w := newWork(t)
	chosen := chooseClients(t, set)
	programs := map[string][]string{}
	for _, c := range chosen {
		programs[c.name] = w.build(t, c)
	}
	var failures []string
	t.Cleanup(func() { fmt.Println(strings.Join(failures, "\n")) }) // again, for a reader who gets only the end of the output
	sys := startSystem(t, w)
	total := tally{}
	for _, c := range chosen {
		t.Run(c.name, func(t *testing.T) {
			r := runClient(t, w, sys, c, programs[c.name], onlyOf(set, c))
			failures = append(failures, r.failures...)
			r.report(t, c.name, total)
		})
	}
	fmt.Printf("%d passed, %d failed, %d known failures\n", total["PASS"], total["FAIL"], total["KNOWN"])
	t.Run("shutdown", func(t *testing.T) { require.NoError(t, sys.stop()) })
}

// tally counts results by status.
type tally map[string]int

func chooseClients(t *testing.T, set string) []client {
	if *flagClients == "" {
		out := func(c client) bool { return !slices.Contains(c.sets, set) }
		return slices.DeleteFunc(slices.Clone(clients), out)
	}
	var chosen []client
	for _, name := range strings.Split(*flagClients, ",") {
		i := slices.IndexFunc(clients, func(c client) bool { return c.name == name })
		require.GreaterOrEqual(t, i, 0, "-clients: there is no %q", name)
		chosen = append(chosen, clients[i])
	}
	return chosen
}

// results is what a client printed.
type results struct {
	planned  []string
	status   map[string]string // scenario → PASS or FAIL
	detail   map[string]string
	failures []string // the lines that say FAIL
	err      error    // of the process
}

// runClient starts the program and reads its lines until it ends or its time is over.
func runClient(t *testing.T, w *work, sys *system, c client, program []string, only string, env ...string) *results {
	ctx, cancel := context.WithTimeout(t.Context(), *flagLimit)
	defer cancel()
	go func() { // a client would go on asking a system that is gone
		select {
		case <-sys.done:
			cancel()
		case <-ctx.Done():
		}
	}()
	cmd := exec.CommandContext(ctx, program[0], program[1:]...)
	cmd.Dir = w.tmp // some mqadmin commands write files where they run
	cmd.WaitDelay = 5 * time.Second
	cmd.Env = append(os.Environ(), "CLIENT="+c.name, "NAMESRV="+sys.Namesrv, "BROKER="+sys.broker,
		"BROKER_NAME="+sys.brokerName, "CLUSTER="+sys.cluster, "RUN_ID="+w.nextRun(), "ONLY="+only,
		"LANES="+strconv.Itoa(*flagLanes), "TMP="+w.tmp, "HOME="+w.home)
	cmd.Env = append(cmd.Env, env...)
	errFile, err := os.Create(filepath.Join(w.logs, c.name+".err"))
	require.NoError(t, err)
	defer errFile.Close()
	cmd.Stderr = errFile
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	r := &results{status: map[string]string{}, detail: map[string]string{}}
	lines := bufio.NewScanner(out)
	lines.Buffer(nil, 1<<20)
	for lines.Scan() {
		r.take(lines.Text(), c.name)
	}
	if r.err = cmd.Wait(); r.err != nil {
		r.err = fmt.Errorf("%w: %s", r.err, launch.Tail(errFile.Name()))
	}
	if err := sys.ended(); err != nil {
		r.err = errors.Join(err, r.err)
	}
	return r
}

func onlyOf(set string, c client) string {
	if *flagOnly != "" {
		return *flagOnly
	}
	if only := c.only[set]; only != "" {
		return only
	}
	if strings.HasSuffix(c.name, "-binary") {
		return fmt.Sprintf("(?!%s)(%s)", popScenarios, scenarioSets[set])
	}
	return scenarioSets[set]
}

var resultLine = regexp.MustCompile(`^(PLAN|PASS|FAIL) (\S+) (\S+) ?(.*)$`)

func (r *results) take(line, clientName string) {
	m := resultLine.FindStringSubmatch(line)
	if m == nil || m[2] != clientName {
		if strings.Contains(line, "_test.go:") { // the failure of a client that is a Go test
			fmt.Println(line)
		}
		return
	}
	status, name, detail := m[1], m[3], m[4]
	if status == "PLAN" {
		r.planned = append(r.planned, name)
		return
	}
	r.status[name], r.detail[name] = status, detail
	if status == "FAIL" {
		r.failures = append(r.failures, line)
	}
	if !slices.Contains(r.planned, name) {
		r.planned = append(r.planned, name)
	}
	fmt.Println(line)
}

// report makes a subtest of each scenario.
func (r *results) report(t *testing.T, clientName string, total tally) {
	if len(r.planned) == 0 {
		t.Errorf("no scenario was planned")
	}
	for _, name := range r.planned {
		status := r.status[name]
		why := knownFailure(clientName, name)
		switch {
		case status == "PASS":
			total["PASS"]++
		case why != "":
			total["KNOWN"]++
		default:
			total["FAIL"]++
		}
		t.Run(name, func(t *testing.T) {
			switch {
			case status == "PASS":
			case why != "":
				t.Skipf("known: %s (%s)", why, r.detail[name])
			case status == "FAIL":
				t.Error(r.detail[name])
			default:
				t.Error("no result")
			}
		})
	}
	if r.err != nil {
		t.Errorf("the client ended with %v", r.err)
	}
}
