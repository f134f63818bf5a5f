package replication_test

import (
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/reactor/mem"
)

// The request is that of mqadmin resetOffsetByTime. The group has finished the lite topic a, holds the messages of b,
// and has not begun c.
func TestResetOfAParentReachesItsLiteTopicsAndLasts(t *testing.T) {
	const conf = "enableLmq=true\nenableMultiDispatch=true\nuseServerSideResetOffset=%t\n"
	changes := map[string]func(*testing.T, string) (*Instance, func() *Instance){
		"nothing": func(t *testing.T, conf string) (*Instance, func() *Instance) {
			b := VirtualBroker(t, PopConf+conf)
			return b, func() *Instance { return b }
		},
		"restart": func(t *testing.T, conf string) (*Instance, func() *Instance) {
			b := VirtualBroker(t, PopConf+conf)
			return b, b.Restart
		},
		"power cut": func(t *testing.T, conf string) (*Instance, func() *Instance) {
			b := VirtualBroker(t, PopConf+conf+"flushDiskType=SYNC_FLUSH\n")
			return b, func() *Instance { return b.PowerCut(1) }
		},
		"failover": func(t *testing.T, conf string) (*Instance, func() *Instance) {
			q := startVirtualQuorum(t, conf)
			return q.replicas[0], func() *Instance {
				q.network.SetHook(func(from, _ netip.AddrPort, _ int) mem.Fate { // only what was confirmed counts
					return mem.Fate{Lost: from.Port() == masterHAPort}
				})
				return q.failOver()
			}
		},
	}
	for name, start := range changes {
		for _, inBroker := range []bool{true, false} {
			t.Run(fmt.Sprint(name, "/", inBroker), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					b, change := start(t, fmt.Sprintf(conf, inBroker))
					b.LimitTopic("P", 1, "+message.type=LITE")
					Permitted(t, b.GroupAttribute("+lite.bind.topic", "P"))
					var between int64
					for _, n := range []string{"1", "2"} {
						between = time.Now().UnixMilli()
						for _, lite := range []string{"a", "b", "c"} {
							b.MustSend("P", 0, codec.PropLiteTopic+"\x01"+lite, lite+n)
						}
						Elapse(time.Second)
					}
					subscribeLite(b, "a")
					first := b.Do(popLite())
					for at := range codec.QueueOffset(2) {
						b.MustCall(codec.ReqAckMessage, &codec.AckMessageRequestHeader{ConsumerGroup: "g", Topic: "P",
							LiteTopic: "a", Offset: at,
							ExtraInfo: fmt.Sprintf("0 %s 3600000 999 0 broker-a 0 %d", first.Get("popTime"), at)}, nil)
					}
					subscribeLite(b, "a", "b")
					require.Equal(t, []string{"b1", "b2"}, Bodies(t, b.Do(popLite())))
					subscribeLite(b, "a", "b", "c")

					Permitted(t, b.ResetOffset(func(h *codec.ResetOffsetRequestHeader) {
						h.Topic, h.Group, h.Timestamp = "P", "g", between
					}))
					if next := change(); next != b {
						b = next
						Elapse(time.Second)
						subscribeLite(b, "a", "b", "c")
					}
					require.ElementsMatch(t, []string{"a2", "b2", "c2"}, Bodies(t, b.Do(popLite())))
				})
			})
		}
	}
}

func subscribeLite(b *Instance, names ...string) {
	list := []*body.LiteSubscription{{Action: body.LiteCompleteAdd, ClientID: "c", Group: "g", Topic: "P", LiteTopicSet: names}}
	Permitted(b.T, b.CallJSON(codec.ReqLiteSubscriptionCtl, nil, &body.LiteSubscriptionCtlRequestBody{SubscriptionSet: list}))
}

func popLite() *codec.Command {
	return Request(codec.ReqPopLiteMessage, &codec.PopLiteMessageRequestHeader{ClientID: "c", ConsumerGroup: "g", Topic: "P",
		MaxMsgNum: 10, InvisibleTime: time.Hour.Milliseconds(), PollTime: 2000}, nil)
}
