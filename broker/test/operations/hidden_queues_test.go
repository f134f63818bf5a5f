package operations_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/ops"
)

// diagnosis observes the group g, which gets a member for that.
func (f *fleet) diagnosis() *ops.Diagnosis {
	f.a.Beat("c", Consumer(f, "g", 1, "T *"))
	args := ops.DiagnoseArgs{GroupArgs: ops.GroupArgs{Group: "g"}, Window: "5s"}
	d, err := ops.NewSession(f.target).DiagnoseGroup(f.Context(), &args)
	require.NoError(f, err)
	return d
}

// findings returns the cause and detail of each finding.
func (f *fleet) findings() (list []string) {
	for _, finding := range f.diagnosis().Findings {
		list = append(list, string(finding.Cause)+": "+finding.Detail)
	}
	return list
}

func TestShrinkStopsIfTheTopicHasGrownSinceItsPlan(t *testing.T) {
	threeMessages(t, func(f *fleet) {
		f.a.Commit("g", "T", 1, 3)
		p, err := f.plan("topic update", shrinkToOne)
		require.NoError(f, err)
		f.a.CreateTopic("T", 4, 6)
		f.a.SendN("T", 3, 5)
		require.ErrorContains(f, p.Run(f.Context(), nil), "has gained queues")
		require.EqualValues(f, 5, f.a.LagOf("g"))
	})
}

func TestShrinkDrainsQueuesThatWereOnlyWritten(t *testing.T) {
	threeMessages(t, func(f *fleet) {
		f.a.Commit("g", "T", 1, 3)
		f.must("topic update", "topic=T brokers=broker-a writeQueues=4")
		f.a.SendN("T", 3, 5)
		require.Equal(f, []string{"hidden-queue: 5 messages in queue 3 of T on broker-a"}, f.findings())
		p, err := f.plan("topic update", shrinkToOne)
		require.NoError(f, err)
		require.ErrorContains(f, p.Run(f.Context(), nil), "5 unread messages")

		f.a.Commit("g", "T", 3, 5)
		f.must("topic update", shrinkToOne+" grace=0s")
		require.Equal(f, []string{"healthy: "}, f.findings())
	})
}

func TestDiagnosisShowsAQueueThatWasRemovedUnread(t *testing.T) {
	threeMessages(t, func(f *fleet) {
		f.a.Commit("g", "T", 1, 1)
		f.a.CreateTopic("T", 1, 6)
		require.Equal(f, []string{"hidden-queue: 2 messages in queue 1 of T on broker-a"}, f.findings())
	})
}

func TestHiddenQueueLeavesOutOrderedAcks(t *testing.T) {
	for _, scope := range []string{"queue", "key"} {
		threeMessages(t, func(f *fleet) {
			f.a.SetOrderScope(scope)
			f.a.MustSend("T", 1, codec.PropShardingKey+"\x01other", "acknowledged")
			Elapse(time.Second)
			got, _ := PopAnswer(f, f.a.PopAs("g", "T", InOrder, func(h *codec.PopMessageRequestHeader) { h.QueueID = 1 }))
			f.a.MustAck(got[3])
			f.a.CreateTopic("T", 1, 6)
			require.Equal(f, []string{"hidden-queue: 3 messages in queue 1 of T on broker-a"}, f.findings())
		})
	}
}

func TestDiagnosisNamesAPoppedMessageThatStaysOpen(t *testing.T) {
	someMessages(t, 30, func(f *fleet) {
		for i, m := range f.a.PopN("T", 30, time.Hour) {
			if i != 7 {
				f.a.MustAck(m)
			}
		}
		Elapse(time.Minute)
		require.Equal(f, []string{"stuck-message: offset 7 of queue 1 of T on broker-a is not acknowledged"}, f.findings())
	})
}

// fiveHiddenMessages puts them into the last queue of a topic with 2 read and 4 write queues.
func fiveHiddenMessages(t *testing.T, test func(*fleet)) {
	threeMessages(t, func(f *fleet) {
		f.a.Commit("g", "T", 1, 3)
		f.must("topic update", "topic=T brokers=broker-a writeQueues=4")
		f.a.SendN("T", 3, 5)
		Elapse(time.Second)
		test(f)
	})
}

func TestFewerWriteQueuesDrainThoseThatAreNotRead(t *testing.T) {
	for change, want := range map[string][2]int32{"queues=2": {2, 2}, "queues=3": {3, 3}, "writeQueues=1": {2, 1},
		"writeQueues=2": {2, 2}, "writeQueues=3": {2, 3}} {
		params := "topic=T brokers=broker-a " + change
		t.Run(change+" without a consumer", func(t *testing.T) {
			fiveHiddenMessages(t, func(f *fleet) {
				p, err := f.plan("topic update", params+" noDrain=true")
				require.NoError(f, err)
				require.True(f, p.Destructive)
				require.Contains(f, p.Steps[0].Action, "hides 5 unread messages")
				f.fails("topic update", params, "5 unread messages")
				require.EqualValues(f, 5, f.a.LagOf("g"))
			})
		})
		t.Run(change, func(t *testing.T) {
			fiveHiddenMessages(t, func(f *fleet) {
				p, err := f.plan("topic update", params)
				require.NoError(f, err)
				done := make(chan error, 1)
				go func() { done <- p.Run(f.Context(), nil) }()
				Elapse(50 * time.Second) // a client refreshes its route within 30 s, and rebalances within 20 s more
				require.Empty(f, done)
				got, _ := PopAnswer(f.T, f.a.Do(PopRequest("T", 3, 32, time.Hour, 0,
					func(h *codec.PopMessageRequestHeader) { h.InitMode = codec.ConsumeInitModeMax })))
				require.Len(f, got, 5)
				for _, m := range got {
					f.a.MustAck(m)
				}
				require.NoError(f, <-done)
				c := f.a.Topics.Get("T").Config
				require.Equal(f, want, [2]int32{c.ReadQueueNums, c.WriteQueueNums})
			})
		})
	}
}

func TestShrinkDrainsAPriorityTopic(t *testing.T) {
	twoBrokers(t, "useSeparateRetryQueue=true\n", func(f *fleet) {
		Permitted(f, f.a.Do(TopicRequest("P", 2, 6, "+message.type=PRIORITY")))
		const shrink, high = "topic=P brokers=broker-a queues=1", codec.PropPriority + "\x011"
		f.a.Commit("g", "P", 1, 0)
		f.a.MustSend("P", 0, high, "before")
		Elapse(time.Second)
		f.fails("topic update", shrink, "1 unread message ")
		f.a.MustSend("P", 0, high, "during")
		Elapse(time.Second)
		require.Equal(f, []string{"before", "during"}, PopTexts(f.a.PopN("P", 2, time.Minute)))
		Elapse(2 * time.Minute)
		retries := f.a.PopN("P", 1, time.Minute)
		require.Equal(f, []string{"before"}, PopTexts(retries))
		f.must("topic update", shrink)
		Elapse(2 * time.Minute)
		require.ElementsMatch(f, []string{"before", "during"}, PopTexts(f.a.PopN("P", 32, time.Minute)))
	})
}
