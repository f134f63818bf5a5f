//go:build interop && linux

package failover

import (
	"context"
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/grpcclient"
	"skylark/test/internal/rig"
)

const (
	grpcPort  = 8081
	grpcBatch = 32
	// invisible is longer than callPatience, so an ack that succeeds has come in time.
	invisible = 5 * time.Second
	// markerPrefix begins the key of a message whose first delivery is not acknowledged.
	markerPrefix = "marker-"
)

// grpcLoad is a simple consumer behind a proxy in cluster mode. The proxy runs on the node of the clients.
type grpcLoad struct {
	c       *cluster
	r       *record
	client  *grpcclient.Client
	markers int
}

// startGRPCLoad begins to consume. It all ends with the test.
func startGRPCLoad(t *testing.T, c *cluster, r *record) *grpcLoad {
	t.Helper()
	for q := range int32(queues) { // a group without progress may begin at the end
		require.NoError(t, c.client.CommitOffset(c.ctx, c.master().addr(), grpcGroup, topic, q, 0))
	}
	o := grpcclient.Options{Addr: startProxy(t, c), Topic: topic, Group: grpcGroup, Timeout: callPatience}
	if c.shape.secure {
		o.TLS, o.Credentials = &tls.Config{InsecureSkipVerify: true}, application
	}
	client, err := grpcclient.New(o)
	require.NoError(t, err)
	g := &grpcLoad{c: c, r: r, client: client}
	ctx, cancel := context.WithCancel(c.ctx)
	var wg sync.WaitGroup
	t.Cleanup(func() {
		cancel()
		wg.Wait()
		client.Close()
	})
	_, err = client.Announce(ctx)
	require.NoError(t, err)
	wg.Go(func() { g.consume(ctx) })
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
	args := []string{"proxy"}
	for key, value := range s.props {
		args = append(args, key+"="+value)
	}
	var p *rig.Process
	c.net.inside(t, c.load, func() (err error) {
		p, err = rig.Start(filepath.Join(c.dir, "proxy.log"), os.Getenv(envBinary), args...)
		return err
	})
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("proxy:\n%s", p.Tail())
		}
		_ = p.Kill()
	})
	addr := c.load.addr(grpcPort)
	require.NoError(t, p.AwaitPort(addr))
	return addr
}

// consume receives again only when all acks are answered, so the record has both in their true order.
func (g *grpcLoad) consume(ctx context.Context) {
	for wait(ctx, retryPause) {
		got, err := g.client.Receive(ctx, brokerName, grpcBatch, invisible)
		if err != nil {
			continue
		}
		var acks []func()
		for _, m := range got {
			key := keyOf(m.Body)
			if g.r.receive(key) == 1 && strings.HasPrefix(key, markerPrefix) {
				continue
			}
			acks = append(acks, func() {
				if g.client.Ack(ctx, m) == nil {
					g.r.settle(key)
				}
			})
		}
		var wg sync.WaitGroup
		for _, ack := range acks {
			wg.Go(ack)
		}
		wg.Wait()
	}
}

// awaitReturns waits until a message that is sent now has come twice. By then the messages are due whose acks
// the group has lost.
func (g *grpcLoad) awaitReturns(l *load) {
	g.markers++
	key := fmt.Sprint(markerPrefix, g.markers)
	g.c.eventually(catchUp, "a marker is sent", func() bool { return l.send(key, 0, []byte(key+" ")) })
	g.c.eventually(catchUp, "the marker comes again", func() bool { return g.r.timesReceived(key) > 1 })
}
