package operations_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/broker/conn"
	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/ops"
	"skylark/internal/testkit/short"
)

func (f *fleet) popTag(tag string) []Popped {
	got, _ := PopAnswer(f.T, f.a.Do(PopRequest("T", -1, 32, time.Hour, 0,
		func(h *codec.PopMessageRequestHeader) { h.Exp, h.ExpType = tag, "TAG" })))
	return got
}

// members joins group g with one connection for each subscription. The last is the newest.
func (f *fleet) members(subscriptions ...string) {
	for i, sub := range subscriptions {
		f.a.Dial().Beat(fmt.Sprint("c", i), Consumer(f, "g", int64(i+1), sub))
	}
}

// passedOver returns the count of group g that its diagnosis and its alert show.
func (f *fleet) passedOver() (n int64) {
	g, err := ops.NewSession(f.target).GetGroup(f.Context(), &ops.GroupArgs{Group: "g"})
	require.NoError(f, err)
	for _, q := range g.Queues {
		if q.PassedOver != nil {
			n += q.PassedOver.Count
		}
	}
	return n
}

// skipTagA lets a pop of tag B move the group over 20 messages of tag A, which an earlier pop has asked for.
func (f *fleet) skipTagA() {
	f.popTag("A")
	f.popTag("B")
	f.a.SendN("T", 0, 20)
	Elapse(time.Second)
	require.Empty(f, f.popTag("B"))
}

var heartbeatsOfAAndB = map[string][]string{"current": {"T A", "T B"}, "none yet": nil, "outdated": {"T A", "T A"}}

func TestMessagesPassedOverByPopsCountWhateverTheHeartbeatsSay(t *testing.T) {
	for name, heartbeats := range heartbeatsOfAAndB {
		t.Run(name, func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				f.members(heartbeats...)
				f.skipTagA()
				Elapse(30 * time.Second) // a long poll
				require.Empty(f, f.popTag("A"))
				require.Contains(f, fmt.Sprint(f.findings()), "messages-passed-over: 20 messages")
			})
		})
	}
}

func TestConsumerThatChangesItsFilterPassesNothingOver(t *testing.T) {
	for _, heartbeats := range [][]string{nil, {"T A"}} {
		twoBrokers(t, "", func(f *fleet) {
			f.members(heartbeats...)
			f.skipTagA()
			f.popTag("B")
			require.Zero(f, f.passedOver())
			Elapse(conn.ExpiredTimeout + time.Second)
			f.popTag("A")
			require.Zero(f, f.passedOver(), "it has changed back")
		})
	}
}

func TestResetRecoversPassedOverMessagesBeforeTheyCount(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.skipTagA()
		f.must("group reset", "group=g topic=T queue=0 toOffset=5")
		require.Len(f, f.popTag("A"), 15)
		require.EqualValues(f, 5, f.passedOver())
	})
}

const wanted, unwanted = "7F0000010001000000000000000000AA", "7F0000010001000000000000000000CC"

// delivery returns the state of a message of T in its only group.
func (f *fleet) delivery(id string) ops.Delivery {
	var a ops.TrackArgs
	a.ID, a.Topic = id, "T"
	track, err := ops.NewSession(f.target).TrackMessage(f.Context(), &a)
	require.NoError(f, err)
	require.Len(f, track.Groups, 1)
	return track.Groups[0]
}

func TestStoryGoesByTheFiltersOfAllMembers(t *testing.T) {
	for name, heartbeats := range heartbeatsOfAAndB {
		for _, tag := range []string{"A", "B"} {
			t.Run(name+"/"+tag, func(t *testing.T) {
				twoBrokers(t, "", func(f *fleet) {
					f.members(heartbeats...)
					f.popTag("A")
					f.popTag("B")
					f.a.MustSend("T", 0, "TAGS\x01"+tag+"\x02UNIQ_KEY\x01"+wanted+"\x02", "m")
					f.a.MustSend("T", 0, "TAGS\x01C\x02UNIQ_KEY\x01"+unwanted+"\x02", "m")
					Elapse(time.Second)
					require.Equal(f, ops.Waiting, f.delivery(wanted).State)
					got := f.popTag(tag)
					require.Len(f, got, 1)
					require.Equal(f, ops.InFlight, f.delivery(wanted).State)
					f.a.MustAck(got[0])
					require.Equal(f, ops.Consumed, f.delivery(wanted).State)
					require.Equal(f, ops.Delivery{Group: "g", State: ops.FilteredOut, Detail: "filter: A; B"}, f.delivery(unwanted))
				})
			})
		}
	}
}

