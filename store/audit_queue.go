package store

import (
	"errors"
	"maps"
	"slices"

	"skylark/codec"
)

// This file compares records with their queue entries. The log wins: a wrong entry is made anew from the record. But no
// checksum covers a record's topic, queue id and queue offset, and a record that lies about them would push others out
// of their queue. So a record without a matching entry is also held against its neighbours in the queue.

var errMisplaced = errors.New("its topic, queue or queue offset is damaged")

// maxSuspects bounds the records that one audit looks up in all queues.
const maxSuspects = 1 << 16

// seenRecord is a record as the order of its queue sees it.
type seenRecord struct {
	lostRecord
	storeTimestamp int64
	vouched        bool        // its queue entry points to it
	displaced      bool        // that entry belongs to another record
	damaged        *lostRecord // it is to become this tombstone
}

// queueAudit is the state of an audit in one queue.
type queueAudit struct {
	last, beforeLast seenRecord
	index            int64 // of the entry of last; -1 if unknown
	// startsAt is the record of queue offset 0, if it is in the log. Earlier records are those of a deleted topic.
	startsAt int64
	started  bool
	// wrong counts the entries that differ from the log, from queue offset firstWrong on.
	wrong, firstWrong int64
}

// checkEntries checks the entries of an intact record.
func (a *audit) checkEntries(d *dispatchRecord) {
	if !d.consumable() {
		return
	}
	if int64(d.phyOffset) < a.entriesTo {
		d.setTagsCode(a.o)
	}
	if q, r := a.checkEntry(d, d.topic, d.queueID, int64(d.queueOffset)); q != nil {
		a.checkOrder(q, r)
	}
	if a.o.lightDispatch() {
		for l := d.lightEntries(); l.next(); {
			a.checkEntry(d, l.name, lightQueueID, l.offset)
		}
	}
}

// checkEntry checks one entry. The queue is nil if the record belongs to a deleted topic.
func (a *audit) checkEntry(d *dispatchRecord, topic []byte, queueID int32, offset int64) (*queueReader, seenRecord) {
	if len(a.deleted) > 0 && d.phyOffset < a.deleted[string(topic)] {
		return nil, seenRecord{}
	}
	q, p := a.queues.get(topic, queueID), int64(d.phyOffset)
	state := &q.audit
	r := seenRecord{storeTimestamp: d.storeTimestamp,
		lostRecord: lostRecord{offsetRange: offsetRange{p, p + int64(d.size)}, place: queuePlace{q.queueKey, offset, 1}}}
	if d.lost || d.sysFlag&codec.SysFlagInnerBatch != 0 || q.batch {
		r.place.count = int64(innerCount(d.properties))
	}
	state.index = q.locate(r.lostRecord)
	e := q.entry(state.index)
	r.vouched = e.phyOffset == p && int(e.size) == d.size && e.base == offset
	if r.vouched && (p >= a.entriesTo || a.detailsMatch(q, e, d)) || d.lost && e.isBlank() {
		return q, r
	}
	if p < a.firstRecord(q) {
		return nil, r
	}
	if r.displaced = !r.vouched && a.belongsToAnother(q, e, p); r.displaced || p >= a.entriesTo {
		return q, r
	}
	if state.wrong++; state.wrong == 1 {
		state.firstWrong, a.stale = offset, append(a.stale, q)
	}
	if a.collect && state.index >= 0 {
		a.patches = append(a.patches, entryPatch{q.queueKey, state.index, entryFor(d)})
	}
	return q, r
}

// locate is the index of the entry that a record should have, -1 if that cannot be told.
func (q *queueReader) locate(r lostRecord) int64 {
	if !q.batch {
		return r.place.offset
	}
	if last := q.audit.last.place; last.known() && last.next() == r.place.offset && q.audit.index >= 0 {
		return q.audit.index + 1
	}
	found := int64(-1)
	if q.each(offsetRange{r.from, r.from + 1}, func(i int64, _ batchEntry) { found = i }); found >= 0 {
		return found
	}
	near := q.seek(r.from)
	for i := max(near-1, q.first); i <= near+1; i++ {
		before, e := q.entry(i-1), q.entry(i)
		if (i == 0 || before.count > 0) && before.next() == r.place.offset || e.count > 0 && e.base == r.place.offset {
			return i
		}
	}
	return -1
}

// detailsMatch compares the rest of an entry that points to its record.
func (a *audit) detailsMatch(q *queueReader, e batchEntry, d *dispatchRecord) bool {
	switch {
	case q.batch && e.count != innerCount(d.properties):
		return false
	case d.lost || q.topic == codec.ScheduleTopic: // a due time depends on the levels of the day it was written
		return true
	case isExtAddress(e.tagsCode):
		tagsCode, ok := q.unitTagsCode(e.tagsCode)
		return !ok || tagsCode == d.tagsCode // without a unit a read asks the record
	}
	return e.tagsCode == d.tagsCode
}

// recordOf returns the queue offset in the record to which an entry points, if that is an intact one of its queue.
func (a *audit) recordOf(q *queueReader, e batchEntry) (offset int64, ok bool) {
	if at, ok := a.skipHole(e.phyOffset); !ok || at != e.phyOffset || e.size < minStoredBytes || e.isBlank() {
		return 0, false
	}
	rec, err := a.probe.record(e.phyOffset)
	if err != nil || rec.TotalSize != int(e.size) {
		return 0, false
	}
	var d dispatchRecord
	d.from(&rec, rec.PhyOffset)
	for l := d.lightEntries(); l.next(); {
		if string(l.name) == q.topic {
			return l.offset, true
		}
	}
	return int64(rec.QueueOffset), string(rec.Topic) == q.topic && rec.QueueID == q.queueID
}

