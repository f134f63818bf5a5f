package operations_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/vfs"
)

var backlog = []string{"waiting", "sent during the deploy"}

// overAnHour outlasts the hour in which a topic is new, and that which a consumer without an offset file gets anyway.
const overAnHour = 65 * time.Minute

// leaveBacklog is a run of the group "all" as a clustering one, which stops before the end of queue 1.
func leaveBacklog(b *Instance) { leaveBacklogFor(b, overAnHour) }

// leaveBacklogFor lets a time pass between the backlog's two messages.
func leaveBacklogFor(b *Instance, pause time.Duration) {
	b.MustSend("T", 1, "", "consumed")
	Elapse(time.Second)
	b.Commit("all", "T", 0, b.Store().MaxOffset("T", 0))
	b.Commit("all", "T", 1, 0)
	b.Commit("all", "T", 1, b.Store().MaxOffset("T", 1))
	b.MustSend("T", 1, "", backlog[0])
	Elapse(pause)
	b.MustSend("T", 1, "", backlog[1])
	Elapse(3 * time.Minute)
}

// returnFromRocketMQ restarts a broker with the lock file that RocketMQ leaves.
func returnFromRocketMQ(b *Instance) *Instance {
	b.HangUpAndStop()
	require.NoError(b.T, vfs.WriteFileAtomic(b.Options.FS, "/data/lock", []byte("lock"), false))
	return Start(b.T, b.Setup)
}

// replaceWithPair makes broker-a a master with T and the group "all", and returns its slave.
func (f *fleet) replaceWithPair(conf string) (slave *Instance) {
	f.a.Stop()
	f.a, slave = f.startPair(conf, 3000)
	f.a.CreateTopic("T", 2, 6)
	f.a.CreateGroup("all", nil)
	return slave
}

func TestFirstBroadcasterGetsTheBacklogOfItsClusteringGroup(t *testing.T) {
	before := map[string]func(f *fleet, kind body.ConsumeType){
		"at once":         func(f *fleet, _ body.ConsumeType) { leaveBacklog(f.a) },
		"after a restart": func(f *fleet, _ body.ConsumeType) { leaveBacklog(f.a); f.a = f.a.Kill() },
		"it has broadcast before": func(f *fleet, kind body.ConsumeType) {
			require.Empty(f, restarted{"earlier", kind, noOffset}.read(f, f.a))
			leaveBacklog(f.a)
		},
		"it has broadcast before, and the broker restarts": func(f *fleet, kind body.ConsumeType) {
			require.Empty(f, restarted{"earlier", kind, noOffset}.read(f, f.a))
			leaveBacklog(f.a)
			f.a = f.a.Kill()
		},
		"the store is from RocketMQ, and the broker restarts": func(f *fleet, _ body.ConsumeType) {
			f.a.MustSend("T", 0, "", "old")
			f.restartWith(map[string]string{"lock": "lock"})
			leaveBacklog(f.a)
			f.a = f.a.Kill()
		},
		"it commits in the first seconds after RocketMQ": func(f *fleet, _ body.ConsumeType) {
			leaveBacklog(f.a)
			f.a = returnFromRocketMQ(f.a)
			f.a.Commit("all", "T", 1, 1)
		},
		"a slave returns from RocketMQ after the last commit": func(f *fleet, _ body.ConsumeType) {
			slave := f.replaceWithPair("")
			leaveBacklog(f.a)
			returnFromRocketMQ(slave)
			Elapse(time.Minute)
		},
		"it stops before its first pull": func(f *fleet, kind body.ConsumeType) {
			leaveBacklog(f.a)
			beatAndStop(f, f.a, kind)
			f.a = f.a.Kill()
		},
	}
	for name, prepare := range before {
		for _, kind := range bothKinds {
			t.Run(fmt.Sprint(name, ", ", kind), func(t *testing.T) {
				twoBrokers(t, "", func(f *fleet) {
					f.a.CreateTopic("T", 2, 6)
					f.a.CreateGroup("all", nil)
					prepare(f, kind)
					require.Equal(f, backlog, restarted{"c", kind, noOffset}.read(f, f.a))
					Elapse(3 * time.Minute)
					require.Empty(f, restarted{"later", kind, noOffset}.read(f, f.a), "the group's offsets are out of date")
				})
			})
		}
	}
}

