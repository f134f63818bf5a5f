package pop

import (
	"cmp"
	"container/heap"
	"maps"
	"math"
	"math/bits"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"skylark/broker/pop/internal/keyorder"
	"skylark/codec"
	"skylark/internal/indexheap"
)

// table holds the open deliveries: the result of applying the log's check points and acks in order. A master applies its own
// records as it appends them, under the lock of their queue. Everything else comes from the log; see follow.go.
//
// A master that resigns drops its table whole, because the end of its log may be cut.
type table struct {
	// serving means that this broker leads or acts as master, and has applied all that it inherited.
	serving   atomic.Bool
	size      atomic.Int64 // check points
	keyedSize atomic.Int64 // messages in the orders by key
	partial   atomic.Int64 // check points with acksInTimer

	mu     sync.RWMutex
	queues map[brokerQueue]*deliveries
	keyed  map[queueKey]*deliveries // those with an order by key

	reader // guarded by Service.following
}

func newTable() *table {
	return &table{queues: map[brokerQueue]*deliveries{}, keyed: map[queueKey]*deliveries{},
		reader: reader{last: -1, ownFrom: math.MaxInt64, revived: map[int32][]entry{}}}
}

// brokerQueue names a group's queue. broker is empty, except in what the acting master of another broker has sent here.
type brokerQueue struct {
	queueKey
	broker string
}

// deliveries are the open check points of one queue. All methods are called with the lock.
type deliveries struct {
	brokerQueue
	t *table

	sync.Mutex
	byStart       map[codec.QueueOffset]*open
	byTime        indexheap.Heap[*open]
	messages      int64           // that are invisible
	keyed         *keyorder.Queue // see keyed.go
	keyedSize     int             // its part of table.keyedSize
	deletedBefore codec.PhyOffset
	removed       bool // from the table
}

// open is a check point with messages that are invisible. It takes 80 bytes.
type open struct {
	start              codec.QueueOffset
	popTime, invisible int64
	deadline           int64             // steady ms
	phy                codec.PhyOffset   // of its record
	reviveAt           codec.QueueOffset // of its record in the revive queue, or -1 while that is in the timer
	next               *open             // an earlier one with the same start
	diffs              *[]int32          // nil if the offsets are consecutive
	acked              uint32            // a bit for each message that is acknowledged or returned
	index              int32             // in byTime
	reviveQID          int32
	count, rePuts      int8
	flags              flags
}

type flags uint8

const (
	suspended   flags = 1 << iota // a return counts as no attempt
	unpacked                      // see CheckPoint.Unpacked
	detached                      // not written by the pop itself, so it says nothing about the group's offset
	acksInTimer                   // its acks may precede it in the log, and count when they leave the timer
	// The following are not saved.
	buffered // it is not in the log yet
	expired  // it takes no more acks

	savedFlags = buffered - 1
)

// entry is a check point together with its queue.
type entry struct {
	d *deliveries
	*open
}

func newOpen(ck *CheckPoint, reviveQID int32, deadline int64) *open {
	e := &open{start: ck.StartOffset, popTime: ck.PopTime, invisible: ck.Invisible, deadline: deadline, reviveAt: -1,
		acked: uint32(ck.BitMap) & ck.all(), reviveQID: reviveQID, count: ck.Num, rePuts: int8(min(ck.rePuts(), math.MaxInt8))}
	for i, diff := range ck.Diffs {
		if int(diff) != i {
			e.diffs = new(slices.Clone(ck.Diffs[:ck.Num]))
			break
		}
	}
	if ck.Suspend != nil && *ck.Suspend {
		e.flags |= suspended
	}
	if ck.Unpacked {
		e.flags |= unpacked
	}
	if ck.isDetached() {
		e.flags |= detached
	}
	return e
}

func (e *open) is(f flags) bool { return e.flags&f != 0 }

func (e *open) all() uint32 { return uint32(1<<int(e.count) - 1) }

// reviveTime is when the messages become visible, by the wall clock.
func (e *open) reviveTime() int64 { return e.popTime + e.invisible }

func (e *open) done() bool { return e.acked == e.all() }

func (e *open) offset(i int) codec.QueueOffset {
	if e.diffs != nil {
		i = int((*e.diffs)[i])
	}
	return e.start + codec.QueueOffset(i)
}

// bit returns the bit of a message, or 0 if the check point does not have it.
func (e *open) bit(at codec.QueueOffset) uint32 {
	for i := range int(e.count) {
		if e.offset(i) == at {
			return 1 << i
		}
	}
	return 0
}

// offsets lists the messages of some bits.
func (e *open) offsets(messages uint32) (list []codec.QueueOffset) {
	for messages &= e.all(); messages != 0; messages &= messages - 1 {
		list = append(list, e.offset(bits.TrailingZeros32(messages)))
	}
	return list
}

