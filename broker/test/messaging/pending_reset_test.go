package messaging_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/broker/internal/local"
	"skylark/codec"
	"skylark/codec/body"
)

func rewind(b *Instance) {
	b.MustCall(codec.ReqInvokeBrokerToResetOffset, &codec.ResetOffsetRequestHeader{Topic: "T", Group: "g", QueueID: -1}, nil)
}

func TestResetReachesEveryBroadcaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, "")
		b.SendN("T", 0, 5)
		Elapse(time.Second)
		members := []*Peer{b.Dial().BroadcastAs(t, "a"), b.Dial().BroadcastAs(t, "b")}
		b.Dial().BroadcastAs(t, "absent")
		rewind(b)
		for _, c := range members {
			require.Equal(t, AllFive, c.ReadFrom(5))
			require.Empty(t, c.ReadFrom(5))
		}
		Elapse(11 * time.Minute)
		require.Empty(t, b.Dial().BroadcastAs(t, "absent").ReadFrom(5))
	})
}

func TestResetOutlastsALostAnswer(t *testing.T) {
	f := func(name string, connect func(t *testing.T, b *Instance) *Peer, fault func(*Instance) *Instance) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := VirtualBroker(t, "")
				b.SendN("T", 0, 5)
				Elapse(time.Second)
				c := connect(t, b)
				rewind(b)
				require.Equal(t, codec.RespPullOffsetMoved, c.Do(LitePull(0, 5)).Code)
				Elapse(10 * time.Second)
				b = fault(b)
				require.Equal(t, AllFive, connect(t, b).ReadFrom(5))
				require.Empty(t, connect(t, b).ReadFrom(5))
			})
		})
	}
	broadcasting := func(t *testing.T, b *Instance) *Peer { return b.Dial().BroadcastAs(t, "a") }
	clustering := func(t *testing.T, b *Instance) *Peer {
		c := b.Dial()
		c.Beat("a", Consumer(t, "g", 1, "T *"))
		c.Commit("g", "T", 0, 5)
		return c
	}
	same := func(b *Instance) *Instance { return b }
	f("broadcasting", broadcasting, same)
	f("broadcasting, with a kill", broadcasting, (*Instance).Kill)
	f("clustering", clustering, same)
	f("clustering, with a kill", clustering, (*Instance).Kill)
}

func TestResetOutlastsATimeoutButHoldsNobodyForEver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, "")
		b.SendN("T", 0, 5)
		Elapse(time.Second)
		b.Beat("a", Consumer(t, "g", 1, "T *"))
		rewind(b)
		for range 10 {
			b.Commit("g", "T", 0, 5)
			require.Equal(t, codec.RespPullOffsetMoved, b.Do(LitePull(0, 5)).Code)
		}
		require.Empty(t, b.ReadFrom(5))
	})
}

func TestToolMovesAGroupWhoseConsumerStoppedAfterAReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, "")
		b.SendN("T", 0, 5)
		c := b.Dial()
		c.Beat("a", Consumer(t, "g", 1, "T *"))
		rewind(b)
		require.Equal(t, codec.RespPullOffsetMoved, c.Do(LitePull(0, 5)).Code)
		b.Commit("g", "T", 0, 3)
		require.Equal(t, AllFive[3:], b.Dial().ReadFrom(3))
	})
}

func TestResetReachesBroadcastersThatWereReconnecting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, "")
		b.SendN("T", 0, 5)
		Elapse(time.Second)
		b.CreateGroup("g", nil)
		rewind(b)
		for _, id := range []string{"a", "b"} {
			Elapse(20 * time.Second)
			require.Equal(t, AllFive, b.Dial().BroadcastAs(t, id).ReadFrom(5))
			require.Empty(t, b.Dial().BroadcastAs(t, id).ReadFrom(5))
		}
		Elapse(time.Minute)
		require.Empty(t, b.Dial().BroadcastAs(t, "new").ReadFrom(5))
	})
}

func TestResetReachesABroadcasterOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, "")
		b.SendN("T", 0, 5)
		Elapse(time.Second)
		b.Dial().BroadcastAs(t, "a")
		rewind(b)
		reconnected := b.Dial()
		early := reconnected.ReadFrom(5)
		require.Equal(t, AllFive, append(early, reconnected.BroadcastAs(t, "a").ReadFrom(5)...))
	})
}

