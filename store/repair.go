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
	"skylark/internal/vfs"
)

// maxPatches bounds the entries that one audit gathers before they are written; about 5 MB.
const maxPatches = 1 << 16

// errStoreChanged says that queues were deleted or the log was cut during an audit, so its findings may be wrong.
var errStoreChanged = errors.New("store: the store changed during the check")

// repairer mends a running store. The scrubber drives it over the whole log, and a read that meets a bad entry over the
// part around that entry.
type repairer struct {
	s      *MessageStore
	ctx    context.Context // ends when the store closes
	cancel context.CancelFunc
	// turn is held by the one read that is repairing.
	turn chan struct{}
	// mendedFrom is the lowest offset that recovery has walked for the queues.
	mendedFrom int64

	mu     sync.Mutex
	source RepairSource
	wanted []wantedRange

	damagedRecords, restoredBytes, rebuiltEntries atomic.Int64
}

func newRepairer(s *MessageStore) *repairer {
	r := &repairer{s: s, turn: make(chan struct{}, 1), mendedFrom: math.MaxInt64}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	return r
}

// close waits for a read that is repairing, and lets no other begin.
func (r *repairer) close() {
	r.cancel()
	r.turn <- struct{}{}
}

// newAudit makes an audit of the files that the log has now.
func (cl *commitLog) newAudit(deleted map[string]PhyOffset, checkCRC bool) *audit {
	var starts []int64
	for _, mf := range cl.files.list() {
		starts = append(starts, mf.fileFrom)
	}
	return newAudit(cl.o, starts, deleted, checkCRC)
}

// mendLog buries the damage in a part of the log that recovery has to walk although it was not inspected.
func (r *repairer) mendLog(from, to int64) error {
	s := r.s
	if r.mendedFrom = min(r.mendedFrom, from); from >= to {
		return nil
	}
	a, w := s.cl.newAudit(s.queues.deleted.all(), s.o.CheckCRCOnRecover), newLogWriter(&s.o)
	if err := a.run(from, to); err != nil {
		return err
	}
	for _, d := range a.damage {
		if d.unreadable {
			return fmt.Errorf("store: read %s at offset %d: %w", w.path(d.from), d.from, syscall.EIO)
		}
		if err := s.apply([]step{{w.damageFindings(d), func() error { return w.bury(d) }}}); err != nil {
			return err
		}
	}
	r.awaitReplica(a)
	return nil
}

// check audits the log from one record boundary towards another and repairs what it finds. prepare may adjust the audit.
// It returns how far it came, which is less than to if the audit's visit or maxPatches ended the walk.
func (r *repairer) check(from, to int64, prepare func(a *audit)) (reached int64, err error) {
	s := r.s
	generation := s.queues.generation.Load()
	a := s.cl.newAudit(s.queues.deleted.all(), s.o.CheckCRCOnRecover)
	a.entriesTo, a.collect, a.storeTimestamp = to, true, s.cl.earliestTimestamp()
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
	return a.end, r.change(generation, func() error { return errors.Join(r.patchQueues(a.patches), r.bury(a)) })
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
	t := r.s.queues
	t.writeMu.Lock()
	defer t.writeMu.Unlock()
	if !t.generation.CompareAndSwap(generation, generation+1) {
		return errStoreChanged
	}
	return f()
}

// bury reports the damage of an audit and writes tombstones over it. What the disk refused to read stays, because the
// error may pass; so does everything after a failed sync, when the cache no longer shows what the disk has.
func (r *repairer) bury(a *audit) (err error) {
	w := newLogWriter(&r.s.o)
	for _, d := range a.damage {
		if !r.isWanted(d.offsetRange) {
			for _, f := range w.damageFindings(d) {
				r.s.report(f)
			}
		}
		if d.unreadable {
			err = errors.Join(err, fmt.Errorf("store: read %s at offset %d: %w", w.path(d.from), d.from, syscall.EIO))
		} else if r.s.flags.has(flagNotWritable) {
			continue
		} else if buryErr := w.bury(d); !diskFull(buryErr) { // without room for the copy a later pass tries again
			err = errors.Join(err, buryErr)
		}
	}
	r.awaitReplica(a)
	return err
}

// patchQueues writes entries. The caller holds writeMu.
func (r *repairer) patchQueues(patches []entryPatch) (err error) {
	byQueue := make(map[queueKey][]entryPatch)
	for _, p := range patches {
		byQueue[p.queueKey] = append(byQueue[p.queueKey], p)
	}
	for k, patches := range byQueue {
		cq := r.s.queues.find(k.topic, k.queueID)
		if cq == nil {
			continue // a topic that Java's broker deleted
		}
		all := len(patches)
		patches = slices.DeleteFunc(patches, func(p entryPatch) bool {
			return p.index < cq.firstStored() || p.index >= cq.maxOffset.Load()
		})
		if len(patches) < all {
			r.s.log.Error("records lie outside their queue; unless their topic was deleted, stop the broker and run "+
				r.s.o.toolCommand("repair"), "topic", k.topic, "queueId", k.queueID, "records", all-len(patches))
		}
		if len(patches) == 0 {
			continue
		}
		if patchErr := cq.patch(patches); patchErr != nil {
			err = errors.Join(err, patchErr)
			continue
		}
		cq.minOffset.Store(min(cq.minOffset.Load(), patches[0].index))
		cq.renumber()
		r.rebuiltEntries.Add(int64(len(patches)))
		r.s.log.Warn("damaged queue entries rebuilt from the commit log", "dir", cq.mfq.dir, "topic", k.topic,
			"queueId", k.queueID, "queueOffset", patches[0].entry.base, "entries", len(patches))
	}
	return err
}

// patch overwrites entries, durably. It writes to the files, because their mappings may be read-only. A reader that sees
// half of an entry takes it for damaged and waits for its turn to repair.
func (cq *consumeQueue) patch(patches []entryPatch) error {
	for len(patches) > 0 {
		mf := cq.mfq.find(patches[0].index * cq.unit)
		if mf == nil {
			return errStoreChanged
		}
		err := editFile(mf.fs, mf.path, func(f vfs.File) error {
			var b [batchEntryBytes]byte
			for ; len(patches) > 0 && mf.contains(patches[0].index*cq.unit); patches = patches[1:] {
				patches[0].entry.put(b[:])
				if _, err := f.WriteAt(b[:cq.unit], patches[0].index*cq.unit-mf.fileFrom); err != nil {
					return err
				}
			}
			return f.Truncate(mf.size) // in case the file has lost its end
		})
		if err != nil {
			return fmt.Errorf("store: repair %s: %w", mf.path, err)
		}
	}
	return nil
}
