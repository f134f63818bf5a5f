package recovery

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"skylark/codec"
	"skylark/store/internal/base"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
)

const (
	// fetchTimeout bounds one request to the replicas, and maxFetchBytes its size.
	fetchTimeout  = 5 * time.Second
	maxFetchBytes = 1 << 20
)

// ReplicaSource is store.RepairSource.
type ReplicaSource func(ctx context.Context, from codec.PhyOffset, n int, accept func([]byte) bool) error

// SetSource says where the replicas are.
func (r *Repairer) SetSource(source ReplicaSource) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.source = source
}

// restore asks the replicas for the wanted ranges. It returns whether any is still wanted. After a timeout it leaves out the
// tombstones for which nobody waits, since they may be many.
func (r *Repairer) restore() (left bool) {
	r.Forget(base.Range{From: 0, To: int64(r.cl.MinOffset())})
	r.mu.Lock()
	source, wanted := r.source, slices.Clone(r.wanted)
	r.mu.Unlock()
	timedOut := false
	for _, w := range wanted {
		unheeded := w.hopeless || w.tombstone && w.passed < hidesEnds && !w.read
		if source == nil || w.unexamined || timedOut && unheeded {
			continue
		}
		err := r.restoreRange(source, w)
		if err == nil {
			r.settle()
			continue
		}
		r.noteFailure(source, w, err)
		left, timedOut = true, timedOut || errors.Is(err, context.DeadlineExceeded)
		if errors.Is(err, base.ErrNoReplica) && !r.stopsAtLoss() || r.ctx.Err() != nil {
			break
		}
	}
	left = source != nil && r.examineAll() || left
	if ends := r.unknownEnds(); left && len(ends) > 0 {
		r.reportWait(&r.endsReportedAt, "this replica cannot lead, and waits", "phyOffset", ends[0].From, "ranges", len(ends))
	}
	return left
}

func (r *Repairer) noteFailure(source ReplicaSource, w wantedRange, err error) {
	r.o.Log.Debug("no replica has repaired the commit log", "phyOffset", w.From, "err", err)
	var some, hopeless bool
	if !w.hopeless && r.stopsAtLoss() && !errors.Is(err, context.DeadlineExceeded) {
		some, hopeless = r.poll(source, w.Range)
	}
	if some && !w.tombstone { // ask for its records one by one
		err = errors.Join(err, r.awaitIn(w.Range))
	} else if some && r.isPartlyRestored(w.Range) { // it was reported by somebody who had looked before that repair
		defer r.settle()
		r.takeStock(w.Range, false)
	}
	if hopeless || errors.Is(err, base.ErrNoReplica) {
		defer r.settle()
	}
	r.update(w.Range, func(w *wantedRange) { w.hopeless = w.hopeless || hopeless })
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failure = err; errors.Is(err, base.ErrNoReplica) {
		for i := range r.wanted {
			r.wanted[i].until = 0
		}
	}
}

// restoreRange writes the first intact copy over a range and gives its records their entries again.
func (r *Repairer) restoreRange(source ReplicaSource, w wantedRange) error {
	in, generation := w.Range, r.queues.Version()
	if !r.isWanted(in) {
		return nil // restored or cut meanwhile
	} else if r.cl.Files.Find(in.From) == nil && in.Len() == r.cl.Files.FileSize {
		return r.restoreFile(source, in)
	}
	var same *commitlog.Reader // a copy of what was found damaged here, which is taken only if there is no other

	for skip := 0; ; skip++ { // the source fails after its last copy
		copied := r.replicaLog(source, skip, in.To)
		copied.Peek(in.From, min(in.Len(), maxFetchBytes)) // so that a short range is judged and written from the same answer
		switch better := r.improves(copied, w); {
		case same != nil && copied.Err != nil && (errors.Is(copied.Err, base.ErrNoCopy) || !r.stopsAtLoss()):
			copied = same
		case copied.Err != nil:
			return copied.Err
		case !better:
			continue
		case newLogWriter(r.o).hasKept(copied, in.From):
			same = copied
			continue
		}
		for p := in.From; p < in.To; {
			// Fetched before the lock is taken: the dispatch must not wait for the network.
			part := base.Range{From: p, To: p + pieceBytes(p-copied.Files.FileStart(p), in.To-p, maxFetchBytes)}
			copied.Peek(p, part.Len())
			if err := r.queues.Change(generation, func() error { return newLogWriter(r.o).overwrite(part, copied) }); err != nil {
				return err
			}
			p, generation = part.To, generation+1
		}
		r.takeStock(in, true)
		return nil
	}
}

