package recovery

import (
	"cmp"
	"sync"

	"skylark/codec"
	"skylark/store/internal/base"
	"skylark/store/internal/record"
)

// This file tells the records of a queue from those of a deleted topic of the same name. Java keeps no list of deleted
// topics, so all that shows is that the queue offsets in the log begin again.

// restart is where the offsets of a queue last began again in a part of the log; 0 if they did not.
type restart struct {
	in base.Range
	at int64
}

// restarts remembers the last search of each queue, so that the audits of one pass do not repeat it.
type restarts struct {
	cuts    uint64 // of the log; the next one makes the searches void
	mu      sync.Mutex
	byQueue map[base.QueueKey]restart
}

// knownRestarts are those of the log as it is now.
func (r *Repairer) knownRestarts() *restarts {
	r.mu.Lock()
	defer r.mu.Unlock()
	if cuts := r.cl.Cuts(); r.restarts == nil || r.restarts.cuts != cuts {
		r.restarts = &restarts{cuts: cuts, byQueue: make(map[base.QueueKey]restart)}
	}
	return r.restarts
}

func (r *restarts) get(k base.QueueKey) restart {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.byQueue[k]
}

func (r *restarts) set(k base.QueueKey, found restart) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.byQueue[k] = found
}

// firstRecord is queueAudit.startsAt, for a queue whose record at p has no entry.
func (a *Audit) firstRecord(q *queueReader, p int64) int64 {
	if state := &q.audit; !state.started {
		state.started = true
		if offset, ok := a.recordOf(q, q.entry(0)); ok && offset == 0 {
			state.startsAt = q.entry(0).PhyOffset
		} else if a.restarts != nil && q.end > 0 {
			state.startsAt = a.restartBehind(q, p)
		}
	}
	return q.audit.startsAt
}

// restartBehind searches from p to the first record that the queue is known to have.
func (a *Audit) restartBehind(q *queueReader, p int64) int64 {
	known := a.restarts.get(q.QueueKey)
	if p < known.at {
		return known.at
	}
	in := base.Range{From: p, To: a.dispatched}
	for i := q.first; i < q.end; i++ {
		e := q.entry(i)
		if offset, ok := a.recordOf(q, e); ok && offset == e.Base {
			in.To = e.End()
			break
		}
	}
	if in.To <= p || known.in.From <= p && known.in.To == in.To {
		return known.at
	}
	at := a.lastRestart(q, in)
	if a.err() == nil {
		a.restarts.set(q.QueueKey, restart{in, at})
	}
	return at
}

// lastRestart walks a part of the log. A damaged queue offset also looks like a step back, so one counts only if it leads
// to where a queue can begin, and the next record, if there is one, follows it.
func (a *Audit) lastRestart(q *queueReader, in base.Range) (at int64) {
	var last record.Place
	var stepBack int64 // the record of last, if its offset is one
	walk := newAudit(a.o, a.files, a.queues.source, a.deleted)
	walk.withoutEntries, walk.log.Read, walk.log.MaxBytes = true, a.log.Read, a.log.MaxBytes
	walk.visit = func(_ *codec.Record, d *record.Dispatch) bool {
		place, ok := q.placeOf(d)
		if !ok {
			return true
		}
		if stepBack > 0 && place.Offset == last.Next() {
			at = stepBack
		}
		stepBack = 0
		if last.Known() && place.Offset < last.Next() && q.mayBeginAt(place.Offset) {
			stepBack = int64(d.PhyOffset)
		}
		last = place
		return true
	}
	a.probe.Err = cmp.Or(a.probe.Err, walk.walk(in.From, in.To))
	return max(at, stepBack)
}

// mayBeginAt is true of 0, and of the offset at which the queue goes on behind its archive.
func (q *queueReader) mayBeginAt(offset int64) bool {
	return offset == 0 || !q.batch && (offset == q.first || q.entry(offset-1).IsBlank())
}

// placeOf is where a record belongs in the queue, if it does.
func (q *queueReader) placeOf(d *record.Dispatch) (place record.Place, ok bool) {
	if !d.Consumable() {
		return place, false
	}
	for l := d.LightEntries(); l.Next(); {
		if string(l.Name) == q.Topic {
			return record.Place{QueueKey: q.QueueKey, Offset: l.Offset, Count: 1}, true
		}
	}
	place = record.Place{QueueKey: q.QueueKey, Offset: int64(d.QueueOffset), Count: q.countOf(d)}
	return place, string(d.Topic) == q.Topic && d.QueueID == q.QueueID
}
