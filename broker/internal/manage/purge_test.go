package manage

import (
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/servicetest"
	"skylark/codec"
	"skylark/internal/shared/insight"
	"skylark/store"
)

// stallDispatch stores two messages in queue 0 of T and one in queue 1. The last two reach their queues after a delay.
func stallDispatch(t *testing.T, e *servicetest.Env, delay time.Duration) (ended <-chan struct{}) {
	stalled, over := make(chan struct{}), make(chan struct{})
	stall := sync.OnceFunc(func() {
		time.AfterFunc(delay, func() { close(over) })
		close(stalled)
		<-over
	})
	e.OnArrival(func(*store.Arrival) { stall() })
	for _, id := range []int32{0, 0, 1} {
		put := e.Store.Append(&codec.Message{Topic: "T", QueueID: id, Body: []byte("m"), BornHost: servicetest.Remote,
			StoreHost: e.Self.StoreHost()})
		require.Equal(t, store.PutOK, put.Status)
		<-stalled
	}
	return over
}

func TestPurgeMovesOffsetsPastTheLastSends(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		svc, _ := newService(t, e)
		stallDispatch(t, e, 100*time.Millisecond)
		require.NoError(t, svc.PurgeTopic(&insight.PurgeHeader{Topic: "T", Before: insight.Everything}))
		require.EqualValues(t, 2, svc.MinOffset("T", 0))
		require.EqualValues(t, 1, svc.MinOffset("T", 1))
	})
}

func TestPreviewCountsTheLastSends(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		svc, _ := newService(t, e)
		stallDispatch(t, e, 100*time.Millisecond)
		loss, err := svc.PreviewLoss(&insight.LossHeader{Topic: "T", Before: e.Clock.Millis() + 1})
		require.NoError(t, err)
		require.EqualValues(t, 3, loss.Messages)
	})
}

// A full disk stops the dispatch, and that is when operators purge.
func TestPurgeHoldsWhileTheDispatchStands(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		svc, _ := newService(t, e)
		ended, began := stallDispatch(t, e, time.Minute), time.Now()
		require.NoError(t, svc.PurgeTopic(&insight.PurgeHeader{Topic: "T", Before: insight.Everything}))
		require.Less(t, time.Since(began), 3*time.Second)
		<-ended
		require.Equal(t, 2, e.Count("T", 0))
		rec, ok := svc.QueuedRecord(e.Store.QueueEntries("T", 0, 1, 1)[0].PhyOffset)
		require.True(t, ok)
		require.True(t, e.Store.Hidden(&rec))
	})
}
