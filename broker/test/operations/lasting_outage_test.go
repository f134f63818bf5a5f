package operations_test

import (
	"bytes"
	"context"
	"fmt"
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
	"skylark/internal/ops"
	"skylark/internal/shared/liveness"
	"skylark/internal/vfs"
)

// In these tests, broker-a is still down when a group that only it knows comes to broker-b.

// restartHoursLater outlasts every time for which broker-b would take a topic or its own return for recent.
func (f *fleet) restartHoursLater() {
	f.b.HangUpAndStop()
	Elapse(5 * time.Hour)
	f.b = Start(f, f.b.Setup)
	Elapse(time.Minute)
}

// giveUpA tells the name server that broker-a, which is down, will not return.
func (f *fleet) giveUpA() {
	synctest.Wait()
	_, err := f.target.Client.Do(f.Context(), f.target.NameServers[0],
		ops.Request(codec.ReqWipeWritePermOfBroker, &codec.BrokerNameRequestHeader{BrokerName: "broker-a"}))
	require.NoError(f, err)
}

func requireAllSinceTheOutage(f *fleet) {
	require.Equal(f, []string{"m0", "m1", "m2"}, beginPulling(f, "pulls", 0, true))
	require.Equal(f, []string{"m0", "m1", "m2"}, beginPopping(f, "pops", 0))
}

func TestGroupOfABrokerThatIsStillDownMissesNothing(t *testing.T) {
	for name, wait := range map[string]func(*fleet){
		"a minute later": func(*fleet) { Elapse(time.Minute) },
		"hours later":    (*fleet).restartHoursLater,
	} {
		t.Run("of a topic that has spread, "+name, func(t *testing.T) {
			twoBrokers(t, "initPopOffsetByCheckMsgInMem=false\n", func(f *fleet) {
				f.beginOnA("pulls", "pops")
				f.a.HangUpAndStop()
				f.b.CreateTopic("T", 2, 6)
				f.b.SendN("T", 0, 3)
				Elapse(time.Second)
				wait(f)
				requireAllSinceTheOutage(f)
			})
		})
		t.Run("of a broker that was away, "+name, func(t *testing.T) {
			withOldTopic(t, func(f *fleet) {
				absences["restart"](f, func() { f.beginOnA("pulls", "pops"); f.a.HangUpAndStop() })
				f.b.SendN("T", 0, 3)
				Elapse(time.Second)
				wait(f)
				requireAllSinceTheOutage(f)
			})
		})
	}
}

func TestNewGroupStartsAtTheEndUnlessABrokerThatIsDownMayKnowIt(t *testing.T) {
	away := func(f *fleet) { absences["restart"](f, f.a.HangUpAndStop); Elapse(time.Minute) }
	for name, outage := range map[string]func(*fleet){
		"it has missed no question":        func(f *fleet) { f.a.HangUpAndStop() },
		"it has missed only another topic": func(f *fleet) { f.a.HangUpAndStop(); f.b.CreateTopic("Other", 1, 6) },
		"it lacks the topic": func(f *fleet) {
			f.a.RemoveTopic("T")
			f.a = f.a.Restart() // the name server drops the topic when a master registers anew
			Elapse(time.Minute)
			away(f)
		},
		"it has returned":     func(f *fleet) { away(f); f.a = Start(f, f.a.Setup) },
		"it is gone for good": func(f *fleet) { away(f); f.giveUpA() },
		"it was retired": func(f *fleet) {
			f.must("broker retire", "name=broker-a grace=0s")
			away(f)
		},
		"it has returned, and refuses all questions": func(f *fleet) {
			f.b.Setup.Conf = strings.Replace(f.b.Setup.Conf, `"accessKey":"root"`, `"accessKey":"stranger"`, 1)
			f.a.CreateTopic("Other", 1, 6)
			f.b.CreateTopic("Other", 1, 6)
			away(f)
			f.a = Start(f, f.a.Setup)
			Elapse(time.Minute)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withOldTopic(t, func(f *fleet) {
				outage(f)
				f.b.SendN("T", 0, 3)
				Elapse(time.Minute)
				require.Empty(f, beginPulling(f, "new", 0, true))
			})
		})
	}
}