// The deploy goes back to hosts that have broadcast before, and have lost their offset files since.
func TestFirstBroadcasterGetsTheBacklogUnderAKnownClientID(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.a.CreateTopic("T", 2, 6)
		f.a.CreateGroup("all", nil)
		require.Empty(f, restarted{"c", body.ConsumePassively, noOffset}.read(f, f.a))
		leaveBacklog(f.a)
		require.Equal(f, backlog, restarted{"c", body.ConsumePassively, noOffset}.read(f, f.a))
	})
}

func TestFirstBroadcasterGetsTheBacklogAfterARefusedPull(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.a.CreateTopic("T", 2, 6)
		f.a.CreateGroup("all", nil)
		require.Empty(f, restarted{"c", body.ConsumePassively, noOffset}.read(f, f.a))
		leaveBacklog(f.a)
		require.Equal(f, backlog, restarted{"c", body.ConsumeActively, noOffset}.run(f, f.a, true))
	})
}

func TestFirstBroadcasterGetsTheBacklogOfAStaticTopic(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		Permitted(f, f.a.Do(StaticRequest(f.T, "T", 1, 2, func(_ *codec.CreateTopicRequestHeader,
			d *body.TopicQueueMappingDetail) {
			d.HostedQueues[0], d.HostedQueues[1] = d.HostedQueues[1], d.HostedQueues[0]
		})))
		f.a.CreateGroup("all", nil)
		f.a.MustSend("T", 1, "", "consumed")
		f.a.Commit("all", "T", 1, 1)
		Elapse(time.Second)
		f.a.MustSend("T", 1, "", "waiting")
		Elapse(3 * time.Minute)
		require.Equal(f, []string{"waiting"}, restarted{"c", body.ConsumePassively, noOffset}.read(f, f.a))
	})
}

// clusterThenMove leaves the group "all" after the first message of a static queue, which then moves to broker-b.
func clusterThenMove(f *fleet, beforeTheMove func()) *StaticCluster {
	c := StaticClusterOf(f.T, f.a, f.b)
	f.a.CreateGroup("all", nil)
	c.Send(f.a, "consumed")
	f.a.Commit("all", "T", 1, 1)
	c.Send(f.a, backlog[0])
	Elapse(overAnHour)
	beforeTheMove()
	c.BeginMove(f.a, f.b)
	c.Place(f.b, 100)
	c.Send(f.b, backlog[1])
	Elapse(3 * time.Minute)
	return c
}

func TestFirstBroadcasterGetsTheBacklogFromBeforeAMove(t *testing.T) {
	for _, kind := range bothKinds {
		run := func(name string, test func(f *fleet, first restarted)) {
			t.Run(fmt.Sprint(name, ", ", kind), func(t *testing.T) {
				twoBrokers(t, "", func(f *fleet) {
					clusterThenMove(f, func() {})
					test(f, restarted{"c", kind, noOffset})
					Elapse(3 * time.Minute)
					require.Empty(f, restarted{"later", kind, noOffset}.read(f, f.b))
				})
			})
		}
		run("at once", func(f *fleet, first restarted) { require.Equal(f, backlog, first.read(f, f.b)) })
		run("it stops before its first pull", func(f *fleet, first restarted) {
			beatAndStop(f, f.b, kind)
			f.b = f.b.Kill()
			Elapse(3 * time.Minute)
			require.Equal(f, backlog, first.read(f, f.b))
		})
		run("the group has finished the former broker", func(f *fleet, first restarted) {
			f.b.CreateGroup("all", nil)
			f.b.Commit("all", "T", 1, 100)
			require.Equal(f, backlog[1:], first.read(f, f.b))
		})
	}
}

func TestFirstBroadcasterWaitsForTheBrokerThatHasItsBacklog(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		clusterThenMove(f, func() {})
		f.a.HangUpAndStop()
		first, refusals := startPusher(f.T, f.b, "c", body.FromLastOffset).beat(), 0
		require.Equal(f, backlog[:1], first.read(func() {
			refusals++
			f.a = Start(f.T, f.a.Setup)
			Elapse(time.Minute)
		}))
		require.Equal(f, 1, refusals)
	})
}