func TestStoryGoesByAPopThatIsNewerThanTheHeartbeat(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.members("T B")
		f.a.MustSend("T", 0, "TAGS\x01A\x02UNIQ_KEY\x01"+wanted+"\x02", "m")
		Elapse(time.Second)
		require.Len(f, f.popTag("A"), 1)
		require.Equal(f, ops.InFlight, f.delivery(wanted).State)
	})
}

func TestMessagesPassedOverByLitePullsCountBeforeAnyHeartbeat(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.a.CreateTopic("T", 2, 6)
		f.a.Commit("g", "T", 0, 0)
		f.a.Commit("g", "T", 1, 0)
		pull := func(queue int, tag string) {
			f.a.Do(PullWith("g", "T", queue, 0, func(h *codec.PullMessageHeader) {
				h.SysFlag, h.Subscription = h.SysFlag|codec.PullFlagLitePull, []byte(tag)
			}))
		}
		pull(1, "A")
		f.a.SendN("T", 0, 20)
		Elapse(time.Second)
		pull(0, "B")
		require.Zero(f, f.passedOver())
		pull(1, "A")
		require.EqualValues(f, 20, f.passedOver())
	})
}

func TestLiteBroadcastersPassNothingOverBeforeTheirHeartbeats(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.a.CreateGroup("all", nil)
		f.a.SendN("T", 0, 20)
		for _, tag := range []string{"A", "B", "A"} {
			f.a.Do(PullWith("all", "T", 0, 0, func(h *codec.PullMessageHeader) {
				h.SysFlag, h.Subscription = h.SysFlag|codec.PullFlagLitePull, []byte(tag)
			}))
		}
		require.NotContains(f, f.a.Log.String(), "passed over")
	})
}

// waysToAsk each make a new member of group g with a tag, which asks for the messages of queue 0.
var waysToAsk = map[string]func(f *fleet, tag string){
	"pop": func(f *fleet, tag string) { f.popTag(tag) },
	"push": func(f *fleet, tag string) {
		member := f.a.Dial()
		member.Beat(tag, Consumer(f, "g", 1, "T "+tag))
		member.PullGroup("g", "T", 0, 1)
	},
	"lite pull": func(f *fleet, tag string) {
		f.a.Do(PullWith("g", "T", 0, 0, func(h *codec.PullMessageHeader) {
			h.SysFlag, h.Subscription = h.SysFlag|codec.PullFlagLitePull, []byte(tag)
		}))
	},
}

func TestMessagesPassedOverAfterARestartCountOnceTheirMemberIsBack(t *testing.T) {
	round := 0
	// Members with the tags before work until the broker stops. Afterwards B passes over 20 messages of tag A.
	f := func(name, before string, stop func(*fleet), wait time.Duration, next string, want int64) {
		round++
		for way, ask := range short.Named(round, waysToAsk) {
			t.Run(name+"/"+way, func(t *testing.T) {
				twoBrokers(t, "", func(f *fleet) {
					f.a.Commit("g", "T", 0, 0)
					for tag := range strings.FieldsSeq(before) {
						ask(f, tag)
					}
					Elapse(6 * time.Second) // the tables are saved
					stop(f)
					f.a.SendN("T", 0, 20)
					Elapse(time.Second)
					ask(f, "B")
					require.Zero(f, f.passedOver())
					Elapse(wait)
					f.a.Peer = f.a.Dial()
					ask(f, next)
					require.Equal(f, want, f.passedOver())
				})
			})
		}
	}
	restart := func(f *fleet) { f.a = f.a.Restart() }
	const heartbeat, long = 30 * time.Second, 5 * time.Minute
	f("restart", "A B", restart, heartbeat, "A", 20)
	f("kill", "A B", func(f *fleet) { f.a = f.a.Kill() }, heartbeat, "A", 20)
	f("two restarts", "A B", func(f *fleet) { restart(f); Elapse(6 * time.Second); restart(f) }, heartbeat, "A", 20)
	f("long outage", "A B", func(f *fleet) { f.a.HangUpAndStop(); Elapse(time.Hour); restart(f) }, heartbeat, "A", 20)
	f("all tags", "* B", restart, heartbeat, "*", 20)

	f("one filter", "B B", restart, heartbeat, "B", 0)
	f("the deploy ends in the outage", "A B", restart, heartbeat, "B", 0)
	f("a wider filter joins", "B", restart, heartbeat, "A||B", 0)
	f("a wider filter joins after a deploy", "A B", restart, heartbeat, "A||B", 0)
	f("the old filter returns much later", "A B", restart, long, "A", 0)
	f("the deploy was long ago", "A B", func(f *fleet) {
		Elapse(2 * long)
		restart(f)
	}, heartbeat, "A", 0)
}

