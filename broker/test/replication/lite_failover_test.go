package replication_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/testkit/grpcclient"
	"skylark/internal/testkit/short"
	"skylark/internal/testkit/testconf"
	"skylark/proxy"
	"skylark/reactor/engines"
	"skylark/reactor/mem"
)

const liteConf = "enableLmq=true\nenableMultiDispatch=true\n"

func createLite(b *Instance) {
	b.LimitTopic("P", 1, "+message.type=LITE")
	Permitted(b.T, b.GroupAttribute("+lite.bind.topic", "P"))
}

func sendLite(b *Instance, names ...string) {
	for _, name := range names {
		b.MustSend("P", 0, codec.PropLiteTopic+"\x01"+name, name)
	}
}

// handOver returns the new master, which is replica i.
func (q *virtualQuorum) handOver(t *testing.T, i int) *Instance {
	_, err := q.HandOver(int64(i + 1))
	require.NoError(t, err)
	q.InSync(q.replicas[i], 3)
	return q.replicas[i]
}

// masterChanges start a master. Their second result replaces it.
var masterChanges = map[string]func(*testing.T) (*Instance, func() *Instance){
	"failover": func(t *testing.T) (*Instance, func() *Instance) {
		q := startVirtualQuorum(t, liteConf)
		return q.replicas[0], func() *Instance {
			q.network.SetHook(func(from, _ netip.AddrPort, _ int) mem.Fate { // only what was confirmed counts
				return mem.Fate{Lost: from.Port() == masterHAPort}
			})
			return q.failOver()
		}
	},
	"handover": func(t *testing.T) (*Instance, func() *Instance) {
		q := startVirtualQuorum(t, liteConf)
		return q.replicas[0], func() *Instance { return q.handOver(t, 1) }
	},
	"two handovers": func(t *testing.T) (*Instance, func() *Instance) {
		q := startVirtualQuorum(t, liteConf)
		return q.replicas[0], func() *Instance {
			q.handOver(t, 1)
			Elapse(2 * time.Second)
			return q.handOver(t, 0)
		}
	},
	"restart": func(t *testing.T) (*Instance, func() *Instance) {
		b := VirtualBroker(t, PopConf+liteConf+"serverChannelMaxIdleTimeSeconds=1000000\n")
		return b, b.Restart
	},
}

// Clients repeat their subscriptions only every 30 s.
func TestLiteSubscriptionsOutlastTheirMaster(t *testing.T) {
	for name, start := range masterChanges {
		for _, wildcard := range short.Turn(short.Round(name, masterChanges), false, true) {
			t.Run(fmt.Sprint(name, "/", wildcard), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					b, change := start(t)
					createLite(b)
					want := []string{"before", "after"}
					if wildcard {
						Permitted(t, b.GroupAttribute("+lite.sub.wildcard", "true"))
						want = append(want, "left")
					}
					sendLite(b, "before", "left")
					for range 20 { // much longer than a subscription lasts
						subscribeLite(b, "before", "left")
						Elapse(30 * time.Second)
					}
					subscribeLite(b, "before", "after")
					b = change()
					Elapse(2 * time.Second)
					sendLite(b, "after")
					Elapse(time.Second)
					require.ElementsMatch(t, want, Bodies(t, b.Do(popLite())))
				})
			})
		}
	}
}

func TestInheritedLiteSubscriptionsWakePopsAndExpire(t *testing.T) {
	for name, start := range masterChanges {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, change := start(t)
				createLite(b)
				subscribeLite(b, "a", "b")
				Elapse(170 * time.Second)
				b = change()
				Elapse(170 * time.Second)
				waiting := b.Dial().Begin(popLite())
				Elapse(time.Second)
				sendLite(b, "a")
				require.Equal(t, []string{"a"}, Bodies(t, Await(t, waiting)))
				Elapse(5 * time.Minute)
				sendLite(b, "b")
				require.Empty(t, Bodies(t, b.Do(popLite())))
			})
		})
	}
}

