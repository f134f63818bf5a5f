package queue

import (
	"skylark/store/internal/base"
	"skylark/store/internal/mapped"
)

// Part says what a Stream holds.
type Part uint8

// The parts. Their values are stored in the keys of the key-value backend.
const (
	Entries      Part = iota // a Ref for each message
	BatchEntries             // an Entry for each record
	Units                    // ConsumeQueueExt
)

// Parts lists all parts.
var Parts = []Part{Entries, BatchEntries, Units}

// PartOf is the part that holds the entries of a kind of queue.
func PartOf(kind base.QueueKind) Part {
	if kind == base.BatchKind {
		return BatchEntries
	}
	return Entries
}

// ItemBytes is the length of an entry, or of the header of a unit.
func (p Part) ItemBytes() int64 { return [...]int64{RefBytes, EntryBytes, UnitHeaderBytes}[p] }

// FileBytes is the configured length of Java's files.
func (p Part) FileBytes(o *base.Settings) int64 {
	return [...]int64{o.MappedFileSizeConsumeQueue, o.MappedFileSizeBatchConsumeQueue, o.MappedFileSizeConsumeQueueExt}[p]
}

// Stream names the bytes of one part of one queue, as Java's files would hold them end to end.
type Stream struct {
	base.QueueKey
	Part Part
}

// Reader reads streams without judging or changing them, from any goroutine.
type Reader interface {
	// List returns the queues that have a stream of a part.
	List(p Part) ([]base.QueueKey, error)
	// Extent covers all bytes of a stream, and maybe zeros behind them.
	Extent(s Stream) (base.Range, error)
	// ReadAt fills b. What is missing or damaged reads as zeros; an error may pass.
	ReadAt(s Stream, b []byte, pos int64) error
	// Location names the place of a stream for an operator.
	Location(s Stream) string
}

// Backend stores streams in segments: files, or values. It needs no memory for a stream at rest.
type Backend interface {
	Reader
	// Dir is the directory whose disk holds the queues.
	Dir() string
	// SegmentBytes is a multiple of the length of an entry.
	SegmentBytes(p Part) int64
	// BatchSize is the number of changes that one Apply should get.
	BatchSize() int
	// DataEnd is the position behind the last byte that is not zero in the segment of pos; at least pos.
	DataEnd(s Stream, pos int64) (int64, error)

	// Mend removes the segments that cannot be used, and returns the extent of the others.
	Mend(s Stream) (extent base.Range, damaged bool, err error)
	// Apply makes changes; those of one stream must ascend. After an error it can be repeated.
	Apply(changes ...Change) error
	// RemoveTopic quickly takes streams away. Purge frees their space.
	RemoveTopic(topic string, parts ...Part) error
	Purge() error
	RemoveAll() error
	// Sync makes all earlier changes durable.
	Sync() error
	Close() error
}

// Mapper is a Backend whose segments can be mapped.
type Mapper interface {
	// Map maps the first n bytes of the segment that starts at from. For writing, it is created and given blocks.
	Map(s Stream, from, n int64, writable bool) (*mapped.File, error)
}

// Op is the kind of a Change.
type Op uint8

// The kinds of changes.
const (
	Append     Op = iota // Data at Pos is the new end
	Overwrite            // Data replaces what is at Pos
	Touch                // [Pos, End) was written through a mapping or by an earlier process, and needs a Sync
	DropFrom             // everything from Pos on; at 0 the stream itself
	DropBefore           // the segments that end at Pos or before
)

// Change is one change of a stream.
type Change struct {
	Stream
	Op       Op
	Pos, End int64
	Data     []byte
}

// Split calls f with the parts of b, which stands at pos, that lie in one segment each.
func Split(b []byte, pos, segmentBytes int64, f func(part []byte, segment, at int64) error) error {
	for len(b) > 0 {
		at := pos % segmentBytes
		n := min(int64(len(b)), segmentBytes-at)
		if err := f(b[:n], pos-at, at); err != nil {
			return err
		}
		b, pos = b[n:], pos+n
	}
	return nil
}
