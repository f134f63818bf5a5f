package operations_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/internal/ops"
)

// findings returns the cause and detail of each finding about group g, which gets a member for that.
func (f *fleet) findings() (list []string) {
	f.a.Beat("c", Consumer(f, "g", 1, "T *"))
	args := ops.DiagnoseArgs{GroupArgs: ops.GroupArgs{Group: "g"}, Window: "5s"}
	d, err := ops.NewSession(f.target).DiagnoseGroup(f.Context(), &args)
	require.NoError(f, err)
	for _, finding := range d.Findings {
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
		f.must("topic update", shrinkToOne)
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
