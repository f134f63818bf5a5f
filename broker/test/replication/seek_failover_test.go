package replication_test

import (
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/reactor/mem"
)

func TestFailoverKeepsACommitToBeforeThePops(t *testing.T) {
	for _, name := range []string{"none, by a tool", "queue, by a tool", "key, by a tool", "key, by a member",
		"key, by a tool in a static topic"} {
		scope, sender, _ := strings.Cut(name, ", by a ")
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := startVirtualQuorum(t, "")
				b, take := q.replicas[0], func(b *Instance) []Popped { return b.PopN("T", 32, time.Hour) }
				if b.CreateTopic("T", 1, 6); scope != "none" {
					b.SetOrderScope(scope)
					take = func(b *Instance) []Popped { return b.PopOrdered("", 32) }
				}
				if strings.HasSuffix(sender, "static topic") {
					Permitted(t, b.Do(StaticRequest(t, "T", 1, 1, func(h *codec.CreateTopicRequestHeader, d *body.TopicQueueMappingDetail) {
						h.ReadQueueNums, h.WriteQueueNums, d.HostedQueues[0][0].QueueID = 2, 2, 1
					})))
				}
				b.SendKeyed("a:0", "b:1", "c:2")
				Elapse(time.Second)
				for _, m := range take(b) {
					b.MustAck(m)
				}
				if sender == "member" {
					b.Beat("puller", Consumer(t, "g", 1, "T *"))
				}
				b.Commit("g", "T", 0, 1)
				q.network.SetHook(func(from, _ netip.AddrPort, _ int) mem.Fate { // only what was confirmed counts
					return mem.Fate{Lost: from.Port() == masterHAPort}
				})
				b = q.failOver()
				Elapse(time.Second)
				require.Equal(t, []string{"1", "2"}, PopTexts(take(b)))
			})
		})
	}
}
