package search

import (
	"bytes"
	"errors"
	"io"

	"github.com/klauspost/compress/zlib"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"

	"skylark/codec"
)

// WindowBytes is the most history that a compressed body may ask a decoder to keep.
const WindowBytes = 8 << 20

// inflater reads compressed bodies piece by piece. It reuses its decoders, which start no goroutines.
type inflater struct {
	source bytes.Reader
	zlib   io.Reader
	zstd   *zstd.Decoder
	lz4    *lz4.Reader
	piece  []byte
}

func (f *inflater) open(rec *codec.Record) (_ io.Reader, err error) {
	f.source.Reset(rec.Body)
	switch codec.CompressionOf(rec.SysFlag) {
	case codec.SysFlagCompressionZlib:
		if used, ok := f.zlib.(zlib.Resetter); ok {
			return f.zlib, used.Reset(&f.source, nil)
		}
		f.zlib, err = zlib.NewReader(&f.source)
		return f.zlib, err
	case codec.SysFlagCompressionZSTD:
		if f.zstd != nil {
			return f.zstd, f.zstd.Reset(&f.source)
		}
		f.zstd, err = zstd.NewReader(&f.source, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(WindowBytes))
		return f.zstd, err
	case codec.SysFlagCompressionLZ4:
		if f.lz4 == nil {
			f.lz4 = lz4.NewReader(nil)
		}
		f.lz4.Reset(&f.source)
		return f.lz4, nil
	}
	return nil, codec.ErrUnknownCompression
}

// contains stops at the first occurrence of a text, which is not empty.
func (f *inflater) contains(rec *codec.Record, text []byte) (bool, error) {
	if f.piece == nil {
		f.piece = make([]byte, 4*MaxTextBytes)
	}
	r, err := f.open(rec)
	for kept, total := 0, 0; err == nil; {
		var n int
		n, err = r.Read(f.piece[kept:])
		seen := f.piece[:kept+n]
		if bytes.Contains(seen, text) {
			return true, nil
		}
		if total += n; total > codec.MaxDecompressedBytes {
			return false, codec.ErrDecompressedTooLong
		}
		kept = copy(f.piece, seen[max(len(seen)-len(text)+1, 0):])
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return false, err
}

// Head returns the first n bytes of a body, and its size. It inflates at most limit bytes to learn that.
func Head(rec *codec.Record, n, limit int) (head []byte, size int, err error) {
	if codec.CompressionOf(rec.SysFlag) == 0 {
		return rec.Body[:min(n, len(rec.Body))], len(rec.Body), nil
	}
	r, err := new(inflater).open(rec)
	if err == nil {
		head, err = io.ReadAll(io.LimitReader(r, int64(n)))
	}
	if err != nil || len(head) < n {
		return head, len(head), err
	}
	rest, err := io.Copy(io.Discard, io.LimitReader(r, int64(limit-n)))
	return head, n + int(rest), err
}
