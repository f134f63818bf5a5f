package operations_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/liveness"
	"skylark/internal/vfs"
	"skylark/reactor/mem"
)

// In these tests, consumers reach a new master before it has learned which other brokers are down.

var sentMeanwhile = []string{"m0", "m1", "m2"}

// restartUninformed has broker-b register, but get no list of brokers.
func (f *fleet) restartUninformed(meanwhile func()) {
	f.b.HangUpAndStop()
	meanwhile()
	Elapse(time.Second)
	f.startOnCable(codec.ReqGetBrokerClusterInfo)
}

func TestConsumerOfABrokerThatIsDownMissesNothingBeforeANameServerAnswers(t *testing.T) {
	for name, play := range map[string]func(f *fleet, begin func()){
		"the outage is older than the restart": func(f *fleet, begin func()) {
			absences["restart"](f, begin)
			Elapse(time.Second)
			f.b.SendN("T", 0, 3)
			f.b.SendN("T", 1, 3)
			Elapse(5 * time.Minute)
			f.restartUninformed(func() {})
		},
		"the restart is its first event": func(f *fleet, begin func()) {
			f.restartUninformed(begin)
			f.b.SendN("T", 0, 3)
			f.b.SendN("T", 1, 3)
			Elapse(time.Second)
		},
		"it restarts twice": func(f *fleet, begin func()) {
			f.restartUninformed(begin)
			f.b.SendN("T", 0, 3)
			f.b.SendN("T", 1, 3)
			Elapse(3 * time.Minute)
			f.restartUninformed(func() {})
		},
	} {
		t.Run(name+", groups", func(t *testing.T) {
			withOldTopic(t, func(f *fleet) {
				play(f, func() { f.beginOnA("pulls", "pops"); f.a.HangUpAndStop() })
				requireAllSinceTheOutage(f)
			})
		})
		for _, kind := range bothKinds {
			t.Run(fmt.Sprint(name, ", ", kind), func(t *testing.T) {
				withOldTopic(t, func(f *fleet) {
					play(f, func() { f.runOnA(kind); f.a.HangUpAndStop() })
					require.Equal(f, sentMeanwhile, restarted{"c", kind, noOffset}.read(f, f.b))
				})
			})
		}
	}
}

// deafConn loses the requests for the list of brokers while deaf is set.
type deafConn struct {
	net.Conn
	deaf *atomic.Bool
}

func (c deafConn) Write(p []byte) (int, error) {
	if c.deaf.Load() {
		return cableConn{c.Conn, fmt.Sprintf(`"code":%d,`, codec.ReqGetBrokerClusterInfo)}.Write(p)
	}
	return c.Conn.Write(p)
}

func TestElectedMasterTakesThePrecautionBeforeANameServerAnswers(t *testing.T) {
	for _, down := range []bool{false, true} {
		t.Run(fmt.Sprint("down=", down), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network, deaf := mem.NewNetwork(), new(atomic.Bool)
				dial := client.DialerFunc(func(ctx context.Context, _, addr string) (net.Conn, error) {
					conn, err := network.Dial(ctx, addr)
					if err == nil && addr == fleetNamesrv {
						conn = deafConn{conn, deaf}
					}
					return conn, err
				})
				f := newFleet(t, network, dial)
				m := &staticModel{T: t, rnd: rand.New(rand.NewPCG(0, 1)), guided: StartGuidedOn(t, network, dial)}
				m.replicas[0] = m.guided.VirtualQuorum(network, fleetConf, 3000)
				m.c = &StaticCluster{A: m.replicas[0][0]}
				f.a = Start(t, Setup{Virtual: true, Network: network, FS: vfs.NewMem(), Namesrv: dial,
					Conf: fleetConf + "brokerName=broker-c\n"})
				f.a.CreateTopic("T", 1, 6)
				Elapse(time.Minute)
				var want []string
				if down {
					want = sentMeanwhile
					f.a.HangUpAndStop()
					Elapse(time.Second)
				}
				m.c.A.CreateTopic("T", 2, 6)
				m.c.A.SendN("T", 1, 3)
				Elapse(3 * time.Minute)
				deaf.Store(true)
				m.failOver(0, func() {})
				require.Equal(t, want, restarted{"c", body.ConsumePassively, noOffset}.read(f, m.c.A))
			})
		})
	}
}

