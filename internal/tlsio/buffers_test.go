package tlsio

import (
	"crypto/tls"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTLSBuffersAreFound(t *testing.T) {
	type wrapper struct{ *tls.Conn }
	for _, tc := range []net.Conn{tls.Server(nil, nil), &wrapper{tls.Server(nil, nil)}} {
		b := FindBuffers(tc)
		require.NotNil(t, b.records)
		b.Lend()
		b.records.WriteString("half a record")
		require.Equal(t, recordBufferBytes, b.Reclaim())
		b.records.Reset()
		require.Zero(t, b.Reclaim())
	}
	require.Zero(t, FindBuffers(&net.TCPConn{}))
}