func TestNewMemberOfAGroupThatHasLongBroadcastGetsNoHistoryAfterAMove(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		clusterThenMove(f, func() { require.Equal(f, backlog[:1], restarted{"c", body.ConsumePassively, noOffset}.read(f, f.a)) })
		require.Empty(f, restarted{"new", body.ConsumePassively, noOffset}.read(f, f.b))
	})
}

func TestFirstBroadcasterOfANewGroupNeedsNoFormerBroker(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		c := StaticClusterOf(f.T, f.a, f.b)
		c.Send(f.a, "old")
		c.BeginMove(f.a, f.b)
		c.Place(f.b, 100)
		c.Send(f.b, "old too")
		Elapse(overAnHour)
		f.a.HangUpAndStop()
		require.Empty(f, restarted{"c", body.ConsumePassively, noOffset}.read(f, f.b))
	})
}

func TestFirstBroadcasterGetsTheBacklogFromAnActingMaster(t *testing.T) {
	start := func(test func(f *fleet, slave *Instance, act func())) func(*testing.T) {
		return func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				slave := f.replaceWithPair("enableSlaveActingMaster=true\nslaveReadEnable=true\n")
				leaveBacklogFor(f.a, time.Minute)
				f.a.HangUpAndStop()
				test(f, slave, func() { Elapse(43 * time.Second); require.True(f, slave.Self.Acting.Load()) })
				Elapse(3 * time.Minute)
				require.Empty(f, restarted{"later", body.ConsumePassively, noOffset}.read(f, slave))
			})
		}
	}
	for _, kind := range bothKinds {
		t.Run(string(kind), start(func(f *fleet, slave *Instance, act func()) {
			act()
			require.Equal(f, backlog, restarted{"c", kind, noOffset}.read(f, slave))
		}))
	}
	t.Run("its heartbeat comes before the slave acts", start(func(f *fleet, slave *Instance, act func()) {
		first := startPusher(f.T, slave, "c", body.FromLastOffset).beat()
		act()
		require.Equal(f, backlog, first.read(nil))
	}))
}

func TestFirstBroadcasterGetsTheBacklogAcrossFailovers(t *testing.T) {
	oneQuorum(t, func(m *staticModel) {
		c := m.c
		c.A.CreateTopic("T", 2, 6)
		c.A.CreateGroup("all", nil)
		leaveBacklog(c.A)
		m.failOver(0, func() {})
		startPusher(m.T, c.A, "c", body.FromLastOffset).beat().Close()
		Elapse(10 * time.Second)
		m.failOver(0, func() {})
		Elapse(3 * time.Minute)
		require.Empty(m, startPusher(m.T, c.A, "later", body.FromLastOffset).beat().read(nil))
		require.Equal(m, backlog, startPusher(m.T, c.A, "c", body.FromLastOffset).beat().read(nil))
	})
}

// Consumers send their heartbeats to slaves too, so the next master may be the only one that has heard of the member.
func TestFirstBroadcasterGetsTheBacklogIfItStartsDuringAFailover(t *testing.T) {
	for _, broadcastBefore := range []bool{false, true} {
		t.Run(fmt.Sprint("has broadcast before: ", broadcastBefore), func(t *testing.T) {
			oneQuorum(t, func(m *staticModel) {
				c := m.c
				c.A.CreateTopic("T", 2, 6)
				c.A.CreateGroup("all", nil)
				if broadcastBefore {
					startPusher(m.T, c.A, "earlier", body.FromLastOffset).beat().Close()
				}
				leaveBacklogFor(c.A, time.Minute)
				first := map[*Instance]pusher{}
				m.failOver(0, func() {
					for _, b := range m.replicas[0] {
						if b != c.A {
							first[b] = startPusher(m.T, b, "c", body.FromLastOffset).beat()
						}
					}
				})
				require.Equal(m, backlog, first[c.A].read(nil))
				Elapse(3 * time.Minute)
				require.Empty(m, startPusher(m.T, c.A, "later", body.FromLastOffset).beat().read(nil))
			})
		})
	}
}