func TestRestartInAHealthyClusterLeadsNoBroadcasterBack(t *testing.T) {
	for name, before := range map[string]func(*fleet){
		"without an outage": func(*fleet) {},
		"after an outage":   func(f *fleet) { absences["restart"](f, f.a.HangUpAndStop); f.a = Start(f, f.a.Setup) },
		"after a removal":   func(f *fleet) { absences["restart"](f, f.a.HangUpAndStop); f.giveUpA() },
	} {
		for _, kind := range bothKinds {
			t.Run(fmt.Sprint(name, ", ", kind), func(t *testing.T) {
				twoBrokers(t, "", func(f *fleet) {
					f.b.CreateTopic("T", 2, 6)
					before(f)
					f.b.SendN("T", 1, 3)
					Elapse(3 * time.Minute)
					f.restartUninformed(func() {})
					Elapse(time.Second)
					require.Empty(f, restarted{"new", kind, noOffset}.read(f, f.b))
				})
			})
		}
	}
}

func TestBroadcasterOfABrokerThatIsStillDownMissesNothingThroughAFormerMaster(t *testing.T) {
	oneQuorum(t, func(m *staticModel) {
		s := m.c.A.Setup
		f := &fleet{T: m.T, b: m.c.A, a: Start(m.T, Setup{Virtual: true, Network: s.Network, FS: vfs.NewMem(),
			Namesrv: s.Namesrv, Conf: fleetConf + "brokerName=broker-c\n"})}
		f.a.CreateTopic("T", 1, 6)
		Elapse(time.Minute)
		f.runOnA(body.ConsumePassively)
		f.a.HangUpAndStop()
		Elapse(time.Second)
		f.b.CreateTopic("T", 2, 6)
		f.b.SendN("T", 1, 3)
		Elapse(3 * time.Minute)
		root := &Guided{Client: client.New(client.Options{Dialer: m.guided.Dialer, Credentials: Credentials("root")})}
		defer func() { require.NoError(f, root.Client.Close()) }()
		_, err := root.HandOver(3)
		require.NoError(f, err)
		m.guided.InSync(m.replicas[0][2], 3)
		require.True(f, f.b.Self.IsSlave())
		c := startPusher(f.T, f.b, "c", body.FromLastOffset).beat()
		require.Equal(f, sentMeanwhile, c.read(func() { Elapse(time.Second); c.beat() }))
	})
}

func TestBroadcasterOfABrokerThatIsStillDownMissesNothingOfAStaticTopic(t *testing.T) {
	for name, wait := range map[string]func(*fleet){
		"minutes later":                func(*fleet) {},
		"before a name server answers": func(f *fleet) { f.restartUninformed(func() {}) },
	} {
		for _, kind := range bothKinds {
			t.Run(fmt.Sprint(name, ", ", kind), func(t *testing.T) {
				twoBrokers(t, "", func(f *fleet) {
					f.a.RemoveTopic("T")
					for id, b := range []*Instance{f.a, f.b} {
						Permitted(f, b.Do(StaticRequest(f.T, "T", 0, 2,
							func(_ *codec.CreateTopicRequestHeader, d *body.TopicQueueMappingDetail) {
								d.BrokerName = b.Options.Config.Broker().BrokerName
								d.HostedQueues = map[int32][]body.LogicQueueMappingItem{
									int32(id): {{BrokerName: d.BrokerName, EndOffset: -1}}}
							})))
					}
					f.b.MustSend("T", 1, "", "old")
					f.later()
					Elapse(time.Minute)
					absences["restart"](f, func() { f.runOnA(kind); f.a.HangUpAndStop() })
					for _, text := range sentMeanwhile {
						f.b.MustSend("T", 1, "", text)
					}
					Elapse(3 * time.Minute)
					wait(f)
					require.Equal(f, sentMeanwhile, restarted{"c", kind, noOffset}.read(f, f.b))
				})
			})
		}
	}
}

func TestNameServerThatHangsDelaysNoQuestion(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.b.Setup.Conf = strings.Replace(f.b.Setup.Conf, fleetNamesrv, fleetNamesrv+";127.0.0.1:1003", 1)
		startNameServer(f.T, f.setup.Network, f.setup.Namesrv, "127.0.0.1:1003")
		f.b.Setup.Namesrv = client.DialerFunc(func(ctx context.Context, _, addr string) (net.Conn, error) {
			conn, err := f.setup.Network.Dial(ctx, addr)
			if err == nil && addr != fleetNamesrv {
				conn = cableConn{conn, liveness.Shares}
			}
			return conn, err
		})
		f.b = f.b.Restart()
		Elapse(time.Minute)
		for i := range 10 { // one in each second of a round
			topic := fmt.Sprint("T", i)
			f.a.CreateTopic(topic, 1, 6)
			f.a.Commit("g", topic, 0, 0)
			f.b.CreateTopic(topic, 1, 6)
			Elapse(time.Second)
			require.NotEmpty(f, f.b.Offsets.Offsets("g", topic), topic)
		}
	})
}
