package store

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"skylark/codec"
	"skylark/internal/clock"
)

// ErrNoReplica is what a RepairSource answers when the broker neither has nor expects a replica.
var ErrNoReplica = errors.New("store: there is no replica")

const (
	// replicaPatience is how long consumers wait at newly found damage for a replica that may have a copy.
	replicaPatience = 30 * time.Second
	// fetchTimeout bounds one request to the replicas, maxFetchBytes its size, maxFetchReplicas the copies tried.
	fetchTimeout     = 5 * time.Second
	maxFetchBytes    = 1 << 20
	maxFetchReplicas = 4
	// maxWanted bounds the ranges that are asked for between two passes of the scrubber, which finds the rest again.
	maxWanted = 1024
)

// wantedRange is a range of lost records that a replica may have.
type wantedRange struct {
	offsetRange
	until int64 // consumers wait for it up to this time of clock.Steady
}

// replicaSource is store.RepairSource.
type replicaSource func(ctx context.Context, from PhyOffset, n int, accept func([]byte) bool) error

// setSource says where the replicas are.
func (r *repairer) setSource(source replicaSource) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.source = source
}

// awaitReplica notes the damage that an audit has found.
func (r *repairer) awaitReplica(a *audit) {
	for _, d := range a.damage {
		r.want(wantedRange{d.offsetRange, clock.Steady(r.o.Clock) + replicaPatience.Milliseconds()})
	}
}

// remember notes older tombstones, for which nobody waits.
func (r *repairer) remember(lost []lostRecord) {
	for _, l := range lost {
		if size := r.cl.files.fileSize; size-l.to%size == codec.BlankRecordBytes {
			l.to += codec.BlankRecordBytes // the original blank may have been longer
		}
		r.want(wantedRange{offsetRange: l.offsetRange})
	}
}

func (r *repairer) want(w wantedRange) {
	if r.isWanted(w.offsetRange) {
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

func (r *repairer) isWanted(in offsetRange) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.wanted, func(w wantedRange) bool { return w.from <= in.from && in.to <= w.to })
}

// awaited tells whether consumers should still wait for a replica's copy of a part of a range.
func (r *repairer) awaited(in offsetRange) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.source == nil || len(r.wanted) == 0 {
		return false
	}
	now := clock.Steady(r.o.Clock)
	return slices.ContainsFunc(r.wanted, func(w wantedRange) bool { return now < w.until && w.overlaps(in) })
}

// forget stops asking for what overlaps a range.
func (r *repairer) forget(in offsetRange) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.wanted = slices.DeleteFunc(r.wanted, func(w wantedRange) bool { return w.overlaps(in) })
}

// restore asks the replicas for the wanted ranges that overlap in. It returns whether any is still wanted.
func (r *repairer) restore(in offsetRange) (left bool) {
	r.forget(offsetRange{0, int64(r.cl.minOffset())})
	r.mu.Lock()
	source, wanted := r.source, slices.Clone(r.wanted)
	r.mu.Unlock()
	for _, w := range wanted {
		if source == nil || !w.overlaps(in) {
			continue
		}
		err := r.restoreRange(source, w.offsetRange)
		if err == nil {
			continue
		}
		left = true
		r.o.Log.Debug("no replica has repaired the commit log", "phyOffset", w.from, "err", err)
		if errors.Is(err, ErrNoReplica) {
			r.mu.Lock()
			for i := range r.wanted {
				r.wanted[i].until = 0
			}
			r.mu.Unlock()
		}
		if errors.Is(err, ErrNoReplica) || errors.Is(err, context.DeadlineExceeded) || r.ctx.Err() != nil {
			break
		}
	}
	return left
}

// restoreRange writes the first intact copy over a range and gives its records their entries again.
func (r *repairer) restoreRange(source replicaSource, in offsetRange) error {
	generation := r.queues.version().Load()
	if !r.isWanted(in) {
		return nil // restored or cut meanwhile
	}
	for skip := range maxFetchReplicas {
		copied := r.replicaLog(source, skip, in.to)
		if intact := holdsMessages(copied, in); copied.err != nil {
			return copied.err
		} else if !intact {
			continue
		}
		for p := in.from; p < in.to; p += maxFetchBytes {
			// Fetched before the lock is taken: the dispatch must not wait for the network.
			part := offsetRange{p, min(in.to, p+maxFetchBytes)}
			copied.peek(p, part.len())
			if err := r.change(generation, func() error { return newLogWriter(r.o).overwrite(part, copied) }); err != nil {
				return err
			}
			generation++
		}
		r.forget(in)
		r.restoredBytes.Add(in.len())
		r.o.Log.Warn("damaged part of the commit log restored from a replica", "file", copied.files.path(in.from),
			"phyOffset", in.from, "sizeBytes", in.len())
		return r.checkAll(offsetRange{in.from, min(in.to, int64(r.dispatched()))})
	}
	return ErrCorrupt
}

// replicaLog reads the log of the replica behind the first skip ones, up to end.
func (r *repairer) replicaLog(source replicaSource, skip int, end int64) *logReader {
	log := newLogReader(r.o, true)
	log.end = end
	log.read = func(b []byte, offset int64) error {
		for part := range slices.Chunk(b, maxFetchBytes) {
			ctx, cancel := context.WithTimeout(r.ctx, fetchTimeout)
			offers, got := 0, false
			err := source(ctx, PhyOffset(offset), len(part), func(offer []byte) bool {
				offers++
				got = offers > skip && copy(part, offer) == len(part)
				return got
			})
			if cancel(); !got {
				return cmp.Or(err, ErrNotFound)
			}
			offset += int64(len(part))
		}
		return nil
	}
	return log
}

// holdsMessages tells whether intact records other than tombstones fill a range exactly.
func holdsMessages(log *logReader, in offsetRange) bool {
	p := in.from
	for p < in.to {
		rec, err := log.record(p)
		if err != nil || isTombstone(&rec) {
			return false
		}
		p += int64(rec.TotalSize)
	}
	return p == in.to
}

// awaitsEntry is awaited for the lost message of an entry. A blank entry tells only that it lay behind an offset.
func (r *repairer) awaitsEntry(e cqEntry) bool {
	if e.isBlank() {
		return r.awaited(offsetRange{e.phyOffset, math.MaxInt64})
	}
	return r.awaited(offsetRange{e.phyOffset, e.end()})
}

// wake tells that a range is wanted from the replicas.
func (r *repairer) wake() {
	select {
	case r.wakeup <- struct{}{}:
	default:
	}
}
