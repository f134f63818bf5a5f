package client

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/wording"
)

func TestErrorsHaveMessageIDs(t *testing.T) {
	f := func(err error, id string) {
		t.Helper()
		ids := wording.Table{}
		ids.Add(err)
		require.Equal(t, id, ids[err.Error()].ID, err)
	}
	f(&ResponseError{Code: codec.RespSystemError}, "{} answered {} ({})")

	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	go func() { // hangs up on the first request
		if conn, err := l.Accept(); err == nil {
			_ = l.Close()
			_, _ = conn.Read(make([]byte, 1024))
			_ = conn.Close()
		}
	}()
	for _, id := range []string{"{}: read from {}: {}", "client: connect to {}: {}"} {
		c := New(Options{})
		_, err = c.Do(t.Context(), l.Addr().String(), codec.NewRequest(codec.ReqGetBrokerConfig))
		require.NoError(t, c.Close())
		f(err, id)
	}
}
