package recovery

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
	"time"

	"skylark/codec"
	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
)

// maxPatches bounds the entries that one audit gathers before they are written; about 5 MB.
const maxPatches = 1 << 16

// Repairer mends a running store. The scrubber drives it over the whole log, and a read that meets a bad entry over the
// part around that entry.
type Repairer struct {
	o      *base.Settings
	cl     *commitlog.Log
	queues queue.Store
	flags  *base.Flags
	// dispatched is the offset before which every record has its entry.
	dispatched func() codec.PhyOffset

	wakeup chan struct{}   // a range is wanted
	ctx    context.Context // ends when the store closes
	cancel context.CancelFunc
	// turn is held by the one read that is repairing.
	turn chan struct{}
	// reportedAt is when a read last logged that it waits, by clock.Steady. turn guards it.
	reportedAt int64
	// Resumed hears of a queue whose readers may get further than before. No lock is held.
	Resumed func(base.QueueKey)
	// endsReportedAt is reportedAt for the ends of queues. The scrubber owns it.
	endsReportedAt int64
	// ReplayedFrom is the lowest offset that recovery has walked for the queues.
	ReplayedFrom int64
	// savedEnds is the content of the file endsName.
	savedEnds []PassedRange

	mu       sync.Mutex
	source   ReplicaSource
	wanted   []wantedRange
	merges   int // counts the times that makeRoom has merged ranges
	searched map[blankRun]bool
	stalled  map[base.QueueKey]struct{} // see noteStalled
	copying  bool                       // a missing file arrives, so no consumer's time runs out
	restarts *restarts
	askedAt  time.Time // see askFor
	failure  error     // of the last attempt to get a copy

	settled atomic.Pointer[chan struct{}] // see settle
	// anyWanted is false only while wanted is empty, so that the reads of an intact store take no lock.
	anyWanted atomic.Bool

	damagedRecords, restoredBytes, rebuiltEntries, restorations atomic.Int64
}

func NewRepairer(o *base.Settings, cl *commitlog.Log, queues queue.Store, flags *base.Flags,
	dispatched func() codec.PhyOffset) *Repairer {
	r := &Repairer{o: o, cl: cl, queues: queues, flags: flags, dispatched: dispatched,
		wakeup: make(chan struct{}, 1), turn: make(chan struct{}, 1), ReplayedFrom: math.MaxInt64}
	r.settled.Store(new(make(chan struct{})))
	r.ctx, r.cancel = context.WithCancel(context.Background())
	return r
}

// Close waits for a read that is repairing, and lets no other begin.
func (r *Repairer) Close() {
	r.cancel()
	r.turn <- struct{}{}
}

// RepairLog buries the damage in a part of the log that recovery has to walk although it was not inspected.
func (r *Repairer) RepairLog(from, to int64) error {
	if r.ReplayedFrom = min(r.ReplayedFrom, from); from >= to {
		return nil
	}
	a, w := auditOf(r.cl, r.queues), newLogWriter(r.o)
	if err := a.runAtStart(from, to, &checkpoint.QueueMarks{}); err != nil {
		return err
	}
	for _, d := range a.damage {
		if d.unreadable {
			return fmt.Errorf("store: read %s at offset %d: %w", w.Path(d.From), d.From, syscall.EIO)
		}
		if err := r.Apply([]Step{{damageFindings(&w.FileSet, d), func() error { return w.markLost(d) }}}); err != nil {
			return err
		}
	}
	r.AwaitReplica(a)
	return nil
}

// check audits the log from one record boundary towards another and repairs what it finds. prepare may adjust the audit.
// It returns how far it came, which is less than to if the audit's visit or maxPatches ended the walk.
func (r *Repairer) check(from, to int64, prepare func(a *Audit)) (reached int64, err error) {
	generation, began := r.queues.Version(), int64(r.dispatched())
	a := auditOf(r.cl, r.queues)
	a.entriesTo, a.collect, a.storeTimestamp = to, true, max(r.cl.OwnTime(int64(r.cl.MinOffset())), 0)
	a.restarts, a.dispatched = r.knownRestarts(), began
	if prepare != nil {
		prepare(a)
	}
	visit, read := a.visit, a.log.Read
	a.visit = func(rec *codec.Record, d *record.Dispatch) bool {
		return (visit == nil || visit(rec, d)) && len(a.patches) < maxPatches
	}
	a.log.Read = func(b []byte, offset int64) error { return cmp.Or(r.ctx.Err(), read(b, offset)) }
	if err := a.run(from, to); err != nil {
		return from, err
	}
	for _, l := range a.lost {
		r.remember(l.Range)
	}
	if len(a.damage) == 0 && len(a.patches) == 0 {
		return a.end, nil
	}
	return a.end, r.queues.Change(generation, func() error {
		return errors.Join(r.patchQueues(a.patches, began), r.markLost(a))
	})
}

