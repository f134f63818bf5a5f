package operations_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/broker/internal/stale"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/ops"
	"skylark/internal/vfs"
)

// afterALoss has moved a queue from A to B, and lost A. The group g had not finished there, and e and f wait on B. Since d
// has expired, a new group would begin after them. B has not learnt that g reads the topic.
func afterALoss(t *testing.T, test func(*fleet, *StaticCluster)) {
	twoBrokers(t, "initPopOffsetByCheckMsgInMem=false\n", func(f *fleet) {
		c := moveWithBacklog(StaticClusterOf(f.T, f.a, f.b))
		Permitted(f, c.B.Purge("T", Everything))
		c.Send(c.B, "e")
		c.Send(c.B, "f")
		Elapse(2 * time.Second)
		c.A.HangUpAndStop()
		c.B.Stale.StopAwaiting(func(stale.Subscriber) bool { return true })
		Elapse(6 * time.Minute)
		test(f, c)
	})
}

// standIn starts an empty broker-a, and gives it the topic as mqadmin updateStaticTopic does.
func (f *fleet) standIn() *Instance {
	s := f.setup
	s.FS = vfs.NewMem()
	a := Start(f.T, s)
	a.CreateGroup("g", nil)
	Permitted(f, a.Do(StaticRequest(f.T, "T", 1, 0, func(h *codec.CreateTopicRequestHeader, d *body.TopicQueueMappingDetail) {
		h.ReadQueueNums, h.WriteQueueNums, d.TotalQueues = 1, 1, 2
	})))
	Elapse(2 * time.Second)
	return a
}

// pullFromLast is resume for a consumer that starts at the end if it has no offset.
func pullFromLast(b *Instance) []string {
	p := b.Dial()
	answer := p.Call(codec.ReqQueryConsumerOffset,
		&codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: "g", Topic: "T", QueueID: 1}, nil)
	if answer.Code == codec.RespQueryNotFound {
		answer = p.Call(codec.ReqGetMaxOffset, &codec.GetMaxOffsetRequestHeader{Topic: "T", QueueID: 1}, nil)
	}
	at, err := strconv.Atoi(answer.Get("offset"))
	require.NoError(b.T, err, answer.Remark)
	got, _ := p.PullOn(1, codec.QueueOffset(at))
	return got
}

// readTwoSegments has each kind of consumer that starts at the end read a queue that has moved between two brokers.
var readTwoSegments = map[string]func(former, leader *Instance) []string{
	"pulls": func(_, leader *Instance) []string { return pullFromLast(leader) },
	"pops":  func(former, leader *Instance) []string { return append(ackAll(former, true), ackAll(leader, true)...) },
}

// startThird starts an empty broker-c.
func (f *fleet) startThird() *Instance {
	s := f.setup
	s.FS, s.Conf = vfs.NewMem(), s.Conf+"brokerName=broker-c\n"
	return Start(f.T, s)
}

func TestEmptyBrokerGivesUpALostPartOfAStaticQueue(t *testing.T) {
	for name, read := range map[string]func(b *Instance) []string{
		"running pulls": func(b *Instance) []string { got, _ := b.PullOn(1, 1); return got },
		"new pulls":     pullFromLast,
		"ordered pops":  func(b *Instance) []string { return ackAll(b, true) },
		"pops":          func(b *Instance) []string { return ackAll(b, false) },
	} {
		t.Run(name+" at once", func(t *testing.T) {
			afterALoss(t, func(f *fleet, c *StaticCluster) {
				f.standIn()
				require.Equal(f, []string{"e", "f"}, read(c.B))
			})
		})
		t.Run(name+" after the retirement", func(t *testing.T) {
			afterALoss(t, func(f *fleet, c *StaticCluster) {
				a := f.standIn()
				f.fails("broker retire", "name=broker-a", "static topic T")
				Elapse(5 * time.Minute)
				f.must("broker retire", "name=broker-a grace=0s")
				a.HangUpAndStop()
				require.Equal(f, []string{"e", "f"}, read(c.B))
			})
		})
	}
}