func TestNameServerThatLostItsDiskHidesNoBrokerThatIsDown(t *testing.T) {
	withOldTopic(t, func(f *fleet) {
		absences["restart"](f, func() {
			f.beginOnA("pulls", "pops")
			f.a.HangUpAndStop()
			startNameServer(f.T, f.setup.Network, f.setup.Namesrv, "127.0.0.1:1003")
			f.b.Setup.Conf = strings.Replace(f.b.Setup.Conf, fleetNamesrv, "127.0.0.1:1003;"+fleetNamesrv, 1)
		})
		f.b.SendN("T", 0, 3)
		Elapse(time.Minute)
		requireAllSinceTheOutage(f)
	})
}

// lookupCounter counts the requests for routes.
type lookupCounter struct {
	net.Conn
	n *atomic.Int32
}

func (c lookupCounter) Write(p []byte) (int, error) {
	c.n.Add(int32(bytes.Count(p, fmt.Appendf(nil, `"code":%d,`, codec.ReqGetRouteInfoByTopic))))
	return c.Conn.Write(p)
}

// forgetA restarts broker-b with a name server that has never known broker-a, and a second one that it reaches by dial.
func (f *fleet) forgetA(dial func() (net.Conn, error)) (lookups *atomic.Int32) {
	const fresh, second = "127.0.0.1:1003", "127.0.0.1:1004"
	f.b = f.b.Restart()
	Elapse(2 * time.Minute)
	f.a.HangUpAndStop()
	startNameServer(f.T, f.setup.Network, f.setup.Namesrv, fresh)
	lookups = new(atomic.Int32)
	f.b.Setup.Conf = strings.Replace(f.b.Setup.Conf, fleetNamesrv, fresh+";"+second, 1)
	f.b.Setup.Namesrv = client.DialerFunc(func(ctx context.Context, _, addr string) (net.Conn, error) {
		if addr == second {
			return dial()
		}
		conn, err := f.setup.Network.Dial(ctx, addr)
		return lookupCounter{conn, lookups}, err
	})
	f.b = f.b.Restart()
	Elapse(time.Minute)
	return lookups
}

func TestBrokerThatOnlyASilentNameServerMayKnowCostsNoLookupForEachTopic(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		lookups := f.forgetA(func() (net.Conn, error) { return nil, net.ErrClosed })
		for i := range 100 {
			f.b.CreateTopic(fmt.Sprint("T", i), 1, 6)
		}
		f.b.CreateTopic("T", 1, 6)
		f.b.SendN("T", 0, 3)
		Elapse(time.Minute)
		lookups.Store(0)
		Elapse(time.Minute)
		require.Less(f, lookups.Load(), int32(100))
		require.Contains(f, f.b.Log.String(), "broker-a: only a name server that does not answer may know it")
		require.Equal(f, []string{"m0", "m1", "m2"}, beginPulling(f, "new", 0, true))
	})
}

func TestRocketMQNameServerDoesNotCountAsSilent(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		java := NewNamesrv(f.T)
		f.forgetA(func() (net.Conn, error) { return java.DialContext(f.Context(), "", "") })
		f.b.CreateTopic("T", 1, 6)
		f.b.SendN("T", 0, 3)
		Elapse(5 * time.Minute)
		require.Empty(f, beginPulling(f, "new", 0, true))
	})
}

func TestBrokerThatIsDownCostsNoLookupForEachTopic(t *testing.T) {
	withOldTopic(t, func(f *fleet) {
		for i := range 100 {
			f.b.CreateTopic(fmt.Sprint("T", i), 1, 6)
			f.b.MustSend(fmt.Sprint("T", i), 0, "", "old")
		}
		f.later()
		var lookups atomic.Int32
		f.b.Setup.Namesrv = client.DialerFunc(func(ctx context.Context, _, addr string) (net.Conn, error) {
			conn, err := f.setup.Network.Dial(ctx, addr)
			return lookupCounter{conn, &lookups}, err
		})
		absences["restart"](f, f.a.HangUpAndStop)
		Elapse(time.Minute)
		require.NotZero(f, lookups.Load())
		require.Less(f, lookups.Load(), int32(50))
	})
}