func TestBroadcasterAfterARollingChangeOfModelGetsNoHistory(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.a.CreateTopic("T", 2, 6)
		f.a.CreateGroup("all", nil)
		leaveBacklog(f.a)
		first := startPusher(f.T, f.a, "c", body.FromLastOffset).beat()
		require.Equal(f, backlog, first.read(nil))
		f.a.Commit("all", "T", 1, 2) // the last clustering member
		Elapse(30 * time.Second)
		first.beat()
		Elapse(3 * time.Minute)
		require.Empty(f, startPusher(f.T, f.a, "later", body.FromLastOffset).beat().read(nil))
	})
}

// The group has offsets from its time as a clustering one, and the broker's roster does not show what came after that.
func TestNewMemberOfAGroupThatHasLongBroadcastGetsNoHistory(t *testing.T) {
	restart := func(f *fleet, files map[string]string) *Instance {
		f.a.HangUpAndStop()
		for name, content := range files {
			require.NoError(f, vfs.WriteFileAtomic(f.a.Options.FS, "/data/"+name, []byte(content), false))
		}
		f.a = Start(f.T, f.a.Setup)
		return f.a
	}
	for name, change := range map[string]func(*fleet) *Instance{
		"the group is deleted without its offsets": func(f *fleet) *Instance {
			f.a.MustCall(codec.ReqDeleteSubscriptionGroup, &codec.DeleteSubscriptionGroupRequestHeader{GroupName: "all"}, nil)
			f.a = f.a.Kill()
			return f.a
		},
		"the topic spreads to another broker": func(f *fleet) *Instance {
			f.b.CreateTopic("T", 2, 6)
			f.fillQueueOne(&f.b)
			return f.b
		},
		"the store is just back from RocketMQ": func(f *fleet) *Instance {
			return restart(f, map[string]string{"lock": "lock", "config/readers.json": "{}"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				f.a.CreateTopic("T", 2, 6)
				f.a.CreateGroup("all", nil)
				leaveBacklog(f.a)
				require.Equal(f, backlog, restarted{"c", body.ConsumePassively, noOffset}.read(f, f.a))
				Elapse(3 * time.Minute)
				require.Empty(f, restarted{"new", body.ConsumePassively, noOffset}.read(f, change(f)))
			})
		})
	}
}

// The commits from before the store's time with RocketMQ do not show what the group has done there.
func TestNewMemberOfAGroupThatMayHaveBroadcastUnderRocketMQGetsNoHistory(t *testing.T) {
	for _, pause := range []time.Duration{0, time.Minute} {
		twoBrokers(t, "", func(f *fleet) {
			f.a.CreateTopic("T", 2, 6)
			f.a.CreateGroup("all", nil)
			leaveBacklog(f.a)
			f.a = returnFromRocketMQ(f.a)
			Elapse(pause)
			require.Empty(f, restarted{"new", body.ConsumePassively, noOffset}.read(f, f.a))
		})
	}
}

func TestFirstBroadcasterGetsTheBacklogOfABrokerThatWasAway(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		for _, b := range []*Instance{f.a, f.b} {
			b.CreateTopic("T", 2, 6)
			b.CreateGroup("all", nil)
			leaveBacklog(b)
		}
		f.b.HangUpAndStop()
		require.Equal(f, backlog, restarted{"c", body.ConsumePassively, noOffset}.read(f, f.a))
		Elapse(3 * time.Minute)
		f.b = Start(f.T, f.b.Setup)
		Elapse(time.Minute)
		require.Equal(f, backlog, restarted{"c", body.ConsumePassively, noOffset}.read(f, f.b))
	})
}

