package operations_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/ops"
	"skylark/internal/shared/insight"
	"skylark/internal/testkit/short"
)

const retireSoon = "name=broker-a grace=0s wait=5s "

const shrinkToOne = "topic=T brokers=broker-a queues=1"

// broadcaster is a member of the group "all". It reports its offset in queue 1 of T at broker-a.
type broadcaster struct {
	*Peer
	offset          atomic.Int64
	refuses, silent atomic.Bool
	blanks          atomic.Int32 // how many of the next answers have no body
}

func (f *fleet) broadcaster(id string, kind body.ConsumeType) *broadcaster {
	b, data := &broadcaster{Peer: f.a.Dial()}, Consumer(f, "all", 1, "T *", "Elsewhere *")
	data.MessageModel, data.ConsumeType = body.Broadcasting, kind
	b.Serve = func(req *codec.Command) *codec.Command {
		if req.Code != codec.ReqGetConsumerRunningInfo || b.silent.Load() {
			return nil
		} else if b.refuses.Load() {
			return codec.NewResponse(req, codec.RespSystemError, "no report")
		} else if b.blanks.Add(-1) >= 0 {
			return codec.NewResponse(req, codec.RespSuccess, "")
		}
		info := &body.ConsumerRunningInfo{SubscriptionSet: data.SubscriptionDataSet}
		if kind == body.ConsumePassively {
			info.MQTable = map[body.MessageQueue]*body.ProcessQueueInfo{
				{Topic: "T", BrokerName: "broker-a", QueueID: 1}: {CommitOffset: b.offset.Load()},
				{Topic: "T", BrokerName: "broker-b", QueueID: 1}: {CommitOffset: 100}}
		}
		resp := codec.NewResponse(req, codec.RespSuccess, "")
		resp.Body, _ = body.Encode(info)
		return resp
	}
	b.Beat(id, data)
	return b
}

func threeMessages(t *testing.T, test func(*fleet)) { someMessages(t, 3, test) }

// someMessages puts them into queue 1 of T at broker-a.
func someMessages(t *testing.T, count int64, test func(*fleet)) {
	twoBrokers(t, "", func(f *fleet) {
		f.a.CreateTopic("T", 2, 6)
		f.a.CreateGroup("all", nil)
		f.must("broker join", "name=broker-b grace=0s")
		for range count {
			f.a.MustSend("T", 1, "", "x")
		}
		synctest.Wait() // until they are in the queue
		test(f)
	})
}

func TestRetireWaitsForTheSlowestBroadcaster(t *testing.T) {
	threeMessages(t, func(f *fleet) {
		f.a.Commit("g", "T", 1, 3)
		f.broadcaster("fast", body.ConsumePassively).offset.Store(3)
		slow := f.broadcaster("slow", body.ConsumePassively)
		slow.offset.Store(1)
		f.fails("broker retire", retireSoon, "not finished: all (unread, broadcasting: 2)", "--abandon")
		require.Equal(f, []ops.Remainder{{Kind: "unread, broadcasting", Name: "all", Messages: 2, Abandoned: true}},
			f.must("broker retire", retireSoon+"abandon=al*").Remains)

		p, err := f.plan("broker retire", retireSoon)
		require.NoError(f, err)
		require.Len(f, p.Remains, 1)
		p.Waiting = func(string) { slow.offset.Store(3) }
		require.NoError(f, p.Run(f.Context(), nil))
		require.Empty(f, p.Remains)
	})
}

func TestRetireDoesNotTakeAnEmptyReportForProgress(t *testing.T) {
	threeMessages(t, func(f *fleet) {
		f.a.Commit("g", "T", 1, 3)
		member := f.broadcaster("go", body.ConsumePassively)
		member.blanks.Store(20)
		f.fails("broker retire", retireSoon, "not finished: all (unread, broadcasting: 3)")
		member.blanks.Store(1000)
		f.fails("broker retire", retireSoon, "does not tell its offsets")
	})
}

func TestNoQueueIsTakenFromABroadcasterThatListsNone(t *testing.T) {
	threeMessages(t, func(f *fleet) {
		puller := f.broadcaster("puller", body.ConsumeActively)
		const reason = "client puller of group all does not tell its offsets"
		f.fails("broker retire", retireSoon, "--abandon all", reason)
		f.fails("topic update", "topic=T brokers=broker-a queues=1", "--no-drain", reason)
		puller.Conn.Close()
		Elapse(time.Second)
		f.broadcaster("pusher", body.ConsumePassively).offset.Store(3)
		f.fails("broker retire", retireSoon, "all/puller must return")
		require.Empty(f, f.must("broker retire", retireSoon+"abandon=all/puller").Remains)
	})
}

