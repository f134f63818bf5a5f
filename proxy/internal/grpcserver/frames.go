package grpcserver

import "encoding/binary"

// From RFC 9113.
const (
	clientPrefaceBytes = 24
	frameHeaderBytes   = 9

	frameData, frameHeaders, frameReset = 0, 1, 3
	flagEndStream                       = 1
)

// frame is the header of an HTTP/2 frame.
type frame struct {
	length      int
	kind, flags byte
	stream      uint32
}

// last reports whether the sender has nothing more to send on the stream.
func (f frame) last() bool {
	return f.kind == frameReset || f.kind <= frameHeaders && f.flags&flagEndStream != 0
}

// frameScanner finds the frame headers in one direction of a connection. It leaves all validation to grpc-go.
type frameScanner struct {
	skip   int // bytes before the next header
	header [frameHeaderBytes]byte
	have   int
}

func (s *frameScanner) scan(p []byte, visit func(frame)) {
	for len(p) > s.skip {
		n := copy(s.header[s.have:], p[s.skip:])
		p, s.skip, s.have = p[s.skip+n:], 0, s.have+n
		if h := s.header[:]; s.have == len(h) {
			s.have, s.skip = 0, int(binary.BigEndian.Uint32(h)>>8)
			visit(frame{s.skip, h[3], h[4], binary.BigEndian.Uint32(h[5:]) &^ (1 << 31)})
		}
	}
	s.skip -= len(p)
}
