package recovery

import (
	"errors"
	"maps"
	"slices"

	"skylark/codec"
	"skylark/store/internal/base"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
)

// This file finds the records that name the wrong place, by their neighbours and by the entries of other queues.

var (
	errMisplaced = errors.New("its topic, queue or queue offset is damaged")
	errUnqueued  = errors.New("its transaction flags are damaged")
)

// maxSuspects bounds the records that one audit looks up in all queues.
const maxSuspects = 1 << 16

// checkUnqueued reports a record of a quorum that has an entry although its flags keep it out of the queues, as they would
// on a new replica. One bit does that, so the record can be mended without another copy.
func (a *Audit) checkUnqueued(d *record.Dispatch) {
	if p := int64(d.PhyOffset); a.o.Live().StopAtLoss && !d.IsLoss() && a.hasEntry(p) {
		a.markMisplaced(seenRecord{Lost: record.Lost{Range: base.Range{From: p, To: p + int64(d.Size)}},
			storeTimestamp: a.storeTimestamp, displaced: true}, record.Place{})
		found := a.damage[len(a.damage)-1]
		found.cause, found.flags = errUnqueued, []byte{byte(d.SysFlag &^ codec.SysFlagTransactionPrepared)}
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
