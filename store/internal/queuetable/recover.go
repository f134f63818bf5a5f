package queuetable

import (
	"errors"
	"maps"

	"skylark/codec"
	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/mapped"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
)

const (
	// recoverFiles is how many files of a queue, from the last, are read to find its end (Java).
	recoverFiles = 3
	// maxScanBytes is the longest read of that search.
	maxScanBytes = 256 << 10
	// sampleQueues are compared with complete marks before those are trusted.
	sampleQueues = 16
)

// load finds the queues that the backend has.
func (t *Table) load() error {
	t.loaded.Queues = maps.Collect(t.loaded.All)
	t.markedBatch = make(map[string]bool)
	for k, mark := range t.loaded.Queues {
		if mark.Batch {
			t.markedBatch[k.Topic] = true
		}
	}
	if err := errors.Join(t.loadKind(base.SimpleKind), t.loadKind(base.BatchKind)); err != nil {
		return err
	}
	return t.removeOrphanUnits()
}

// adoptMarks makes the queues from complete marks alone. It is false, and makes none, if somebody else has changed the
// store or a sample of the queues disagrees, as after the loss of their directory.
func (t *Table) adoptMarks(r queue.Recovery) bool {
	if !t.loaded.Complete || r.Foreign || r.Rebuild || len(r.LostEnds) > 0 || !t.usableMarks() ||
		r.Clean && t.loaded.LogEnd != t.cl.MaxOffset() {
		return false
	}
	skip := 0
	for k, mark := range t.loaded.All {
		if skip--; skip > 0 || mark.MinPhy < int64(t.cl.MinOffset()) {
			continue
		}
		var b [queue.RefBytes]byte
		part := queue.PartOf(mark.Kind())
		err := t.backend.ReadAt(queue.Stream{QueueKey: k, Part: part}, b[:], (mark.MaxOffset-1)*part.ItemBytes())
		if e := queue.DecodeRef(b[:]); err != nil || !e.IsBlank() && e.End() != mark.MaxPhy {
			return false
		}
		skip = t.loaded.Rows / sampleQueues
	}
	t.topics.Grow(t.loaded.Rows / len(topicQueues{}.first))
	var cq *Queue
	for k, mark := range t.loaded.All {
		if cq != nil && cq.Topic == k.Topic {
			cq = cq.topic.add(k.QueueID) // nobody else has the table yet
		} else {
			cq = t.findOrCreateKind(k.Topic, k.QueueID, mark.Kind())
		}
		cq.adopt(mark)
	}
	t.buffered.Store(true)
	t.complete.Store(true)
	return true
}

// recover finds the end of every queue. clean tells that the last stop was one. Queues that are found damaged are
// left to rebuild.
func (t *Table) recover(clean bool) error {
	if err := t.load(); err != nil {
		return err
	}
	for _, tq := range t.topics.All() {
		tq.touch()
	}
	t.marksMoved.Store(t.loaded.Complete)
	if !clean && !t.usableMarks() {
		t.loaded.Queues = nil
	}
	return base.ForEach(t.All(), base.DiskWorkers, func(cq *Queue) error {
		mark, ok := t.loaded.Queues[base.QueueKey{Topic: cq.Topic, QueueID: cq.QueueID}]
		if !ok || mark.Batch != (cq.batch != nil) {
			mark = checkpoint.QueueMark{MinPhy: -1, MaxPhy: -1}
		}
		if err := cq.recover(mark, clean); err != nil {
			return err
		}
		if mark.MaxPhy < 0 || cq.maxPhy.Load() != mark.MaxPhy || cq.batch != nil {
			if err := t.dropSuspectEnd(cq, clean); err != nil {
				return err
			}
		}
		before, deleted := t.deleted.all()[cq.Topic]
		joined := min(mark.MaxPhy, cq.maxPhy.Load()) > int64(before) // see detachBefore
		if deleted && !joined && cq.startsBefore(int64(before)) {
			cq.damaged = cq.maxPhy.Load() > int64(before)
			return cq.reset()
		}
		if mark.MaxPhy >= 0 && cq.maxOffset.Load() >= mark.MaxOffset {
			mark.First, _ = cq.Bounds()
			cq.setSaved(mark)
		}
		return nil
	})
}

// dropSuspectEnd drops the last entries of a queue that no mark vouches for, until one agrees with its record: the last
// entry says which records the queue has.
func (t *Table) dropSuspectEnd(cq *Queue, clean bool) error {
	end := cq.maxOffset.Load()
	if cq.batch != nil && end > cq.firstStored() { // its first entry says where it begins
		if _, state := queue.Examine(t.cl, cq, cq.firstStored(), record.CheckLengths); state == queue.EntrySuspect {
			cq.damaged = true
			return cq.reset()
		}
	}
	for ; end > cq.firstStored(); end-- {
		e, state := queue.Examine(t.cl, cq, end-1, record.CheckLengths)
		if state != queue.EntrySuspect {
			break
		}
		cq.damaged = cq.damaged || clean || e.PhyOffset < int64(t.cl.MaxOffset())
	}
	if end < cq.maxOffset.Load() {
		cq.untidy = true
		cq.endAt(end)
	}
	return nil
}

// usableMarks tells whether entries behind the marks are all dispatched again after a crash: they are, as long as the
// checkpoint, which says where that begins, is not newer than the marks. It is newer when Java's broker used the directory
// meanwhile.
func (t *Table) usableMarks() bool {
	return t.loaded.Present && t.checkpoint.QueuesTime() <= t.loaded.Dispatched
}

