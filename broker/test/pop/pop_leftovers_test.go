package pop_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
)

func TestLitePullConsumerGetsTheRetriesOfPop(t *testing.T) {
	t.Run("plain", func(t *testing.T) { testRetriesForLitePull(t, false) })
	t.Run("static", func(t *testing.T) { testRetriesForLitePull(t, true) })
}

func testRetriesForLitePull(t *testing.T, static bool) {
	synctest.Test(t, func(t *testing.T) {
		b := startWithRetries(t, "serverChannelMaxIdleTimeSeconds=1000\n")
		if static { // another broker has the second queue
			Permitted(t, b.Do(StaticRequest(t, "T", 1, 1,
				func(_ *codec.CreateTopicRequestHeader, d *body.TopicQueueMappingDetail) { d.TotalQueues = 2 })))
		}
		join := func() *Peer {
			p, cd := b.Dial(), Consumer(t, "g", 1, "T *")
			cd.ConsumeType = body.ConsumeActively
			p.Beat("c", cd)
			Elapse(40 * time.Second)
			return p
		}
		expect := func(p *Peer, at codec.QueueOffset, want ...string) {
			t.Helper()
			got, end := p.PullOn(0, at)
			require.Equal(t, want, got)
			p.Commit("g", "T", 0, end)
			Elapse(10 * time.Second)
		}
		crashing := join()
		require.Empty(t, Bodies(t, crashing.Do(PullRequest("g", "T", 0, 4, 0))), "a push consumer")
		crashing.Do(LitePull(0, 4)) // its response is lost
		expect(crashing, 4)
		expect(crashing, 4, fourMessages...)
		crashing.Close()

		p := join()
		expect(p, 4, fourMessages...)
		expect(p, 4)
		p.MustSend("T", 0, "", "new")
		p.MustSend("T", 0, "", "newer")
		synctest.Wait()
		got, _ := p.PullOn(0, 4)
		require.Equal(t, []string{"new", "newer"}, got)
		p.Commit("g", "T", 0, 5)
		Elapse(10 * time.Second)
		require.EqualValues(t, 5, b.LagOf("g"), "a client commits the first offset that it holds, even before it has polled that")
		expect(p, 6)
		require.Zero(t, b.LagOf("g"))
		p.Close()
		expect(join(), 6)
	})
}

// dialPopPush connects Java's push consumer, which reports maxReconsumeTimes. With "" it answers no question.
func dialPopPush(t *testing.T, b *Instance, maxReconsumeTimes string) *Peer {
	info, err := body.Encode(&body.ConsumerRunningInfo{Properties: map[string]string{"maxReconsumeTimes": maxReconsumeTimes}})
	require.NoError(t, err)
	c := b.Dial()
	c.Serve = func(req *codec.Command) *codec.Command {
		if req.Code != codec.ReqGetConsumerRunningInfo || maxReconsumeTimes == "" {
			return nil
		}
		resp := codec.NewResponse(req, codec.RespSuccess, "")
		resp.Body = info
		return resp
	}
	return c
}

func TestMessageThatAPopPushConsumerAlwaysFailsBecomesADeadLetter(t *testing.T) {
	type consumer struct {
		reports      string
		limit        int32 // after which it acknowledges any message, and from which on an old one that has failed
		sdk, unnamed bool  // what its heartbeat shows, and whether that is still to come
		isProxy      bool
	}
	f := func(name string, age time.Duration, c consumer, mostShown int32) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := StartPopBroker(t, "")
				Permitted(t, b.Do(SendWith("T", []byte("bad"), func(h *codec.SendMessageHeader) {
					h.BornTimestamp = time.Now().Add(-age).UnixMilli()
				})))
				hb := Heartbeat("c", Consumer(t, "g", 1, "T *", codec.RetryTopic("g")+" *"))
				if c.sdk {
					hb.ProducerDataSet = []*body.ProducerData{{GroupName: codec.InnerProducerGroup}}
				}
				p := dialPopPush(t, b, c.reports)
				for failures := range int32(17) {
					if Elapse(3 * time.Second); c.unnamed {
						p = dialPopPush(t, b, c.reports)
					} else {
						Permitted(t, p.TryBeat(hb))
					}
					req := PopRequest("T", -1, 1, time.Minute, 15*time.Second, nil)
					if !c.isProxy {
						req.Language = codec.LanguageJava
					}
					got, _ := PopAnswer(t, p.Do(req))
					require.Len(t, got, 1)
					if got[0].Reconsume > c.limit || got[0].Reconsume == c.limit && age > 4*time.Hour {
						b.MustAck(got[0])
					} else {
						b.Change(got[0], 0)
					}
					require.Equal(t, min(failures, mostShown), got[0].Reconsume)
				}
				Elapse(3 * time.Second)
				require.Equal(t, []string{"bad"}, b.DeadLetters("g"))
			})
		})
	}
	const old = 5 * time.Hour
	f("default limit", old, consumer{reports: "-1", limit: 16, sdk: true}, 15)
	f("lower limit", old, consumer{reports: "3", limit: 3, sdk: true}, 2)
	f("lowest limit", old, consumer{reports: "1", limit: 1, sdk: true}, 0)
	f("higher limit", old, consumer{reports: "100", limit: 100, sdk: true}, 16)
	f("young message", time.Hour, consumer{reports: "3", limit: 3, sdk: true}, 3)
	f("young message and default limit", time.Hour, consumer{reports: "-1", limit: 16, sdk: true}, 16)
	f("young message and no retries", time.Hour, consumer{reports: "0", sdk: true}, 0)
	f("young message and slow SDK", time.Hour, consumer{limit: 3, sdk: true}, 0)
	f("gRPC consumer at a new master", time.Hour, consumer{limit: 16, unnamed: true, isProxy: true}, 16)
	f("before the heartbeat", old, consumer{reports: "3", limit: 3, unnamed: true}, 2)
	f("useless answer", old, consumer{reports: "?", limit: 3, sdk: true}, 0)
	f("slow SDK", old, consumer{limit: 3, sdk: true}, 0)
	f("slow before the heartbeat", old, consumer{limit: 3, unnamed: true}, 0)
	f("other program", old, consumer{limit: 16}, 15)
}