func TestWaitingOrderedPopsGoOnWhenAStaticPartIsGivenUp(t *testing.T) {
	afterALoss(t, func(f *fleet, c *StaticCluster) {
		require.Empty(f, ackAll(c.B, true))
		Elapse(time.Hour)
		require.Empty(f, ackAll(c.B, true), "time gives nothing up")
		f.standIn()
		require.Equal(f, []string{"e", "f"}, ackAll(c.B, true))
	})
}

// A broker whose volume is not mounted gets ordinary topics from a routine updateTopic -c, or from a send.
func TestEmptyBrokerWithAnOrdinaryTopicGivesUpNothing(t *testing.T) {
	for _, sends := range []int{0, 1, 5} {
		t.Run(fmt.Sprint(sends, " messages"), func(t *testing.T) { runWithAnOrdinaryTopic(t, sends) })
	}
}

func runWithAnOrdinaryTopic(t *testing.T, sends int) {
	afterAMove(t, func(f *fleet, c *StaticCluster) {
		c.A.HangUpAndStop()
		s := f.setup
		s.FS = vfs.NewMem()
		empty := Start(f.T, s)
		empty.CreateGroup("g", nil)
		empty.CreateTopic("T", 4, 6)
		for i := range sends {
			empty.MustSend("T", 0, "", "stray")
			empty.Commit("g", "T", 0, codec.QueueOffset(i+1))
		}
		Elapse(2 * time.Second)
		for _, req := range []*codec.Command{LitePull(1, 1),
			Request(codec.ReqQueryConsumerOffset,
				&codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: "g", Topic: "T", QueueID: 1}, nil),
			Request(codec.ReqGetMinOffset, &codec.TopicQueueRequestHeader{Topic: "T", QueueID: 1}, nil)} {
			require.Contains(f, c.B.Dial().Do(req).Remark, "broker-a has lost its part of the static topic T", req.Code)
		}
		require.Empty(f, ackAll(c.B, true))
		f.a = c.B
		require.Equal(f, []string{"former-broker-down: queue 1 of T has older messages on broker-a"}, f.findings())
		Elapse(11 * time.Minute)
		empty.HangUpAndStop()
		Start(f.T, f.setup)
		Elapse(2 * time.Second)
		c.B.Peer = c.B.Dial() // the diagnosed member has expired
		require.Equal(f, []string{"b", "c", "d"}, resume(f.T, c.B))
	})
}

func TestOrderedPopsOfAMiddleSegmentWaitForTheFirstBroker(t *testing.T) {
	for name, third := range map[string]bool{"moved back": false, "moved on": true} {
		t.Run(name, func(t *testing.T) {
			afterAMove(t, func(f *fleet, c *StaticCluster) {
				last := c.A
				if third {
					last = f.startThird()
				}
				c.BeginMove(c.B, last)
				c.Place(last, 200)
				Elapse(2 * time.Second)
				c.A.HangUpAndStop()
				require.Empty(f, ackAll(c.B, true))
				a := Start(f.T, f.setup)
				Elapse(2 * time.Second)
				require.Equal(f, []string{"b", "c"}, ackAll(a, true))
				require.Equal(f, []string{"d"}, ackAll(c.B, true))
			})
		})
	}
}

func TestPopsOfAMiddleSegmentSkipNothingWhileTheFirstBrokerIsDown(t *testing.T) {
	afterALoss(t, func(f *fleet, c *StaticCluster) {
		last := f.startThird()
		c.BeginMove(c.B, last)
		c.Place(last, 200)
		Elapse(time.Minute)
		require.Equal(f, []string{"e", "f"}, ackAll(c.B, false))
	})
}

func TestOrderedPopsOfAMiddleSegmentWaitForNoRetiredBroker(t *testing.T) {
	afterAMove(t, func(f *fleet, c *StaticCluster) {
		last := f.startThird()
		c.BeginMove(c.B, last)
		c.Place(last, 200)
		c.B.CreateGroup("new", nil)
		Permitted(f, c.A.Purge("T", Everything))
		Elapse(6 * time.Minute)
		f.must("broker retire", "name=broker-a grace=0s")
		c.A.HangUpAndStop()
		got, _ := PopAnswer(f.T, c.B.Do(PopRequest("T", -1, 32, time.Hour, 5*time.Second,
			func(h *codec.PopMessageRequestHeader) { h.ConsumerGroup, h.Order = "new", true })))
		require.Equal(f, []string{"d"}, PopTexts(got))
	})
}