// takeStock wants only what is still lost of a range. If the range has just been restored, it first reports the size of the
// rest. The entries of its records come before the wait ends, or consumers would skip blank ones.
func (r *Repairer) takeStock(in base.Range, restored bool) {
	a, err := r.giveEntries(in, math.MaxInt)
	if !r.isWanted(in) {
		return // restored or cut meanwhile
	}
	for _, d := range a.damage { // a long range is fetched again to be written, and another replica may have answered
		a.lost = append(a.lost, record.Lost{Range: d.Range})
	}
	size := in.Len()
	for _, l := range a.lost {
		size -= l.Len()
	}
	if restored {
		r.restoredBytes.Add(size)
		r.o.Log.Warn("damaged part of the commit log restored from a replica", "file", newLogWriter(r.o).Path(in.From),
			"phyOffset", in.From, "sizeBytes", size)
	}
	if err != nil { // the wait goes on, but needs no replica any more
		r.update(in, func(w *wantedRange) { w.unexamined, w.hopeless = true, false })
	} else {
		r.narrow(in, a.lost)
	}
}

// isPartlyRestored tells whether intact records fill a range of this log, and some are messages.
func (r *Repairer) isPartlyRestored(in base.Range) bool {
	messages, whole := r.countOwn(in, record.FullCheck(r.o))
	return whole && messages > 0
}

// countOwn is countRecords for this log.
func (r *Repairer) countOwn(in base.Range, check record.Check) (messages int, whole bool) {
	own := commitlog.NewReader(r.o, check)
	defer own.Files.Close()
	messages, _, whole = countRecords(own, in, math.MaxInt)
	return messages, whole
}

// giveEntries is extendQueues that also mends the entries within the queues.
func (r *Repairer) giveEntries(in base.Range, maxLosses int) (*Audit, error) {
	a, err := r.extendQueues(in, maxLosses, func(*record.Dispatch) bool { return r.isWanted(in) }) // a cut ends that
	in.To = min(in.To, a.end)
	for again := err == nil; again && r.isWanted(in); again = errors.Is(err, base.ErrStoreChanged) {
		err = r.checkAll(base.Range{From: in.From, To: min(in.To, int64(r.dispatched()))})
	}
	r.restorations.Add(1)
	return a, err
}

// extendQueues adds restored records to the queues that end before them. A tombstone names no light queues, and may not even
// name the record's own. The audit has what is still lost. It ends early behind maxLosses of those.
func (r *Repairer) extendQueues(in base.Range, maxLosses int, wanted func(*record.Dispatch) bool) (a *Audit, err error) {
	a = auditOf(r.cl, r.queues)
	added := func(q *queue.Head, _ int64) { r.noteStalled(q.QueueKey) }
	a.withoutEntries = true
	a.visit = func(_ *codec.Record, d *record.Dispatch) bool {
		d.SetTagsCode(r.o)
		r.queues.Exclusive(func() {
			if d.Consumable() && wanted(d) {
				err = r.queues.AddRestored(d, d.PhyOffset < r.dispatched(), added)
			}
		})
		within := d.IsLoss() && !d.Lost // several such tombstones may make one range
		return err == nil && r.ctx.Err() == nil && (within || len(a.lost)+len(a.damage) < maxLosses)
	}
	walkErr := a.walk(in.From, in.To)
	return a, cmp.Or(err, walkErr, r.ctx.Err())
}