func TestRetireNamesABroadcasterThatTellsNothing(t *testing.T) {
	for _, silent := range []bool{false, true} {
		threeMessages(t, func(f *fleet) {
			const reason = "--abandon all gives them up: client c of group all does not tell its offsets"
			f.a.Commit("g", "T", 1, 3)
			c := f.broadcaster("c", body.ConsumePassively)
			p, err := f.plan("broker retire", retireSoon)
			require.NoError(f, err)
			c.refuses.Store(true)
			c.silent.Store(silent)
			f.fails("broker retire", retireSoon, reason)
			require.Contains(f, f.writers(), "broker-a")
			require.ErrorContains(f, p.Run(f.Context(), nil), reason)
			f.must("broker retire", retireSoon+"abandon=all")
			require.Contains(f, f.warnings(), "client c of group all does not tell its offsets")
		})
	}
}

func TestRetireRemembersBroadcastersAcrossARestart(t *testing.T) {
	threeMessages(t, func(f *fleet) {
		f.a.Commit("g", "T", 1, 3)
		f.broadcaster("c", body.ConsumePassively)
		p, err := f.plan("broker retire", retireSoon)
		require.NoError(f, err)
		f.a = f.a.Restart()
		Elapse(time.Second)
		var reason string
		p.Waiting = func(text string) {
			reason = text
			f.broadcaster("c", body.ConsumePassively).offset.Store(3)
		}
		require.NoError(f, p.Run(f.Context(), nil))
		require.Contains(f, reason, "all (unread, broadcasting group offline: 3)")
	})
}

func TestRetireWaitsForABroadcasterThatHasLeft(t *testing.T) {
	for name, c := range map[string]struct {
		before, read, after int64 // messages
		returnsAs, args     string
		unread              string
	}{
		"behind":                  {before: 3, read: 1, unread: "2"},
		"messages come later":     {before: 3, read: 3, after: 1, unread: "1"},
		"the topic was empty":     {after: 2, unread: "2"},
		"returns with another id": {before: 3, read: 1, returnsAs: "new", unread: "2"},
		"returns":                 {before: 3, read: 1, returnsAs: "leaver"},
		"has read all":            {before: 3, read: 3},
		"abandoned":               {before: 3, args: "abandon=all"},
	} {
		t.Run(name, func(t *testing.T) {
			someMessages(t, c.before, func(f *fleet) {
				f.broadcaster("stayer", body.ConsumePassively).offset.Store(c.before + c.after)
				leaver := f.broadcaster("leaver", body.ConsumePassively)
				leaver.offset.Store(c.read)
				p, err := f.plan("broker retire", retireSoon+c.args)
				require.NoError(f, err)
				leaver.Conn.Close()
				for range c.after {
					f.a.MustSend("T", 1, "", "x")
				}
				Elapse(time.Second)
				if c.returnsAs != "" {
					p.Waiting = func(string) { f.broadcaster(c.returnsAs, body.ConsumePassively).offset.Store(c.before) }
				}
				if err = p.Run(f.Context(), nil); c.unread == "" {
					require.NoError(f, err)
					return
				}
				require.ErrorContains(f, err, "all (unread, broadcasting client offline: "+c.unread+")")
				require.ErrorContains(f, err, "; all/leaver must return with the same client id")
				require.ErrorContains(f, err, "--abandon")
			})
		})
	}
}

func TestShrinkWaitsForBroadcasters(t *testing.T) {
	threeMessages(t, func(f *fleet) {
		c := f.broadcaster("c", body.ConsumePassively)
		c.offset.Store(1)
		f.fails("topic update", shrinkToOne, "(all: 2)")
		c.refuses.Store(true)
		f.fails("topic update", shrinkToOne, "--no-drain", "does not tell its offsets")
		c.refuses.Store(false)
		c.offset.Store(3)
		f.must("topic update", shrinkToOne)
	})
}

// picker is a member of the group "all" that subscribes to nothing. It reports held, as Java 5 does after assign.
func (f *fleet) picker(model body.MessageModel, held map[body.MessageQueue]*body.ProcessQueueInfo) *Peer {
	p, data := f.a.Dial(), Consumer(f, "all", 1)
	data.MessageModel, data.ConsumeType = model, body.ConsumeActively
	p.Serve = func(req *codec.Command) *codec.Command {
		resp := codec.NewResponse(req, codec.RespSuccess, "")
		resp.Body, _ = body.Encode(&body.ConsumerRunningInfo{MQTable: held})
		return resp
	}
	p.Beat("picker", data)
	return p
}