// checkAll is check up to the end of a range.
func (r *Repairer) checkAll(in base.Range) error {
	for at := in.From; at < in.To; {
		reached, err := r.check(at, in.To, nil)
		if err != nil || reached == at {
			return err
		}
		at = reached
	}
	return nil
}

// markLost reports the damage of an audit and writes tombstones over it. What the disk refused to read stays, because the
// error may pass; so does everything after a failed sync, when the cache no longer shows what the disk has.
func (r *Repairer) markLost(a *Audit) (err error) {
	w := newLogWriter(r.o)
	for _, d := range a.damage {
		if !r.isReported(d.Range) {
			for _, f := range damageFindings(&w.FileSet, d) {
				r.report(f)
			}
		}
		if d.unreadable {
			err = errors.Join(err, fmt.Errorf("store: read %s at offset %d: %w", w.Path(d.From), d.From, syscall.EIO))
		} else if r.flags.Has(base.FlagNotWritable) {
			continue
		} else if markErr := w.markLost(d); !base.IsDiskFull(markErr) { // without room for the copy a later pass tries again
			err = errors.Join(err, markErr)
		}
	}
	r.AwaitReplica(a)
	return err
}

// overtaken tells that one of a queue's patches, which ascend, is for an entry that was appended after the dispatch was at
// began. The queue is then not the one for which they were made. The caller holds the lock of the queues.
func (r *Repairer) overtaken(cq queue.Queue, patches []queue.Patch, began int64) bool {
	for _, p := range slices.Backward(patches) {
		if p.Index >= cq.Indexes().To {
			continue
		}
		if e, state := queue.Examine(r.cl, cq, p.Index, record.CheckLengths); state != queue.EntrySuspect {
			return e.PhyOffset >= began // appended entries are the last ones
		}
	}
	return false
}

// patchQueues writes the entries of an audit, which began when the dispatch was at an offset. The caller holds the lock of
// the queues.
func (r *Repairer) patchQueues(patches []queue.Patch, began int64) error {
	generation := r.queues.Version()
	var again error
	byQueue := make(map[base.QueueKey][]queue.Patch)
	for _, p := range patches {
		byQueue[p.QueueKey] = append(byQueue[p.QueueKey], p)
	}
	var fitting []queue.Patch
	for k, patches := range byQueue {
		cq := r.queues.Lookup(k.Topic, k.QueueID)
		if cq == nil {
			continue // a topic that Java's broker deleted
		}
		slices.SortStableFunc(patches, func(a, b queue.Patch) int { return cmp.Compare(a.Index, b.Index) })
		if r.overtaken(cq, patches, began) { // it was made again since the audit looked
			again = base.ErrStoreChanged
			continue
		}
		all := len(patches)
		patches = slices.DeleteFunc(patches, func(p queue.Patch) bool {
			return p.Index < cq.Indexes().From || p.Index >= cq.Indexes().To
		})
		if len(patches) < all {
			r.o.Log.Error("records lie outside their queue; unless their topic was deleted, stop the broker and run "+
				r.o.ToolCommand("repair"), "topic", k.Topic, "queueId", k.QueueID, "records", all-len(patches))
		}
		if len(patches) == 0 {
			continue
		}
		fitting = append(fitting, patches...)
		r.o.Log.Warn("damaged queue entries rebuilt from the commit log", "topic", k.Topic,
			"queueId", k.QueueID, "queueOffset", patches[0].Entry.Base, "entries", len(patches))
	}
	if r.queues.Version() != generation { // an entry could not be read
		return base.ErrStoreChanged
	}
	if err := r.queues.Overwrite(fitting); err != nil {
		return err
	}
	r.rebuiltEntries.Add(int64(len(fitting)))
	return again
}
