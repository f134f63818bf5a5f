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

// judge compares the entry of queue offset q with b, the bytes to which it points. It reads the header and the lengths
// behind the body, which is all that a client needs to parse the record.
func (cq *consumeQueue) judge(b []byte, phyOffset, q int64, checkCRC bool) entryState {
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

// judgeBatch is judge for an entry of either kind of queue.
func (cq *consumeQueue) judgeBatch(b []byte, e batchEntry, checkCRC bool) entryState {
	state := cq.judge(b, e.phyOffset, e.base, checkCRC)
	if cq.batch == nil || state != entryIntact && state != entryShifted {
		return state
	}
	if rec, _ := codec.ParseRecord(b, false); state == entryShifted || innerCount(rec.Properties) != e.count {
		return entrySuspect
	}
	return entryIntact
}

// judgeUnreadable is the state of an entry whose bytes the log does not have. before is the entry in front of it.
func (cl *commitLog) judgeUnreadable(e, before cqEntry) entryState {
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
func (t *consumeQueueTable) examine(cq *consumeQueue, i int64, checkCRC bool) (e batchEntry, state entryState) {
	state = entrySuspect
	defer vfs.CatchFault(vfs.ArmFault(), nil)
	if cq.batch != nil {
		if e, _ = cq.batchEntry(i); !e.valid(-1) {
			return e, entrySuspect
		}
	} else {
		e.cqEntry, _ = cq.entry(i)
		e.base, e.count = i, 1
	}
	if e.size >= minStoredBytes && !e.isBlank() {
		if b, mf, ok := t.cl.slice(PhyOffset(e.phyOffset), int(e.size)); ok {
			defer mf.Release()
			return e, cq.judgeBatch(b, e, checkCRC)
		}
	}
	before, _ := cq.entry(i - 1)
	return e, t.cl.judgeUnreadable(e.cqEntry, before)
}

// skip passes over the entry of a message that is gone, unless a replica may still supply it. An answer ends before such
// an entry, so that its messages have consecutive offsets.
func (g *getter) skip(e cqEntry, state entryState) bool {
	if g.res.Count > 0 {
		return false
	}
	if g.suspect = state != entryGone || g.s.repairs.awaitsEntry(e); g.suspect {
		return false
	}
	g.res.Status, g.pulling = GetMessageWasRemoving, e.phyOffset
	return true
}

// skipUnreadable is skip for an entry whose bytes the log does not have.
func (g *getter) skipUnreadable(e cqEntry) bool {
	var before cqEntry
	if !e.isBlank() {
		if !g.req.AllowCold {
			return false
		}
		before, _ = g.cq.entry(g.index - 1)
	}
	return g.skip(e, g.s.cl.judgeUnreadable(e, before))
}

// judge checks a record before it is handed out. The checksum costs as much as the rest of a read, so it is left out for
// what this process wrote and still has in memory.
func (g *getter) judge(b []byte, e batchEntry) entryState {
	fresh := e.phyOffset >= max(g.s.reads.recoveredTo, g.maxPhy-g.s.reads.hotBytes) && !g.fetched
	checkCRC := g.s.o.CheckCRCOnRecover && !fresh
	state := g.cq.judgeBatch(b, e, checkCRC)
	if state == entryShifted && g.cq.shifted.Load() {
		return entryIntact
	}
	return state
}

// checkEntries returns how many of the entries of a plain queue, from the index from on, can be handed out.
func (s *MessageStore) checkEntries(cq *consumeQueue, from int64, entries []byte) (n int) {
	g := getter{s: s, cq: cq, req: &GetRequest{AllowCold: true}, res: new(GetResult), maxPhy: int64(s.cl.maxOffset())}
	defer g.finish()
	defer vfs.CatchFault(vfs.ArmFault(), nil)
	for ; n*cqEntryBytes < len(entries); n++ {
		e := decodeCQEntry(entries[n*cqEntryBytes:])
		g.index = from + int64(n)
		b, ok := g.record(e)
		if ok {
			g.inMemory(g.mf, e.phyOffset-g.mf.fileFrom, int64(e.size))
			state := g.judge(b, batchEntry{cqEntry: e, base: g.index, count: 1})
			ok = state == entryIntact || g.skip(e, state)
		} else {
			ok = g.skipUnreadable(e)
		}
		if !ok {
			break
		}
	}
	return n
}
