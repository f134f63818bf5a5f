package operations_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/client"
	"skylark/codec/body"
	"skylark/reactor/mem"
)

// oneQuorum has only broker-a, and no static topic.
func oneQuorum(t *testing.T, test func(*staticModel)) {
	synctest.Test(t, func(t *testing.T) {
		network := mem.NewNetwork()
		dial := client.DialerFunc(func(ctx context.Context, _, addr string) (net.Conn, error) { return network.Dial(ctx, addr) })
		newFleet(t, network, dial)
		m := &staticModel{T: t, rnd: rand.New(rand.NewPCG(0, 1)), guided: StartGuidedOn(t, network, dial)}
		m.replicas[0] = m.guided.VirtualQuorum(network, fleetConf, 3000)
		m.c = &StaticCluster{A: m.replicas[0][0]}
		test(m)
	})
}

func TestStoppedBroadcasterIsOwedAQueueOnceAcrossFailovers(t *testing.T) {
	for _, recreated := range []bool{false, true} {
		t.Run(fmt.Sprint("recreated ", recreated), func(t *testing.T) {
			oneQuorum(t, func(m *staticModel) {
				c := m.c
				c.A.CreateTopic("T", 1, 6)
				Elapse(time.Minute)
				first := startPusher(m.T, c.A, "c", body.FromLastOffset).beat()
				first.Pulled(first.pullQueue(0, 0))
				first.Close()
				Elapse(10 * time.Second)
				if recreated {
					c.A.RemoveTopic("T")
				}
				c.A.CreateTopic("T", 2, 6)
				c.A.MustSend("T", 1, "", "first")
				m.failOver(0, func() {})
				c.A.MustSend("T", 1, "", "second")
				Elapse(3 * time.Minute)
				require.Empty(m, startPusher(m.T, c.A, "new", body.FromLastOffset).beat().read(nil))
				back := startPusher(m.T, c.A, "c", body.FromLastOffset).beat()
				require.Equal(m, firstAndSecond, back.read(nil))
				back.settle()
				Elapse(10 * time.Second)
				m.failOver(0, func() {})
				Elapse(3 * time.Minute)
				require.Empty(m, startPusher(m.T, c.A, "c", body.FromLastOffset).beat().read(nil), "it has begun since")
			})
		})
	}
}
