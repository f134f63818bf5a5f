package clients_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/clients"
	"skylark/broker/internal/servicetest"
	"skylark/codec"
)

func TestIdleConsumerIsOwedLessOnlyAfterAnEmptyAnswer(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		const hour, began = clients.RenewalMillis, 1000
		c := e.Connect()
		clients.ExpectBroadcast(c)
		starts := clients.SessionOf(c).Starts.Load()
		starts.Place("g", "T", 0, 9, began, true)
		f := func(code int, now, want int64) {
			starts.NoteNext("g", "T", 0, 9, code, now)
			since, known := starts.IdleSince("g", "T", 0)
			require.True(t, known)
			require.Equal(t, want, since)
		}
		f(codec.RespPullNotFound, hour, began)
		f(codec.RespPullRetryImmediately, 3*hour, began)
		f(codec.RespPullNotFound, 4*hour, 3*hour)
		f(codec.RespSuccess, 7*hour, 3*hour)
		f(codec.RespPullNotFound, 8*hour, 3*hour) // it may not have committed yet
	})
}