// checkPointOf returns the record of an entry, with the acks so far. Called with its queue's lock.
func (s *Service) checkPointOf(e entry) CheckPoint {
	ck := CheckPoint{BitMap: int32(e.acked), BrokerName: cmp.Or(e.d.broker, s.o.BrokerName), Group: e.d.group,
		Invisible: e.invisible, Num: e.count, PopTime: e.popTime, QueueID: e.d.queueID, StartOffset: e.start,
		Suspend: new(e.is(suspended)), Topic: e.d.topic, Unpacked: e.is(unpacked)}
	for i := range int(e.count) {
		ck.Diffs = append(ck.Diffs, int32(e.offset(i)-e.start))
	}
	if e.rePuts > 0 {
		ck.RePut = strconv.Itoa(int(e.rePuts))
	}
	return ck
}

// lock returns the locked deliveries of a queue. Without create it returns nil if there are none.
func (t *table) lock(k brokerQueue, create bool) *deliveries {
	for {
		t.mu.RLock()
		d := t.queues[k]
		t.mu.RUnlock()
		if d == nil && !create {
			return nil
		}
		if d == nil {
			t.mu.Lock()
			if d = t.queues[k]; d == nil {
				d = &deliveries{brokerQueue: k, t: t, byStart: map[codec.QueueOffset]*open{}}
				t.queues[k] = d
			}
			t.mu.Unlock()
		}
		if d.Lock(); !d.removed {
			return d
		}
		d.Unlock()
	}
}

// with calls f with the locked deliveries of one of this broker's queues, if there are any.
func (t *table) with(k queueKey, f func(*deliveries)) {
	if d := t.lock(brokerQueue{queueKey: k}, false); d != nil {
		defer d.Unlock()
		f(d)
	}
}

// each calls f with the locked deliveries of every queue.
func (t *table) each(f func(*deliveries)) {
	t.mu.RLock()
	list := slices.Collect(maps.Values(t.queues))
	t.mu.RUnlock()
	for _, d := range list {
		d.Lock()
		f(d)
		d.Unlock()
	}
}

// removeIfEmpty frees the memory of a queue without deliveries.
func (d *deliveries) removeIfEmpty() {
	if len(d.byTime) == 0 && d.keyed == nil && !d.removed {
		d.t.mu.Lock()
		defer d.t.mu.Unlock()
		d.removed = true
		delete(d.t.queues, d.brokerQueue)
	}
}

// find returns the check point that an ack names. RocketMQ may give several the same name; then it prefers the one that
// ends at reviveTime, or else the oldest.
func (d *deliveries) find(start codec.QueueOffset, popTime, reviveTime int64) (found *open) {
	for e := d.byStart[start]; e != nil; e = e.next {
		if e.popTime == popTime && (found == nil || e.reviveTime() == reviveTime || found.reviveTime() != reviveTime) {
			found = e
		}
	}
	return found
}

// twin returns the entry that was made from the same record as e, or nil.
func (d *deliveries) twin(e *open) *open {
	o := d.byStart[e.start]
	for o != nil && (o.popTime != e.popTime || o.invisible != e.invisible || o.count != e.count || o.rePuts != e.rePuts) {
		o = o.next
	}
	return o
}

func (d *deliveries) add(e *open) {
	if e.done() {
		return
	}
	e.next = d.byStart[e.start]
	d.byStart[e.start] = e
	heap.Push(&d.byTime, e)
	d.messages += int64(bits.OnesCount32(e.all() &^ e.acked))
	d.t.count(e, 1)
}

func (t *table) count(e *open, n int64) {
	if t.size.Add(n); e.is(acksInTimer) {
		t.partial.Add(n)
	}
}

// settle notes that messages are acknowledged or returned. It removes the check point with its last one.
func (d *deliveries) settle(e *open, messages uint32) {
	messages &= e.all() &^ e.acked
	e.acked |= messages
	if d.messages -= int64(bits.OnesCount32(messages)); messages == 0 || !e.done() {
		return
	}
	switch before := d.byStart[e.start]; {
	case before != e:
		for before.next != e {
			before = before.next
		}
		before.next = e.next
	case e.next != nil:
		d.byStart[e.start] = e.next
	default:
		delete(d.byStart, e.start)
	}
	heap.Remove(&d.byTime, int(e.index))
	d.t.count(e, -1)
}

// dropBefore settles all that was recorded before a log offset.
func (d *deliveries) dropBefore(end codec.PhyOffset) {
	d.dropKeyedBefore(end)
	for _, e := range slices.Clone(d.byTime) {
		if e.phy < end {
			d.settle(e, e.all())
		}
	}
}

func (e *open) Rank() int64 { return e.deadline }

func (e *open) SetIndex(i int) { e.index = int32(i) }
