package operations_test

import (
	"fmt"
	"net/netip"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/broker/internal/stale"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/testkit/grpcclient"
	"skylark/reactor/mem"
)

// movedWithBacklog has moved a queue from A to B. The group g has consumed a, and b, c and d wait: only d is on B.
func movedWithBacklog(t *testing.T, conf string) *StaticCluster {
	return moveWithBacklog(NewStaticCluster(t, PopConf+conf))
}

// afterAMove is movedWithBacklog in virtual time.
func afterAMove(t *testing.T, test func(*fleet, *StaticCluster)) {
	twoBrokers(t, "initPopOffsetByCheckMsgInMem=false\n", func(f *fleet) {
		c := moveWithBacklog(StaticClusterOf(f.T, f.a, f.b))
		Elapse(2 * time.Second)
		test(f, c)
	})
}

func moveWithBacklog(c *StaticCluster) *StaticCluster {
	c.A.CreateGroup("g", nil)
	c.B.CreateGroup("g", nil)
	for _, text := range []string{"a", "b", "c"} {
		c.Send(c.A, text)
	}
	c.A.Commit("g", "T", 1, 1)
	c.BeginMove(c.A, c.B)
	c.Place(c.B, 100)
	c.Send(c.B, "d")
	return c
}

// resume returns what a new member of g pulls. It commits nothing.
func resume(t *testing.T, leader *Instance) []string {
	at, err := strconv.Atoi(leader.MustCall(codec.ReqQueryConsumerOffset,
		&codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: "g", Topic: "T", QueueID: 1}, nil).Get("offset"))
	require.NoError(t, err)
	got, _ := leader.PullOn(1, codec.QueueOffset(at))
	return got
}

func resetBoth(c *StaticCluster, millis int64) {
	for _, b := range []*Instance{c.B, c.A} {
		b.MustCall(codec.ReqInvokeBrokerToResetOffset,
			&codec.ResetOffsetRequestHeader{Group: "g", Topic: "T", QueueID: -1, Timestamp: millis}, nil)
	}
}

func popStatic(b *Instance, wait time.Duration, ordered bool) []Popped {
	got, _ := PopAnswer(b.T, b.Do(PopRequest("T", -1, 32, time.Hour, wait, func(h *codec.PopMessageRequestHeader) {
		h.Order, h.InitMode = ordered, codec.ConsumeInitModeMax
	})))
	return got
}

func TestPullsResumeAcrossAMove(t *testing.T) {
	f := func(name string, change func(*StaticCluster), want ...string) {
		t.Run(name, func(t *testing.T) {
			c := movedWithBacklog(t, "")
			change(c)
			require.EqualValues(t, len(want), c.A.LagOf("g")+c.B.LagOf("g"))
			require.Equal(t, want, resume(t, c.B))
		})
	}
	f("reset to the beginning", func(c *StaticCluster) { resetBoth(c, 0) }, "a", "b", "c", "d")
	f("reset to the end", func(c *StaticCluster) { resetBoth(c, -1) })
	f("reset after the move was passed", func(c *StaticCluster) {
		c.B.Commit("g", "T", 1, 101)
		resetBoth(c, 0)
		c.B.Commit("g", "T", 1, 100) // as a push consumer does when it hears of it
	}, "a", "b", "c", "d")
	f("commit at the move", func(c *StaticCluster) { c.B.Commit("g", "T", 1, 100) }, "d")
	f("commit after the move", func(c *StaticCluster) { c.B.Commit("g", "T", 1, 101) })
	f("seek to before the move", func(c *StaticCluster) {
		c.B.Commit("g", "T", 1, 101)
		c.B.Commit("g", "T", 1, 2)
	}, "c", "d")
}

func TestChangeToPullsKeepsTheBacklogBeforeAMove(t *testing.T) {
	c := movedWithBacklog(t, "")
	popStatic(c.B, time.Second/2, false)
	require.Equal(t, []string{"b", "c", "d"}, resume(t, c.B))
}

// A client that is told "moved" drops the messages that it has fetched and not consumed.
func TestResetDoesNotStrikeAgainAtAMove(t *testing.T) {
	c := movedWithBacklog(t, "")
	resetBoth(c, 0)
	answer, h := c.B.Pull("T", 1, 1)
	require.Equal(t, []any{codec.RespPullOffsetMoved, codec.QueueOffset(0)}, []any{answer.Code, h.NextBeginOffset})
	c.B.Pull("T", 1, 0)
	answer, _ = c.B.Pull("T", 1, 100)
	require.Equal(t, []string{"d"}, Bodies(t, answer))
}