func TestLossOfAStaticPartSkipsNothingInAMiddleSegment(t *testing.T) {
	for name, read := range readTwoSegments {
		for _, seen := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, seen=%t", name, seen), func(t *testing.T) {
				afterALoss(t, func(f *fleet, c *StaticCluster) {
					last := f.startThird()
					last.CreateGroup("g", nil)
					c.BeginMove(c.B, last)
					c.Place(last, 200)
					c.Send(last, "g")
					Elapse(time.Minute)
					if last.Stale.StopAwaiting(func(stale.Subscriber) bool { return true }); seen {
						last.Stale.Await(1, []stale.Subscriber{{Group: "g", Topic: "T"}})
					}
					a := f.standIn()
					Elapse(10 * time.Minute)
					f.must("broker retire", "name=broker-a grace=0s")
					a.HangUpAndStop()
					require.Equal(f, []string{"e", "f", "g"}, read(c.B, last))
				})
			})
		}
	}
}

func TestGivingUpSeveralStaticQueuesGivesOtherGroupsNoLag(t *testing.T) {
	afterALoss(t, func(f *fleet, c *StaticCluster) {
		req := StaticRequest(f.T, "T", 9, 0, func(h *codec.CreateTopicRequestHeader, d *body.TopicQueueMappingDetail) {
			h.ReadQueueNums, h.WriteQueueNums, d.TotalQueues, d.BrokerName = 4, 4, 2, "broker-b"
			d.HostedQueues[0] = []body.LogicQueueMappingItem{{BrokerName: "broker-a", QueueID: 1, EndOffset: -1},
				{Gen: 1, BrokerName: "broker-b", QueueID: 3, LogicOffset: 100, EndOffset: -1}}
		})
		Permitted(f, c.B.Do(req))
		c.B.MustSend("T", 0, "", "x")
		c.B.CreateGroup("unrelated", nil)
		f.standIn()
		Elapse(5 * time.Minute)
		f.must("broker retire", "name=broker-a grace=0s")
		require.Zero(f, c.B.LagOf("unrelated"))
		require.Equal(f, []string{"e", "f"}, pullFromLast(c.B))
	})
}

func TestMoveAfterALossSkipsNothing(t *testing.T) {
	for name, read := range readTwoSegments {
		for _, dropped := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, dropped=%t", name, dropped), func(t *testing.T) {
				afterALoss(t, func(f *fleet, c *StaticCluster) {
					a := f.standIn()
					if dropped {
						Elapse(5 * time.Minute)
						c.ForgetFirstSegment()
					}
					c.A, c.ReleaseFirst = a, true
					c.BeginMove(c.B, a)
					c.Place(a, 200)
					c.Send(a, "g")
					c.Send(a, "h")
					Elapse(time.Hour)
					require.Equal(f, []string{"e", "f", "g", "h"}, read(c.B, a))
				})
			})
		}
	}
}

func TestMoveAfterALossSkipsNothingWhileTheFormerLeaderIsDown(t *testing.T) {
	afterALoss(t, func(f *fleet, c *StaticCluster) {
		f.standIn()
		Elapse(5 * time.Minute)
		last := f.startThird()
		last.CreateGroup("g", nil)
		c.ForgetFirstSegment()
		c.BeginMove(c.B, last)
		c.Place(last, 200)
		last.Stale.StopAwaiting(func(stale.Subscriber) bool { return true }) // as if B had not answered at the move
		c.Send(last, "g")
		c.Send(last, "h")
		Elapse(time.Minute)
		require.Empty(f, ackAll(last, true))
		require.Equal(f, []string{"e", "f"}, ackAll(c.B, true))
		require.Equal(f, []string{"g", "h"}, ackAll(last, true))
	})
}

