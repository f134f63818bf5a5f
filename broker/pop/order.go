package pop

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/nested"
	"skylark/internal/persist"
	"skylark/internal/tablelog"
)

// orderFile is config/consumerOrderInfo.json.
type orderFile struct {
	Table map[string]map[int32]*orderInfo `json:"table"`
}

// orderTable keeps what orderly pops took (Java ConsumerOrderInfoManager).
type orderTable struct {
	s     *Service
	mu    sync.Mutex
	table map[queueKey]*orderInfo // never shared with what save writes
	// attempts lists the queues whose open messages an attempt holds, in the order in which it took them.
	attempts map[attempt][]queueKey
	timers   map[queueKey]clock.Timer
	dirty    bool
	skew     int64 // wall less steady time in ms, as the times in the table have it
	closed   bool
	saving   sync.Mutex

	unshared tablelog.Dirty[queueKey]
}

// attempt names one receive of a client, which repeats it under the same id if it got no response.
type attempt struct{ group, id string }

func tableKey(k queueKey) string { return k.topic + codec.TopicGroupSeparator + k.group }

// load reads the file.
func (t *orderTable) load() error {
	var f orderFile
	if _, err := persist.Load(t.s.o.FS, t.s.o.OrderFile, &f, t.s.o.Log); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for name, queues := range f.Table {
		for id, o := range queues {
			if k := keyOf(name, id); o.valid() {
				o.forgetAcksFrom(int64(t.s.o.Store.MaxOffset(k.topic, id))) // other messages will get those offsets
				t.set(k, o)
			}
		}
	}
	return nil
}

// get returns a copy of a queue's entry, or nil.
func (t *orderTable) get(k queueKey) *orderInfo {
	t.mu.Lock()
	defer t.mu.Unlock()
	if o := t.table[k]; o != nil {
		return o.clone()
	}
	return nil
}

// each calls f with mu for every entry.
func (t *orderTable) each(f func(queueKey, *orderInfo)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for k, o := range t.table {
		f(k, o)
	}
}

// resume has waiters look again when an inherited entry is free. Called with mu.
func (t *orderTable) resume(k queueKey, o *orderInfo) {
	if ahead := o.LastConsume - t.now(); ahead > 0 { // the clock was set back during the stop
		o.shift(-ahead)
	}
	t.wakeLater(k, o)
}

// stepTolerance is the difference between the wall and the steady clock, in ms, from which on it counts as a step.
const stepTolerance = 500

// skew is how far the wall clock is ahead of the steady clock, in ms.
func (s *Service) skew() int64 { return s.o.Clock.Millis() - s.steady() }

// now reads the wall clock. If that has stepped, it first moves the times in the table along. Called with mu.
func (t *orderTable) now() int64 {
	if step := t.s.skew() - t.skew; max(step, -step) > stepTolerance {
		t.skew += step
		for _, o := range t.table {
			o.shift(step)
			t.dirty = true
		}
	}
	return t.s.o.Clock.Millis()
}

// remove drops the entry of a queue, if there is one. Called with mu.
func (t *orderTable) remove(k queueKey) {
	if t.table[k] != nil {
		t.set(k, nil)
		t.changed(k)
	}
}

// set replaces the entry of a queue, or with nil removes it. Called with mu.
func (t *orderTable) set(k queueKey, o *orderInfo) {
	if old := t.table[k]; old != nil {
		t.release(k, old)
	}
	if t.table[k] = o; o == nil {
		delete(t.table, k)
	} else if a := (attempt{k.group, o.AttemptID}); a.id != "" && !o.finished() {
		t.attempts[a] = append(t.attempts[a], k)
	}
}

// release takes a queue from the attempt that holds it. Called with mu.
func (t *orderTable) release(k queueKey, o *orderInfo) {
	a := attempt{k.group, o.AttemptID}
	if rest := slices.DeleteFunc(t.attempts[a], func(held queueKey) bool { return held == k }); len(rest) > 0 {
		t.attempts[a] = rest
	} else {
		delete(t.attempts, a)
	}
}

// heldBy returns the queues of an earlier request with the same attempt id.
func (t *orderTable) heldBy(req *Request) []queueKey {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.attempts[attempt{req.Group, req.AttemptID}])
}

// maxAckedAhead is how many messages may be acknowledged behind an open one before pops take no further messages.
const maxAckedAhead = 64

// window returns what a pop at an offset must leave out: the acknowledged offsets, and all from end on.
func (t *orderTable) window(k queueKey, at codec.QueueOffset, repeated bool) (acked []int64, end codec.QueueOffset) {
	t.mu.Lock()
	defer t.mu.Unlock()
	o := t.table[k]
	if acked = o.ackedFrom(at); o != nil && repeated {
		return acked, codec.QueueOffset(o.last() + 1)
	}
	if len(acked) >= maxAckedAhead {
		return acked, codec.QueueOffset(max(o.last(), acked[len(acked)-1]) + 1)
	}
	return acked, math.MaxInt64
}