// Only remoting push consumers read the retry topic of a group that pulls.
func TestRetriesOfPushConsumersReachTheirSuccessors(t *testing.T) {
	pops := func(b *Instance) (got []string) {
		list, _ := PopAnswer(b.T, b.Do(PopRequest("T", -1, 32, time.Hour, 0,
			func(h *codec.PopMessageRequestHeader) { h.ExpType, h.Exp = "TAG", "A" })))
		for _, m := range list {
			require.EqualValues(b.T, 1, m.Reconsume)
			require.NotContains(b.T, string(m.Props), codec.PropDelayTimeLevel+"\x01")
		}
		ackEach(b, list)
		return PopTexts(list)
	}
	pulls := func(b *Instance) []string {
		cd := Consumer(b.T, "g", 1, "T *")
		cd.ConsumeType = body.ConsumeActively
		b.Beat("lite", cd)
		got, _ := b.PullOn(0, 3)
		return got
	}
	f := func(name string, pushStays bool, read func(*Instance) []string, want ...string) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, retry := StartPopBroker(t, ""), codec.RetryTopic("g")
				join := func() { b.Beat("push", Consumer(t, "g", 1, "T *", retry+" *")) }
				join()
				b.SendN("T", 0, 3)
				for i, level := range []int32{1, 1, 4} {
					Permitted(t, b.SendBack("g", b.All("T", 0)[i].PhyOffset, level, nil))
				}
				b.MustSend(retry, 0, codec.PropRetryTopic+"\x01elsewhere", "foreign")
				Elapse(2 * time.Second)
				b.Commit("g", "T", 0, 3)
				b = b.Restart()
				var got []string
				for range 10 {
					if pushStays {
						join()
					}
					got = append(got, read(b)...)
					Elapse(10 * time.Second)
				}
				require.Equal(t, want, got)
				if !pushStays {
					require.Equal(t, []string{"foreign"}, b.DeadLetters("g"))
					require.EqualValues(t, 4, b.Kill().OffsetOfGroup("g", retry, 0))
				}
			})
		})
	}
	f("gRPC", false, pops, "m0", "m1", "m2")
	f("lite pull", false, pulls, "m0", "m1", "m2")
	f("a push consumer stays", true, pops)
}

// The group pops too, and its push consumer has held a retry for a long time.
func TestPushConsumersWithoutAHeartbeatKeepTheirRetries(t *testing.T) {
	retry := codec.RetryTopic("g")
	f := func(name string, rounds int, each func(*Instance)) {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := StartPopBroker(t, "")
				b.CreateTopic("T", 1, 6)
				b.Beat("push", Consumer(t, "g", 1, "T *", retry+" *"))
				b.MustSend(retry, 0, codec.PropRetryTopic+"\x01elsewhere", "foreign")
				Elapse(time.Minute)
				b = b.Restart()
				for range rounds {
					b.PopAs("g", "T")
					each(b)
					Elapse(10 * time.Second)
				}
				require.Empty(t, b.DeadLetters("g"))
			})
		})
	}
	f("until the first one after a restart", 4, func(*Instance) {})
	f("behind a proxy", 10, func(b *Instance) { b.Pull(retry, 0, 1) })
}