func TestResetReachesEachParkedPullThatWasForwarded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, "")
		b.SendN("T", 0, 5)
		link := b.Dial()
		poll := func(client int64) <-chan *codec.Command {
			req := PullWith("g", "T", 0, 5, func(h *codec.PullMessageHeader) {
				h.SysFlag, h.SuspendTimeoutMillis = h.SysFlag|codec.PullFlagSuspend, 15_000
			})
			req.SetInt(local.ExtForwardedConn, client)
			return link.Begin(req)
		}
		first, second := poll(1), poll(2)
		Elapse(time.Second)
		rewind(b)
		require.Equal(t, codec.RespPullOffsetMoved, Await(t, first).Code)
		require.Equal(t, codec.RespPullOffsetMoved, Await(t, second).Code)
	})
}

func TestFormerMasterForwardsAResetUntilItIsHeard(t *testing.T) {
	g, a, _, c := StartQuorum(t, "")
	a.SendN("T", 0, 5)
	member := a.Dial()
	member.Beat("a", Consumer(t, "g", 1, "T *"))
	_, err := g.HandOver(3)
	require.NoError(t, err)
	g.InSync(c, 3)
	rewind(c)
	require.Equal(t, codec.RespPullOffsetMoved, member.Do(LitePull(0, 5)).Code)
	member.Commit("g", "T", 0, 5)
	require.Equal(t, append([]string{"first"}, AllFive...), member.ReadFrom(5))
}

// autoCommit commits one-way, as the SDKs' timers do, and returns the group's offset.
func autoCommit(b *Instance, c *Peer, at codec.QueueOffset) int {
	require.NoError(b.T, c.Oneway(Request(codec.ReqUpdateConsumerOffset,
		&codec.UpdateConsumerOffsetRequestHeader{ConsumerGroup: "g", Topic: "T", CommitOffset: at}, nil)))
	synctest.Wait()
	return int(b.Committed("g", "T"))
}

func TestResetOutlastsTheOldCommitsOfALitePullConsumer(t *testing.T) {
	f := func(name string, from, to codec.QueueOffset, then func(t *testing.T, b *Instance, c *Peer)) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := VirtualBroker(t, "")
				b.SendN("T", 0, 100)
				c := b.Dial()
				c.Beat("a", Consumer(t, "g", 1, "T *"))
				require.EqualValues(t, from-2, autoCommit(b, c, from-2))
				b.MustCall(codec.ReqInvokeBrokerToResetOffset,
					&codec.ResetOffsetRequestHeader{Topic: "T", Group: "g", Offset: &to}, nil)
				require.Equal(t, codec.RespPullOffsetMoved, c.Do(LitePull(0, from)).Code)
				require.Equal(t, codec.RespSuccess, c.Do(LitePull(0, to)).Code)
				require.EqualValues(t, to, autoCommit(b, c, from-2))
				require.EqualValues(t, to, autoCommit(b, c, from))
				then(t, b, c)
			})
		})
	}
	f("progress", 90, 0, func(t *testing.T, b *Instance, c *Peer) {
		require.Equal(t, 10, autoCommit(b, c, 10))
		require.Equal(t, 90, autoCommit(b, c, 90))
	})
	f("progress on a slave", 90, 0, func(t *testing.T, b *Instance, c *Peer) { require.Equal(t, 70, autoCommit(b, c, 70)) })
	f("all is fetched again", 90, 80, func(t *testing.T, b *Instance, c *Peer) {
		for range 30 {
			Elapse(30 * time.Second)
			c.Beat("a", Consumer(t, "g", 1, "T *"))
			require.Equal(t, 80, autoCommit(b, c, 90), "nothing shows that it has polled")
		}
		require.Equal(t, 91, autoCommit(b, c, 91))
	})
	f("another member", 90, 80, func(t *testing.T, b *Instance, _ *Peer) {
		other := b.Dial()
		require.Equal(t, 80, autoCommit(b, other, 90), "it may be the first one on a new connection")
		other.Beat("b", Consumer(t, "g", 1, "T *"))
		other.Do(LitePull(0, 80))
		require.Equal(t, 90, autoCommit(b, other, 90))
	})
	f("a long pause in the replay", 90, 0, func(t *testing.T, b *Instance, c *Peer) {
		for range 30 {
			Elapse(30 * time.Second)
			c.Beat("a", Consumer(t, "g", 1, "T *"))
			require.Zero(t, autoCommit(b, c, 90))
		}
	})
	f("a seek", 10, 90, func(t *testing.T, b *Instance, c *Peer) {
		c.Do(LitePull(0, 9))
		require.Equal(t, 9, autoCommit(b, c, 9))
	})
	f("a tool", 90, 0, func(t *testing.T, b *Instance, _ *Peer) {
		b.Commit("g", "T", 0, 90)
		require.EqualValues(t, 90, b.Committed("g", "T"))
	})
	f("a second reset", 90, 5, func(t *testing.T, b *Instance, c *Peer) {
		rewind(b)
		c.Do(LitePull(0, 37))
		c.Do(LitePull(0, 0))
		require.Zero(t, autoCommit(b, c, 90))
		require.Equal(t, 10, autoCommit(b, c, 10))
	})
	f("a restart", 90, 0, func(t *testing.T, b *Instance, _ *Peer) {
		b = b.Restart()
		Elapse(9 * time.Minute)
		require.Zero(t, autoCommit(b, b.Dial(), 90))
		Elapse(time.Minute)
		require.Equal(t, 90, autoCommit(b, b.Dial(), 90))
	})
}

