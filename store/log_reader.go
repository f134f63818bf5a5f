package store

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"skylark/codec"
)

const (
	// logWindowBytes is the largest read ahead; it fits the processor's cache beside the copy's source.
	logWindowBytes = 256 << 10
	// sectorBytes is what a disk writes whole.
	sectorBytes = 512
	// maxHeaderBytes is a record up to its body, with two IPv6 hosts.
	maxHeaderBytes = recordBodyAt + 4 + 24
)

var errNoRecord = errors.New("no record starts here")

// logReader reads and checks records of the CommitLog without mapping it. The caller looks at err before it acts on
// what was read.
type logReader struct {
	window
	files    *fileSet
	checkCRC bool
	// end bounds the reads ahead, for a source that has nothing behind it; 0 is no bound.
	end int64
}

func newLogReader(o *settings, checkCRC bool) *logReader {
	files := &fileSet{fs: o.FS, dir: o.CommitLogDir, fileSize: o.MappedFileSizeCommitLog}
	return &logReader{window: window{read: files.read, maxBytes: logWindowBytes}, files: files, checkCRC: checkCRC}
}

// peek returns up to n bytes at p, fewer at the end of the file.
func (r *logReader) peek(p, n int64) []byte {
	limit := r.files.fileEnd(p)
	if r.end > 0 {
		limit = max(p, min(limit, r.end))
	}
	return r.bytes(p, min(n, limit-p), limit)
}

// record reads the intact record at p, which may be the blank that ends a file. Its slices are valid until the next read.
func (r *logReader) record(p int64) (rec codec.Record, err error) {
	rest := r.files.fileEnd(p) - p
	blank := codec.Record{Magic: codec.MagicBlank, TotalSize: int(rest)}
	if rest < codec.BlankRecordBytes {
		return blank, nil
	}
	size, magic := r.sizeAndMagic(p)
	switch {
	case size == 0 && magic == 0:
		return rec, errNoRecord
	case magic == codec.MagicBlank && size == rest:
		return blank, nil
	case size < minStoredBytes || size > rest || magic == codec.MagicBlank,
		size > logWindowBytes && r.layout(p).size != size: // a damaged size must not cost memory
		return rec, fmt.Errorf("%w: size %d, magic code %#08x", codec.ErrCorrupt, size, magic)
	}
	rec, err = codec.ParseRecord(r.peek(p, size), r.checkCRC)
	switch {
	case err != nil:
	case int64(rec.PhyOffset) != p:
		err = fmt.Errorf("%w: record of offset %d", codec.ErrCorrupt, rec.PhyOffset)
	case len(rec.Topic) == 0 || bytes.IndexByte(rec.Topic, 0) >= 0: // the checksum covers the body only
		err = fmt.Errorf("%w: record of topic %q", codec.ErrCorrupt, rec.Topic)
	case len(r.files.unreadable) > 0 && r.files.failedIn(offsetRange{p, p + size}):
		err = errors.New("the disk cannot read it")
	}
	return rec, err
}

func (r *logReader) intact(p int64) bool {
	_, err := r.record(p)
	return err == nil
}

func (r *logReader) sizeAndMagic(p int64) (int64, uint32) {
	head := r.peek(p, codec.BlankRecordBytes)
	if len(head) < codec.BlankRecordBytes {
		return 0, 0
	}
	size, magic := codec.RecordSize(head)
	return int64(size), magic
}

// recordLayout is what the lengths inside a record say, whatever its size field says.
type recordLayout struct {
	placed  bool // the header names the offset at which it stands
	body    offsetRange
	bodyCRC uint32
	size    int64 // 0 if the lengths make no record
}

func (r *logReader) layout(p int64) (l recordLayout) {
	be := binary.BigEndian
	var head [maxHeaderBytes]byte
	copy(head[:], r.peek(p, maxHeaderBytes))
	magic, sysFlag := be.Uint32(head[4:]), int32(be.Uint32(head[recordSysFlagAt:]))
	l.placed = recordPhyOffset(head[:]) == p && (magic == codec.MagicV1 || magic == codec.MagicV2)
	at := int64(recordBodyAt)
	for _, v6 := range []int32{codec.SysFlagBornHostV6, codec.SysFlagStoreHostV6} {
		if sysFlag&v6 != 0 {
			at += 12
		}
	}
	l.bodyCRC = be.Uint32(head[8:])
	l.body = offsetRange{p + at + 4, p + at + 4 + int64(be.Uint32(head[at:]))}
	end, limit := l.body.to, r.files.fileEnd(p)
	skipField := func(lengthBytes int64) (n int64) {
		if end < limit {
			for _, b := range r.peek(end, lengthBytes) {
				n = n<<8 | int64(b)
			}
		}
		end += lengthBytes + n
		return n
	}
	topicLengthBytes := int64(1)
	if magic == codec.MagicV2 {
		topicLengthBytes = 2
	}
	topic := skipField(topicLengthBytes)
	if skipField(2); topic > 0 && end <= limit {
		l.size = end - p
	}
	return l
}

// each calls f with the pieces of a range in one file, until f returns false.
func (r *logReader) each(in offsetRange, f func(p int64, b []byte) bool) {
	for p := in.from; p < in.to && r.err == nil; p += logWindowBytes {
		if !f(p, r.peek(p, min(logWindowBytes, in.to-p))) {
			return
		}
	}
}
