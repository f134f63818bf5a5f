package store

import (
	"errors"
	"syscall"
	"time"
)

const (
	// repairTimeout is how long a read waits for another read's repair.
	repairTimeout = 3 * time.Second
	// repairPause holds back a read that found no remedy, because its consumer asks again at once.
	repairPause = 200 * time.Millisecond
)

// repairEntry is called by a read that cannot get past the i-th entry of a queue. It returns true if the read should try again
// now. It waits for the disk, and for replicas.
func (r *repairer) repairEntry(cq messageQueue, i int64) bool {
	timeout := make(chan struct{})
	defer r.o.Clock.AfterFunc(repairTimeout, func() { close(timeout) }).Stop()
	select {
	case r.turn <- struct{}{}:
	case <-timeout:
		return false
	case <-r.ctx.Done():
		return false
	}
	err := r.repairAround(cq, i)
	<-r.turn
	if err == nil || errors.Is(err, errStoreChanged) {
		return true
	}
	r.o.Log.Debug("a read waits for a repair", "topic", cq.head().topic, "queueId", cq.head().queueID, "entry", i, "err", err)
	r.sleep(repairPause)
	return false
}

// sleep returns false if the store closes first.
func (r *repairer) sleep(d time.Duration) bool { return r.sleepUnless(nil, d) }

func (r *repairer) sleepUnless(early <-chan struct{}, d time.Duration) bool {
	over := make(chan struct{})
	defer r.o.Clock.AfterFunc(d, func() { close(over) }).Stop()
	select {
	case <-early:
		return true
	case <-over:
		return true
	case <-r.ctx.Done():
		return false
	}
}

var errAwaitsReplica = errors.New("store: a replica may have a copy")

// repairAround checks the log between the intact entries around the i-th. An entry that still leads nowhere afterwards
// becomes a blank one.
func (r *repairer) repairAround(cq messageQueue, i int64) error {
	t := r.queues
	if t.lookup(cq.head().topic, cq.head().queueID) != cq || i < cq.indexes().from || i >= cq.indexes().to {
		return errStoreChanged
	}
	entries, log := r.surroundings(cq, i)
	checkErr := r.checkAll(log)
	if r.awaited(log) || errors.Is(checkErr, syscall.EIO) {
		if left := r.restore(log); left && r.awaited(log) {
			return errAwaitsReplica
		}
	}
	if checkErr != nil {
		return checkErr
	}
	generation := t.version().Load()
	var blanks []entryPatch
	before, _ := examine(r.cl, cq, entries.from-1, false)
	for j := entries.from; j < entries.to; j++ {
		e, state := examine(r.cl, cq, j, r.o.CheckCRCOnRecover)
		if state == entryShifted {
			cq.head().shifted.Store(true)
		}
		if state == entrySuspect {
			e = batchEntry{cqEntry: cqEntry{before.phyOffset, blankEntrySize, 0}, base: before.next(), count: 1}
			if !before.isBlank() {
				e.phyOffset = before.end()
			}
			blanks = append(blanks, entryPatch{index: j, entry: e})
		}
		before = e
	}
	if len(blanks) == 0 {
		if e, state := examine(r.cl, cq, i, false); state == entryGone && r.awaitsEntry(e.cqEntry) {
			return errAwaitsReplica
		}
		return nil
	}
	return r.change(generation, func() error {
		if t.lookup(cq.head().topic, cq.head().queueID) != cq || entries.to > cq.indexes().to {
			return errStoreChanged
		}
		r.o.Log.Warn("queue entries have no record in the commit log; consumers skip them", "topic", cq.head().topic,
			"queueId", cq.head().queueID, "queueOffset", blanks[0].entry.base, "entries", len(blanks))
		return cq.overwrite(blanks)
	})
}

// surroundings returns the entries between the nearest intact ones before and behind the i-th, and the part of the log
// from the record of the one to that of the other.
func (r *repairer) surroundings(cq messageQueue, i int64) (entries, log offsetRange) {
	t := r.queues
	t.Lock() // the dispatch moves the end of a queue before its own position
	entries, log = cq.indexes(), offsetRange{0, int64(r.dispatched())}
	t.Unlock()
	log.from = int64(r.cl.minOffset())
	for j := i - 1; j >= entries.from; j-- {
		if e, state := examine(r.cl, cq, j, r.o.CheckCRCOnRecover); state == entryIntact {
			entries.from, log.from = j+1, e.phyOffset
		}
	}
	for j := i + 1; j < entries.to; j++ {
		if e, state := examine(r.cl, cq, j, r.o.CheckCRCOnRecover); state == entryIntact {
			entries.to, log.to = j, e.end()
		}
	}
	return entries, log
}