// Its old offset is also the end of the replay, so only the consumer can tell the two apart.
func TestResetWaitsUntilALitePullConsumerHasPolledTheReplay(t *testing.T) {
	type change func(b *Instance, c *Peer, dial func(*Instance) *Peer) (*Instance, *Peer)
	f := func(name string, answers bool, meanwhile change) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var polled atomic.Bool
				hb := Heartbeat("a", Consumer(t, "g", 1, "T *"))
				hb.ProducerDataSet = []*body.ProducerData{{GroupName: codec.InnerProducerGroup}}
				dial := func(b *Instance) *Peer {
					c := b.Dial()
					c.Serve = func(req *codec.Command) *codec.Command {
						cache := &body.ProcessQueueInfo{}
						if req.Code != codec.ReqGetConsumerRunningInfo || !answers && !polled.Load() {
							return nil
						} else if !polled.Load() {
							cache.CachedMsgCount, cache.CachedMsgMaxOffset = 5, 4
						}
						resp, err := codec.NewResponse(req, codec.RespSuccess, ""), error(nil)
						resp.Body, err = body.Encode(&body.ConsumerRunningInfo{SubscriptionSet: hb.ConsumerDataSet[0].SubscriptionDataSet,
							MQTable: map[body.MessageQueue]*body.ProcessQueueInfo{{Topic: "T", BrokerName: "broker-a"}: cache}})
						assert.NoError(t, err)
						return resp
					}
					return c
				}
				b := VirtualBroker(t, "")
				b.SendN("T", 0, 5)
				c := dial(b)
				Permitted(t, c.TryBeat(hb))
				require.Equal(t, 5, autoCommit(b, c, 5))
				rewind(b)
				require.Equal(t, AllFive, c.ReadFrom(5))
				b, c = meanwhile(b, c, dial)
				commitFor := func(d time.Duration) (committed int) {
					for range d / (5 * time.Second) {
						Elapse(5 * time.Second)
						if polled.Load() { // a full cache stops its pulls
							c.Do(LitePull(0, 5))
						}
						committed = autoCommit(b, c, 5)
						Permitted(t, c.TryBeat(hb))
					}
					return committed
				}
				require.Zero(t, commitFor(15*time.Minute))
				polled.Store(true)
				require.Equal(t, 5, commitFor(45*time.Second))
			})
		})
	}
	nothing := func(b *Instance, c *Peer, _ func(*Instance) *Peer) (*Instance, *Peer) { return b, c }
	f("unpolled", true, nothing)
	f("frozen", false, nothing)
	f("synchronous commit", true, func(b *Instance, c *Peer, _ func(*Instance) *Peer) (*Instance, *Peer) {
		c.Commit("g", "T", 0, 5)
		return b, c
	})
	f("reconnect", true, func(b *Instance, c *Peer, dial func(*Instance) *Peer) (*Instance, *Peer) {
		c.Close()
		return b, dial(b)
	})
	f("restart", true, func(b *Instance, _ *Peer, dial func(*Instance) *Peer) (*Instance, *Peer) {
		b = b.Restart()
		return b, dial(b)
	})
}

