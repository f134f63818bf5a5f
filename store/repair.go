package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"skylark/codec"
)

// maxPatches bounds the entries that one audit gathers before they are written; about 5 MB.
const maxPatches = 1 << 16

// errStoreChanged says that queues were deleted or the log was cut during an audit, so its findings may be wrong.
var errStoreChanged = errors.New("store: the store changed during the check")

// repairer mends a running store. The scrubber drives it over the whole log, and a read that meets a bad entry over the
// part around that entry.
type repairer struct {
	o      *settings
	cl     *commitLog
	queues queueStore
	flags  *runningFlags
	// dispatched is the offset before which every record has its entry.
	dispatched func() PhyOffset

	wakeup chan struct{}   // a range is wanted
	ctx    context.Context // ends when the store closes
	cancel context.CancelFunc
	// turn is held by the one read that is repairing.
	turn chan struct{}
	// replayedFrom is the lowest offset that recovery has walked for the queues.
	replayedFrom int64

	mu     sync.Mutex
	source replicaSource
	wanted []wantedRange

	damagedRecords, restoredBytes, rebuiltEntries atomic.Int64
}

func newRepairer(o *settings, cl *commitLog, queues queueStore, flags *runningFlags, dispatched func() PhyOffset) *repairer {
	r := &repairer{o: o, cl: cl, queues: queues, flags: flags, dispatched: dispatched,
		wakeup: make(chan struct{}, 1), turn: make(chan struct{}, 1), replayedFrom: math.MaxInt64}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	return r
}

// close waits for a read that is repairing, and lets no other begin.
func (r *repairer) close() {
	r.cancel()
	r.turn <- struct{}{}
}

// repairLog buries the damage in a part of the log that recovery has to walk although it was not inspected.
func (r *repairer) repairLog(from, to int64) error {
	if r.replayedFrom = min(r.replayedFrom, from); from >= to {
		return nil
	}
	a, w := auditOf(r.cl, r.queues.deletions()), newLogWriter(r.o)
	if err := a.run(from, to); err != nil {
		return err
	}
	for _, d := range a.damage {
		if d.unreadable {
			return fmt.Errorf("store: read %s at offset %d: %w", w.path(d.from), d.from, syscall.EIO)
		}
		if err := r.apply([]step{{damageFindings(&w.fileSet, d), func() error { return w.markLost(d) }}}); err != nil {
			return err
		}
	}
	r.awaitReplica(a)
	return nil
}

// check audits the log from one record boundary towards another and repairs what it finds. prepare may adjust the audit.
// It returns how far it came, which is less than to if the audit's visit or maxPatches ended the walk.
func (r *repairer) check(from, to int64, prepare func(a *audit)) (reached int64, err error) {
	generation := r.queues.version().Load()
	a := auditOf(r.cl, r.queues.deletions())
	a.entriesTo, a.collect, a.storeTimestamp = to, true, r.cl.earliestTimestamp()
	if prepare != nil {
		prepare(a)
	}
	visit, read := a.visit, a.log.read
	a.visit = func(rec *codec.Record, d *dispatchRecord) bool {
		return (visit == nil || visit(rec, d)) && len(a.patches) < maxPatches
	}
	a.log.read = func(b []byte, offset int64) error { return cmp.Or(r.ctx.Err(), read(b, offset)) }
	if err := a.run(from, to); err != nil {
		return from, err
	}
	r.remember(a.lost)
	if len(a.damage) == 0 && len(a.patches) == 0 {
		return a.end, nil
	}
	return a.end, r.change(generation, func() error { return errors.Join(r.patchQueues(a.patches), r.markLost(a)) })
}

// checkAll is check up to the end of a range.
func (r *repairer) checkAll(in offsetRange) error {
	for at := in.from; at < in.to; {
		reached, err := r.check(at, in.to, nil)
		if err != nil || reached == at {
			return err
		}
		at = reached
	}
	return nil
}

// change runs f while nothing is dispatched, deleted or cut, unless that has happened since generation was read.
func (r *repairer) change(generation uint64, f func() error) error {
	t := r.queues
	t.Lock()
	defer t.Unlock()
	if !t.version().CompareAndSwap(generation, generation+1) {
		return errStoreChanged
	}
	return f()
}

// markLost reports the damage of an audit and writes tombstones over it. What the disk refused to read stays, because the
// error may pass; so does everything after a failed sync, when the cache no longer shows what the disk has.
func (r *repairer) markLost(a *audit) (err error) {
	w := newLogWriter(r.o)
	for _, d := range a.damage {
		if !r.isWanted(d.offsetRange) {
			for _, f := range damageFindings(&w.fileSet, d) {
				r.report(f)
			}
		}
		if d.unreadable {
			err = errors.Join(err, fmt.Errorf("store: read %s at offset %d: %w", w.path(d.from), d.from, syscall.EIO))
		} else if r.flags.has(flagNotWritable) {
			continue
		} else if markErr := w.markLost(d); !diskFull(markErr) { // without room for the copy a later pass tries again
			err = errors.Join(err, markErr)
		}
	}
	r.awaitReplica(a)
	return err
}

// patchQueues writes entries. The caller holds the lock of the queues.
func (r *repairer) patchQueues(patches []entryPatch) (err error) {
	byQueue := make(map[queueKey][]entryPatch)
	for _, p := range patches {
		byQueue[p.queueKey] = append(byQueue[p.queueKey], p)
	}
	for k, patches := range byQueue {
		cq := r.queues.lookup(k.topic, k.queueID)
		if cq == nil {
			continue // a topic that Java's broker deleted
		}
		all := len(patches)
		patches = slices.DeleteFunc(patches, func(p entryPatch) bool {
			return p.index < cq.indexes().from || p.index >= cq.indexes().to
		})
		if len(patches) < all {
			r.o.Log.Error("records lie outside their queue; unless their topic was deleted, stop the broker and run "+
				r.o.toolCommand("repair"), "topic", k.topic, "queueId", k.queueID, "records", all-len(patches))
		}
		if len(patches) == 0 {
			continue
		}
		if patchErr := cq.overwrite(patches); patchErr != nil {
			err = errors.Join(err, patchErr)
			continue
		}
		r.rebuiltEntries.Add(int64(len(patches)))
		r.o.Log.Warn("damaged queue entries rebuilt from the commit log", "topic", k.topic,
			"queueId", k.queueID, "queueOffset", patches[0].entry.base, "entries", len(patches))
	}
	return err
}
