package archive

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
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

// absentQueues are the queues that only the tier had at a master's last listing, by directory, with queueEnd.asOf. The
// store's UsedName holds them as JSON, or is empty if any queue may be among them.
type absentQueues map[string]codec.PhyOffset

// loadNumbering lets the other queues begin before the first listing.
func (a *Archive) loadNumbering() {
	var absent absentQueues
	text, _ := vfs.ReadFile(a.local.FS, path.Join(a.local.RootDir, UsedName))
	// Format version 3 named no queues, but only Java's broker leaves any.
	if json.Unmarshal(text, &absent) == nil || string(text) == "numbered\n" && a.javaEnd.Load() == 0 {
		a.absent.Store(&absent)
		a.numbered.Store(true)
	}
}

func (a *Archive) saveNumbering() error {
	absent, file := absentQueues{}, path.Join(a.local.RootDir, UsedName)
	for k, end := range a.missingEnds() {
		absent[k.Dir("")] = end.asOf
	}
	text, _ := json.Marshal(absent) // a plain map
	if saved, _ := vfs.ReadFile(a.local.FS, file); bytes.Equal(saved, text) {
		return nil
	}
	// The next start trusts the queues, so they are saved first. The role may have changed meanwhile.
	if err := a.local.SaveQueueEnds(); err != nil || a.asSlave() || a.listedAsSlave.Load() {
		return err
	}
	return vfs.WriteFileAtomic(a.local.FS, file, text, false)
}

func clearNumbered(o *base.Settings) error {
	if info, err := o.FS.Stat(path.Join(o.RootDir, UsedName)); err != nil || info.Size() == 0 {
		return base.IgnoreNotExist(err)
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
	if !a.asSlave() && a.backfill.Gap().QueueEnds && !a.backfill.attached.Load() {
		_ = a.submit(a.load) // reported, and tried again
	}
}

// noteListing follows each listing. From then on the catalog tells which queues may begin at 0, unless this is a slave
// that lacks the queues' ends: its master may upload more.
func (a *Archive) noteListing() error {
	master := !a.listedAsSlave.Load() && !a.asSlave()
	if a.absent.Store(nil); master || a.asSlave() && !a.backfill.Gap().QueueEnds {
		a.numbered.Store(true)
	}
	if !master || a.compacts() {
		return nil
	}
	err := a.number()
	if err := a.saveNumbering(); err != nil { // a full disk needs the listing to free a log file
		a.local.Log.Warn("after the next start, new queues may have to wait for the tier", "err", err)
	}
	return err
}

// Unnumbered returns why a queue that the store lacks may not begin at offset 0, or nil. It does not wait. The error is
// a base.ErrQueueBlocked unless it is likely to end in a moment.
func (a *Archive) Unnumbered(k base.QueueKey) error {
	numbered, absent := a.numbered.Load(), a.absent.Load() // before the catalog, which a listing changes first
	if !a.Idle() {
		if end := a.endOf(k); a.continues(k, end, 0) && a.o.Policy(k.Topic).Known {
			s, done := a.searchOf(k, end)
			if s.err == nil {
				a.Wake() // the round numbers it
			}
			if !done {
				return fmt.Errorf("%w: %w", base.ErrQueueBlocked,
					cmp.Or(s.err, errors.New("the log is being searched for its earlier records; try again later")))
			}
			return fmt.Errorf("it is being taken from %s storage; try again", a.Kind())
		}
	}
	inTier := absent != nil && len(*absent) > 0 && (*absent)[k.Dir("")] > a.local.Queues.Deletions()[k.Topic]
	if !inTier && (numbered || a.local.CommitLog.MinOffset() == 0 && a.javaEnd.Load() == 0 || !a.o.Policy(k.Topic).Selected) {
		return nil
	}
	if a.failure.Load() != nil {
		return fmt.Errorf("%w: %s storage cannot be listed; restore access to it (%[2]sState in brokerStatus has the cause)",
			base.ErrQueueBlocked, a.Kind())
	}
	return fmt.Errorf("%s storage has not been listed yet; try again", a.Kind())
}

// number is the background work for the queues that the store lacks. It needs no bucket. The caller holds work.
func (a *Archive) number() error {
	ends := a.missingEnds()
	if a.searchOrphans(ends); len(ends) == 0 {
		return nil
	}
	return a.ResumeNumbering(!a.asSlave())
}

// ResumeNumbering makes the queues whose messages are all older than this replica's log continue behind them, once their
// orphans are known. Only a master does that for a tier, which may hold messages that a failover has lost.
func (a *Archive) ResumeNumbering(master bool) (err error) {
	if !master || a.listedAsSlave.Load() && !a.numbered.Load() {
		return nil
	}
	ends := queueEnds{}
	for k, end := range a.missingEnds() {
		if s, done := a.searchOf(k, end); done && a.o.Policy(k.Topic).Known {
			ends[k] = s.queueEnd
		}
	}
	if len(ends) == 0 {
		return nil
	}
	if err := a.meetUnconfirmed(ends); err != nil { // only these queues wait for the next round
		a.local.Log.Warn("the log could not be searched for records of archived queues", "err", err)
		return a.ctx.Err()
	}
	for k, end := range ends {
		err = errors.Join(err, a.local.Queues.StartAt(k, end.next, end.asOf))
	}
	return err
}

// missingEnds are the ends of the archived queues that the store lacks, whether their topics exist or not.
func (a *Archive) missingEnds() queueEnds {
	if a.Idle() || a.unverified() {
		return nil
	}
	ends := make(queueEnds)
	for _, k := range a.catalog.keys() {
		var next int64
		if cq := a.local.Queues.Lookup(k.Topic, k.QueueID); cq != nil {
			_, next = cq.Bounds()
			if _, more := a.catalog.from(k, next); !more || a.hadRecords(k) {
				continue
			}
		}
		if end := a.endOf(k); a.continues(k, end, next) {
			ends[k] = end
		}
	}
	return ends
}

// continues tells whether a queue whose next offset is next must go on at its archived end instead.
func (a *Archive) continues(k base.QueueKey, end queueEnd, next int64) bool {
	return end.next > next && end.asOf > a.local.Queues.Deletions()[k.Topic]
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