func requireOneReplay(f *fleet, c *StaticCluster) {
	f.Helper()
	got, end := c.B.PullOn(1, 0)
	require.Equal(f, []string{"a", "b", "c", "d"}, got)
	Elapse(5 * time.Second)
	again, _ := c.B.PullOn(1, end)
	require.Empty(f, again)
}

// The former leader's upkeep hands on the resets that it finds, and may find one that a request is passing on.
func TestResetRightAfterAMoveStrikesOnce(t *testing.T) {
	for wait := time.Duration(0); wait < time.Second; wait += 200 * time.Millisecond {
		twoBrokers(t, "", func(f *fleet) {
			Elapse(wait)
			c := moveWithBacklog(StaticClusterOf(f.T, f.a, f.b))
			f.setup.Network.SetHook(func(_, _ netip.AddrPort, _ int) mem.Fate { return mem.Fate{Delay: 25 * time.Millisecond} })
			resetBoth(c, 0)
			requireOneReplay(f, c)
		})
	}
}

func TestResetRightAfterAMoveStrikesOnceBesideResetsOfAnotherGroup(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		c := moveWithBacklog(StaticClusterOf(f.T, f.a, f.b))
		c.A.CreateGroup("other", nil)
		f.setup.Network.SetHook(func(_, _ netip.AddrPort, _ int) mem.Fate { return mem.Fate{Delay: 25 * time.Millisecond} })
		answer := c.A.Begin(Request(codec.ReqInvokeBrokerToResetOffset,
			&codec.ResetOffsetRequestHeader{Group: "g", Topic: "T", QueueID: -1}, nil))
		for Elapse(100 * time.Millisecond); len(answer) == 0; {
			c.A.MustCall(codec.ReqInvokeBrokerToResetOffset,
				&codec.ResetOffsetRequestHeader{Group: "other", Topic: "T", QueueID: -1, Timestamp: -1}, nil)
		}
		Permitted(f.T, <-answer)
		requireOneReplay(f, c)
	})
}

func TestPopsKeepTheOrderAcrossAMove(t *testing.T) {
	for _, scope := range []string{"queue", "key"} {
		t.Run(scope, func(t *testing.T) {
			c := movedWithBacklog(t, "")
			c.A.SetOrderScope(scope)
			c.B.SetOrderScope(scope)
			open := popStatic(c.A, 0, true)
			require.Equal(t, []string{"b", "c"}, PopTexts(open))
			c.A.MustAck(open[0])
			require.Empty(t, PopTexts(popStatic(c.B, time.Second/2, true)), "c is open")
			require.Equal(t, "false", c.B.MustCall(codec.ReqNotification,
				&codec.NotificationRequestHeader{ConsumerGroup: "g", Topic: "T", QueueID: -1, Order: true}, nil).Get("hasMsg"))
			c.A.MustAck(open[1])
			require.Equal(t, []string{"d"}, PopTexts(popStatic(c.B, time.Minute, true)))
		})
	}
}

func TestPopsBeginAMovedQueueAtItsFirstMessage(t *testing.T) {
	c := movedWithBacklog(t, "initPopOffsetByCheckMsgInMem=false\n")
	c.Send(c.B, "e")
	c.B.Eventually(func() bool { return c.B.Stale.Awaits(stale.Subscriber{Group: "g", Topic: "T"}) }) // it asks A
	require.Equal(t, []string{"b", "c"}, PopTexts(popStatic(c.A, 0, false)))
	require.Equal(t, []string{"d", "e"}, PopTexts(popStatic(c.B, time.Minute, false)))
}

func TestForwardedMessageIsNoLagAtTheFormerBroker(t *testing.T) {
	c := NewStaticCluster(t, "")
	half := c.A.MustSend("T", 1, "TRAN_MSG\x01true\x02PGROUP\x01pg", "late")
	c.A.Commit("G", "T", 1, 0)
	c.BeginMove(c.A, c.B)
	c.Place(c.B, 100)
	c.A.MustCall(codec.ReqEndTransaction, &codec.EndTransactionRequestHeader{ProducerGroup: "pg",
		CommitLogOffset: LogOffset(t, half), CommitOrRollback: codec.SysFlagTransactionCommit}, nil)
	c.A.Eventually(func() bool { return c.A.Offsets.Offsets(codec.SystemGroupPrefix+"STATIC_TOPIC", "T")[0] == 1 })
	require.Zero(t, c.A.LagOf("G"))
}