// The broker awaits the group for the sake of the offsets that it has left on the other.
func TestNewMemberGetsNoHistoryFromABrokerThatMissedTheChangeOfModel(t *testing.T) {
	for name, clustersAgain := range map[string]bool{"it still broadcasts": false, "it is clustering again": true} {
		t.Run(name, func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				f.a.CreateTopic("T", 2, 6)
				f.a.CreateGroup("all", nil)
				f.b.CreateTopic("T", 2, 6)
				f.b.MustSend("T", 1, "", "old")
				Elapse(overAnHour)
				f.b.HangUpAndStop()
				leaveBacklogFor(f.a, time.Minute)
				require.Equal(f, backlog, restarted{"c", body.ConsumePassively, noOffset}.read(f, f.a))
				var want []string
				if Elapse(time.Minute); clustersAgain {
					leaveBacklogFor(f.a, time.Minute)
					want = []string{"later"}
				}
				f.b = comeBack(f.b)
				f.b.MustSend("T", 1, "", "later")
				Elapse(overAnHour)
				require.Equal(f, want, restarted{"new", body.ConsumePassively, noOffset}.read(f, f.b))
				require.Equal(f, []string{"later"}, restarted{"c", body.ConsumePassively, keptFile}.read(f, f.b))
			})
		})
	}
}

// The group has no offsets on the broker, which owes it messages all the same.
func TestFirstBroadcasterGetsTheBacklogOfAGroupThatHasNotReadTheQueue(t *testing.T) {
	for name, change := range map[string]func(*fleet) *Instance{
		"it began while the broker was away": func(f *fleet) *Instance {
			f.b.CreateTopic("T", 2, 6)
			f.b.MustSend("T", 1, "", "old")
			Elapse(overAnHour)
			f.b.HangUpAndStop()
			leaveBacklog(f.a)
			f.b = Start(f.T, f.b.Setup)
			return f.b
		},
		"the topic is made again": func(f *fleet) *Instance {
			leaveBacklog(f.a)
			f.a.MustCall(codec.ReqDeleteTopicInBroker, &codec.TopicRequestHeader{Topic: "T"}, nil)
			f.a.CreateTopic("T", 2, 6)
			return f.a
		},
		"it has broadcast before, and the topic spreads": func(f *fleet) *Instance {
			require.Empty(f, restarted{"earlier", body.ConsumePassively, noOffset}.read(f, f.a))
			leaveBacklog(f.a)
			f.b.CreateTopic("T", 2, 6)
			return f.b
		},
	} {
		t.Run(name, func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				f.a.CreateTopic("T", 2, 6)
				f.a.CreateGroup("all", nil)
				b := change(f)
				for _, text := range backlog {
					Elapse(time.Minute)
					b.MustSend("T", 1, "", text)
				}
				Elapse(overAnHour)
				require.Equal(f, backlog, restarted{"c", body.ConsumePassively, noOffset}.read(f, b))
			})
		})
	}
}

func TestFirstBroadcasterGetsTheBacklogOfAGroupThatPopped(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.a.CreateTopic("T", 2, 6)
		f.a.CreateGroup("all", nil)
		require.Empty(f, restarted{"earlier", body.ConsumePassively, noOffset}.read(f, f.a))
		f.a.MustSend("T", 1, "", "popped")
		Elapse(time.Second)
		require.Equal(f, codec.RespSuccess, f.a.PopAs("all", "T").Code)
		f.a.MustSend("T", 1, "", "waiting")
		Elapse(3 * time.Minute)
		require.Equal(f, []string{"waiting"}, restarted{"c", body.ConsumePassively, noOffset}.read(f, f.a))
	})
}

// A pull consumer that assigns its queues itself names no topic in its heartbeats.
func TestNewMemberOfAGroupThatHasBroadcastWithoutSubscriptionsGetsNoHistory(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.a.CreateTopic("T", 2, 6)
		f.a.CreateGroup("all", nil)
		leaveBacklog(f.a)
		p, data := f.a.Dial(), Consumer(f, "all", time.Now().UnixMilli())
		data.MessageModel, data.ConsumeType, data.ConsumeFromWhere = body.Broadcasting, body.ConsumeActively, body.FromLastOffset
		p.Beat("c", data)
		for range 2 {
			p.Pulled(p.Do(PullWith("all", "T", 1, 1, func(h *codec.PullMessageHeader) {
				h.SysFlag |= codec.PullFlagSuspend | codec.PullFlagLitePull
			})))
			Elapse(30 * time.Second)
			p.Beat("c", data)
		}
		p.Close()
		f.a = f.a.Restart()
		Elapse(3 * time.Minute)
		require.Empty(f, restarted{"new", body.ConsumePassively, noOffset}.read(f, f.a))
	})
}
