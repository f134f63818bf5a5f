package grpcserver

import (
	"bytes"
	"compress/gzip"
	"errors"
	"io"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"

	"skylark/codec"
)

// The API's one compression is called GZIP, and SDKs take it for gzip, zlib or both. Remoting clients know zlib, LZ4 and
// Zstandard. So bodies are stored as zlib, and reach gRPC clients uncompressed.

const zlibFlags = codec.SysFlagCompressed | codec.SysFlagCompressionZlib

// minCompressedBytes is the size from which remoting clients compress.
const minCompressedBytes = 4 << 10

// storedBody converts a body with the encoding GZIP, and subtracts its uncompressed size from room.
func (s *Server) storedBody(data []byte, room *int) (stored []byte, sysFlag int32, err error) {
	s.inflations <- struct{}{}
	defer func() { <-s.inflations }()
	var plain []byte
	if z, notGzip := gzip.NewReader(bytes.NewReader(data)); notGzip == nil {
		plain, err = io.ReadAll(io.LimitReader(z, int64(*room)+1))
	} else {
		plain, err = codec.DecompressBody(data, zlibFlags, *room)
		stored = data
	}
	switch *room -= len(plain); {
	case *room < 0, errors.Is(err, codec.ErrDecompressedTooLong):
		return nil, 0, refuse(v2.Code_MESSAGE_BODY_TOO_LARGE, "message body: a request may uncompress to %d bytes at most",
			codec.MaxDecompressedBytes)
	case err != nil:
		return nil, 0, refuse(v2.Code_MESSAGE_CORRUPTED, "body_encoding is GZIP, but the body cannot be uncompressed: %v", err)
	case stored != nil:
		return stored, zlibFlags, nil
	case len(plain) < minCompressedBytes:
		return plain, 0, nil
	}
	return codec.CompressBody(plain, codec.SysFlagCompressionZlib, codec.DefaultCompressLevel)
}

// plainBody uncompresses a record's body. If it cannot, it leaves that to the client: Java's proxy stores gzip as it came.
func (s *Server) plainBody(rec *codec.Record) ([]byte, v2.Encoding) {
	if codec.CompressionOf(rec.SysFlag) == 0 {
		return rec.Body, v2.Encoding_IDENTITY
	}
	s.inflations <- struct{}{}
	defer func() { <-s.inflations }()
	plain, err := codec.DecompressBody(rec.Body, rec.SysFlag, codec.MaxDecompressedBytes)
	if err != nil {
		return rec.Body, v2.Encoding_GZIP
	}
	return plain, v2.Encoding_IDENTITY
}
