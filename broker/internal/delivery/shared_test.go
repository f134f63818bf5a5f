package delivery_test

import (
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/servicetest"
	"skylark/internal/tablelog"
)

// Otherwise the same progress in a later term would look like no change, and the replicas would never get it.
func TestDemotionReportsTheDelayOffsetsThatItTakesBack(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		var changed atomic.Bool
		delays := e.Delivery.SharedDelays()
		delays.Watch(func() { changed.Store(true) })
		e.Delivery.Engines().Schedule.Close()
		e.Delivery.Engines().Schedule.Adopt(map[int]int64{1: 2})
		require.Equal(t, tablelog.Entries{"1": {2}}, delays.Changes())
		changed.Store(false)
		require.NoError(t, e.Delivery.Demote())
		require.True(t, changed.Load())
		require.Equal(t, tablelog.Entries{"1": nil}, delays.Changes())
	})
}
