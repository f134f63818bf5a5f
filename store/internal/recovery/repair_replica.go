package recovery

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"skylark/codec"
	"skylark/store/internal/base"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/record"
)

const (
	// fetchTimeout bounds one request to the replicas, maxFetchBytes its size, maxFetchReplicas the copies tried.
	fetchTimeout     = 5 * time.Second
	maxFetchBytes    = 1 << 20
	maxFetchReplicas = 8
)

// ReplicaSource is store.RepairSource.
type ReplicaSource func(ctx context.Context, from codec.PhyOffset, n int, accept func([]byte) bool) error

// SetSource says where the replicas are.
func (r *Repairer) SetSource(source ReplicaSource) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.source = source
}

// restore asks the replicas for the wanted ranges that overlap in. It returns whether any is still wanted. After a timeout it
// leaves out the tombstones for which nobody waits, since they may be many.
func (r *Repairer) restore(in base.Range, fetch func(ReplicaSource, wantedRange) error) (left bool) {
	r.Forget(base.Range{From: 0, To: int64(r.cl.MinOffset())})
	r.mu.Lock()
	source, wanted := r.source, slices.Clone(r.wanted)
	r.mu.Unlock()
	timedOut := false
	for _, w := range wanted {
		unheeded := w.hopeless || w.tombstone && !w.dispatched && w.timedOutAt.IsZero()
		if source == nil || !w.Overlaps(in) || timedOut && unheeded {
			continue
		}
		err := fetch(source, w)
		if left = left || err != nil; err == nil || errors.Is(err, errAwaitsReplica) {
			continue
		}
		r.noteFailure(source, w, err)
		timedOut = timedOut || errors.Is(err, context.DeadlineExceeded)
		if errors.Is(err, base.ErrNoReplica) && !r.stopsAtLoss() || r.ctx.Err() != nil {
			break
		}
	}
	return left
}

func (r *Repairer) noteFailure(source ReplicaSource, w wantedRange, err error) {
	r.o.Log.Debug("no replica has repaired the commit log", "phyOffset", w.From, "err", err)
	var timedOutAt time.Time
	if errors.Is(err, context.DeadlineExceeded) {
		timedOutAt = r.o.Clock.Now()
	}
	hopeless := w.hopeless || r.stopsAtLoss() && timedOutAt.IsZero() && r.isHopeless(source, w.Range)
	r.update(w.Range, func(w *wantedRange) { w.timedOutAt, w.hopeless = timedOutAt, w.hopeless || hopeless })
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.failure = err; errors.Is(err, base.ErrNoReplica) {
		for i := range r.wanted {
			r.wanted[i].until = 0
		}
	}
}

// restoreForRead is restoreRange for a reader, who may hold a lock that the rest of the broker needs. It leaves whole files,
// and ranges for which a replica was silent, to the scrubber.
func (r *Repairer) restoreForRead(source ReplicaSource, w wantedRange) error {
	switch {
	case !w.timedOutAt.IsZero():
		if r.o.Clock.Now().Sub(w.timedOutAt).Abs() < firstRestoreDelay {
			return errAwaitsReplica
		}
	case w.Len() < r.cl.Files.FileSize:
		return r.restoreRange(source, w)
	default:
		if err := probe(r.replicaLog(source, 0, w.To), w.Range); err != nil {
			return err
		}
	}
	r.wake()
	return errAwaitsReplica
}

// restoreRange writes the first intact copy over a range and gives its records their entries again.
func (r *Repairer) restoreRange(source ReplicaSource, w wantedRange) error {
	in, generation := w.Range, r.queues.Version()
	if !r.isWanted(in) {
		return nil // restored or cut meanwhile
	} else if r.cl.Files.Find(in.From) == nil && in.Len() == r.cl.Files.FileSize {
		return r.restoreFile(source, in)
	}
	for skip := range maxFetchReplicas {
		copied := r.replicaLog(source, skip, in.To)
		if intact := holdsMessages(copied, in); copied.Err != nil {
			return copied.Err
		} else if !intact {
			continue
		}
		for p := in.From; p < in.To; p += maxFetchBytes {
			// Fetched before the lock is taken: the dispatch must not wait for the network.
			part := base.Range{From: p, To: min(in.To, p+maxFetchBytes)}
			copied.Peek(p, part.Len())
			if err := r.queues.Change(generation, func() error { return newLogWriter(r.o).overwrite(part, copied) }); err != nil {
				return err
			}
			generation++
		}
		return r.restored(in)
	}
	return base.ErrCorrupt
}

// restored ends the wait for a range that has its bytes again. Its entries come first, or consumers would skip blank ones.
func (r *Repairer) restored(in base.Range) error {
	if err := r.extendQueues(in); err != nil {
		return err
	}
	err := base.ErrStoreChanged
	for errors.Is(err, base.ErrStoreChanged) && r.isWanted(in) {
		err = r.checkAll(base.Range{From: in.From, To: min(in.To, int64(r.dispatched()))})
	}
	if !r.isWanted(in) {
		return nil // restored or cut meanwhile
	}
	r.restoredBytes.Add(in.Len())
	r.Forget(in)
	r.o.Log.Warn("damaged part of the commit log restored from a replica", "file", newLogWriter(r.o).Path(in.From),
		"phyOffset", in.From, "sizeBytes", in.Len())
	return err
}

// extendQueues adds restored records to the queues that end before them. A tombstone names no light queues, and may not even
// name the record's own.
func (r *Repairer) extendQueues(in base.Range) (err error) {
	a := auditOf(r.cl, r.queues)
	a.withoutEntries = true
	a.visit = func(_ *codec.Record, d *record.Dispatch) bool {
		d.SetTagsCode(r.o)
		r.queues.Exclusive(func() {
			if d.Consumable() && r.isWanted(in) { // a cut ends that
				err = r.queues.AddRestored(d, d.PhyOffset < r.dispatched())
			}
		})
		return err == nil && r.ctx.Err() == nil
	}
	walkErr := a.walk(in.From, in.To)
	return cmp.Or(err, walkErr, r.ctx.Err())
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

// holdsMessages tells whether intact records that mark no loss fill a range exactly.
func holdsMessages(log *commitlog.Reader, in base.Range) bool {
	p := in.From
	for p < in.To {
		rec, err := log.Record(p)
		if err != nil || record.IsLoss(&rec) {
			return false
		}
		p += int64(rec.TotalSize)
	}
	return p == in.To
}

// isHopeless asks whether all other replicas lack the first record of a range. Damaged bytes prove that only if the whole
// record was fetched.
func (r *Repairer) isHopeless(source ReplicaSource, in base.Range) bool {
	ctx, cancel := context.WithTimeout(r.ctx, fetchTimeout)
	defer cancel()
	err := source(ctx, codec.PhyOffset(in.From), int(min(in.Len(), maxFetchBytes)), func(offer []byte) (mayBeIntact bool) {
		if in.Len() == r.cl.Files.FileSize {
			return true // that replica mends its own file
		} else if len(offer) >= record.MinBytes && record.BeginsTombstone(offer) {
			return false
		}
		_, err := record.Parse(offer, record.FullCheck(r.o))
		return err == nil || in.Len() > maxFetchBytes
	})
	return errors.Is(err, base.ErrNoCopy) || errors.Is(err, base.ErrNoReplica)
}