func pullOne(p *Peer, topic string, at codec.QueueOffset) {
	p.Pulled(p.Do(PullWith("all", topic, 1, at, func(h *codec.PullMessageHeader) { h.MaxMsgNums = 1 })))
}

func TestNoQueueIsTakenFromAConsumerThatPicksItsOwn(t *testing.T) {
	assign := func(id int32, at int64) func(*fleet) {
		return func(f *fleet) {
			f.picker(body.Broadcasting, map[body.MessageQueue]*body.ProcessQueueInfo{
				{Topic: "T", BrokerName: "broker-a", QueueID: id}: {CommitOffset: at}})
		}
	}
	round, commands := 0, map[string]string{"broker retire": retireSoon, "topic update": shrinkToOne}
	check := func(name, refusal string, consume func(*fleet)) {
		round++
		for command, args := range short.Named(round, commands) {
			t.Run(name+", "+command, func(t *testing.T) {
				threeMessages(t, func(f *fleet) {
					f.a.Commit("g", "T", 1, 3)
					Elapse(time.Second)
					if consume(f); refusal == "" {
						f.must(command, args)
					} else {
						f.fails(command, args, "all", refusal)
					}
				})
			})
		}
	}
	const untold, two = "client picker of group all does not tell its offsets", ": 2)"
	check("assigned and behind", two, assign(1, 1))
	check("assigned and done", "", assign(1, 3))
	check("assigned to another queue", "", assign(0, 0))
	check("lists no queues", untold, func(f *fleet) { pullOne(f.picker(body.Broadcasting, nil), "T", 0) })
	check("has not pulled since a restart", untold, func(f *fleet) { f.picker(body.Broadcasting, nil) })
	check("pulls another topic at another broker", "", func(f *fleet) {
		f.b.CreateTopic("U", 2, 6)
		f.picker(body.Broadcasting, nil)
		pullOne(f.b.Dial(), "U", 0)
	})
	check("before its first heartbeat", two, func(f *fleet) { pullOne(f.a.Dial(), "T", 1) })
	check("never commits", two, func(f *fleet) { pullOne(f.picker(body.Clustering, nil), "T", 1) })
	check("never commits, and is done", "", func(f *fleet) { pullOne(f.picker(body.Clustering, nil), "T", 3) })
	check("may have lost the last answer", ": 1)", func(f *fleet) { pullOne(f.picker(body.Clustering, nil), "T", 2) })
	check("is still in another queue", ": 3)", func(f *fleet) { f.a.Do(PullRequest("all", "T", 0, 0, 0)) })
	check("beside a known member", ": 3); all/others", func(f *fleet) { assign(0, 0)(f); pullOne(f.a.Dial(), "T", 1) })
	check("subscribes only to another topic", two, func(f *fleet) {
		p, data := f.a.Dial(), Consumer(f, "all", 1, "U *")
		data.ConsumeType = body.ConsumeActively
		p.Beat("picker", data)
		f.a.Commit("all", "T", 1, 1)
		pullOne(p, "T", 3)
	})
	check("is away while another member reads another topic", two, func(f *fleet) {
		f.a.Dial().Beat("other", Consumer(f, "all", 1, "U *"))
		f.a.Commit("all", "T", 1, 1)
	})
	check("a mirror", "", func(f *fleet) {
		req := PullWith("all", "T", 1, 0, func(h *codec.PullMessageHeader) { h.MaxMsgNums = 1 })
		req.Set(insight.FromMirror, "true")
		require.Zero(f, f.a.Do(req).Code)
	})
}

func TestShrinkWaitsForABroadcasterThatHasLeft(t *testing.T) {
	threeMessages(t, func(f *fleet) {
		c := f.broadcaster("c", body.ConsumePassively)
		c.offset.Store(1)
		p, err := f.plan("topic update", shrinkToOne)
		require.NoError(f, err)
		c.Conn.Close()
		Elapse(time.Second)
		require.ErrorContains(f, p.Run(f.Context(), nil), "(all: 2)")
	})
}

func TestRetireKeepsAQueueThatNoMemberHasPicked(t *testing.T) {
	threeMessages(t, func(f *fleet) {
		f.picker(body.Broadcasting, map[body.MessageQueue]*body.ProcessQueueInfo{{Topic: "T", BrokerName: "broker-b"}: {}})
		f.fails("broker retire", retireSoon, "T (read by no group: 3)")
	})
}

