package store

import (
	"encoding/binary"

	"skylark/codec"
	"skylark/internal/vfs"
)

// entryState is what stands behind a queue entry.
type entryState uint8

const (
	entryIntact entryState = iota
	// entryGone: the message has expired or is lost, and consumers go on behind it.
	entryGone
	// entrySuspect: entry and record disagree. Consumers must neither get the bytes nor skip them before a repair.
	entrySuspect
	// entryShifted: an intact record of this queue that names another queue offset.
	entryShifted
)

// checkRecord compares the entry of queue offset q with b, the bytes to which it points. It reads the header and the lengths
// behind the body, which is all that a client needs to parse the record.
func (cq *queueHead) checkRecord(b []byte, phyOffset, q int64, checkCRC bool) entryState {
	be := binary.BigEndian
	var topic []byte
	topicAt, propertiesAt, size, plain := plainRecord(b)
	if plain && !checkCRC && be.Uint32(b[recordFlagAt:]) != tombstoneFlag {
		topic = b[topicAt : propertiesAt-2]
	} else {
		rec, err := codec.ParseRecord(b, checkCRC)
		if err != nil || rec.IsBlank() {
			return entrySuspect
		}
		if topic, size = rec.Topic, rec.TotalSize; isTombstone(&rec) && size == len(b) {
			return entryGone
		}
	}
	switch {
	case size != len(b) || recordPhyOffset(b) != phyOffset:
		return entrySuspect
	case string(topic) != cq.topic || int32(be.Uint32(b[recordQueueIDAt:])) != cq.queueID:
		if codec.IsLMQ(cq.topic) {
			return entryIntact
		}
		return entrySuspect
	case int64(be.Uint64(b[recordQueueOffsetAt:])) != q:
		return entryShifted
	}
	return entryIntact
}

// checkEntry is checkRecord for an entry of either kind of queue.
func (cq *queueHead) checkEntry(b []byte, e *batchEntry, checkCRC bool) entryState {
	state := cq.checkRecord(b, e.phyOffset, e.base, checkCRC)
	if cq.kind != batchKind || state != entryIntact && state != entryShifted {
		return state
	}
	if rec, _ := codec.ParseRecord(b, false); state == entryShifted || innerCount(rec.Properties) != e.count {
		return entrySuspect
	}
	return entryIntact
}

// checkUnreadable is the state of an entry whose bytes the log does not have. before is the entry in front of it.
func checkUnreadable(cl *commitLog, e, before cqEntry) entryState {
	switch {
	case e.isBlank() && e.tagsCode == 0:
		return entryGone
	case e.size < minStoredBytes || e.phyOffset < before.phyOffset || e.phyOffset >= int64(cl.maxOffset()),
		cl.files.find(e.phyOffset) != nil:
		return entrySuspect
	}
	return entryGone // its file has expired or is missing
}

// examine reads the i-th entry of a queue and its record. It may wait for the disk.
func examine(cl *commitLog, cq messageQueue, i int64, checkCRC bool) (e batchEntry, state entryState) {
	state = entrySuspect
	defer vfs.CatchFault(vfs.ArmFault(), nil)
	if e = cq.at(i); !e.valid(-1) {
		return e, entrySuspect
	}
	if e.size >= minStoredBytes && !e.isBlank() {
		if b, mf, ok := cl.slice(PhyOffset(e.phyOffset), int(e.size)); ok {
			defer mf.Release()
			return e, cq.head().checkEntry(b, &e, checkCRC)
		}
	}
	return e, checkUnreadable(cl, e.cqEntry, cq.at(i-1).cqEntry)
}
