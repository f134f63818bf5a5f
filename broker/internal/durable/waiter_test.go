package durable_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/servicetest"
	"skylark/codec"
	"skylark/ha"
)

func TestSyncFlushConfirmsAfterTheFlush(t *testing.T) {
	servicetest.Run(t, "flushDiskType=SYNC_FLUSH", func(t *testing.T, e *servicetest.Env) {
		end := e.Store.Append(&codec.Message{Topic: "T", Body: []byte("m")}).EndOffset
		require.Positive(t, end)
		require.NoError(t, e.Durable.Wait(end))
		require.Equal(t, end, e.Store.FlushedWhere())
		require.True(t, e.InFlight.Wait(e.Clock, time.Second))
		require.False(t, e.Durable.Confirms(0), "nothing was appended")
		e.Store.Follow()
		require.False(t, e.Durable.Confirms(end), "a slave with a fixed role works for itself")
	})
}

// Clients take SLAVE_NOT_AVAILABLE for success.
func TestMissingSlaveFailsOnlyWhatNeedsReplicas(t *testing.T) {
	servicetest.Run(t, "brokerRole=SYNC_MASTER", func(t *testing.T, e *servicetest.Env) {
		end := e.Put("m").EndOffset
		live := &ha.Live{Rule: ha.OneSlave, SlaveTimeout: time.Second}
		slaves := ha.NewHAService(ha.Options{Log: e.Store, Clock: e.Clock, Slog: e.Log, Live: func() *ha.Live { return live }})
		defer slaves.Close()
		e.Store.SetReplicas(slaves)
		for _, at := range []codec.PhyOffset{end, 0} { // a change of tables waits for the whole log
			require.NoError(t, e.Durable.Wait(at))
			err := e.Durable.WaitForReplicas(at)
			servicetest.Refused(t, codec.RespSystemError, err)
			require.ErrorContains(t, err, "the change is not confirmed: SLAVE_NOT_AVAILABLE")
		}
	})
}