// maxPhyOffset is the largest end of a record that has an entry, -1 without entries.
func (t *Table) maxPhyOffset() codec.PhyOffset {
	maxPhy := int64(-1)
	for cq := range t.Queues {
		maxPhy = max(maxPhy, cq.maxPhy.Load())
	}
	return codec.PhyOffset(maxPhy)
}

// startsBefore tells whether the first record of the queue lies before an offset.
func (cq *Queue) startsBefore(phyOffset int64) bool {
	from, to := cq.firstStored(), cq.maxOffset.Load()
	first := cq.search(from, to, func(e queue.Ref) bool { return !e.IsBlank() || e.PhyOffset > 0 })
	e, ok := cq.Entry(first)
	return ok && e.Size > 0 && e.PhyOffset < phyOffset
}

// recover finds the end of the queue: where the mark says, if the entries around it agree. After a crash the entries
// behind the mark, of which any may be torn, are written again from the log. Without a mark the last three files are read
// up to the first entry that cannot be one.
//
// Entries that a crash kept from beyond the end must not be taken for real ones some day: no start believes anything
// behind a mark, the place behind the last entry is always zero, and what was found without a mark is cut off.
func (cq *Queue) recover(mark checkpoint.QueueMark, clean bool) error {
	backend, s := cq.topic.table.backend, &cq.entries
	extent, damaged, err := backend.Mend(s.stream())
	if err != nil {
		return err
	}
	s.setExtent(extent)
	lastSegment := max(extent.To-s.segmentBytes(), 0)
	end, maxPhy := mark.MaxOffset*cq.unit(), mark.MaxPhy
	if !cq.agrees(mark) || clean && (end <= lastSegment || !cq.zeroAt(mark.MaxOffset)) {
		if end, maxPhy, err = cq.scan(); err != nil {
			return err
		}
		used, err := backend.DataEnd(s.stream(), lastSegment)
		if err != nil {
			return err
		}
		// The scan has stopped at damage. Files behind a mark are none: after a crash their entries are dispatched again.
		damaged = damaged || used > end || end <= lastSegment
	}
	if cq.damaged = damaged; end <= extent.From {
		return cq.reset()
	}
	s.setEnd(end)
	cq.untidy = cq.damaged || !clean
	cq.maxPhy.Store(maxPhy)
	cq.minOffset.Store(cq.firstStored())
	cq.maxOffset.Store(end / cq.unit())
	if cq.renumber(); clean {
		return nil
	}
	// What a killed process wrote may still be on its way to the disk.
	return backend.Apply(queue.Change{Stream: s.stream(), Op: queue.Touch, Pos: cq.scanStart() * cq.unit(), End: end})
}

// scanStart is the first entry of the last recoverFiles segments.
func (cq *Queue) scanStart() int64 {
	s := &cq.entries
	return max(s.from.Load(), s.segmentStart(s.end()-1)-(recoverFiles-1)*s.segmentBytes()) / cq.unit()
}

// agrees tells whether the last entry below the mark is the one that was there, and the files that a scan would read
// begin and end with entries, up to the mark.
func (cq *Queue) agrees(mark checkpoint.QueueMark) bool {
	e, ok := cq.Entry(mark.MaxOffset - 1)
	if mark.MaxPhy < 0 || !ok || e.IsBlank() || e.End() != mark.MaxPhy {
		return false
	}
	for first := cq.scanStart(); first < mark.MaxOffset; first += cq.perSegment() {
		if cq.zeroAt(first) || cq.zeroAt(min(first+cq.perSegment(), mark.MaxOffset)-1) {
			return false
		}
	}
	return true
}

// zeroAt tells that there is no i-th entry.
func (cq *Queue) zeroAt(i int64) bool {
	e, _ := cq.Entry(i)
	return e.IsZero()
}

// scan reads entries until the first that is none: offset or size out of range, or a record before the one of the entry
// before (a torn page). It returns the position of that one, and the end of the last record.
func (cq *Queue) scan() (end, maxPhy int64, err error) {
	s, after := &cq.entries, int64(-1)
	end, maxPhy = cq.scanStart()*cq.unit(), -1
	if e, ok := cq.Entry(cq.scanStart() - 1); ok && !e.IsBlank() {
		maxPhy = e.End()
	}
	w := mapped.Window{MaxBytes: maxScanBytes, Read: func(b []byte, pos int64) error {
		return s.table().backend.ReadAt(s.stream(), b, pos)
	}}
	last, _ := cq.Entry(cq.scanStart() - 1)
	for limit := s.end(); end < limit; end += cq.unit() {
		b := w.Bytes(end, cq.unit(), limit)
		e := queue.Entry{Ref: queue.DecodeRef(b), Base: end, Count: 1}
		if cq.batch != nil {
			e = queue.DecodeEntry(b)
		}
		repeats := e.Ref == last && (cq.batch == nil || e.Next() == after) // that of a filler or a restored batch
		if !e.Valid(-1) || !repeats && (e.Base < after || !e.IsBlank() && e.PhyOffset < maxPhy) {
			break
		}
		if after, last = e.Next(), e.Ref; !e.IsBlank() {
			maxPhy = e.End()
		}
	}
	return end, maxPhy, w.Err
}
