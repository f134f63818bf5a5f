package recovery

import (
	"sort"

	"skylark/codec"
	"skylark/store/internal/base"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
)

// This file compares records with their queue entries. The log wins: a wrong entry is made anew from the record. But no
// checksum covers a record's topic, queue id and queue offset, and a record that lies about them would push others out
// of their queue. So a record without a matching entry is also judged in audit_misplaced.go.

// seenRecord is a record as the order of its queue sees it.
type seenRecord struct {
	record.Lost
	storeTimestamp int64
	vouched        bool         // its queue entry points to it
	displaced      bool         // that entry belongs to another record
	damaged        *record.Lost // it is to become this tombstone
}

// queueAudit is the state of an audit in one queue.
type queueAudit struct {
	last, beforeLast seenRecord
	index            int64 // of the entry of last; -1 if unknown
	// startsAt is the first record of the queue, if that is known. Earlier records are those of a deleted topic.
	startsAt int64
	started  bool
	// wrong counts the entries that differ from the log, from queue offset firstWrong on.
	wrong, firstWrong int64
}

// checkEntries checks the entries of an intact record.
func (a *Audit) checkEntries(d *record.Dispatch) {
	if a.withoutEntries {
		return
	} else if !d.Consumable() {
		a.checkUnqueued(d)
		return
	}
	if int64(d.PhyOffset) < a.entriesTo {
		d.SetTagsCode(a.o)
	}
	if q, r := a.checkEntry(d, d.Topic, d.QueueID, int64(d.QueueOffset)); q != nil {
		a.checkOrder(q, r)
		for i := int64(1); i < int64(d.Filled) && !q.batch && r.From < a.entriesTo; i++ {
			a.checkEntry(d, d.Topic, d.QueueID, int64(d.QueueOffset)+i)
		}
		if q.batch && q.audit.index >= 0 && !r.displaced {
			a.checkRepeats(q, d, r.Place)
		}
	} else {
		a.checkOrphan(d)
	}
	if a.o.LightDispatch() {
		for l := d.LightEntries(); l.Next(); {
			a.checkEntry(d, l.Name, record.LightQueueID, l.Offset)
		}
	}
}

// checkEntry checks one entry. The queue is nil if the record belongs to a deleted topic.
func (a *Audit) checkEntry(d *record.Dispatch, topic []byte, queueID int32, offset int64) (*queueReader, seenRecord) {
	if len(a.deleted) > 0 && d.PhyOffset < a.deleted[string(topic)] {
		return nil, seenRecord{}
	}
	q, p := a.queues.get(topic, queueID), int64(d.PhyOffset)
	state := &q.audit
	r := seenRecord{storeTimestamp: a.storeTimestamp,
		Lost: record.Lost{Range: base.Range{From: p, To: p + int64(d.Size)},
			Place: record.Place{QueueKey: q.QueueKey, Offset: offset, Count: q.countOf(d)}}}
	if state.index = q.locate(r.Lost); state.index < 0 {
		state.index = a.frontIndex(q, p)
	}
	e := q.entry(state.index)
	r.vouched = e.PhyOffset == p && int(e.Size) == d.Size && e.Base == offset
	if r.vouched && (p >= a.entriesTo || a.detailsMatch(q, e, d)) || d.Lost && e.IsBlank() {
		return q, r
	}
	if e.PhyOffset == p && int(e.Size) == d.Size && !d.Lost &&
		q.confirms(state.index, e.Base) && !q.confirms(state.index, offset) {
		r.Place.Offset, r.vouched, r.displaced = e.Base, true, true
		a.markMisplaced(r, r.Place)
		return q, r
	}
	if p < a.firstRecord(q, p) {
		return nil, r
	}
	if r.displaced = !r.vouched && a.belongsToAnother(q, e, p); r.displaced || p >= a.entriesTo {
		return q, r
	}
	a.noteWrong(q, d, offset)
	return q, r
}

// noteWrong notes that the entry at the audit's index should be that of a record.
func (a *Audit) noteWrong(q *queueReader, d *record.Dispatch, offset int64) {
	state := &q.audit
	if state.wrong++; state.wrong == 1 {
		state.firstWrong, a.stale = offset, append(a.stale, q)
	}
	if a.collect && state.index >= 0 {
		a.patches = append(a.patches, queue.Patch{QueueKey: q.QueueKey, Index: state.index, Entry: queue.EntryFor(d)})
	}
}

