package grpcserver

import (
	"bytes"
	"compress/gzip"
	"net"
	"slices"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"

	"skylark/codec"
)

// The same frames are found however the bytes arrive.
func FuzzFrames(f *testing.F) {
	f.Add([]byte("\x00\x00\x01\x00\x01\x00\x00\x00\x01x\x00\x00\x00\x03\x00\x00\x00\x00\x03"), uint8(4))
	f.Fuzz(func(t *testing.T, data []byte, size uint8) {
		var whole, pieces []frame
		new(frameScanner).scan(data, func(f frame) { whole = append(whole, f) })
		var s frameScanner
		for piece := range slices.Chunk(data, 1+int(size)) {
			s.scan(piece, func(f frame) { pieces = append(pieces, f) })
		}
		require.Equal(t, whole, pieces)
	})
}

// A compressed body that is accepted fits the room that it was given.
func FuzzStoredBody(f *testing.F) {
	const limit = 8 << 10
	for _, n := range []int{1, limit, 10 * limit} {
		var zipped bytes.Buffer
		z := gzip.NewWriter(&zipped)
		_, _ = z.Write(make([]byte, n))
		require.NoError(f, z.Close())
		f.Add(zipped.Bytes())
	}
	s := &Server{inflations: make(chan struct{}, 1)}
	f.Fuzz(func(t *testing.T, data []byte) {
		if stored, sysFlag, err := s.storedBody(data, new(limit)); err == nil {
			_, err = codec.DecompressBody(stored, sysFlag, limit)
			require.NoError(t, err)
		}
	})
}

// An accepted access point means the same when it is written and read again.
func FuzzEndpoints(f *testing.F) {
	f.Add("[fe80::1%eth0]:8081")
	f.Add("proxy.example:08081")
	f.Fuzz(func(t *testing.T, addr string) {
		if got, err := parseEndpoints(addr); err == nil {
			a := got.Addresses[0]
			again, err := parseEndpoints(net.JoinHostPort(a.Host, strconv.Itoa(int(a.Port))))
			require.NoError(t, err)
			require.True(t, proto.Equal(got, again))
		}
	})
}
