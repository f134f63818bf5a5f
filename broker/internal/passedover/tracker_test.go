package passedover

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/conn"
	"skylark/broker/internal/servicetest"
	"skylark/broker/pop"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

func TestCountsOutgrowTheKeptOffsetsAndEndWithAReset(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		e.Put("m")
		tracker, q := &Tracker{Store: e.Store, Clock: e.Clock}, pop.GroupQueue{Topic: "T", Group: "g"}
		var odd []codec.QueueOffset
		for i := range codec.QueueOffset(2000) {
			odd = append(odd, 2*i+1)
		}
		require.True(t, tracker.add(q, odd))
		require.False(t, tracker.add(q, odd), "the pulls are repeated")
		require.Equal(t, &insight.PassedOver{Count: 2000, First: 1}, tracker.Of(q, 0))
		require.Equal(t, &insight.PassedOver{Count: 1998, First: 5}, tracker.Of(q, 4))
		require.True(t, tracker.Of(q, 3000).Estimated)
		require.Nil(t, tracker.Of(q, 4000))

		tracker.Load(e.FS, "/")
		tracker.Save()
		restarted := &Tracker{Store: e.Store, Clock: e.Clock}
		restarted.Load(e.FS, "/")
		require.False(t, restarted.add(q, append(odd, 5001)))
		require.Equal(t, &insight.PassedOver{Count: 2001, First: 1}, restarted.Of(q, 0))
		require.True(t, restarted.Of(q, 3).Estimated)
		restarted.Reset(q, 2)
		require.Equal(t, &insight.PassedOver{Count: 1, First: 1}, restarted.Of(q, 0))

		tracker.Reset(q, 4)
		require.Equal(t, &insight.PassedOver{Count: 2, First: 1}, tracker.Of(q, 0))
		tracker.Reset(q, 1)
		require.Nil(t, tracker.Of(q, 0))
		tracker.add(q, odd)
		tracker.Forget("g")
		require.Nil(t, tracker.Of(q, 0))
	})
}

func TestPendingCountsAreBoundedAndCountOnceForSeveralFilters(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		e.Put("m")
		tracker := &Tracker{Store: e.Store, Clock: e.Clock, Consumers: new(conn.ConsumerManager)}
		q, a, b := pop.GroupQueue{Topic: "T", Group: "g"}, new(conn.Subscription), new(conn.Subscription)
		var all []codec.QueueOffset
		for i := range codec.QueueOffset(2000) {
			all = append(all, i)
		}
		require.True(t, tracker.suspect(q, a, all))
		require.True(t, tracker.suspect(q, b, all))
		require.Nil(t, tracker.Of(q, 0))
		require.Len(t, tracker.confirm("g", "T", a), 1)
		require.Empty(t, tracker.confirm("g", "T", b))
		require.Equal(t, &insight.PassedOver{Count: 2000}, tracker.Of(q, 0))

		for q.QueueID = range maxPending {
			require.True(t, tracker.suspect(q, a, all[:1]))
		}
		require.False(t, tracker.suspect(q, b, all[:1]))
		tracker.Forget("g")
		require.Empty(t, tracker.confirm("g", "T", a))
	})
}

func TestSavedFiltersAreBoundedAndOnlyAMasterChangesThem(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		start := func() *Tracker {
			tracker := &Tracker{Store: e.Store, Clock: e.Clock,
				Consumers: conn.NewConsumerManager(e.Clock, slog.New(slog.DiscardHandler), conn.ExpiredTimeout, conn.Events{})}
			tracker.Load(e.FS, "/")
			return tracker
		}
		tracker := start()
		popWith := func(group, kind, expression string) {
			s, err := conn.NewSubscription(&body.SubscriptionData{SubString: expression, ExpressionType: kind})
			require.NoError(t, err)
			tracker.Consumers.Compensate(group, "T", s)
		}
		const sql = `region = '"eu" %d'`
		popWith("g", body.ExpressionSQL92, sql)
		popWith("g", body.ExpressionTag, strings.Repeat("A", maxFilterBytes+1))
		tracker.NoteFilters(false)
		require.Empty(t, tracker.Snapshot())
		tracker.NoteFilters(true)
		tracker.Save()

		tracker = start()
		tracker.ExpectFilters()
		expected := tracker.Consumers.RecentFilters("g", "T")
		require.Len(t, expected, 1)
		require.Equal(t, sql, expected[0].Data.SubString)
		require.False(t, expected[0].IsTag())

		for i := range maxFilters {
			popWith(fmt.Sprint(i), "", "A")
			popWith(fmt.Sprint(i), "", "B")
		}
		tracker.NoteFilters(true)
		require.Len(t, tracker.Snapshot(), maxFilters)
	})
}
