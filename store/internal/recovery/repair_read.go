package recovery

import (
	"errors"
	"syscall"
	"time"

	"skylark/codec"
	"skylark/internal/chans"
	"skylark/internal/clock"
	"skylark/store/internal/base"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
)

const (
	// repairTimeout is how long a read waits for another read's repair.
	repairTimeout = 3 * time.Second
	// repairPause holds back a read that found no remedy, because its consumer asks again at once.
	repairPause = 200 * time.Millisecond
)

// BeforeFront stands for the entry of a read that waits because of AwaitsFront.
const BeforeFront = -1

// RepairEntry is called by a read that cannot get past the i-th entry of a queue. It returns true if the read should
// try again now. It waits for the disk. If eager, which says that the reader repeats a failed read at once, it also waits a
// moment for the replicas.
func (r *Repairer) RepairEntry(cq queue.Queue, i int64, eager bool) bool {
	timeout := make(chan struct{})
	defer r.o.Clock.AfterFunc(repairTimeout, func() { close(timeout) }).Stop()
	select {
	case r.turn <- struct{}{}:
	case <-timeout:
		return false
	case <-r.ctx.Done():
		return false
	}
	settled := *r.settled.Load()
	err := r.repairAround(cq, i)
	if errors.Is(err, errAwaitsReplica) {
		r.noteStalled(cq.Info().QueueKey)
		r.reportWait(&r.reportedAt, "a queue waits", "topic", cq.Info().Topic, "queueId", cq.Info().QueueID,
			"queueOffset", cq.At(max(i, 0)).Base)
	}
	<-r.turn
	if err == nil || errors.Is(err, base.ErrStoreChanged) {
		return true
	}
	r.o.Log.Debug("a read waits for a repair", "topic", cq.Info().Topic, "queueId", cq.Info().QueueID, "entry", i, "err", err)
	if eager || !errors.Is(err, errAwaitsReplica) {
		clock.Sleep(r.o.Clock, repairPause, settled, r.ctx.Done())
	}
	return chans.Closed(settled)
}

// reportWait tells the operator, once a minute, of a wait that no timeout ends.
func (r *Repairer) reportWait(reportedAt *int64, who string, args ...any) {
	now := clock.Steady(r.o.Clock)
	if !r.stopsAtLoss() || *reportedAt != 0 && now-*reportedAt < time.Minute.Milliseconds() {
		return
	}
	r.mu.Lock()
	failure := r.failure
	r.mu.Unlock()
	*reportedAt = now
	r.o.Log.Warn(who+" for a replica's copy of a damaged record; start all replicas, or set skipLostArchives=true "+
		"to give the record up", append(args, "err", failure)...)
}

// sleep returns false if the store closes first.
func (r *Repairer) sleep(d time.Duration) bool { return clock.Sleep(r.o.Clock, d, nil, r.ctx.Done()) }

var errAwaitsReplica = errors.New("store: a replica may have a copy")

// repairAround checks the log between the intact entries around the i-th. An entry that still leads nowhere afterwards
// becomes a blank one.
func (r *Repairer) repairAround(cq queue.Queue, i int64) error {
	t := r.queues
	if from, ok := r.AwaitsFront(cq); ok && i == BeforeFront {
		r.askFor(base.Range{To: from + 1})
		return errAwaitsReplica
	}
	if t.Lookup(cq.Info().Topic, cq.Info().QueueID) != cq || i < cq.Indexes().From || i >= cq.Indexes().To {
		return base.ErrStoreChanged
	}
	k := cq.Info().QueueKey
	met, state := queue.Examine(r.cl, cq, i, record.CheckLengths)
	if state == queue.EntryGone && r.WaitsAt(k, met.Ref) {
		// The loss is known. A check would find nothing new, and reads the whole log for a queue without intact entries.
		r.askFor(placeOf(met.Ref))
		return errAwaitsReplica
	}
	entries, log := r.surroundings(cq, i)
	checkErr := r.checkAll(log)
	if checkErr == nil && met.IsBlank() {
		r.noteSearch(k, met.Ref)
	}
	if k.Topic != codec.StateTopic && r.awaited(log) || errors.Is(checkErr, syscall.EIO) {
		if r.askFor(log); r.awaited(log) {
			return errAwaitsReplica
		}
	}
	if checkErr != nil {
		return checkErr
	}
	generation, began := t.Version(), int64(r.dispatched())
	cq.Uncache()
	var blanks []queue.Patch
	before, _ := queue.Examine(r.cl, cq, entries.From-1, record.CheckLengths)
	for j := entries.From; j < entries.To; j++ {
		e, state := queue.Examine(r.cl, cq, j, record.CheckOf(r.o))
		if state == queue.EntryShifted {
			cq.Info().MarkShifted()
		}
		if state == queue.EntrySuspect {
			e = queue.Entry{Ref: queue.Ref{PhyOffset: before.PhyOffset, Size: queue.BlankEntrySize, TagsCode: 0},
				Base: before.Next(), Count: 1}
			if !before.IsBlank() {
				e.PhyOffset = before.End()
			}
			blanks = append(blanks, queue.Patch{QueueKey: cq.Info().QueueKey, Index: j, Entry: e})
		}
		before = e
	}
	if len(blanks) == 0 {
		e, state := queue.Examine(r.cl, cq, i, record.CheckLengths)
		if state == queue.EntryGone && r.AwaitsEntry(k, e.Ref) {
			return errAwaitsReplica
		}
		return nil
	}
	return r.queues.Change(generation, func() error {
		if t.Lookup(cq.Info().Topic, cq.Info().QueueID) != cq || entries.To > cq.Indexes().To ||
			r.overtaken(cq, blanks[len(blanks)-1:], began) {
			return base.ErrStoreChanged
		}
		r.o.Log.Warn("queue entries have no record in the commit log; consumers skip them", "topic", cq.Info().Topic,
			"queueId", cq.Info().QueueID, "queueOffset", blanks[0].Entry.Base, "entries", len(blanks))
		return t.Overwrite(blanks)
	})
}

// surroundings returns the entries between the nearest intact ones before and behind the i-th, and the part of the log
// from the record of the one to that of the other.
func (r *Repairer) surroundings(cq queue.Queue, i int64) (entries, log base.Range) {
	r.queues.Exclusive(func() { // the dispatch moves the end of a queue before its own position
		entries, log = cq.Indexes(), base.Range{From: 0, To: int64(r.dispatched())}
	})
	log.From = int64(r.cl.MinOffset())
	for j := i - 1; j >= entries.From; j-- {
		if e, state := queue.Examine(r.cl, cq, j, record.CheckOf(r.o)); state == queue.EntryIntact {
			entries.From, log.From = j+1, e.PhyOffset
		}
	}
	for j := i + 1; j < entries.To; j++ {
		if e, state := queue.Examine(r.cl, cq, j, record.CheckOf(r.o)); state == queue.EntryIntact {
			entries.To, log.To = j, e.End()
		}
	}
	return entries, log
}
