package state

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"skylark/codec"
	"skylark/internal/chans"
	"skylark/internal/clock"
	"skylark/store"
)

const (
	// gatherTime is how long a change that nobody waits for is held back, so that later ones share its record.
	gatherTime = 40 * time.Millisecond
	// recordGap is the least mean distance of two batches. It bounds what their headers add to the log: 300 KB/s.
	recordGap = 500 * time.Microsecond
	// recordBurst is how many batches may follow each other without that gap.
	recordBurst = 64
	// retryPause is the wait after an append that failed.
	retryPause = 100 * time.Millisecond
	// maxPartBytes bounds a record.
	maxPartBytes = 256 << 10
	// maxWaiters bounds the requests that wait for a batch.
	maxWaiters = 1 << 16
)

// Errors of Append.
var (
	ErrNotLeading = errors.New("this broker is not the master")
	errBusy       = errors.New("too many changes wait for the log")
)

// TopicsTag is the tag of the last record of a batch that changes topics. A slave applies such a batch before it goes on
// to dispatch, because a topic decides the format of its queues.
const TopicsTag = "topics"

// writer is the state of a broker that leads.
type writer struct {
	pending      batch // read from the tables and not appended yet
	wantSnapshot bool
	// behind means that the log has refused changes that count all the same. There is no checkpoint meanwhile.
	behind bool
	last   codec.PhyOffset // of the last record
	end    codec.PhyOffset // of the last batch
	// snapshotAt and snapshotEnd enclose the last snapshot that this master has appended.
	snapshotAt, snapshotEnd codec.PhyOffset
}

// waitQueue holds the callers of Append. Its lock is a leaf.
type waitQueue struct {
	mu      sync.Mutex
	waiters []func(codec.PhyOffset, error)
	barrier bool // a waiter needs a new record
	busy    bool // changes were read and are not in the log
	closed  bool
	end     codec.PhyOffset // writer.end
}

func (q *waitQueue) reset(end codec.PhyOffset) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.busy, q.end = true, end
}

// Append calls done with a log offset before which all changes of the tables so far are recorded. With barrier, a record
// is written even if nothing has changed: its confirmation proves that this broker was still the master. Append does not
// wait, and done must not either. It may be called before Append returns.
func (l *Log) Append(barrier bool, done func(end codec.PhyOffset, err error)) {
	q := &l.queue
	q.mu.Lock()
	end, err := q.end, error(nil)
	switch {
	case q.closed || !l.leading.Load():
		err = ErrNotLeading
	case len(q.waiters) >= maxWaiters:
		err = errBusy
	case barrier || q.busy || l.dirty.Load() != 0:
		q.waiters, q.barrier = append(q.waiters, done), q.barrier || barrier
		q.mu.Unlock()
		chans.Notify(l.urgent)
		return
	}
	q.mu.Unlock()
	done(end, err)
}

// Sync returns when the changes so far are in this broker's log. It does nothing unless the broker is Leading.
func (l *Log) Sync() error {
	if !l.Leading() {
		return nil
	}
	result := make(chan error, 1)
	l.Append(false, func(_ codec.PhyOffset, err error) { result <- err })
	return <-result
}

// Write appends batches until stop is closed, and then a last one.
func (l *Log) Write(stop <-chan struct{}) {
	defer func() {
		l.queue.mu.Lock()
		l.queue.closed = true
		l.queue.mu.Unlock()
		l.flush()
	}()
	var due time.Time // when the next batch could be written if no burst were allowed
	for {
		select {
		case <-stop:
			return
		case <-l.urgent:
		case <-l.changed:
			if !l.leading.Load() {
				continue
			}
			l.pause(gatherTime, l.urgent, stop)
		}
		now := l.o.Clock.Now()
		if due.Before(now) {
			due = now
		}
		l.pause(due.Sub(now)-recordBurst*recordGap, nil, stop)
		due = due.Add(recordGap)
		if !l.flush() {
			l.pause(retryPause, l.urgent, stop)
			chans.Notify(l.urgent)
		}
	}
}

// pause waits for d, or until one of the channels is ready.
func (l *Log) pause(d time.Duration, wake, stop <-chan struct{}) {
	if d > 0 {
		clock.Sleep(l.o.Clock, d, wake, stop)
	}
}