func TestAssignmentOfAStaticTopic(t *testing.T) {
	c := movedWithBacklog(t, "")
	c.B.Dial().Beat("c", Consumer(t, "g", 1, "T *"))
	assigned := func() (queues []string) {
		var got body.QueryAssignmentResponseBody
		require.NoError(t, body.Decode(c.B.CallJSON(codec.ReqQueryAssignment, nil, &body.QueryAssignmentRequestBody{ClientID: "c",
			ConsumerGroup: "g", Topic: "T", StrategyName: body.StrategyAveragely, MessageModel: body.Clustering}).Body, &got))
		for _, a := range *got.MessageQueueAssignments {
			queues = append(queues, fmt.Sprint(a.MessageQueue.BrokerName, " ", a.MessageQueue.QueueID))
		}
		return queues
	}
	c.B.Registrar.RegisterAll()
	require.Equal(t, []string{"__syslo__global__ 0", "__syslo__global__ 1"}, assigned(), "pulls name logical queues")
	require.NoError(t, c.B.Modes.Set(&body.SetMessageRequestModeRequestBody{Topic: "T", ConsumerGroup: "g",
		Mode: body.ModePop}))
	require.Equal(t, []string{"broker-a -1", "broker-b -1"}, assigned())
}

func TestUpdateKeepsTheQueuesOfAStaticTopic(t *testing.T) {
	c := movedWithBacklog(t, "")
	require.Equal(t, codec.RespInvalidParameter, c.B.Do(TopicRequest("T", 2, 6, "")).Code)
	require.Equal(t, []string{"b", "c", "d"}, resume(t, c.B))
	fewerWrites := TopicRequest("T", 3, 6, "")
	fewerWrites.Set("writeQueueNums", "1")
	Permitted(t, c.B.Do(fewerWrites))
	c.B.MustSend("T", 1, "", "e")
	c.B.CreateTopic("T", 3, codec.PermRead)
}

func TestPriorityLeadsIntoNoUnreadQueueOfAStaticTopic(t *testing.T) {
	c := movedWithBacklog(t, "")
	c.B.MustSend("T", 1, codec.PropPriority+"\x010", "e")
	c.B.Eventually(func() bool { return c.B.Store().MaxOffset("T", 0)+c.B.Store().MaxOffset("T", 2) == 2 })
	require.Equal(t, []string{"b", "c", "d", "e"}, resume(t, c.B))
}

func ackAll(b *Instance, ordered bool) []string {
	got := popStatic(b, 5*time.Second, ordered)
	for _, m := range got {
		m.Receipt.Broker = b.Options.Config.Broker().BrokerName
		b.MustAck(m)
	}
	return PopTexts(got)
}

// Java's mqadmin does not tell a former leader that a move has ended, so that one hands the reset on as part of the move.
func TestResetJustAfterAMoveKeepsItsTime(t *testing.T) {
	afterAMove(t, func(f *fleet, c *StaticCluster) {
		for i, next := range []*Instance{c.A, c.B, c.A} { // the empty segments pass on that d is unread
			Elapse(2 * time.Second)
			c.BeginMove(map[*Instance]*Instance{c.A: c.B, c.B: c.A}[next], next)
			c.Place(next, int64(200+100*i))
		}
		c.Send(c.A, "e")
		Elapse(10 * time.Millisecond)
		millis := time.Now().UnixMilli()
		c.Send(c.A, "f")
		resetBoth(&StaticCluster{A: c.B, B: c.A}, millis) // the leader first
		require.Equal(f, []string{"f"}, append(ackAll(c.B, true), ackAll(c.A, true)...))
	})
}

func TestNewGroupGetsWhatIsSentWhileItWaitsAtAMove(t *testing.T) {
	afterAMove(t, func(f *fleet, c *StaticCluster) {
		pop := func(b *Instance) []Popped {
			got, _ := PopAnswer(f.T, b.Do(PopRequest("T", -1, 32, time.Hour, 5*time.Second,
				func(h *codec.PopMessageRequestHeader) {
					h.ConsumerGroup, h.Order, h.InitMode = "G", true, codec.ConsumeInitModeMax
				})))
			return got
		}
		require.Equal(f, []string{"c"}, PopTexts(pop(c.A)))
		require.Empty(f, pop(c.B))
		c.Send(c.B, "e")
		c.Send(c.B, "f")
		c.A.MustCall(codec.ReqInvokeBrokerToResetOffset,
			&codec.ResetOffsetRequestHeader{Group: "G", Topic: "T", Timestamp: -1}, nil)
		require.Equal(f, []string{"e", "f"}, PopTexts(pop(c.B)))
	})
}