// firstRecord is queueAudit.startsAt. Java keeps no list of deleted topics, so this is how their records are known.
func (a *audit) firstRecord(q *queueReader) int64 {
	if state := &q.audit; !state.started {
		state.started = true
		if offset, ok := a.recordOf(q, q.entry(0)); ok && offset == 0 {
			state.startsAt = q.entry(0).phyOffset
		}
	}
	return q.audit.startsAt
}

// belongsToAnother tells whether an entry is the only way to a record other than the one at p.
func (a *audit) belongsToAnother(q *queueReader, e batchEntry, p int64) bool {
	offset, ok := a.recordOf(q, e)
	return ok && e.phyOffset != p && (offset == e.base || !q.batch && q.entry(offset).phyOffset != e.phyOffset)
}

// checkOrder holds a record against the two before it in its queue. A jump that the next record confirms is real: records
// were lost, or the topic was made anew. A jump that the next record takes back is damage.
func (a *audit) checkOrder(q *queueReader, r seenRecord) {
	last, before := &q.audit.last, &q.audit.beforeLast
	follows := last.place.known() && r.place.offset == last.place.next()
	if !r.vouched || !last.vouched || !before.vouched {
		if follows && !r.vouched {
			delete(a.suspects, last.from)
		}
		isolated := !follows || r.displaced && last.vouched
		if !last.place.known() {
			isolated = r.displaced || q.entry(q.audit.index-1).size <= 0 && (r.place.offset > 0 || q.end == 0)
		}
		if !r.vouched && isolated && len(a.suspects) < maxSuspects {
			a.suspects[r.from] = r
		}
		if a.judgeLast(before, last, r, follows) {
			*last = *before
		}
	}
	*before, *last = *last, r
}

// judgeLast looks at the two records before r. It returns true if the later one does not belong to the queue.
func (a *audit) judgeLast(before, last *seenRecord, r seenRecord, follows bool) bool {
	b, l := before.place, last.place
	switch gap := r.place.offset - b.next(); {
	case last.damaged != nil:
		if r.place.offset > 0 && r.place.offset < l.next() {
			last.damaged.place = queuePlace{} // named by a stale entry
			return true
		}
	case !b.known() || l.offset == b.next():
	case follows:
		_, suspect := a.suspects[before.from]
		if suspect && l.offset > 0 && (l.offset < b.offset || b.offset == 0 && before.displaced) {
			a.markMisplaced(*before, queuePlace{})
		}
	case !last.vouched && (l.offset > b.next() || l.offset <= 0) && (gap == 0 || gap == l.count):
		place := queuePlace{}
		if gap > 0 {
			place = queuePlace{l.queueKey, b.next(), l.count}
		}
		a.markMisplaced(*last, place)
		return true
	}
	return false
}

// followLost keeps the order of a queue across a damaged record.
func (a *audit) followLost(l *lostRecord) {
	if !l.place.known() || PhyOffset(l.from) < a.deleted[l.place.topic] {
		return
	}
	q := a.queues.get([]byte(l.place.topic), l.place.queueID)
	if last := q.audit.last.place; last.known() && l.place.offset < last.next() {
		l.place = queuePlace{}
		return
	}
	q.audit.index = q.locate(*l)
	q.audit.beforeLast, q.audit.last = q.audit.last, seenRecord{lostRecord: *l, damaged: l}
}

// judgeSuspects condemns the records out of order that an entry elsewhere claims, if one damaged field explains it.
func (a *audit) judgeSuspects() {
	if len(a.suspects) == 0 || a.err() != nil {
		return
	}
	at := slices.Collect(maps.Keys(a.suspects))
	suspect := func(p int64) bool { return a.suspects[p].place.known() }
	for _, c := range a.queues.claims(offsetRange{slices.Min(at), slices.Max(at) + 1}, suspect) {
		r := a.suspects[c.from]
		says, is := r.place, c.place
		topic, queue, offset := says.topic != is.topic, says.queueID != is.queueID, says.offset != is.offset
		oneField := topic != queue != offset && !(topic && queue)
		// In a batch queue the offset is a field of the entry, which may be the damaged one.
		if batch := a.queues.get([]byte(is.topic), is.queueID).batch; r.to == c.to && oneField &&
			len(says.topic) == len(is.topic) && !(offset && batch) {
			a.markMisplaced(r, is)
		}
	}
}

// markMisplaced declares a well-formed record damaged. place is where it really stood.
func (a *audit) markMisplaced(r seenRecord, place queuePlace) {
	if c, ok := a.claimAt(r.from); ok && c.to == r.to {
		place = c.place
	}
	delete(a.suspects, r.from)
	a.patches = slices.DeleteFunc(a.patches, func(p entryPatch) bool { return p.entry.phyOffset == r.from })
	if q := a.queues.get([]byte(r.place.topic), r.place.queueID); !r.displaced && r.from < a.entriesTo {
		q.audit.wrong--
	}
	a.damage = append(a.damage, &logDamage{offsetRange: r.offsetRange, cause: errMisplaced,
		storeTimestamp: r.storeTimestamp, records: []lostRecord{{offsetRange: r.offsetRange, place: place}}})
}
