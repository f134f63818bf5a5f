package queue

import (
	"encoding/binary"
	"math"

	"skylark/store/internal/base"
	"skylark/store/internal/record"
)

// RefBytes is one ConsumeQueue entry: phyOffset 8, size 4, tagsCode 8.
const RefBytes = 20

// BlankEntrySize is the size field of an entry that belongs to no record: it fills the place of queue offsets whose
// records this store never had (Java ConsumeQueue.fillPreBlank).
const BlankEntrySize = math.MaxInt32

// LastBlankSize is the size of a blank entry at the end of a queue, see numberOn.
const LastBlankSize = 1

// Ref is one entry of a ConsumeQueue:
//
//	offset  size  field
//	0       8     phyOffset of the record
//	8       4     size of the record
//	12      8     tagsCode: hash of the tags; in SCHEDULE_TOPIC_XXXX the time the message is due (ms); below
//	              -2^31 the address of a ConsumeQueueExt unit
//
// The entry of queue offset q stands at byte 20·q of the file set. A blank entry is (0, 0x7FFFFFFF, 0); where records
// are missing in the middle its phyOffset is the end of the record before, so that phyOffset never decreases.
type Ref struct {
	PhyOffset int64
	Size      int32
	TagsCode  int64
}

func (e Ref) End() int64 { return e.PhyOffset + int64(e.Size) }

func (e Ref) IsBlank() bool { return e.Size == BlankEntrySize || e.Size == LastBlankSize }

func (e Ref) IsZero() bool { return e == Ref{} }

// IsExtAddress tells that a tagsCode is an address into ConsumeQueueExt and says nothing about tags.
func IsExtAddress(tagsCode int64) bool { return tagsCode < math.MinInt32 }

func (e Ref) Put(b []byte) {
	_ = b[RefBytes-1]
	binary.BigEndian.PutUint64(b, uint64(e.PhyOffset))
	binary.BigEndian.PutUint32(b[8:], uint32(e.Size))
	binary.BigEndian.PutUint64(b[12:], uint64(e.TagsCode))
}

func DecodeRef(b []byte) Ref {
	_ = b[RefBytes-1]
	return Ref{
		PhyOffset: int64(binary.BigEndian.Uint64(b)),
		Size:      int32(binary.BigEndian.Uint32(b[8:])),
		TagsCode:  int64(binary.BigEndian.Uint64(b[12:])),
	}
}

const (
	// EntryBytes is one entry of a queue of the kind BatchCQ.
	EntryBytes = 46
	// batchInvalidPos stands where Java's compacted topics have a position.
	batchInvalidPos = 0xFFFFFFFF
)

// Entry is one entry of a queue of the kind BatchCQ (Java BatchConsumeQueue). It stands for one record and as many
// queue offsets as the record has messages:
//
//	offset  size  field
//	0       8     phyOffset of the record
//	8       4     size of the record
//	12      8     tagsCode: hash of the record's own tags
//	20      8     store timestamp, ms
//	28      8     base: queue offset of its first message
//	36      2     number of its messages, 1 or more
//	38      4     -1; a position in compacted topics
//	42      4     0
//
// The first 20 bytes are those of a Ref. Entries stand one behind the other, so that the i-th is at byte 46·i, and an
// offset is found by binary search over the bases. The entries of plain queues are handed out in this form too, with
// their offset as base and a count of 1.
type Entry struct {
	Ref
	StoreTimestamp int64
	Base           int64
	Count          int16
}

// Next is the queue offset behind its last message.
func (e *Entry) Next() int64 { return e.Base + int64(e.Count) }

func (e *Entry) Put(b []byte) {
	_ = b[EntryBytes-1]
	e.Ref.Put(b)
	be := binary.BigEndian
	be.PutUint64(b[20:], uint64(e.StoreTimestamp))
	be.PutUint64(b[28:], uint64(e.Base))
	be.PutUint16(b[36:], uint16(e.Count))
	be.PutUint32(b[38:], batchInvalidPos)
	be.PutUint32(b[42:], 0)
}

func DecodeEntry(b []byte) Entry {
	_ = b[EntryBytes-1]
	be := binary.BigEndian
	return Entry{Ref: DecodeRef(b), StoreTimestamp: int64(be.Uint64(b[20:])), Base: int64(be.Uint64(b[28:])),
		Count: int16(be.Uint16(b[36:]))}
}

// Valid tells whether it can be an entry behind one that ends at the queue offset after, -1 if that is not known.
func (e *Entry) Valid(after int64) bool {
	return e.PhyOffset >= 0 && e.Size > 0 && e.Base >= max(after, 0) && e.Count > 0
}

// EntryFor is the entry of a record.
func EntryFor(d *record.Dispatch) Entry {
	return Entry{Ref: Ref{int64(d.PhyOffset), int32(d.Size), d.TagsCode}, StoreTimestamp: d.StoreTimestamp,
		Base: int64(d.QueueOffset), Count: record.InnerCount(d.Properties)}
}

// Patch is the right content of one queue entry.
type Patch struct {
	base.QueueKey
	Index int64
	Entry Entry
}
