package offset

import (
	"sync"
	"sync/atomic"

	"skylark/codec"
	"skylark/codec/body"
)

// none is the value of a number that was never set.
const none = -1

// queues are the offsets of one group in one topic: a copy-on-write slice by queue id.
type queues struct {
	key         string       // topic@group
	uncollected atomic.Int64 // its mark for Manager.uncollected
	unshared    atomic.Int64 // and for Manager.unshared
	dropped     atomic.Bool  // it has left the table
	recommitted atomic.Bool  // see Manager.TakeCommitted
	mu          sync.Mutex
	list        atomic.Pointer[[]*cell]
	// filter is the subscription of the last pull.
	filter atomic.Pointer[body.SubscriptionData]
}

// cell is one queue's progress.
type cell struct {
	pair       *queues
	committed  atomic.Int64
	pulled     atomic.Int64 // of statistics only, not persisted
	pulledFrom atomic.Int64
	puller     atomic.Uint64 // the connection of the last pull
	reset      atomic.Int64  // pending server-side reset
	shared     progress      // as the replicas know it; belongs to the caller of Shared
}

// MaxQueueID bounds the queue ids of requests: a table slot is kept for each up to the highest.
const MaxQueueID = 1 << 16

func (q *queues) cell(id int32) *cell {
	if q == nil {
		return nil
	}
	if l := q.list.Load(); l != nil && id >= 0 && int(id) < len(*l) {
		return (*l)[id]
	}
	return nil
}

func (q *queues) make(id int32) *cell {
	if c := q.cell(id); c != nil {
		return c
	}
	if id < 0 || id >= MaxQueueID {
		return nil
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	var list []*cell
	if l := q.list.Load(); l != nil {
		list = append(list, *l...)
	}
	for int(id) >= len(list) {
		c := &cell{pair: q}
		c.committed.Store(none)
		c.pulled.Store(none)
		c.reset.Store(none)
		list = append(list, c)
	}
	q.list.Store(&list)
	return list[id]
}

// each calls f for every queue with a committed offset.
func (q *queues) each(f func(id int32, at codec.QueueOffset)) {
	if q == nil {
		return
	}
	l := q.list.Load()
	if l == nil {
		return
	}
	for id, c := range *l {
		if at := c.committed.Load(); at >= 0 {
			f(int32(id), codec.QueueOffset(at))
		}
	}
}

// pendingResets counts the resets that wait.
func (q *queues) pendingResets() (n int64) {
	if l := q.list.Load(); l != nil {
		for _, c := range *l {
			if c.reset.Load() >= 0 {
				n++
			}
		}
	}
	return n
}
