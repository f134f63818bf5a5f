//go:build unix

package conns

import (
	"crypto/tls"
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTLSBuffersAreFound(t *testing.T) {
	type wrapper struct{ *tls.Conn }
	for _, tc := range []net.Conn{tls.Server(nil, nil), &wrapper{tls.Server(nil, nil)}} {
		b := findTLSBuffers(tc)
		require.NotNil(t, b.records)
		b.lend()
		b.records.WriteString("half a record")
		require.Equal(t, recordBufferBytes, b.reclaim())
		b.records.Reset()
		require.Zero(t, b.reclaim())
	}
	require.Zero(t, findTLSBuffers(&net.TCPConn{}))
}