// The client may have changed them in the meantime.
func TestOutdatedLiteSubscriptionsDoNotReturnAtAStart(t *testing.T) {
	for name, change := range map[string]func(*Instance) *Instance{
		"long stop": func(b *Instance) *Instance {
			b.HangUpAndStop()
			Elapse(181 * time.Second)
			return Start(b.T, b.Setup)
		},
		"kill after a restart": func(b *Instance) *Instance {
			b = b.Restart()
			subscribeLite(b)
			return b.Kill()
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := VirtualBroker(t, PopConf+liteConf)
				createLite(b)
				subscribeLite(b, "a")
				b = change(b)
				sendLite(b, "a")
				require.Empty(t, Bodies(t, b.Do(popLite())))
			})
		})
	}
}

func TestLiteSubscriptionThatAFailoverWouldUndoIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := startVirtualQuorum(t, liteConf)
		createLite(q.replicas[0])
		Elapse(time.Second)
		q.network.SetHook(func(from, _ netip.AddrPort, _ int) mem.Fate { return mem.Fate{Lost: from.Port() == masterHAPort} })
		content := &body.LiteSubscriptionCtlRequestBody{SubscriptionSet: []*body.LiteSubscription{
			{Action: body.LitePartialAdd, ClientID: "c", Group: "g", Topic: "P", LiteTopicSet: []string{"a"}}}}
		for _, b := range slices.Backward(q.replicas) {
			require.Equal(t, codec.RespSystemError, b.CallJSON(codec.ReqLiteSubscriptionCtl, nil, content).Code)
		}
	})
}

// The consumer comes to a proxy that has never seen it, as when its own has failed with the master.
func TestGRPCLiteConsumerGoesOnAfterAFailover(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"local", "cluster"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			g, names := StartGuided(t), "namesrvAddr="+StartNameServer(t)+"\n"
			start := func() *Instance {
				b := Start(t, WithGRPC(t, Setup{Namesrv: g.Dialer, Prepare: func(b *Broker) { b.Options.ListenHA = "127.0.0.1:0" },
					Conf: names + liteConf + ACLConf + "allAckInSyncStateSet=true\nenableControllerMode=true\ncontrollerAddr=" +
						OnlyController + "\n"}))
				b.Eventually(func() bool { return !b.Self.Isolated.Load() })
				return b
			}
			p := &ReplicaPair{Guided: g, Master: start(), Slave: start()}
			p.AwaitLink()
			p.AwaitState()
			createLite(p.Master)
			p.Master.AddUser("reader", "Topic:P Sub", "Group:g Sub")
			p.Master.AddUser("other", "Topic:T Sub", "Group:g Sub")
			connect := func(b *Instance, user string) *grpcclient.Client {
				o := grpcclient.Options{Addr: b.GRPCAddr().String(), Topic: "P", Group: "g", ClientID: "c", Timeout: time.Minute,
					Credentials: Credentials(user)}
				if mode == "cluster" {
					b.Registrar.RegisterAll()
					o.Addr = startProxy(t, names+ACLConf)
				}
				c, err := grpcclient.New(o)
				require.NoError(t, err)
				t.Cleanup(c.Close)
				return c
			}
			c := connect(p.Master, "reader")
			require.NoError(t, grpcclient.Check(c.API.SyncLiteSubscription(c.Context(t.Context()), &v2.SyncLiteSubscriptionRequest{
				Action: v2.LiteSubscriptionAction_PARTIAL_ADD, Topic: &v2.Resource{Name: "P"}, Group: &v2.Resource{Name: "g"},
				LiteTopicSet: []string{"a"}})))
			p.FailOver()
			sendLite(p.Slave, "b", "a")
			_, err := connect(p.Slave, "other").Receive(t.Context(), "broker-a", 32, time.Hour)
			require.ErrorContains(t, err, "UNAUTHORIZED")
			got, err := connect(p.Slave, "reader").Receive(t.Context(), "broker-a", 32, time.Hour)
			require.NoError(t, err)
			require.Len(t, got, 1)
			require.Equal(t, "a", string(got[0].Body))
		})
	}
}

// startProxy returns the gRPC address of a proxy in cluster mode.
func startProxy(t *testing.T, conf string) string {
	quiet := slog.New(slog.DiscardHandler)
	p, err := proxy.Start(proxy.Options{NewEngine: engines.ByName("epoll", quiet), Log: quiet,
		Config: testconf.Load(t, config.NewProxySet(), conf+"bindAddress=127.0.0.1\ngrpcServerPort=0\nremotingListenPort=0\n")})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, p.Close(context.Background())) })
	return p.GRPCAddr()
}