func TestStoryKnowsTheAcksBeyondAnOrderedGroupsOffset(t *testing.T) {
	for _, scope := range []string{"queue", "key"} {
		twoBrokers(t, "", func(f *fleet) {
			f.a.SetOrderScope(scope)
			f.a.SendKeyed("a:open")
			f.a.MustSend("T", 0, Uniq(wanted), "acknowledged")
			f.a.MustSend("T", 0, Uniq(unwanted), "waits")
			Elapse(time.Second)
			got := f.a.PopOrdered("", 2)
			f.a.MustAck(got[1])
			require.Equal(f, ops.Consumed, f.delivery(wanted).State, scope)
			f.a.Change(got[0], 0)
			require.Equal(f, []string{"open"}, PopTexts(f.a.PopOrdered("", 1)))
			require.Equal(f, ops.Consumed, f.delivery(wanted).State, scope)
			require.Equal(f, ops.Waiting, f.delivery(unwanted).State, scope)
		})
	}
}

// passOverInTheLastQueue leaves group g without lag, but with 20 messages that it has missed in queue 1 of T.
func (f *fleet) passOverInTheLastQueue() {
	f.a.CreateTopic("T", 2, 6)
	f.members("T A", "T B")
	f.popTag("B")
	f.a.SendN("T", 1, 20)
	Elapse(time.Second)
	require.Empty(f, f.popTag("B"))
	require.EqualValues(f, 20, f.passedOver())
}

func (f *fleet) recoverTheLastQueue() {
	f.must("group reset", "group=g topic=T queue=1 onlyBack=true toOffset=0")
	got := f.popTag("A")
	require.Len(f, got, 20)
	for _, m := range got {
		f.a.MustAck(m)
	}
}

func TestQueueWithPassedOverMessagesIsNotRemoved(t *testing.T) {
	const reason = "20 messages were passed over in the removed queues; give them up with --abandon GROUP, or run: " +
		"skylark admin group reset g T --broker broker-a --queue 1 --only-back --to-offset 0"
	for name, then := range map[string]func(*fleet){
		"recovered": func(f *fleet) { f.recoverTheLastQueue(); f.must("topic update", "topic=T queues=1") },
		"abandoned": func(f *fleet) { f.must("topic update", "topic=T queues=1 abandon=g") },
		"hidden": func(f *fleet) {
			f.must("topic update", "topic=T queues=1 noDrain=true")
			require.Contains(f, f.warnings(), "20 messages were passed over in the removed queues")
		},
	} {
		t.Run(name, func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				f.passOverInTheLastQueue()
				f.fails("topic update", "topic=T queues=1", reason)
				require.Contains(f, f.warnings(), reason)
				require.EqualValues(f, 20, f.passedOver())
				then(f)
				require.EqualValues(f, 1, f.a.Topics.Get("T").Config.ReadQueueNums)
			})
		})
	}
}

func TestBrokerWithPassedOverMessagesIsNotRetired(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.must("broker join", "name=broker-b grace=0s")
		f.passOverInTheLastQueue()
		f.fails("broker retire", "name=broker-a grace=0s", "left behind: g (passed over: 20)")
		f.recoverTheLastQueue()
		f.must("broker retire", "name=broker-a grace=0s")
	})
}
