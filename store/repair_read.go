package store

import (
	"errors"
	"syscall"
	"time"
)

const (
	// healTimeout is how long a read waits for another read's repair.
	healTimeout = 3 * time.Second
	// healPause holds back a read that found no remedy, because its consumer asks again at once.
	healPause = 200 * time.Millisecond
)

// heal is called by a read that cannot get past the i-th entry of a queue. It returns true if the read should try again
// now. It waits for the disk, and for replicas.
func (r *repairer) heal(cq *consumeQueue, i int64) bool {
	timeout := make(chan struct{})
	defer r.s.o.Clock.AfterFunc(healTimeout, func() { close(timeout) }).Stop()
	select {
	case r.turn <- struct{}{}:
	case <-timeout:
		return false
	case <-r.ctx.Done():
		return false
	}
	err := r.healEntry(cq, i)
	<-r.turn
	if err == nil || errors.Is(err, errStoreChanged) {
		return true
	}
	r.s.log.Debug("a read waits for a repair", "topic", cq.topic, "queueId", cq.queueID, "entry", i, "err", err)
	r.sleep(healPause)
	return false
}

// sleep returns false if the store closes first.
func (r *repairer) sleep(d time.Duration) bool {
	over := make(chan struct{})
	defer r.s.o.Clock.AfterFunc(d, func() { close(over) }).Stop()
	select {
	case <-over:
		return true
	case <-r.ctx.Done():
		return false
	}
}

var errAwaitsReplica = errors.New("store: a replica may have a copy")

// healEntry checks the log between the intact entries around the i-th. An entry that still leads nowhere afterwards
// becomes a blank one.
func (r *repairer) healEntry(cq *consumeQueue, i int64) error {
	t := r.s.queues
	if t.find(cq.topic, cq.queueID) != cq || i < cq.firstStored() || i >= cq.maxOffset.Load() {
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
	generation := t.generation.Load()
	var blanks []entryPatch
	before, _ := t.examine(cq, entries.from-1, false)
	for j := entries.from; j < entries.to; j++ {
		e, state := t.examine(cq, j, r.s.o.CheckCRCOnRecover)
		if state == entryShifted {
			cq.shifted.Store(true)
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
		if e, state := t.examine(cq, i, false); state == entryGone && r.awaitsEntry(e.cqEntry) {
			return errAwaitsReplica
		}
		return nil
	}
	return r.change(generation, func() error {
		if t.find(cq.topic, cq.queueID) != cq || entries.to > cq.maxOffset.Load() {
			return errStoreChanged
		}
		r.s.log.Warn("queue entries have no record in the commit log; consumers skip them", "topic", cq.topic,
			"queueId", cq.queueID, "queueOffset", blanks[0].entry.base, "entries", len(blanks))
		return cq.patch(blanks)
	})
}

// surroundings returns the entries between the nearest intact ones before and behind the i-th, and the part of the log
// from the record of the one to that of the other.
func (r *repairer) surroundings(cq *consumeQueue, i int64) (entries, log offsetRange) {
	t := r.s.queues
	t.writeMu.Lock() // the dispatch moves the end of a queue before its own position
	entries, log = offsetRange{cq.firstStored(), cq.maxOffset.Load()}, offsetRange{0, int64(r.s.reput.where())}
	t.writeMu.Unlock()
	log.from = int64(t.cl.minOffset())
	for j := i - 1; j >= entries.from; j-- {
		if e, state := t.examine(cq, j, r.s.o.CheckCRCOnRecover); state == entryIntact {
			entries.from, log.from = j+1, e.phyOffset
		}
	}
	for j := i + 1; j < entries.to; j++ {
		if e, state := t.examine(cq, j, r.s.o.CheckCRCOnRecover); state == entryIntact {
			entries.to, log.to = j, e.end()
		}
	}
	return entries, log
}