// hangsForB has a broker stay in the routes, but answer none of broker-b's questions from its next start on.
func (f *fleet) hangsForB(hung *Instance) {
	f.b.Setup.Namesrv = client.DialerFunc(func(ctx context.Context, _, addr string) (net.Conn, error) {
		if addr == hung.Self.Addr.Text {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		return f.setup.Network.Dial(ctx, addr)
	})
}

func TestGroupOfABrokerThatHangsMissesNothingOfATopicThatHasSpread(t *testing.T) {
	for _, wait := range []time.Duration{time.Second, time.Minute} {
		t.Run(wait.String(), func(t *testing.T) {
			twoBrokers(t, "initPopOffsetByCheckMsgInMem=false\n", func(f *fleet) {
				f.beginOnA("pulls", "pops")
				f.hangsForB(f.a)
				f.b = f.b.Restart()
				Elapse(time.Second) // it is waiting for an answer about its absence
				f.b.CreateTopic("T", 2, 6)
				f.b.SendN("T", 0, 3)
				Elapse(wait)
				requireAllSinceTheOutage(f)
			})
		})
	}
}

func TestGroupOfABrokerThatHangsMissesNothingAfterARestart(t *testing.T) {
	for _, wait := range []time.Duration{0, time.Second, 12 * time.Second, time.Minute} {
		t.Run(wait.String(), func(t *testing.T) {
			twoBrokers(t, "initPopOffsetByCheckMsgInMem=false\n", func(f *fleet) {
				f.beginOnA("pulls", "pops")
				f.hangsForB(f.a)
				f.b = f.b.Restart()
				f.b.CreateTopic("T", 2, 6)
				f.b.SendN("T", 0, 3)
				Elapse(5 * time.Minute)
				f.b = f.b.Restart()
				Elapse(wait)
				requireAllSinceTheOutage(f)
			})
		})
	}
}

func TestThirdBrokerThatHangsHidesNoBrokerThatIsDown(t *testing.T) {
	withOldTopic(t, func(f *fleet) {
		absences["restart"](f, func() { f.beginOnA("pulls", "pops"); f.a.HangUpAndStop() })
		f.b.SendN("T", 0, 3)
		Elapse(5 * time.Minute)
		s := f.setup
		s.FS, s.Conf = vfs.NewMem(), s.Conf+"brokerName=broker-c\n"
		f.hangsForB(Start(f, s))
		f.b = f.b.Restart()
		Elapse(time.Second)
		requireAllSinceTheOutage(f)
	})
}

// slowNameServer gives broker-b's next start a second name server, which knows nothing of broker-a, and delays its requests
// for shares to the first.
func (f *fleet) slowNameServer(by time.Duration) (delay *atomic.Int64) {
	delay = new(atomic.Int64)
	delay.Store(int64(by))
	startNameServer(f.T, f.setup.Network, f.setup.Namesrv, "127.0.0.1:1003")
	f.b.Setup.Conf = strings.Replace(f.b.Setup.Conf, fleetNamesrv, "127.0.0.1:1003;"+fleetNamesrv, 1)
	f.b.Setup.Namesrv = client.DialerFunc(func(ctx context.Context, _, addr string) (net.Conn, error) {
		conn, err := f.setup.Network.Dial(ctx, addr)
		if err == nil && addr == fleetNamesrv {
			conn = slowShares{conn, delay}
		}
		return conn, err
	})
	return delay
}

type slowShares struct {
	net.Conn
	delay *atomic.Int64
}

func (c slowShares) Write(p []byte) (int, error) {
	if !bytes.Contains(p, []byte(liveness.Shares)) {
		return c.Conn.Write(p)
	}
	late := bytes.Clone(p)
	time.AfterFunc(time.Duration(c.delay.Load()), func() { _, _ = c.Conn.Write(late) })
	return len(p), nil
}

func TestFastNameServerThatLostItsDiskHidesNoSlowOne(t *testing.T) {
	for name, c := range map[string]struct{ first, later, wait time.Duration }{
		"it is always slow": {2 * time.Second, 2 * time.Second, time.Minute},
		"it becomes slow":   {0, 2 * time.Second, time.Minute},
		"it falls silent":   {0, time.Hour, 30 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			withOldTopic(t, func(f *fleet) {
				var delay *atomic.Int64
				absences["restart"](f, func() {
					f.beginOnA("pulls", "pops")
					f.a.HangUpAndStop()
					delay = f.slowNameServer(c.first)
				})
				f.b.SendN("T", 0, 3)
				Elapse(time.Minute)
				delay.Store(int64(c.later))
				Elapse(c.wait)
				requireAllSinceTheOutage(f)
				delay.Store(int64(time.Hour))
				Elapse(62 * time.Minute)
				require.Empty(f, beginPulling(f, "new", 0, true), "no name server has named broker-a for an hour")
			})
		})
	}
}