func TestRetireRemembersPullsAcrossARestart(t *testing.T) {
	threeMessages(t, func(f *fleet) {
		Elapse(time.Second)
		pullOne(f.picker(body.Clustering, nil), "T", 1)
		p, err := f.plan("broker retire", retireSoon)
		require.NoError(f, err)
		f.a = f.a.Restart()
		Elapse(time.Second)
		var reason string
		p.Waiting = func(text string) {
			reason = text
			pullOne(f.picker(body.Clustering, nil), "T", 3)
		}
		require.NoError(f, p.Run(f.Context(), nil))
		require.Contains(f, reason, "all (not pulled: 2)")
	})
}

func TestReadersOfATopicLeaveOutGroupsThatTheUserMayNotSee(t *testing.T) {
	threeMessages(t, func(f *fleet) {
		f.picker(body.Broadcasting, nil)
		req := ops.Request(codec.ReqQueryTopicConsumeByWho, &codec.TopicRequestHeader{Topic: "T"})
		req.Set(insight.WithReaders, "true")
		resp := f.a.AddUser("tenant", "Topic:T Get").Do(req)
		require.JSONEq(f, `{"groupList":[]}`, string(resp.Body))
		require.Equal(f, "true", resp.Get(insight.HiddenReaders))
	})
}

func TestDrainCountsWhatArrivesWhileAnAssignedMemberIsAway(t *testing.T) {
	for command, args := range map[string]string{"broker retire": retireSoon, "topic update": shrinkToOne} {
		threeMessages(t, func(f *fleet) {
			data := Consumer(f, "all", 1, "U *")
			data.ConsumeType = body.ConsumeActively
			assigned := f.picker(body.Clustering, nil)
			f.a.Dial().Beat("subscriber", data)
			Elapse(time.Second)
			f.a.Commit("all", "T", 1, 3)
			pullOne(assigned, "T", 3)
			p, err := f.plan(command, args)
			require.NoError(f, err)
			assigned.Conn.Close()
			f.a.MustSend("T", 1, "", "x")
			Elapse(time.Second)
			require.ErrorContains(f, p.Run(f.Context(), nil), ": 1)", command)
		})
	}
}

func TestResetFreesTheQueuesOfATopicThatAGroupHasDropped(t *testing.T) {
	threeMessages(t, func(f *fleet) {
		f.a.Dial().Beat("other", Consumer(f, "all", 1, "U *"))
		f.a.Commit("all", "T", 1, 1)
		Elapse(time.Second)
		f.fails("topic update", shrinkToOne, "(all: 2)")
		f.must("group reset", "group=all topic=T to=latest")
		f.must("topic update", shrinkToOne)
	})
}

func TestShrinkGivesBroadcastersTimeToReturnAfterARestart(t *testing.T) {
	returnsDuringShrink(t, "", func(f *fleet, _ *Peer) { f.a = f.a.Restart() })
}

func TestShrinkGivesBroadcastersTimeToReturnAfterAnUpgrade(t *testing.T) {
	returnsDuringShrink(t, " abandon=all/others", func(f *fleet, _ *Peer) {
		f.a.HangUpAndStop()
		for _, name := range []string{"readers.json", "readers.json.bak", "staleOffsets.json", "staleOffsets.json.bak"} {
			require.NoError(f, f.a.Options.FS.Remove("/data/config/"+name))
		}
		f.a = Start(f.T, f.a.Setup)
		Elapse(time.Second)
		for command, args := range map[string]string{"broker retire": retireSoon, "topic update": shrinkToOne} {
			_, err := f.plan(command, args)
			require.NoError(f, err)
			require.Contains(f, f.warnings(), "broker-a has not always recorded its readers")
		}
	})
}

func TestShrinkGivesABroadcasterTimeToReconnect(t *testing.T) {
	returnsDuringShrink(t, "", func(f *fleet, c *Peer) {
		Elapse(time.Minute)
		f.broadcaster("stayer", body.ConsumePassively).offset.Store(3)
		c.Conn.Close()
	})
}

func returnsDuringShrink(t *testing.T, args string, disconnect func(*fleet, *Peer)) {
	threeMessages(t, func(f *fleet) {
		first := f.broadcaster("c", body.ConsumePassively).Peer
		pullOne(first, "T", 0)
		Elapse(time.Second)
		disconnect(f, first)
		Elapse(time.Second)
		p, err := f.plan("topic update", shrinkToOne+args)
		require.NoError(f, err)
		done := make(chan error, 1)
		go func() { done <- p.Run(f.Context(), nil) }()
		Elapse(30 * time.Second)
		c := f.broadcaster("c", body.ConsumePassively)
		require.ErrorContains(f, <-done, "(all: 3)")
		c.offset.Store(3)
		f.must("topic update", shrinkToOne+args)
	})
}