// replicaLog reads the log of the replica behind the first skip ones, up to end.
func (r *Repairer) replicaLog(source ReplicaSource, skip int, end int64) *commitlog.Reader {
	log := commitlog.NewReader(r.o, record.FullCheck(r.o))
	log.End = end
	log.Read = func(b []byte, offset int64) error {
		for part := range slices.Chunk(b, maxFetchBytes) {
			ctx, cancel := context.WithTimeout(r.ctx, fetchTimeout)
			offers, got := 0, false
			err := source(ctx, codec.PhyOffset(offset), len(part), func(offer []byte) bool {
				offers++
				got = offers > skip && copy(part, offer) == len(part)
				return got
			})
			if cancel(); !got {
				return cmp.Or(err, base.ErrNotFound)
			}
			offset += int64(len(part))
		}
		return nil
	}
	return log
}

// countRecords counts the messages and tombstones in a range, up to one tombstone more than maxLosses. whole tells that
// intact records fill the range exactly.
func countRecords(log *commitlog.Reader, in base.Range, maxLosses int) (messages, losses int, whole bool) {
	p := in.From
	for p < in.To && losses <= maxLosses {
		rec, err := log.Record(p)
		switch {
		case err != nil:
			return messages, losses, false
		case record.IsLoss(&rec):
			losses++
		case !rec.IsBlank():
			messages++
		}
		p += int64(rec.TotalSize)
	}
	return messages, losses, p == in.To
}

// improves tells whether a copy should replace a range. A tombstone that knows no queue may stand for several records, so a
// copy that has only some of them is better too.
func (r *Repairer) improves(copied *commitlog.Reader, w wantedRange) bool {
	maxLosses := 0
	if w.tombstone && !w.hopeless {
		maxLosses = math.MaxInt
	}
	messages, losses, whole := countRecords(copied, w.Range, maxLosses)
	if !whole || losses == 0 {
		return whole
	} else if messages == 0 || losses > maxLosses {
		return false
	}
	messages, whole = r.countOwn(w.Range, record.CheckLengths)
	return whole && messages == 0 // or another repair was quicker
}

// hasMessage tells whether an intact message begins anywhere in a range, also behind damage.
func hasMessage(log *commitlog.Reader, in base.Range) bool {
	for p := in.From; p+record.MinBytes <= in.To && log.Err == nil; p++ {
		if record.PhyOffset(log.Peek(p, record.MinBytes)) != p {
			continue
		}
		if rec, err := log.Record(p); err == nil && !rec.IsBlank() && !record.IsLoss(&rec) {
			return true
		} else if err == nil {
			p += int64(rec.TotalSize) - 1
		}
	}
	return false
}

// poll asks whether any replica has a message of a range, or whether all are known to have none. That takes several
// requests, and they name the same copies only while all replicas answer.
func (r *Repairer) poll(source ReplicaSource, in base.Range) (some, none bool) {
	offers, sure := -1, true
	everyone := func(ctx context.Context, from codec.PhyOffset, n int, accept func([]byte) bool) error {
		count, taken := 0, false
		err := source(ctx, from, n, func(offer []byte) bool {
			count, taken = count+1, taken || accept(offer)
			return false
		})
		sure = sure && (errors.Is(err, base.ErrNoCopy) || errors.Is(err, base.ErrNoReplica)) && (offers < 0 || offers == count)
		offers = count
		return err
	}
	if r.cl.Files.Find(in.From) == nil {
		return false, probe(r.replicaLog(everyone, 0, in.To), in) != nil && sure // a replica mends its own file
	}
	for skip := 0; sure && skip < max(offers, 1); skip++ {
		if hasMessage(r.replicaLog(everyone, skip, in.To), in) {
			return true, false
		}
	}
	return false, sure
}
