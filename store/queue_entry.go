package store

import (
	"encoding/binary"
	"math"
)

// cqEntryBytes is one ConsumeQueue entry: phyOffset 8, size 4, tagsCode 8.
const cqEntryBytes = 20

// blankEntrySize is the size field of an entry that belongs to no record: it fills the place of queue offsets whose
// records this store never had (Java ConsumeQueue.fillPreBlank).
const blankEntrySize = math.MaxInt32

// lastBlankSize is the size of a blank entry at the end of a queue, see numberOn.
const lastBlankSize = 1

// cqEntry is one entry of a ConsumeQueue:
//
//	offset  size  field
//	0       8     phyOffset of the record
//	8       4     size of the record
//	12      8     tagsCode: hash of the tags; in SCHEDULE_TOPIC_XXXX the time the message is due (ms); below
//	              -2^31 the address of a ConsumeQueueExt unit
//
// The entry of queue offset q stands at byte 20·q of the file set. A blank entry is (0, 0x7FFFFFFF, 0); where records
// are missing in the middle its phyOffset is the end of the record before, so that phyOffset never decreases.
type cqEntry struct {
	phyOffset int64
	size      int32
	tagsCode  int64
}

func (e cqEntry) end() int64 { return e.phyOffset + int64(e.size) }

func (e cqEntry) isBlank() bool { return e.size == blankEntrySize || e.size == lastBlankSize }

func (e cqEntry) isZero() bool { return e == cqEntry{} }

// isExtAddress tells that a tagsCode is an address into ConsumeQueueExt and says nothing about tags.
func isExtAddress(tagsCode int64) bool { return tagsCode < math.MinInt32 }

func (e cqEntry) put(b []byte) {
	_ = b[cqEntryBytes-1]
	binary.BigEndian.PutUint64(b, uint64(e.phyOffset))
	binary.BigEndian.PutUint32(b[8:], uint32(e.size))
	binary.BigEndian.PutUint64(b[12:], uint64(e.tagsCode))
}

func decodeCQEntry(b []byte) cqEntry {
	_ = b[cqEntryBytes-1]
	return cqEntry{
		phyOffset: int64(binary.BigEndian.Uint64(b)),
		size:      int32(binary.BigEndian.Uint32(b[8:])),
		tagsCode:  int64(binary.BigEndian.Uint64(b[12:])),
	}
}

const (
	// batchEntryBytes is one entry of a queue of the kind BatchCQ.
	batchEntryBytes = 46
	// batchInvalidPos stands where Java's compacted topics have a position.
	batchInvalidPos = 0xFFFFFFFF
)

// batchEntry is one entry of a queue of the kind BatchCQ (Java BatchConsumeQueue). It stands for one record and as many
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
// The first 20 bytes are those of a cqEntry. Entries stand one behind the other, so that the i-th is at byte 46·i, and an
// offset is found by binary search over the bases. The entries of plain queues are handed out in this form too, with
// their offset as base and a count of 1.
type batchEntry struct {
	cqEntry
	storeTimestamp int64
	base           int64
	count          int16
}

// next is the queue offset behind its last message.
func (e *batchEntry) next() int64 { return e.base + int64(e.count) }

func (e *batchEntry) put(b []byte) {
	_ = b[batchEntryBytes-1]
	e.cqEntry.put(b)
	be := binary.BigEndian
	be.PutUint64(b[20:], uint64(e.storeTimestamp))
	be.PutUint64(b[28:], uint64(e.base))
	be.PutUint16(b[36:], uint16(e.count))
	be.PutUint32(b[38:], batchInvalidPos)
	be.PutUint32(b[42:], 0)
}

func decodeBatchEntry(b []byte) batchEntry {
	_ = b[batchEntryBytes-1]
	be := binary.BigEndian
	return batchEntry{cqEntry: decodeCQEntry(b), storeTimestamp: int64(be.Uint64(b[20:])), base: int64(be.Uint64(b[28:])),
		count: int16(be.Uint16(b[36:]))}
}

// valid tells whether it can be an entry behind one that ends at the queue offset after, -1 if that is not known.
func (e *batchEntry) valid(after int64) bool {
	return e.phyOffset >= 0 && e.size > 0 && e.base >= max(after, 0) && e.count > 0
}

// entryFor is the entry of a record.
func entryFor(d *dispatchRecord) batchEntry {
	return batchEntry{cqEntry: cqEntry{int64(d.phyOffset), int32(d.size), d.tagsCode}, storeTimestamp: d.storeTimestamp,
		base: int64(d.queueOffset), count: innerCount(d.properties)}
}

// entryPatch is the right content of one queue entry.
type entryPatch struct {
	queueKey
	index int64
	entry batchEntry
}
