//go:build interop && linux

package failover

import (
	"fmt"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/testkit/javaoracle"
	"skylark/test/internal/rig"
)

const (
	grpcPort = 8081
	// invisible is longer than callTimeout, so an ack that succeeds has come in time.
	invisible = 5 * time.Second
	// markerPrefix begins the key of a message whose first delivery is not acknowledged.
	markerPrefix = "marker-"
)

// grpcLoad is a simple consumer of the Java SDK behind a proxy in cluster mode. Both run on the node of the clients.
type grpcLoad struct {
	c       *cluster
	r       *record
	started atomic.Bool
	markers int
}

// startGRPCLoad begins to consume. It all ends with the test.
func startGRPCLoad(t *testing.T, c *cluster, r *record) *grpcLoad {
	t.Helper()
	for q := range int32(queues) { // a group without progress may begin at the end
		require.NoError(t, c.Client.CommitOffset(c.ctx, c.master().addr(), grpcGroup, topic, q, 0))
	}
	g := &grpcLoad{c: c, r: r}
	work, err := rig.FindWorkDir()
	require.NoError(t, err)
	lib, err := javaoracle.SDKJars(c.ctx, work)
	require.NoError(t, err)
	startJVM(t, c, lib, "Receive", g.line, startProxy(t, c), topic, grpcGroup, fmt.Sprint(callTimeout.Milliseconds()),
		fmt.Sprint(invisible.Milliseconds()), markerPrefix)
	c.AwaitWithin(readyTimeout, "the gRPC consumer starts", g.started.Load)
	return g
}

// startProxy returns the proxy's address once it listens.
func startProxy(t *testing.T, c *cluster) string {
	s := &server{role: "proxy", props: map[string]string{"namesrvAddr": c.namesrv.addr(),
		"grpcServerPort":               fmt.Sprint(grpcPort),
		"minInvisibleTimeMillsForRecv": fmt.Sprint(invisible.Milliseconds())}}
	if c.shape.secure {
		c.secure(s)
	}
	s.c, s.name, s.node, s.port, s.dir, s.binary = c, "proxy", c.load, grpcPort, c.dir, os.Getenv(envBinary)
	require.NoError(t, s.start())
	t.Cleanup(func() { c.end([]*server{s}) })
	require.NoError(t, s.p.AwaitPort(t.Context(), s.addr()))
	return s.addr()
}

// line takes in one line of Receive.java.
func (g *grpcLoad) line(w []string) error {
	switch {
	case w[0] == "started":
		g.started.Store(true)
	case w[0] == "R" && len(w) == 2:
		g.r.receive(w[1])
	case w[0] == "A" && len(w) == 2:
		g.r.settle(w[1])
	}
	return nil
}

// awaitReturns waits until a message that is sent now has come twice. By then the messages are due whose acks
// the group has lost.
func (g *grpcLoad) awaitReturns(l *load) {
	g.markers++
	key := fmt.Sprint(markerPrefix, g.markers)
	g.c.AwaitWithin(catchUp, "a marker is sent", func() bool { return l.send(key, 0, []byte(key+" ")) })
	g.c.AwaitWithin(catchUp, "the marker comes again", func() bool { return g.r.timesReceived(key) > 1 })
}