func TestDiagnosisNamesTheFormerBrokerOfAStaticQueue(t *testing.T) {
	afterALoss(t, func(f *fleet, c *StaticCluster) {
		f.a = c.B // it gets the member
		require.Equal(f, []string{"former-broker-down: queue 1 of T has older messages on broker-a"}, f.findings())
		c.B.Commit("g", "T", 1, 103)
		require.Equal(f, []string{"broker-down: broker-a"}, f.findings(), "no other broker leads queue 0")
		c.LeadBoth(c.B)
		require.Equal(f, []string{"healthy: "}, f.findings())
	})
	afterAMove(t, func(f *fleet, c *StaticCluster) {
		Permitted(f, c.B.Purge("T", Everything))
		require.NotEqual(f, ops.Cause("former-broker-down"), f.diagnosis().Findings[0].Cause)
		c.A.HangUpAndStop()
		f.a = c.B
		require.Equal(f, []string{"former-broker-down: queue 1 of T has older messages on broker-a"}, f.findings(), "no lag")
	})
}

// lagWarnings returns what group get says about its lag, and checks that this makes the result partial.
func (f *fleet) lagWarnings() string {
	_, err := f.plan("group get", "group=g")
	require.NoError(f, err)
	list, partial := f.last.Warnings()
	list = slices.DeleteFunc(list, func(text string) bool { return !strings.HasPrefix(text, "the lag") })
	require.Equal(f, len(list) > 0, partial)
	return strings.Join(list, "\n")
}

// Only the former broker knows what an unordered group has left there, be it unread or unacknowledged.
func TestUnorderedPopsThatGoOnWithoutAFormerBrokerAreNotHealthy(t *testing.T) {
	for name, before := range map[string]func(*StaticCluster){
		"unread":         func(*StaticCluster) {},
		"unacknowledged": func(c *StaticCluster) { require.Len(c.A.T, popStatic(c.A, 5*time.Second, false), 2) },
	} {
		t.Run(name, func(t *testing.T) {
			afterAMove(t, func(f *fleet, c *StaticCluster) {
				before(c)
				require.Empty(f, f.lagWarnings())
				c.A.HangUpAndStop()
				Elapse(2 * time.Second)
				const warning = "the lag leaves out the older messages of T on broker-a, which is down or lacks the topic"
				c.B.Beat("c", Consumer(f, "g", 1, "T *"))
				require.Equal(f, warning, f.lagWarnings())
				require.Equal(f, []string{"d"}, ackAll(c.B, false))
				f.a = c.B
				require.Equal(f, []string{"former-broker-down: queue 1 of T may have unfinished messages on broker-a"}, f.findings())
				require.Equal(f, warning, f.lagWarnings())
				Start(f.T, f.setup)
				Elapse(2 * time.Second)
				require.Empty(f, f.lagWarnings())
				require.EqualValues(f, 2, f.diagnosis().Lag)
			})
		})
	}
}

func TestPullsGetWhatUnorderedPopsHaveLeftOnAFormerBroker(t *testing.T) {
	for name, change := range map[string]func(*fleet, *StaticCluster) (leader *Instance){
		"at once": func(_ *fleet, c *StaticCluster) *Instance { return c.B },
		"later":   func(_ *fleet, c *StaticCluster) *Instance { Elapse(11 * time.Minute); return c.B },
		"kill":    func(_ *fleet, c *StaticCluster) *Instance { Elapse(11 * time.Second); return c.B.Kill() },
		"move": func(f *fleet, c *StaticCluster) *Instance {
			last := f.startThird()
			last.CreateGroup("g", nil)
			c.BeginMove(c.B, last)
			c.Place(last, 200)
			return last
		},
	} {
		t.Run(name, func(t *testing.T) {
			afterAMove(t, func(f *fleet, c *StaticCluster) {
				c.A.HangUpAndStop()
				require.Equal(f, []string{"d"}, ackAll(c.B, false))
				require.Contains(f, c.B.Call(codec.ReqQueryConsumerOffset,
					&codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: "g", Topic: "T", QueueID: 1}, nil).Remark, "broker-a")
				c.A = Start(f.T, f.setup)
				leader := change(f, c)
				Elapse(2 * time.Second)
				require.Equal(f, []string{"b", "c", "d"}, resume(f.T, leader))

				require.Equal(f, []string{"b", "c"}, ackAll(c.A, false))
				Elapse(5 * time.Minute)
				c.A.HangUpAndStop()
				require.Empty(f, resume(f.T, leader), "it needs the former broker no more")
			})
		})
	}
}

