package commitlog

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"

	"skylark/codec"
	"skylark/store/internal/base"
	"skylark/store/internal/mapped"
	"skylark/store/internal/record"
)

const (
	// LogWindowBytes is the largest read ahead; it fits the processor's cache beside the copy's source.
	LogWindowBytes = 256 << 10
	// SectorBytes is what a disk writes whole.
	SectorBytes = 512
	// maxHeaderBytes is a record up to its body, with two IPv6 hosts.
	maxHeaderBytes = record.BodyAt + 4 + 24
)

var (
	ErrNoRecord   = errors.New("no record starts here")
	ErrUnreadable = errors.New("the disk cannot read it")
)

// Reader reads and checks records of the CommitLog without mapping it. The caller looks at err before it acts on
// what was read.
type Reader struct {
	mapped.Window
	Files *mapped.FileSet
	check record.Check
	// End bounds the reads ahead, for a source that has nothing behind it; 0 is no bound.
	End int64
}

func NewReader(o *base.Settings, check record.Check) *Reader {
	files := &mapped.FileSet{FS: o.FS, Dir: o.CommitLogDir, FileSize: o.MappedFileSizeCommitLog, Salvage: o.Offline}
	return &Reader{Window: mapped.Window{Read: files.Read, MaxBytes: LogWindowBytes}, Files: files, check: check}
}

// Peek returns up to n bytes at p, fewer at the end of the file.
func (r *Reader) Peek(p, n int64) []byte {
	limit := r.Files.FileEnd(p)
	if r.End > 0 {
		limit = max(p, min(limit, r.End))
	}
	return r.Bytes(p, min(n, limit-p), limit)
}

// Record reads the intact record at p, which may be the blank that ends a file. Its slices are valid until the next read.
func (r *Reader) Record(p int64) (rec codec.Record, err error) {
	rest := r.Files.FileEnd(p) - p
	blank := codec.Record{Magic: codec.MagicBlank, TotalSize: int(rest)}
	if rest < codec.BlankRecordBytes {
		return blank, nil
	}
	size, magic := r.SizeAndMagic(p)
	switch {
	case size == 0 && magic == 0:
		return rec, ErrNoRecord
	case magic == codec.MagicBlank && size == rest:
		return blank, nil
	case size < record.MinBytes || size > rest || magic == codec.MagicBlank,
		size > LogWindowBytes && r.Layout(p).Size != size: // a damaged size must not cost memory
		return rec, fmt.Errorf("%w: size %d, magic code %#08x", codec.ErrCorrupt, size, magic)
	}
	rec, err = record.Parse(r.Peek(p, size), r.check)
	switch {
	case err != nil:
	case int64(rec.PhyOffset) != p:
		err = fmt.Errorf("%w: record of offset %d", codec.ErrCorrupt, rec.PhyOffset)
	case len(rec.Topic) == 0 || bytes.IndexByte(rec.Topic, 0) >= 0: // a checksum may cover the body only
		err = fmt.Errorf("%w: record of topic %q", codec.ErrCorrupt, rec.Topic)
	case len(r.Files.Unreadable) > 0 && r.Files.FailedIn(base.Range{From: p, To: p + size}):
		err = ErrUnreadable
	}
	return rec, err
}

func (r *Reader) Intact(p int64) bool {
	_, err := r.Record(p)
	return err == nil
}

func (r *Reader) SizeAndMagic(p int64) (int64, uint32) {
	head := r.Peek(p, codec.BlankRecordBytes)
	if len(head) < codec.BlankRecordBytes {
		return 0, 0
	}
	size, magic := codec.RecordSize(head)
	return int64(size), magic
}

// RecordLayout is what the lengths inside a record say, whatever its size field says.
type RecordLayout struct {
	Placed  bool // the header names the offset at which it stands
	Body    base.Range
	BodyCRC uint32
	Size    int64 // 0 if the lengths make no record
}

func (r *Reader) Layout(p int64) (l RecordLayout) {
	be := binary.BigEndian
	var head [maxHeaderBytes]byte
	copy(head[:], r.Peek(p, maxHeaderBytes))
	magic, sysFlag := be.Uint32(head[4:]), int32(be.Uint32(head[record.SysFlagAt:]))
	l.Placed = record.PhyOffset(head[:]) == p && (magic == codec.MagicV1 || magic == codec.MagicV2)
	at := int64(record.BodyAt)
	for _, v6 := range []int32{codec.SysFlagBornHostV6, codec.SysFlagStoreHostV6} {
		if sysFlag&v6 != 0 {
			at += 12
		}
	}
	l.BodyCRC = be.Uint32(head[8:])
	l.Body = base.Range{From: p + at + 4, To: p + at + 4 + int64(be.Uint32(head[at:]))}
	end, limit := l.Body.To, r.Files.FileEnd(p)
	skipField := func(lengthBytes int64) (n int64) {
		if end < limit {
			for _, b := range r.Peek(end, lengthBytes) {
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
		l.Size = end - p
	}
	return l
}

// Each calls f with the pieces of a range in one file, until f returns false.
func (r *Reader) Each(in base.Range, f func(p int64, b []byte) bool) {
	for p := in.From; p < in.To && r.Err == nil; p += LogWindowBytes {
		if !f(p, r.Peek(p, min(LogWindowBytes, in.To-p))) {
			return
		}
	}
}
