package recovery

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"skylark/codec"
	"skylark/internal/clock"
	"skylark/store/internal/base"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
)

const (
	// ReplicaTimeout is how long consumers wait at newly found damage for a replica that may have a copy.
	ReplicaTimeout = 30 * time.Second
	// fetchTimeout bounds one request to the replicas, maxFetchBytes its size, maxFetchReplicas the copies tried.
	fetchTimeout     = 5 * time.Second
	maxFetchBytes    = 1 << 20
	maxFetchReplicas = 4
	// maxWanted bounds the ranges that are asked for between two passes of the scrubber, which finds the rest again.
	maxWanted = 1024
)

// wantedRange is a range of lost records that a replica may have.
type wantedRange struct {
	base.Range
	until int64 // consumers wait for it up to this time of clock.Steady; with 0 they never do
	// copies counts how often it began to arrive as a whole file. noRoom means that a full disk has been reported for it.
	copies int
	noRoom bool
}

// ReplicaSource is store.RepairSource.
type ReplicaSource func(ctx context.Context, from codec.PhyOffset, n int, accept func([]byte) bool) error

// SetSource says where the replicas are.
func (r *Repairer) SetSource(source ReplicaSource) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.source = source
}

// AwaitReplica notes the damage that an audit has found.
func (r *Repairer) AwaitReplica(a *Audit) {
	for _, d := range a.damage {
		r.want(wantedRange{Range: d.Range, until: clock.Steady(r.o.Clock) + ReplicaTimeout.Milliseconds()})
	}
}

// remember notes older tombstones, for which nobody waits.
func (r *Repairer) remember(lost []record.Lost) {
	for _, l := range lost {
		if size := r.cl.Files.FileSize; size-l.To%size == codec.BlankRecordBytes {
			l.To += codec.BlankRecordBytes // the original blank may have been longer
		}
		r.want(wantedRange{Range: l.Range})
	}
}

func (r *Repairer) want(w wantedRange) {
	if r.isWanted(w.Range) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.wanted) == maxWanted {
		r.wanted = slices.Delete(r.wanted, 0, 1)
	}
	r.wanted = append(r.wanted, w)
	r.wake()
}

func (r *Repairer) isWanted(in base.Range) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.wanted, func(w wantedRange) bool { return w.From <= in.From && in.To <= w.To })
}

// awaited tells whether consumers should still wait for a replica's copy of a part of a range.
func (r *Repairer) awaited(in base.Range) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.source == nil || len(r.wanted) == 0 {
		return false
	}
	now := clock.Steady(r.o.Clock)
	return slices.ContainsFunc(r.wanted, func(w wantedRange) bool {
		return (now < w.until || r.copying && w.until != 0) && w.Overlaps(in)
	})
}

// WaitAgain gives the replicas a new ReplicaTimeout, because they had no chance to answer so far.
func (r *Repairer) WaitAgain() {
	r.mu.Lock()
	defer r.mu.Unlock()
	until := clock.Steady(r.o.Clock) + ReplicaTimeout.Milliseconds()
	for i := range r.wanted {
		if w := &r.wanted[i]; w.until != 0 {
			w.until = max(w.until, until)
		}
	}
}

// RestoredBytes grows before a wait ends. So a read can tell that what it saw as lost may be back.
func (r *Repairer) RestoredBytes() int64 { return r.restoredBytes.Load() }

// Forget stops asking for what overlaps a range.
func (r *Repairer) Forget(in base.Range) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.wanted = slices.DeleteFunc(r.wanted, func(w wantedRange) bool { return w.Overlaps(in) })
}

// restore asks the replicas for the wanted ranges that overlap in. It returns whether any is still wanted.
func (r *Repairer) restore(in base.Range, fetch func(ReplicaSource, base.Range) error) (left bool) {
	r.Forget(base.Range{From: 0, To: int64(r.cl.MinOffset())})
	r.mu.Lock()
	source, wanted := r.source, slices.Clone(r.wanted)
	r.mu.Unlock()
	for _, w := range wanted {
		if source == nil || !w.Overlaps(in) {
			continue
		}
		err := fetch(source, w.Range)
		if err == nil {
			continue
		}
		left = true
		r.o.Log.Debug("no replica has repaired the commit log", "phyOffset", w.From, "err", err)
		if errors.Is(err, base.ErrNoReplica) {
			r.mu.Lock()
			for i := range r.wanted {
				r.wanted[i].until = 0
			}
			r.mu.Unlock()
		}
		if errors.Is(err, base.ErrNoReplica) || errors.Is(err, context.DeadlineExceeded) || r.ctx.Err() != nil {
			break
		}
	}
	return left
}

// restoreRange writes the first intact copy over a range and gives its records their entries again.
func (r *Repairer) restoreRange(source ReplicaSource, in base.Range) error {
	generation := r.queues.Version()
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

// AwaitsEntry is awaited for the lost message of an entry.
func (r *Repairer) AwaitsEntry(e queue.Ref) bool { return r.awaited(placeOf(e)) }

// placeOf is where the message of an entry lay. A blank entry tells only that it lay after an offset.
func placeOf(e queue.Ref) base.Range {
	if e.IsBlank() {
		return base.Range{From: e.PhyOffset, To: math.MaxInt64}
	}
	return base.Range{From: e.PhyOffset, To: e.End()}
}

// wake tells that a range is wanted from the replicas.
func (r *Repairer) wake() { base.Notify(r.wakeup) }