func TestPopsWithoutTheFormerBroker(t *testing.T) {
	run := func(name string, ordered bool, before func(*StaticCluster), want ...string) {
		t.Run(name, func(t *testing.T) {
			twoBrokers(t, "initPopOffsetByCheckMsgInMem=false\n", func(f *fleet) {
				c := StaticClusterOf(f.T, f.a, f.b)
				c.B.CreateGroup("g", nil)
				c.Send(c.A, "a")
				c.BeginMove(c.A, c.B)
				c.Place(c.B, 100)
				Elapse(2 * time.Second)
				Permitted(f, c.A.Call(codec.ReqUpdateConsumerOffset, &codec.UpdateConsumerOffsetRequestHeader{ConsumerGroup: "g",
					TopicHeader: codec.TopicHeader{Logical: new(false)}, Topic: "T", CommitOffset: 1}, nil))
				before(c)
				c.A.HangUpAndStop()
				Elapse(6 * time.Minute)
				c.Send(c.B, "b")
				c.Send(c.B, "c")
				Elapse(time.Second)
				require.Equal(f, want, ackAll(c.B, ordered))
			})
		})
	}
	passed := func(c *StaticCluster) { require.Empty(c.B.T, ackAll(c.B, true)) }
	run("unordered", false, func(*StaticCluster) {}, "b", "c")
	run("ordered, unknown", true, func(*StaticCluster) {})
	run("ordered, caught up", true, passed, "b", "c")
	run("ordered, reset", true, func(c *StaticCluster) { passed(c); resetBoth(c, 0) })
}

func TestPopsKeepTheOrderAcrossTwoMoves(t *testing.T) {
	afterAMove(t, func(f *fleet, c *StaticCluster) {
		c.BeginMove(c.B, c.A)
		c.Place(c.A, 200)
		c.Send(c.A, "e")
		require.Empty(f, ackAll(c.B, true))
		require.Equal(f, []string{"b", "c"}, ackAll(c.A, true))
		require.Empty(f, ackAll(c.A, true))
		require.Equal(f, []string{"d"}, ackAll(c.B, true))
		require.Equal(f, []string{"e"}, ackAll(c.A, true))
	})
}

// A proxy pops at another broker only if that has something for the filter.
func TestUnwantedMessagesBeforeAMoveHoldNoPopBack(t *testing.T) {
	afterAMove(t, func(f *fleet, c *StaticCluster) {
		c.B.MustSend("T", 1, "TAGS\x01X", "wanted")
		pop := func(b *Instance) []string {
			got, _ := PopAnswer(f.T, b.Do(PopRequest("T", -1, 32, time.Hour, 5*time.Second,
				func(h *codec.PopMessageRequestHeader) { h.ExpType, h.Exp = "TAG", "X" })))
			return PopTexts(got)
		}
		if c.A.MustCall(codec.ReqNotification, &codec.NotificationRequestHeader{ConsumerGroup: "g", Topic: "T", QueueID: -1,
			ExpType: "TAG", Exp: "X"}, nil).Get("hasMsg") == "true" {
			require.Empty(f, pop(c.A))
		}
		require.Equal(f, []string{"wanted"}, pop(c.B))
	})
}

func TestGRPCConsumersCrossAMove(t *testing.T) {
	t.Parallel()
	conf := PopConf + "forwardTimeout=30000\nnamesrvAddr=" + StartNameServer(t) + "\n"
	c := moveWithBacklog(StaticClusterOf(t, StartGRPC(t, conf), StartGRPC(t, conf+"brokerName=broker-b\n")))
	var got []string
	for i, b := range []*Instance{c.A, c.B} {
		for _, m := range b.SDK(grpcclient.Options{Group: "g"}).Receive(2-i, nil) {
			got = append(got, string(m.Body))
		}
	}
	require.Equal(t, []string{"b", "c", "d"}, got)
}

func TestDrainOfAMappedQueueIsRefusedBeforeItBegins(t *testing.T) {
	afterAMove(t, func(f *fleet, c *StaticCluster) {
		_, err := f.plan("topic update", "topic=T brokers=broker-b queues=2")
		require.ErrorContains(f, err, "logical queue 1 needs the physical queue 2")
	})
}

func TestRetireAfterAStaticQueueHasMoved(t *testing.T) {
	afterAMove(t, func(f *fleet, c *StaticCluster) {
		f.fails("broker retire", "name=broker-a", "static topic T")
		f.fails("broker retire", "name=broker-b", "static topic T")
		Permitted(f, c.A.Purge("T", Everything))
		require.Equal(f, []string{"d"}, ackAll(c.B, true))
		f.fails("broker retire", "name=broker-a", "static topic T") // B still asks it
		Elapse(5 * time.Minute)
		f.must("broker retire", "name=broker-a grace=0s")
	})
}
