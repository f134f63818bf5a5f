package consume

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/servicetest"
	"skylark/codec"
)

func TestPostponedPullIsRefusedIfNoReaderTakesIt(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		q, got := longPoll(t, e, 0)
		q.svc, q.first = newService(t, e), true
		e.Readers.Close()
		require.True(t, q.postpone(func(w *heldPull) bool { w.Wake(); return true }))
		require.Equal(t, []int{codec.RespSystemBusy}, got.codes)
	})
}