func TestNameServerThatHangsDelaysNoPrecaution(t *testing.T) {
	withOldTopic(t, func(f *fleet) {
		absences["restart"](f, func() {
			f.beginOnA("pulls", "pops")
			f.a.HangUpAndStop()
			f.b.Setup.Conf = strings.Replace(f.b.Setup.Conf, fleetNamesrv, fleetNamesrv+";127.0.0.1:1003", 1)
			startNameServer(f.T, f.setup.Network, f.setup.Namesrv, "127.0.0.1:1003")
			f.b.Setup.Namesrv = client.DialerFunc(func(ctx context.Context, _, addr string) (net.Conn, error) {
				conn, err := f.setup.Network.Dial(ctx, addr)
				if err == nil && addr != fleetNamesrv {
					conn = cableConn{conn, liveness.Shares}
				}
				return conn, err
			})
		})
		f.b.SendN("T", 0, 3)
		Elapse(time.Second)
		requireAllSinceTheOutage(f)
	})
}

func TestGroupOfAReadOnlyBrokerThatIsStillDownMissesNothing(t *testing.T) {
	for name, restrict := range map[string]func(*fleet){
		"the topic":  func(f *fleet) { f.a.CreateTopic("T", 1, codec.PermRead) },
		"the broker": func(f *fleet) { Permitted(f, f.a.UpdateConfig("brokerPermission=4\n")) },
	} {
		t.Run(name, func(t *testing.T) {
			withOldTopic(t, func(f *fleet) {
				restrict(f)
				Elapse(time.Minute)
				absences["restart"](f, func() { f.beginOnA("pulls", "pops"); f.a.HangUpAndStop() })
				f.b.SendN("T", 0, 3)
				Elapse(time.Minute)
				requireAllSinceTheOutage(f)
			})
		})
	}
}

func TestGroupOfABrokerThatIsStillDownMissesNothingOfARecreatedTopic(t *testing.T) {
	for name, remove := range map[string]func(*fleet){
		"deleted during the outage": func(f *fleet) { f.a.HangUpAndStop(); f.must("topic delete", "topic=T") },
		"deleted before it":         func(f *fleet) { f.must("topic delete", "topic=T"); f.a.HangUpAndStop() },
	} {
		for _, restarts := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", ", restarts), func(t *testing.T) {
				withOldTopic(t, func(f *fleet) {
					f.beginOnA("pulls", "pops")
					remove(f)
					f.b.CreateTopic("T", 2, 6)
					f.b.SendN("T", 0, 3)
					if Elapse(time.Minute); restarts {
						f.restartHoursLater()
					}
					requireAllSinceTheOutage(f)
				})
			})
		}
	}
}

func TestNewGroupStartsANewTopicAtTheEndUnlessABrokerOfItsClusterIsDown(t *testing.T) {
	for name, leave := range map[string]func(*fleet){
		"it is gone for good": func(f *fleet) { f.a.HangUpAndStop(); f.giveUpA() },
		"it was retired":      func(f *fleet) { f.must("broker retire", "name=broker-a grace=0s"); f.a.HangUpAndStop() },
		"it is of another cluster": func(f *fleet) {
			s := f.setup
			s.FS, s.Conf = vfs.NewMem(), s.Conf+"brokerName=broker-c\nbrokerClusterName=other\n"
			c := Start(f, s)
			Elapse(time.Minute)
			c.HangUpAndStop()
		},
	} {
		t.Run(name, func(t *testing.T) {
			withOldTopic(t, func(f *fleet) {
				leave(f)
				f.must("topic delete", "topic=T")
				f.b.CreateTopic("T", 2, 6)
				f.b.SendN("T", 0, 3)
				Elapse(time.Minute)
				require.Empty(f, beginPulling(f, "new", 0, true))
			})
		})
	}
}

