package passedover

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/servicetest"
	"skylark/broker/pop"
	"skylark/codec"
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