// flush appends a batch and answers those who waited before it. It returns false if it must be repeated.
func (l *Log) flush() bool {
	q := &l.queue
	l.mu.Lock()
	q.mu.Lock()
	waiters, barrier := q.waiters, q.barrier
	q.waiters, q.barrier, q.busy = nil, false, true
	q.mu.Unlock()

	leading, err := l.Leading(), ErrNotLeading
	// A master with an empty log may have lost its disk. It stays empty, so that its slaves can tell.
	idle := leading && len(waiters) == 0 && l.o.Store.MaxPhyOffset() == 0
	if leading && !idle {
		err = l.appendChanges(barrier)
	}
	end := l.writer.end
	q.mu.Lock()
	q.busy, q.end = err != nil, end
	q.mu.Unlock()
	l.mu.Unlock()
	for _, done := range waiters {
		done(end, err)
	}
	return err == nil || !leading || idle
}

// appendChanges writes what has changed, or a snapshot if one is wanted. mu is held.
func (l *Log) appendChanges(barrier bool) error {
	w := &l.writer
	for id, e := range l.takeChanges() {
		w.pending.add(TableID(id), e)
	}
	b, flags := &w.pending, byte(0)
	if w.wantSnapshot {
		b, flags = l.readTables(), snapshot
		b[queueEnds] = l.readQueueEnds(l.o.Store.MaxPhyOffset())
	} else if b.tables() == 0 && !barrier {
		return nil
	}
	start, tables := l.o.Store.MaxPhyOffset(), b.tables()
	if err := l.appendBatch(b, flags); err != nil {
		if !l.o.Elected && tables != 0 { // a restart must take the tables' files, which have the changes
			w.behind = true
			l.report(l.removeCheckpoint())
		}
		return err
	}
	l.saved.due, w.behind = l.saved.due || w.behind, false
	if w.wantSnapshot {
		w.snapshotAt, w.snapshotEnd = start, w.end
	}
	w.pending, w.wantSnapshot = batch{}, false
	if tables&durableTables == 0 {
		return nil
	}
	if _, err := l.read(w.last); err != nil { // which takes it out of a write buffer
		return err
	}
	return l.o.Store.Flush()
}

func (l *Log) appendBatch(b *batch, flags byte) error {
	data, host := b.encode(), l.o.StoreHost()
	limit := max(min(maxPartBytes, l.o.MaxBodyBytes(), int(l.o.Store.LogFileBytes()/4))-partHeader, 1)
	for flags |= firstPart; len(data) > 0; flags &^= firstPart {
		n := min(len(data), limit)
		m := codec.Message{Topic: codec.StateTopic, BornTimestamp: l.o.Clock.Millis(), BornHost: host, StoreHost: host}
		if n == len(data) {
			if flags |= lastPart; len(b[Topics]) > 0 {
				m.Properties = codec.AppendProperty(nil, codec.PropTags, TopicsTag)
			}
		}
		m.Body, data = append([]byte{formatVersion, flags}, data[:n]...), data[n:]
		put := l.o.Store.Append(&m)
		if put.Status != store.PutOK {
			return errors.Join(fmt.Errorf("the log refuses the change: %v", put.Status), put.Err)
		}
		l.writer.last, l.writer.end = put.PhyOffset, put.EndOffset
	}
	return nil
}

// Serve is called on a master for a slave that follows state records. It makes the master logging, and sees to it that
// the slave will find a snapshot if it needs one.
func (l *Log) Serve(slave Status) error {
	l.mu.Lock()
	if !l.leading.Load() {
		l.mu.Unlock()
		return ErrNotLeading
	}
	if !l.logging.Load() {
		l.beginAtEnd()
	}
	l.watch()
	w, st := &l.writer, l.o.Store
	from := max(slave.ReadFrom, st.MinPhyOffset())
	if slave.ReadFrom == 0 { // it may begin with the last file
		from = st.MaxPhyOffset() - st.MaxPhyOffset()%codec.PhyOffset(st.LogFileBytes())
	}
	// A snapshot that spans files must serve for a while too, or each request would append another.
	ahead := w.snapshotEnd > 0 && (w.snapshotAt >= from || slave.ReadFrom == 0 && w.snapshotEnd >= from)
	// A slave that ends before this log begins drops its own, with its queues.
	w.wantSnapshot = w.wantSnapshot || (!slave.Complete || slave.ReadFrom < st.MinPhyOffset()) && !ahead
	wanted := w.wantSnapshot
	l.mu.Unlock()
	if !wanted {
		_ = l.Sync() // so that the end of the log covers all changes, unless puts are paused
		return nil
	}
	l.queue.mu.Lock()
	l.queue.busy = true
	l.queue.mu.Unlock()
	return l.Sync()
}
