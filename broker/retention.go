package broker

import (
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"skylark/broker/pop"
	"skylark/broker/transaction"
	"skylark/codec"
	"skylark/store"
	"skylark/store/timer"
)

// Waiting messages hold their log files (store.MessageStore.SetRetention). What waits is derived from the system topics and
// the progress in them, so it is known on a slave and right after a start too.

const (
	// retentionBudget bounds one search of the timer topic; the next one continues it.
	retentionBudget = 2 * time.Second
	// popSearchInterval is how often the timer topic is searched for check points, so that it is read while it is cached.
	popSearchInterval = 5 * time.Minute
	// dispatchPoll is how often a count looks whether the queues have caught up with the log.
	dispatchPoll = 5 * time.Millisecond
)

var errNotCounted = errors.New("broker: the waiting messages have not been counted yet")

// timerSearch is the state of the searches in the timer topic. It belongs to one set of services, and so to one log.
type timerSearch struct {
	mu    sync.Mutex
	first codec.QueueOffset // nothing before it waits
	next  codec.QueueOffset // where the search for check points goes on
	pops  []storedPop       // at most maxOpenPops
}

// storedPop is a check point in the timer that the POP service does not have in memory.
type storedPop struct {
	ck        pop.CheckPoint
	at        codec.QueueOffset
	outMillis int64
}

// waitingCount counts the messages that need the range [from, end) of the log.
type waitingCount struct {
	b         *Broker
	s         *services
	from, end codec.PhyOffset
	all       bool // else one is enough
	n         int
	// popRecords tells that check points or acks wait in the range. They hold it, but are no messages of their own.
	popRecords bool
}

// waitingBefore is the store's retention function.
func (b *Broker) waitingBefore(end codec.PhyOffset, all bool) (int, error) {
	c := waitingCount{b: b, s: b.svc(), from: b.store.MinPhyOffset(), end: end, all: all}
	err := b.awaitDispatch()
	for _, count := range []func() error{c.delayed, c.halves, c.timed, c.popped} {
		if c.more() {
			err = errors.Join(err, count())
		}
	}
	if c.n == 0 && c.popRecords {
		return 0, errors.New("broker: check points or acks of POP wait in it")
	}
	return c.n, err
}

func (c *waitingCount) more() bool { return c.all || c.n == 0 && !c.popRecords }

// unlessStarting runs f unless the services are being started, which rewrites their state.
func (b *Broker) unlessStarting(f func()) error {
	if !b.ready.Load() || !b.replica.specials.TryLock() {
		return errNotCounted
	}
	defer b.replica.specials.Unlock()
	f()
	return nil
}

// awaitDispatch waits until the queues have what is in the log now.
func (b *Broker) awaitDispatch() error {
	t := b.clock.NewTicker(dispatchPoll)
	defer t.Stop()
	end := b.store.MaxPhyOffset()
	for range retentionBudget / dispatchPoll {
		if b.store.MaxPhyOffset()-codec.PhyOffset(b.store.DispatchBehindBytes()) >= end {
			return nil
		}
		select {
		case <-b.stop:
			return errNotCounted
		case <-t.C():
		}
	}
	return errNotCounted
}

// eachRecord visits the intact records of a queue from an offset on, as far as they lie before end.
func (c *waitingCount) eachRecord(topic string, queueID int32, at codec.QueueOffset, end codec.PhyOffset,
	visit func(rec *codec.Record)) (err error) {
	st := c.b.store
	var buf []byte
	last := st.MaxOffset(topic, queueID)
	for at = max(at, st.MinOffset(topic, queueID)); at < last && c.more(); at++ {
		e := st.QueueEntries(topic, queueID, at, 1)
		if len(e) == 0 {
			return errNotCounted
		}
		if e[0].PhyOffset >= end {
			break
		}
		if buf, err = st.ReadRecord(e[0].PhyOffset, buf); err != nil && !errors.Is(err, store.ErrNotFound) {
			return err
		}
		if rec, err := codec.ParseRecord(buf, false); err == nil {
			visit(&rec)
		}
	}
	return nil
}

// add counts a waiting record, unless its topic was deleted.
func (c *waitingCount) add(rec *codec.Record) {
	if topic, _ := rec.Property(codec.PropRealTopic); rec.PhyOffset >= c.b.store.DeletedBefore(string(topic)) {
		c.n++
	}
}