// changed has the entry of a queue saved and replicated. Called with mu.
func (t *orderTable) changed(k queueKey) {
	t.dirty = true
	t.unshared.Add(k)
}

// blocked tells whether messages of a queue are being consumed in order, by another attempt. If so, waiters are woken when
// that ends: a timer may fire before its time by the wall clock, and a lite topic is popped only after a wake-up.
func (t *orderTable) blocked(attemptID string, k queueKey, invisible int64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	o := t.table[k]
	if o == nil || attemptID != "" && o.AttemptID == attemptID {
		return false
	}
	if o.Invisible <= 0 {
		o.Invisible = invisible
	}
	if t.timers[k] == nil {
		return t.wakeLater(k, o)
	}
	return o.blockedUntil(t.now()) > 0
}

// isOpen reports whether messages of a queue are being consumed.
func (t *orderTable) isOpen(k queueKey) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	o := t.table[k]
	return o != nil && o.blockedUntil(t.now()) > 0
}

func (t *orderTable) clear(k queueKey) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.remove(k)
}

// popped notes what an orderly pop took, which is resp.Body[from:], and tells how often it was taken before.
func (t *orderTable) popped(resp *Response, k queueKey, offsets []codec.QueueOffset, acked []int64, from int) {
	req, popTime := resp.req, resp.PopTime
	t.mu.Lock()
	defer t.mu.Unlock()
	t.now() // a step before this pop must not move its times
	o := &orderInfo{AttemptID: req.AttemptID, Invisible: req.Invisible, LastConsume: popTime, PopTime: popTime, Acked: acked}
	for i, at := range offsets {
		if i > 0 {
			at -= offsets[0]
		}
		o.Offsets = append(o.Offsets, int64(at))
	}
	if old := t.table[k]; old != nil {
		o.inherit(old)
	}
	t.set(k, o)
	t.changed(k)
	resp.addCounts(k, offsets, from, func(at codec.QueueOffset) (int, int) {
		return o.Consumed[int64(at)], o.Repeats[int64(at)]
	})
	t.wakeLater(k, o)
}

// wakeLater has waiters look again when the queue is free, unless it is free now. Called with mu.
func (t *orderTable) wakeLater(k queueKey, o *orderInfo) (blocked bool) {
	if tm := t.timers[k]; tm != nil {
		tm.Stop()
		delete(t.timers, k)
	}
	now := t.now()
	until := o.blockedUntil(now)
	if until > 0 && !t.closed {
		t.timers[k] = t.s.o.Clock.AfterFunc(time.Duration(until-now)*time.Millisecond, func() {
			t.mu.Lock()
			delete(t.timers, k)
			t.mu.Unlock()
			t.s.wakeQueue(k)
		})
	}
	return until > 0
}

// find gives the information that a receipt belongs to. Called with mu.
func (t *orderTable) find(r *Receipt, k queueKey, at codec.QueueOffset) (o *orderInfo, i int, err error) {
	o = t.table[k]
	if o == nil || o.PopTime != r.PopTime {
		return nil, 0, fmt.Errorf("%w: the queue was popped again since", ErrSettled)
	}
	if i = o.index(int64(at)); i < 0 {
		return nil, 0, fmt.Errorf("%w: offset %d was not popped with it", ErrMismatch, at)
	}
	if o.CommitBits&(1<<i) != 0 {
		return nil, 0, ErrSettled
	}
	return o, i, nil
}

// SaveOrder writes consumerOrderInfo.json if something changed. After a move that the log does not show, it also saves the
// open deliveries, so that no start follows the records from before the move.
func (s *Service) SaveOrder() error { return errors.Join(s.savePastMove(), s.order.save(s.o.FlushLog)) }

// orderKept is how long the information of a queue that nobody consumes stays, in ms (Java: one day).
const orderKept = 24 * 60 * 60 * 1000

func (t *orderTable) save(flush func() error) error {
	t.saving.Lock()
	defer t.saving.Unlock()
	t.mu.Lock()
	if !t.dirty {
		t.mu.Unlock()
		return nil
	}
	limit := t.now() - orderKept
	f := orderFile{Table: map[string]map[int32]*orderInfo{}}
	for k, o := range t.table {
		if o.LastConsume < limit && len(o.ackedFrom(o.next())) == 0 {
			t.remove(k)
		} else {
			nested.Inner(f.Table, tableKey(k))[k.queueID] = o.clone()
		}
	}
	t.dirty = false
	t.mu.Unlock()
	err := flush() // an ack of a message that a power cut takes would skip the one that gets its offset
	if err == nil {
		err = persist.Save(t.s.o.FS, t.s.o.OrderFile, &f)
	}
	if err != nil {
		t.mu.Lock()
		t.dirty = true
		t.mu.Unlock()
	}
	return err
}

func (t *orderTable) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closed = true
	for _, tm := range t.timers {
		tm.Stop()
	}
	clear(t.timers)
}
