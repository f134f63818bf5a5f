package recovery

import (
	"errors"
	"maps"
	"slices"
	"sort"

	"skylark/codec"
	"skylark/store/internal/base"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
)

// This file compares records with their queue entries. The log wins: a wrong entry is made anew from the record. But no
// checksum covers a record's topic, queue id and queue offset, and a record that lies about them would push others out
// of their queue. So a record without a matching entry is also held against its neighbours in the queue.

var errMisplaced = errors.New("its topic, queue or queue offset is damaged")

// maxSuspects bounds the records that one audit looks up in all queues.
const maxSuspects = 1 << 16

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

// checkUnqueued condemns a record that has an entry although its flags keep it out of the queues, as they would on a new
// replica. Only a quorum is sure of another copy. Elsewhere the entry is worth more, since it still serves the message.
func (a *Audit) checkUnqueued(d *record.Dispatch) {
	if p := int64(d.PhyOffset); a.o.Live().StopAtLoss && !d.IsLoss() && a.hasEntry(p) {
		a.markMisplaced(seenRecord{Lost: record.Lost{Range: base.Range{From: p, To: p + int64(d.Size)}},
			storeTimestamp: a.storeTimestamp, displaced: true}, record.Place{})
	}
}

// checkOrphan suspects a record that seems to be of a deleted topic, unless it continues or is continued by another one. It
// may name a queue that began later.
func (a *Audit) checkOrphan(d *record.Dispatch) {
	if a.trustsDeletions && d.PhyOffset < a.deleted[string(d.Topic)] {
		return
	}
	p, offset, key := int64(d.PhyOffset), int64(d.QueueOffset), queueHash(d.Topic, d.QueueID)
	count := int64(record.InnerCount(d.Properties))
	if last, known := a.orphans[key]; known && last.next == offset {
		delete(a.suspects, last.phyOffset)
	} else if len(a.suspects) < maxSuspects/2 { // the rest is for records of living queues
		a.suspects[p] = seenRecord{storeTimestamp: a.storeTimestamp, displaced: true,
			Lost: record.Lost{Range: base.Range{From: p, To: p + int64(d.Size)}, Place: record.Place{
				QueueKey: base.QueueKey{Topic: string(d.Topic), QueueID: d.QueueID}, Offset: offset, Count: count}}}
	}
	a.orphans[key] = queueEnd{next: offset + count, phyOffset: p}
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

// checkOrder holds a record against the two before it in its queue. A jump that the next record confirms is real: records
// were lost, or the topic was made anew. A jump that the next record takes back is damage.
func (a *Audit) checkOrder(q *queueReader, r seenRecord) {
	last, before := &q.audit.last, &q.audit.beforeLast
	follows := last.Place.Known() && r.Place.Offset == last.Place.Next()
	if !r.vouched || !last.vouched || !before.vouched {
		if follows && !r.vouched {
			delete(a.suspects, last.From)
		}
		contradicted := r.displaced || r.From < a.entriesTo // also if it names the offset after the queue's last
		isolated := !follows || contradicted && last.vouched
		if !last.Place.Known() {
			isolated = contradicted || q.entry(q.audit.index-1).Size <= 0 && (r.Place.Offset > 0 || q.end == 0)
		}
		if !r.vouched && isolated && len(a.suspects) < maxSuspects {
			a.suspects[r.From] = r
		}
		if a.judgeLast(before, last, r, follows) {
			*last = *before
		}
	}
	*before, *last = *last, r
}

// judgeLast looks at the two records before r. It returns true if the later one does not belong to the queue.
func (a *Audit) judgeLast(before, last *seenRecord, r seenRecord, follows bool) bool {
	b, l := before.Place, last.Place
	switch gap := r.Place.Offset - b.Next(); {
	case last.damaged != nil:
		if r.Place.Offset > 0 && r.Place.Offset < l.Next() {
			last.damaged.Place = record.Place{} // named by a stale entry
			return true
		}
	case !b.Known() || l.Offset == b.Next():
	case follows:
		_, suspect := a.suspects[before.From]
		if suspect && l.Offset > 0 && (l.Offset < b.Offset || b.Offset == 0 && before.displaced) {
			a.markMisplaced(*before, record.Place{})
		}
	case !last.vouched && (l.Offset > b.Next() || l.Offset <= 0) && (gap == 0 || gap == l.Count):
		place := record.Place{}
		if gap > 0 {
			place = record.Place{QueueKey: l.QueueKey, Offset: b.Next(), Count: l.Count}
		}
		a.markMisplaced(*last, place)
		return true
	}
	return false
}

// followLost keeps the order of a queue across a damaged record.
func (a *Audit) followLost(l *record.Lost) {
	if !l.Place.Known() || codec.PhyOffset(l.From) < a.deleted[l.Place.Topic] {
		return
	}
	q := a.queues.get([]byte(l.Place.Topic), l.Place.QueueID)
	if last := q.audit.last.Place; last.Known() && l.Place.Offset < last.Next() {
		l.Place = record.Place{}
		return
	}
	q.audit.index = q.locate(*l)
	q.audit.beforeLast, q.audit.last = q.audit.last, seenRecord{Lost: *l, damaged: l}
}

// judgeSuspects condemns the records out of order that an entry elsewhere claims, if one damaged field explains it.
func (a *Audit) judgeSuspects() {
	if len(a.suspects) == 0 || a.err() != nil {
		return
	}
	at := slices.Collect(maps.Keys(a.suspects))
	suspect := func(p int64) bool { return a.suspects[p].Place.Known() }
	for _, c := range a.queues.claims(base.Range{From: slices.Min(at), To: slices.Max(at) + 1}, a.possibleHomes(), suspect) {
		r := a.suspects[c.From]
		says, is := r.Place, c.Place
		if says.QueueKey == is.QueueKey && says.Offset < is.Offset && is.Offset < says.Next() {
			continue // a later entry of a filler
		}
		topic, queue, offset := says.Topic != is.Topic, says.QueueID != is.QueueID, says.Offset != is.Offset
		oneField := topic != queue != offset && !(topic && queue)
		// In a batch queue the offset is a field of the entry, which may be the damaged one.
		if q := a.queues.get([]byte(is.Topic), is.QueueID); r.To == c.To && oneField &&
			len(says.Topic) == len(is.Topic) && !(offset && (q.batch || a.sharesShift(q, is.Offset, says.Offset))) {
			a.markMisplaced(r, is)
		}
	}
}

// possibleHomes picks the queues that differ from what a suspect names in one field at most. Lone records of deleted topics
// are suspects too, so an intact store must not pay for a search of all queues.
func (a *Audit) possibleHomes() func(base.QueueKey) bool {
	type shape struct{ topicBytes, queueID int }
	topics, shapes := make(map[string]bool), make(map[shape]bool)
	for _, r := range a.suspects {
		topics[r.Place.Topic], shapes[shape{len(r.Place.Topic), int(r.Place.QueueID)}] = true, true
	}
	return func(k base.QueueKey) bool { return topics[k.Topic] || shapes[shape{len(k.Topic), int(k.QueueID)}] }
}

// sharesShift tells that the record of the i-th entry, which names another offset, is in step with that of a neighbour.
// Java's broker can leave such a run, and a walk may meet only one record of it.
func (a *Audit) sharesShift(q *queueReader, i, named int64) bool {
	inStep := func(step int64) bool {
		offset, ok := a.recordOf(q, q.entry(i+step))
		return ok && offset == named+step
	}
	return inStep(-1) || inStep(1)
}

// markMisplaced declares a well-formed record damaged. place is where it really stood.
func (a *Audit) markMisplaced(r seenRecord, place record.Place) {
	if c, ok := a.claimAt(r.From); ok && c.To == r.To {
		place = c.Place
	}
	delete(a.suspects, r.From)
	a.patches = slices.DeleteFunc(a.patches, func(p queue.Patch) bool { return p.Entry.PhyOffset == r.From })
	if q := a.queues.get([]byte(r.Place.Topic), r.Place.QueueID); !r.displaced && r.From < a.entriesTo {
		q.audit.wrong--
	}
	a.damage = append(a.damage, &logDamage{Range: r.Range, cause: errMisplaced,
		storeTimestamp: r.storeTimestamp, records: []record.Lost{{Range: r.Range, Place: place}}})
}