// An offset at the start of the new physical queue does not show that the group has come so far.
func TestOrderedPopsWithAnOffsetAtTheNewBrokerWaitForTheFormer(t *testing.T) {
	for name, prepare := range map[string]func(*fleet, *StaticCluster){
		"committed": func(_ *fleet, c *StaticCluster) { Permitted(c.B.T, c.B.Do(physicalCommit(2, 0))) },
		"reset and pulled": func(f *fleet, c *StaticCluster) {
			require.Equal(f, []string{"b", "c", "d"}, append(ackAll(c.A, true), ackAll(c.B, true)...))
			resetBoth(c, 0)
			require.Equal(f, []string{"a", "b", "c", "d"}, resume(f.T, c.B))
			Permitted(f, c.B.Do(physicalCommit(2, 0)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			afterAMove(t, func(f *fleet, c *StaticCluster) {
				prepare(f, c)
				c.A.HangUpAndStop()
				require.Empty(f, ackAll(c.B, true))
			})
		})
	}
}

func physicalCommit(id int32, at codec.QueueOffset) *codec.Command {
	return Request(codec.ReqUpdateConsumerOffset, &codec.UpdateConsumerOffsetRequestHeader{
		TopicHeader: codec.TopicHeader{Logical: new(false)}, ConsumerGroup: "g", Topic: "T", QueueID: id, CommitOffset: at}, nil)
}

func TestOrderedPopsThatHaveFinishedAFormerBrokerDoNotMissIt(t *testing.T) {
	afterAMove(t, func(f *fleet, c *StaticCluster) {
		c.B.CreateGroup("g", func(g *body.SubscriptionGroupConfig) { g.ConsumeMessageOrderly = true })
		require.Equal(f, []string{"b", "c", "d"}, append(ackAll(c.A, true), ackAll(c.B, true)...))
		c.LeadBoth(c.B)
		c.A.HangUpAndStop()
		f.a = c.B
		require.Equal(f, []string{"healthy: "}, f.findings())
		require.Empty(f, f.lagWarnings())
	})
}

func TestDiagnosisBlamesNoConsumerForAQueueThatWaitsForAFormerBroker(t *testing.T) {
	afterALoss(t, func(f *fleet, c *StaticCluster) {
		f.a = c.B
		c.B.Commit("g", "T", 1, 100)
		c.B.CreateTopic("plain", 1, 6)
		c.B.SendN("plain", 0, 1)
		c.B.Commit("g", "plain", 0, 0)
		c.B.Dial().Beat("other", Consumer(f, "g", 1, "T *", "plain *"))
		Elapse(time.Minute)
		var blamed []string
		for _, finding := range f.diagnosis().Findings {
			for _, q := range finding.Queues {
				blamed = append(blamed, string(finding.Cause)+" "+q.Topic)
			}
		}
		require.Equal(f, []string{"unowned-queue plain"}, blamed)
	})
}

func TestManifestsLeaveStaticTopicsAlone(t *testing.T) {
	afterAMove(t, func(f *fleet, c *StaticCluster) {
		c.A.CreateTopic("plain", 1, 6)
		f.last = ops.NewSession(f.target)
		m, err := f.last.Export(f.Context(), nil)
		require.NoError(f, err)
		require.Len(f, m.Topics, 1)
		require.Equal(f, "plain", m.Topics[0].Name)
		require.Equal(f, "the file leaves out static topics, which mqadmin updateStaticTopic creates: T", f.warnings())

		f.startThird()
		Elapse(time.Second)
		apply := func(entry string) error {
			_, err := ops.NewSession(f.target).Apply(f.Context(), &ops.ApplyArgs{Manifest: "topics: [" + entry + "]"})
			return err
		}
		require.ErrorContains(f, apply("{name: T, queues: 4}"), "topic T is static, and would be an ordinary topic on broker-c")
		require.NoError(f, apply("{name: T, perm: R, brokers: [broker-b]}"))
	})
}