func (c *waitingCount) delayed() (err error) {
	var delivered map[int]int64
	if err := c.b.unlessStarting(func() { delivered = c.s.schedule.Offsets() }); err != nil {
		return err
	}
	for _, id := range c.b.store.Queues(codec.ScheduleTopic) {
		err = errors.Join(err, c.eachRecord(codec.ScheduleTopic, id, codec.QueueOffset(delivered[int(id)+1]), c.end, c.add))
	}
	return err
}

func (c *waitingCount) halves() error {
	if n, known := c.s.transactions.OpenIn(c.from, c.end); known {
		c.n += n
		return nil
	}
	at, _ := c.b.offsets.Query(transaction.Group, codec.HalfTopic, 0)
	return c.eachRecord(codec.HalfTopic, 0, at, c.end, c.add)
}

// searchTimer runs f with the timer's backlog. f stops its scan when inTime returns false.
func (b *Broker) searchTimer(s *services, f func(backlog timer.Backlog, inTime func() bool) error) error {
	if s.timer == nil {
		return nil
	}
	s.search.mu.Lock()
	defer s.search.mu.Unlock()
	var backlog timer.Backlog
	if err := b.unlessStarting(func() { backlog = s.timer.Backlog() }); err != nil {
		return err
	}
	deadline, late := b.clock.Now().Add(retentionBudget), false
	err := f(backlog, func() bool {
		late = b.clock.Now().After(deadline)
		return !late
	})
	if late {
		return errNotCounted
	}
	return err
}

func (c *waitingCount) timed() error {
	search := &c.s.search
	return c.b.searchTimer(c.s, func(backlog timer.Backlog, inTime func() bool) error {
		before := c.n
		_, err := backlog.Scan(search.first, c.end, func(rec *codec.Record, _ int64, waits bool) bool {
			if topic, _ := rec.Property(codec.PropRealTopic); waits && string(topic) == c.b.pop.ReviveTopic() {
				c.popRecords = true
			} else if waits {
				c.add(rec)
			}
			if c.n == before && !c.popRecords {
				search.first = rec.QueueOffset + 1
			}
			return c.more() && (c.all || inTime())
		})
		return err
	})
}

// searchPops brings the list of stored check points up to date and calls visit for each.
func (b *Broker) searchPops(s *services, visit func(ck *pop.CheckPoint)) error {
	search := &s.search
	return b.searchTimer(s, func(backlog timer.Backlog, inTime func() bool) (err error) {
		search.pops = slices.DeleteFunc(search.pops, func(p storedPop) bool { return !backlog.Waits(p.at, p.outMillis) })
		search.next, err = backlog.Scan(search.next, math.MaxInt64, func(rec *codec.Record, out int64, waits bool) bool {
			if !inTime() || len(search.pops) >= maxOpenPops {
				return false
			}
			if topic, _ := rec.Property(codec.PropRealTopic); waits && string(topic) == b.pop.ReviveTopic() {
				if ck, ok := b.pop.Unsettled(rec); ok {
					search.pops = append(search.pops, storedPop{ck, rec.QueueOffset, out})
				}
			}
			return true
		})
		for i := range search.pops {
			visit(&search.pops[i].ck)
		}
		if len(search.pops) >= maxOpenPops {
			return errNotCounted
		}
		return err
	})
}

// popped counts along the way of a check point: memory, timer, revive queue. One that moves on meanwhile is met later.
func (c *waitingCount) popped() error {
	b := c.b
	if c.s.timer == nil {
		return nil
	}
	c.n += b.pop.OpenIn(c.from, c.end)
	add := func(ck *pop.CheckPoint) { c.n += b.pop.MessagesIn(ck, c.from, c.end) }
	err := errors.Join(b.searchPops(c.s, add), b.awaitDispatch())
	topic := b.pop.ReviveTopic()
	for id := range int32(b.cfg.broker.ReviveQueueNum) {
		at, ok := b.offsets.Query(codec.ReviveGroup, topic, id)
		if ok {
			at++ // the offset is that of the last record that is done with
		}
		err = errors.Join(err, c.eachRecord(topic, id, at, math.MaxInt64, func(rec *codec.Record) {
			if ck, ok := b.pop.Unsettled(rec); ok {
				add(&ck)
			}
		}))
	}
	return err
}

// searchPopsAhead searches what has come to the timer topic since the last time.
func (b *Broker) searchPopsAhead() {
	if err := b.searchPops(b.svc(), func(*pop.CheckPoint) {}); err != nil {
		b.log.Debug("search for check points not finished", "error", err)
	}
}