// checkRepeats moves the audit's index over the further places of a batch, which it has if it was lost when its queue was
// built. They all get its entry.
func (a *Audit) checkRepeats(q *queueReader, d *record.Dispatch, in record.Place) {
	state, p := &q.audit, int64(d.PhyOffset)
	for i := state.index + 1; i < q.end && i <= state.index+in.Count && q.entry(i).Base != in.Next(); i++ {
		if e := q.entry(i); e.Base < in.Offset || e.Base >= in.Next() || !e.IsBlank() && e.PhyOffset != p {
			continue
		}
		for state.index < i {
			state.index++
			e := q.entry(state.index)
			right := e.PhyOffset == p && int(e.Size) == d.Size && e.Base == in.Offset && a.detailsMatch(q, e, d)
			if !right && !d.Lost && p < a.entriesTo {
				a.noteWrong(q, d, in.Offset)
			}
		}
	}
}

// confirms tells whether the neighbours of the i-th entry of a batch queue give it an offset. Record and entry both have
// that field, so only a third can tell which is damaged.
func (q *queueReader) confirms(i, offset int64) bool {
	before, after := q.entry(i-1), q.entry(i+1)
	return q.batch && ((i == 0 || before.Size > 0) && before.Next() == offset ||
		after.Size > 0 && after.Base == offset+int64(q.entry(i).Count))
}

// countOf is the number of queue offsets that a record takes.
func (q *queueReader) countOf(d *record.Dispatch) int64 {
	if d.Lost || d.SysFlag&codec.SysFlagInnerBatch != 0 || q.batch {
		return int64(record.InnerCount(d.Properties))
	}
	return 1
}

// locate is the index of the entry that a record should have, -1 if that cannot be told.
func (q *queueReader) locate(r record.Lost) int64 {
	if !q.batch {
		return r.Place.Offset
	}
	if last := q.audit.last.Place; last.Known() && last.Next() == r.Place.Offset && q.audit.index >= 0 {
		return q.audit.index + 1
	}
	found := q.first + int64(sort.Search(int(q.end-q.first), func(n int) bool {
		e := q.entry(q.first + int64(n))
		return e.Size <= 0 || e.Next() > r.Place.Offset
	}))
	if e := q.entry(found); e.Base == r.Place.Offset && (e.PhyOffset == r.From || e.IsBlank() && e.PhyOffset <= r.From) {
		return found
	}
	found = -1
	if q.each(base.Range{From: r.From, To: r.From + 1}, func(i int64, _ queue.Entry) { found = i }); found >= 0 {
		return found
	}
	near := q.seek(r.From)
	for i := max(near-1, q.first); i <= near+1; i++ {
		before, e := q.entry(i-1), q.entry(i)
		if (i == 0 || before.Count > 0) && before.Next() == r.Place.Offset || e.Count > 0 && e.Base == r.Place.Offset {
			return i
		}
	}
	return -1
}

// frontIndex is locate for the first record of a batch queue that has lost all its entries.
func (a *Audit) frontIndex(q *queueReader, p int64) int64 {
	if a.live == nil {
		return -1
	}
	if cq := a.live.Lookup(q.Topic, q.QueueID); cq != nil {
		if index, first := cq.Front(); first == p {
			return index
		}
	}
	return -1
}

// detailsMatch compares the rest of an entry that points to its record.
func (a *Audit) detailsMatch(q *queueReader, e queue.Entry, d *record.Dispatch) bool {
	switch {
	case q.batch && e.Count != record.InnerCount(d.Properties):
		return false
	case d.Lost || q.Topic == codec.ScheduleTopic: // a due time depends on the levels of the day it was written
		return true
	case queue.IsExtAddress(e.TagsCode):
		tagsCode, ok := q.unitTagsCode(e.TagsCode)
		return !ok || tagsCode == d.TagsCode // without a unit a read asks the record
	}
	return e.TagsCode == d.TagsCode
}

// recordOf returns the queue offset in the record to which an entry points, if that is an intact one of its queue.
func (a *Audit) recordOf(q *queueReader, e queue.Entry) (offset int64, ok bool) {
	if at, ok := a.skipHole(e.PhyOffset); !ok || at != e.PhyOffset || e.Size < record.MinBytes || e.IsBlank() {
		return 0, false
	}
	rec, err := a.probe.Record(e.PhyOffset)
	if err != nil || rec.TotalSize != int(e.Size) {
		return 0, false
	}
	var d record.Dispatch
	d.From(&rec, rec.PhyOffset)
	for l := d.LightEntries(); l.Next(); {
		if string(l.Name) == q.Topic {
			return l.Offset, true
		}
	}
	return int64(rec.QueueOffset), string(rec.Topic) == q.Topic && rec.QueueID == q.QueueID
}

// belongsToAnother tells whether an entry is the only way to a record other than the one at p.
func (a *Audit) belongsToAnother(q *queueReader, e queue.Entry, p int64) bool {
	offset, ok := a.recordOf(q, e)
	return ok && e.PhyOffset != p && (offset == e.Base || !q.batch && q.entry(offset).PhyOffset != e.PhyOffset)
}
