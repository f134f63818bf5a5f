package archive

import (
	"errors"
	"math"
	"path"
	"slices"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/record"
)

// queueEnd is the next offset of a queue, as of the end of its last archived record.
type queueEnd struct {
	next int64
	asOf codec.PhyOffset
}

type queueEnds map[base.QueueKey]queueEnd

func wasNumbered(o *base.Settings) bool {
	info, err := o.FS.Stat(path.Join(o.RootDir, UsedName))
	return err == nil && info.Size() > 0
}

func clearNumbered(o *base.Settings) error {
	if !wasNumbered(o) {
		return nil
	}
	return vfs.WriteFileAtomic(o.FS, path.Join(o.RootDir, UsedName), nil, false)
}

// forgetNumbering has the queues that the store lacks wait for their ends from the master, or else for a listing
// that this broker makes as master. Its own master may upload more at any time. It waits for no bucket.
func (a *Archive) forgetNumbering() error {
	a.numbered.Store(false)
	a.listedAsSlave.Store(true)
	a.outdated.Store(true)
	return clearNumbered(a.local.Settings)
}

// AwaitNumbering gives a new master's listing up to maxWait, if nobody else can tell the store where its queues end. That
// only spares the first puts a refusal.
func (a *Archive) AwaitNumbering() {
	if !a.guest() && a.backfill.Gap().QueueEnds && !a.backfill.attached.Load() {
		_ = a.submit(a.load) // reported, and tried again
	}
}

// number follows each listing. A slave resumes the numbering of a tier when it begins to lead.
func (a *Archive) number() error {
	if a.compacts() {
		return nil
	}
	master, searching := !a.listedAsSlave.Load() && !a.guest(), a.orphans.found.Load() == nil
	if !master && (!a.guest() || a.backfill.Gap().QueueEnds) {
		return nil
	}
	if err := a.ResumeNumbering(master); err != nil {
		return err
	}
	if a.numbered.Store(true); !master || searching || wasNumbered(a.local.Settings) {
		return nil
	}
	if err := a.local.SaveQueueEnds(); err != nil { // the next start trusts the queues if it finds the mark
		return err
	}
	return vfs.WriteFileAtomic(a.local.FS, path.Join(a.local.RootDir, UsedName), []byte("numbered\n"), false)
}

// MayBegin tells whether a queue that the store lacks may begin at offset 0. It does not wait.
func (a *Archive) MayBegin(k base.QueueKey) bool {
	numbered := a.numbered.Load() // before the catalog, which a listing changes first
	if !a.Idle() && a.continues(k, a.endOf(k), 0) {
		a.Wake() // the round numbers it
		return false
	}
	return a.compacts() || numbered || a.local.CommitLog.MinOffset() == 0 || !a.o.Policy(k.Topic).Selected
}

// ResumeNumbering makes the queues whose messages are all older than this replica's log continue behind them. Only a
// master does that for a tier, which may hold messages that a failover has lost.
func (a *Archive) ResumeNumbering(master bool) error {
	if !master || a.Idle() || a.unverified() || a.listedAsSlave.Load() && !a.numbered.Load() {
		return nil
	}
	ends := a.missingEnds()
	if len(ends) == 0 {
		return nil
	}
	if err := errors.Join(a.passRecentOrphans(ends), a.meetUnconfirmed(ends)); err != nil {
		if a.ctx.Err() != nil {
			return err
		}
		a.local.Log.Warn("the log could not be searched for records of archived queues", "err", err)
	}
	var err error
	for k, end := range ends {
		err = errors.Join(err, a.local.Queues.StartAt(k, end.next, end.asOf))
	}
	return err
}

// numberFromCatalog needs no bucket, so that MayBegin holds no queue back for as long as that is down.
func (a *Archive) numberFromCatalog() {
	a.work.Lock()
	defer a.work.Unlock()
	if err := a.ResumeNumbering(!a.guest()); err != nil {
		a.local.Log.Debug("archived queues are not numbered yet", "err", err)
	}
}

// missingEnds are the ends of the archived queues that the store lacks, except those whose orphans are not known yet.
func (a *Archive) missingEnds() queueEnds {
	ends := make(queueEnds)
	for _, k := range a.catalog.keys() {
		var next int64
		if cq := a.local.Queues.Lookup(k.Topic, k.QueueID); cq != nil {
			_, next = cq.Bounds()
			if _, more := a.catalog.from(k, next); !more || a.hadRecords(k) {
				continue
			}
		}
		end := a.endOf(k)
		if found, ok := a.orphans.endOf(k); ok && a.continues(k, end, next) {
			if found.asOf >= end.asOf {
				end.next = max(end.next, found.next)
			}
			ends[k] = end
		}
	}
	return ends
}

// continues tells whether a queue whose next offset is next must go on at its archived end instead.
func (a *Archive) continues(k base.QueueKey, end queueEnd, next int64) bool {
	return end.next > next && a.o.Policy(k.Topic).Known && end.asOf > a.local.Queues.Deletions()[k.Topic]
}

// endOf is the end of an archived queue without the segments that are ahead of the log, as after a failover. One that also
// has messages from before the log counts as a whole, as of its first record.
func (a *Archive) endOf(k base.QueueKey) queueEnd {
	for _, sp := range slices.Backward(a.catalog.spans(k, math.MaxInt64)) {
		if end := codec.PhyOffset(sp.endPhy); end <= a.local.Dispatched() {
			return queueEnd{sp.To, end}
		}
		if first := codec.PhyOffset(sp.firstPhy); first < a.local.CommitLog.MinOffset() {
			return queueEnd{sp.To, first + 1}
		}
	}
	return queueEnd{}
}

// meetUnconfirmed moves ends back to the records that have no entries yet, which would otherwise be left out of their
// queues. The tier may have messages at their offsets that a failover has lost.
func (a *Archive) meetUnconfirmed(ends queueEnds) error {
	return a.walk(a.local.Dispatched(), a.local.CommitLog.WroteEnd(), func(k base.QueueKey, d *record.Dispatch) {
		if end, ok := ends[k]; ok {
			end.next = min(end.next, int64(d.QueueOffset))
			ends[k] = end
		}
	})
}

// walk visits the consumable records of a part of the log, and passes over damage.
func (a *Archive) walk(from, to codec.PhyOffset, visit func(base.QueueKey, *record.Dispatch)) (err error) {
	defer vfs.CatchFault(vfs.ArmFault(), &err)
	return a.local.CommitLog.Each(from, to, true, func(d *record.Dispatch) error {
		if d.Consumable() {
			visit(base.QueueKey{Topic: string(d.Topic), QueueID: d.QueueID}, d)
		}
		return a.ctx.Err()
	})
}

// hadRecords is false if a queue's end is not known from a record. It may then be a guess, as after Java's RocksDB.
func (a *Archive) hadRecords(k base.QueueKey) bool {
	cq := a.local.Queues.Lookup(k.Topic, k.QueueID)
	if cq == nil {
		return false
	}
	start, end := cq.Bounds()
	if stored := cq.Indexes(); start == end && stored.Len() > 0 {
		return !cq.At(stored.To - 1).IsBlank()
	}
	return start < end
}