func TestBroadcasterOfABrokerThatIsStillDownMissesNothing(t *testing.T) {
	for event, outage := range map[string]func(*fleet, body.ConsumeType){
		"the topic spreads": func(f *fleet, kind body.ConsumeType) {
			f.runOnA(kind)
			f.a.HangUpAndStop()
			f.b.CreateTopic("T", 2, 6)
		},
		"the broker is away": func(f *fleet, kind body.ConsumeType) {
			f.b.CreateTopic("T", 2, 6)
			f.b.MustSend("T", 1, "", "old")
			f.later()
			Elapse(time.Minute)
			absences["restart"](f, func() { f.runOnA(kind); f.a.HangUpAndStop() })
		},
		"the other hangs": func(f *fleet, kind body.ConsumeType) {
			f.runOnA(kind)
			f.hangsForB(f.a)
			f.b = f.b.Restart()
			f.b.CreateTopic("T", 2, 6)
		},
	} {
		for then, wait := range map[string]func(*fleet, body.ConsumeType){
			"minutes later": func(*fleet, body.ConsumeType) {},
			"hours later":   func(f *fleet, _ body.ConsumeType) { f.restartHoursLater() },
			"after a run without a pull": func(f *fleet, kind body.ConsumeType) {
				beatAndStop(f, f.b, kind)
				f.a = Start(f, f.a.Setup)
				Elapse(3 * time.Minute)
			},
		} {
			if event == "the other hangs" && then != "minutes later" {
				continue // it is not down, and counts only while the topic is new
			}
			for _, kind := range bothKinds {
				t.Run(fmt.Sprint(event, ", ", then, ", ", kind), func(t *testing.T) {
					twoBrokers(t, "", func(f *fleet) {
						outage(f, kind)
						f.b.SendN("T", 1, 3)
						Elapse(3 * time.Minute)
						wait(f, kind)
						require.Equal(f, []string{"m0", "m1", "m2"}, restarted{"c", kind, noOffset}.read(f, f.b))
					})
				})
			}
		}
	}
}

func TestBroadcasterOfABrokerThatIsStillDownMissesNothingBeforeItsHeartbeat(t *testing.T) {
	withOldTopic(t, func(f *fleet) {
		absences["restart"](f, func() { f.runOnA(body.ConsumePassively); f.a.HangUpAndStop() })
		f.b.SendN("T", 1, 3)
		Elapse(3 * time.Minute)
		other := startPusher(f.T, f.b, "other", body.FromLastOffset).beat()
		other.read(nil)
		other.pullQueue(0, 0)
		c := startPusher(f.T, f.b, "c", body.FromLastOffset)
		require.Equal(f, []string{"m0", "m1", "m2"}, c.read(func() { c.beat() }))
	})
}

func TestBroadcasterKeepsItsOffsetWhileABrokerIsDown(t *testing.T) {
	withOldTopic(t, func(f *fleet) {
		absences["restart"](f, f.a.HangUpAndStop)
		f.b.SendN("T", 0, 3)
		Elapse(3 * time.Minute)
		require.Equal(f, []string{"m2"}, Bodies(f, startPusher(f.T, f.b, "c", body.FromLastOffset).beat().pullQueue(0, 4)))
	})
}

func TestNewBroadcasterStartsAtTheEndOnceNoBrokerIsDown(t *testing.T) {
	for _, kind := range bothKinds {
		withOldTopic(t, func(f *fleet) {
			absences["restart"](f, f.a.HangUpAndStop)
			f.b.SendN("T", 1, 3)
			f.a = Start(f, f.a.Setup)
			Elapse(3 * time.Minute)
			require.Empty(f, restarted{"new", kind, noOffset}.read(f, f.b), kind)
		})
	}
}

func TestBroadcasterOfABrokerThatHangsMissesNothingAfterARestart(t *testing.T) {
	for _, kind := range bothKinds {
		twoBrokers(t, "", func(f *fleet) {
			f.runOnA(kind)
			f.hangsForB(f.a)
			f.b = f.b.Restart()
			f.b.CreateTopic("T", 2, 6)
			f.b.SendN("T", 1, 3)
			Elapse(5 * time.Minute)
			f.b = f.b.Restart()
			Elapse(time.Second)
			require.Equal(f, []string{"m0", "m1", "m2"}, restarted{"c", kind, noOffset}.read(f, f.b), kind)
		})
	}
}
