package queue

import (
	"encoding/binary"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/record"
)

// EntryState is what stands behind a queue entry.
type EntryState uint8

const (
	EntryIntact EntryState = iota
	// EntryGone: the message has expired or is lost, and consumers go on behind it.
	EntryGone
	// EntrySuspect: entry and record disagree. Consumers must neither get the bytes nor skip them before a repair.
	EntrySuspect
	// EntryShifted: an intact record of this queue that names another queue offset.
	EntryShifted
)

// checkRecord compares the entry of queue offset q with b, the bytes to which it points. It reads the header and the lengths
// behind the body, which is all that a client needs to parse the record.
func (cq *Head) checkRecord(b []byte, phyOffset, q int64, check record.Check) EntryState {
	be := binary.BigEndian
	var topic []byte
	topicAt, propertiesAt, size, plain := record.Plain(b)
	unchecked := check == record.CheckLengths || check == record.CheckState && cq.Topic != codec.StateTopic
	if plain && unchecked && be.Uint32(b[record.FlagAt:]) != record.TombstoneFlag {
		topic = b[topicAt : propertiesAt-2]
	} else {
		rec, err := record.Parse(b, check)
		if err != nil || rec.IsBlank() {
			return EntrySuspect
		}
		if topic, size = rec.Topic, rec.TotalSize; record.IsTombstone(&rec) && size == len(b) {
			return EntryGone
		}
	}
	switch {
	case size != len(b) || record.PhyOffset(b) != phyOffset:
		return EntrySuspect
	case string(topic) != cq.Topic || int32(be.Uint32(b[record.QueueIDAt:])) != cq.QueueID:
		if codec.IsLMQ(cq.Topic) {
			return EntryIntact
		}
		return EntrySuspect
	case int64(be.Uint64(b[record.QueueOffsetAt:])) != q:
		return EntryShifted
	}
	return EntryIntact
}

// CheckEntry is checkRecord for an entry of either kind of queue.
func (cq *Head) CheckEntry(b []byte, e *Entry, check record.Check) EntryState {
	state := cq.checkRecord(b, e.PhyOffset, e.Base, check)
	if cq.Kind != base.BatchKind || state != EntryIntact && state != EntryShifted {
		return state
	}
	if rec, _ := codec.ParseRecord(b, false); state == EntryShifted || record.InnerCount(rec.Properties) != e.Count {
		return EntrySuspect
	}
	return EntryIntact
}

// MayLackTags reports whether a zeroed sector may have taken the tags code of a plain entry, or its lower half, and left the
// rest valid. That can happen to one entry in 64. What is left of an address points to the unit of another message.
func (e Ref) MayLackTags(index, fileBytes int64) bool {
	if uint32(e.TagsCode) != 0 {
		return false
	}
	const tagsCodeBytes = 8
	inNext := (index*RefBytes%fileBytes + RefBytes) % commitlog.SectorBytes
	return inNext > 0 && inNext <= tagsCodeBytes
}

// CheckUnreadable is the state of an entry whose bytes the log does not have. before is the entry in front of it.
func CheckUnreadable(cl *commitlog.Log, e, before Ref) EntryState {
	switch {
	case e.IsBlank() && e.TagsCode == 0:
		return EntryGone
	case e.Size < record.MinBytes || e.PhyOffset < before.PhyOffset || e.PhyOffset >= int64(cl.MaxOffset()),
		cl.Files.Find(e.PhyOffset) != nil:
		return EntrySuspect
	}
	return EntryGone // its file has expired or is missing
}

// Examine reads the i-th entry of a queue and its record. It may wait for the disk.
func Examine(cl *commitlog.Log, cq Queue, i int64, check record.Check) (e Entry, state EntryState) {
	state = EntrySuspect
	defer vfs.CatchFault(vfs.ArmFault(), nil)
	if e = cq.At(i); !e.Valid(-1) {
		return e, EntrySuspect
	}
	if e.Size >= record.MinBytes && !e.IsBlank() {
		if b, mf, ok := cl.Slice(codec.PhyOffset(e.PhyOffset), int(e.Size)); ok {
			defer mf.Release()
			return e, cq.Info().CheckEntry(b, &e, check)
		}
	}
	return e, CheckUnreadable(cl, e.Ref, cq.At(i-1).Ref)
}