// Such a consumer's answers list no queues, so only a commit that moves can show that it polls.
func TestResetWaitsUntilAnOldLitePullConsumerCommitsInTheReplay(t *testing.T) {
	hb := Heartbeat("a", Consumer(t, "g", 1, "T *"))
	hb.ProducerDataSet = []*body.ProducerData{{GroupName: codec.InnerProducerGroup}}
	f := func(name string, then func(t *testing.T, b *Instance, c *Peer, rest <-chan *codec.Command)) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := VirtualBroker(t, "")
				b.SendN("T", 0, 5)
				c := b.Dial()
				c.Serve = func(req *codec.Command) *codec.Command {
					resp, err := codec.NewResponse(req, codec.RespSuccess, ""), error(nil)
					resp.Body, err = body.Encode(&body.ConsumerRunningInfo{SubscriptionSet: hb.ConsumerDataSet[0].SubscriptionDataSet})
					assert.NoError(t, err)
					return resp
				}
				poll := func(at codec.QueueOffset) *codec.Command {
					req := PullWith("g", "T", 0, at, func(h *codec.PullMessageHeader) {
						h.SysFlag, h.SuspendTimeoutMillis = h.SysFlag|codec.PullFlagLitePull|codec.PullFlagSuspend, 20_000
					})
					req.Language, req.Version = codec.LanguageJava, codec.Version498
					return req
				}
				Permitted(t, c.TryBeat(hb))
				require.Equal(t, 5, autoCommit(b, c, 5))
				rewind(b)
				require.Equal(t, codec.RespPullOffsetMoved, c.Do(poll(5)).Code)
				require.Equal(t, AllFive[:1], Bodies(t, c.Do(poll(0))))
				require.Equal(t, AllFive[:1], Bodies(t, c.Do(poll(0))), "the response was lost")
				rest := c.Begin(poll(1))
				Elapse(5 * time.Second)
				require.Zero(t, autoCommit(b, c, 5))
				require.Empty(t, rest)
				then(t, b, c, rest)
			})
		})
	}
	f("it polls", func(t *testing.T, b *Instance, c *Peer, rest <-chan *codec.Command) {
		require.Equal(t, 1, autoCommit(b, c, 1))
		require.Equal(t, AllFive[1:], Bodies(t, AwaitFor(t, rest, 2*time.Second)))
		require.Equal(t, 5, autoCommit(b, c, 5))
	})
	f("it does not poll", func(t *testing.T, b *Instance, c *Peer, rest <-chan *codec.Command) {
		require.Equal(t, AllFive[1:], Bodies(t, AwaitFor(t, rest, 15*time.Second)))
		for range 200 {
			Elapse(5 * time.Second)
			Permitted(t, c.TryBeat(hb))
			require.Zero(t, autoCommit(b, c, 5))
		}
		require.Zero(t, b.Kill().Committed("g", "T"))
	})
}

func TestResetDelaysNoCommitOfAConsumerThatStartsAfterIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, "")
		b.SendN("T", 0, 5)
		b.CreateGroup("g", nil)
		b.Commit("g", "T", 0, 5)
		rewind(b)
		c := b.Dial()
		require.Equal(t, AllFive, c.ReadFrom(0))
		require.Equal(t, 5, autoCommit(b, c, 5))
	})
}

func TestResetOutlastsTheOldCommitsOfAConsumerThatPulledBeforeItsHeartbeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, "")
		b.SendN("T", 0, 5)
		b.Beat("a", Consumer(t, "g", 1, "T *"))
		rewind(b)
		b = b.Kill()
		c := b.Dial()
		require.Equal(t, codec.RespPullOffsetMoved, c.Do(PullRequest("g", "T", 0, 5, 0)).Code)
		require.Zero(t, autoCommit(b, c, 5))
		c.Beat("a", Consumer(t, "g", 1, "T *"))
		require.Zero(t, autoCommit(b, c, 5))
		require.Equal(t, codec.RespPullOffsetMoved, c.Do(PullRequest("g", "T", 0, 5, 0)).Code, "its first pull has timed out")
		require.Equal(t, codec.RespSuccess, c.Do(PullRequest("g", "T", 0, 0, 0)).Code)
		require.Equal(t, 5, autoCommit(b, c, 5))
	})
}
