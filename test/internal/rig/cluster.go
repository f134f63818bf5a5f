package rig

import (
	"cmp"
	"context"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/testkit/freeport"
	"skylark/internal/testkit/launch"
)

// Cluster runs servers until its test ends, and shows the ends of their logs if the test has failed.
type Cluster struct {
	testing.TB
	Client     *client.Client
	Namesrv    string        // for its servers and tools; by default the first name server that is started
	Timeout    time.Duration // of Await and AwaitAdmin
	AskTimeout time.Duration // of Replicas
	AdminFlags string
	Secrets    string // a pattern that skylark admin must never print
}

// New returns a cluster without servers.
func New(t testing.TB, o client.Options) *Cluster {
	c := &Cluster{TB: t, Client: client.New(o), Timeout: 2 * time.Minute, AskTimeout: 5 * time.Second}
	t.Cleanup(func() { assert.NoError(t, c.Client.Close()) })
	return c
}

// Start starts a server and waits until it listens.
func (c *Cluster) Start(s Server) *Server {
	c.Helper()
	require.NoError(c, c.Spawn(&s))
	require.NoError(c, s.AwaitPort(c.Context(), s.Addr()))
	return &s
}

// Spawn starts a server, or starts it again, and waits no longer than Server.Launch. By default the server gets a new
// directory and a free port. Brokers may be spawned concurrently.
func (c *Cluster) Spawn(s *Server) (err error) {
	if s.Dir == "" {
		s.Dir = c.TempDir()
	}
	if s.Port == 0 {
		s.Port = FreePort(c, -2, 1)
	}
	if s.Binary == "" && !s.isJava() {
		s.Binary = Binary(c)
	}
	if s.Role == "namesrv" && c.Namesrv == "" {
		c.Namesrv = s.Addr()
	}
	s.Namesrv = cmp.Or(s.Namesrv, c.Namesrv)
	if s.Process, err = s.Launch(c.Context()); err == nil {
		killAtEnd(c, s.Role+" at "+s.Addr(), s.Process)
	}
	return err
}

// Await waits until done returns true.
func (c *Cluster) Await(what string, done func() bool) {
	c.Helper()
	require.Eventually(c, done, c.Timeout, 50*time.Millisecond, what)
}

// AwaitWithin fails the test unless Poll succeeds.
func (c *Cluster) AwaitWithin(limit time.Duration, what string, done func() bool) {
	c.Helper()
	require.NoError(c, Poll(limit, done), what)
}

// Poll calls done every 20 ms until it returns true, or limit has passed. Unlike Await, it does so in the caller's
// goroutine, so done may itself wait or fail the test.
func Poll(limit time.Duration, done func() bool) error {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for deadline := time.Now().Add(limit); !done(); <-tick.C {
		if time.Now().After(deadline) {
			return fmt.Errorf("it took too long: %v", limit)
		}
	}
	return nil
}

// Replicas returns what a controller knows of a broker group, or nil if it does not tell.
func (c *Cluster) Replicas(controller, brokerName string) *body.ReplicasInfo {
	ctx, cancel := context.WithTimeout(context.Background(), c.AskTimeout) // a load may still ask during the cleanup
	defer cancel()
	req := codec.NewRequest(codec.ReqControllerGetSyncStateData)
	req.Body = []byte(`["` + brokerName + `"]`)
	var all body.BrokerReplicasInfo
	if answer, err := c.Client.Do(ctx, controller, req); err == nil {
		require.NoError(c, body.Decode(answer.Body, &all))
	}
	return all.ReplicasInfoTable[brokerName]
}

// AwaitInSync waits until a broker group has a master and n replicas in sync, and returns the master's address.
func (c *Cluster) AwaitInSync(controller, brokerName string, n int) string {
	var info *body.ReplicasInfo
	c.Await("the replicas are in sync", func() bool {
		info = c.Replicas(controller, brokerName)
		return info != nil && info.MasterAddress != "" && len(info.InSyncReplicas) == n
	})
	return info.MasterAddress
}

// TryAdmin runs a command line of skylark admin and returns its output.
func (c *Cluster) TryAdmin(line string) (string, error) {
	args := strings.Fields("admin -n " + c.Namesrv + " " + c.AdminFlags + " " + line)
	out, err := exec.CommandContext(c.Context(), Binary(c), args...).CombinedOutput()
	if c.Secrets != "" {
		assert.NotRegexp(c, c.Secrets, string(out))
	}
	return string(out), err
}

// Admin is TryAdmin for a command that must succeed.
func (c *Cluster) Admin(line string) string {
	c.Helper()
	out, err := c.TryAdmin(line)
	require.NoError(c, err, "%s\n%s", line, out)
	return out
}

// AwaitAdmin repeats a command until its output matches.
func (c *Cluster) AwaitAdmin(line, pattern string) {
	c.Helper()
	require.EventuallyWithT(c, func(t *assert.CollectT) {
		out, _ := c.TryAdmin(line)
		require.Regexp(t, pattern, out)
	}, c.Timeout, 200*time.Millisecond, line)
}

// FreePort returns a port that is free, as are those at the given distances from it.
func FreePort(t testing.TB, beside ...int) int {
	port, err := freeport.Find(beside...)
	require.NoError(t, err)
	return port
}

// Keep runs any command until the test ends, with its output in the file log.
func Keep(t testing.TB, log string, cmd *exec.Cmd) *launch.Process {
	p, err := launch.Command(log, cmd)
	require.NoError(t, err)
	killAtEnd(t, log, p)
	return p
}

// Serve runs any program until the test ends, and waits until it listens on a local port.
func Serve(t testing.TB, port int, program string, args ...string) *launch.Process {
	p := Keep(t, t.TempDir()+"/log", exec.Command(program, args...))
	require.NoError(t, p.AwaitPort(t.Context(), Local(port)))
	return p
}

func killAtEnd(t testing.TB, name string, p *launch.Process) {
	t.Cleanup(func() {
		if assert.NoError(t, p.Kill()); t.Failed() {
			t.Logf("%s:\n%s", name, p.Tail())
		}
	})
}
