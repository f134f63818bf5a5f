// Package retention finds the delayed, timed, half and popped messages that still need a log file, so that the store keeps
// the file. It derives them from the system topics, which also works on a slave and right after a start.
package retention

import (
	"errors"
	"log/slog"
	"time"

	"skylark/broker/internal/delivery"
	"skylark/broker/internal/local"
	"skylark/broker/internal/tasks"
	"skylark/broker/internal/waiting"
	"skylark/broker/offset"
	"skylark/broker/pop"
	"skylark/broker/transaction"
	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/slowlock"
	"skylark/store"
	"skylark/store/timer"
)

// Options lists everything that the package uses.
type Options struct {
	Clock    clock.Clock
	Log      *slog.Logger
	Self     *local.State
	Tasks    *tasks.Group
	Store    Store
	Offsets  *offset.Manager
	Pop      *pop.Service
	Delivery interface{ Engines() *delivery.Engines }

	// Pins count the messages that need the log before an offset and wait in no engine.
	Pins []func(end codec.PhyOffset) (int, error)

	// UnlessStarting runs f and returns true, unless the engines are being started.
	UnlessStarting func(f func()) bool
}

// Store reads the queues in which messages wait.
type Store interface {
	MinPhyOffset() store.PhyOffset
	MaxPhyOffset() store.PhyOffset
	DispatchBehindBytes() int64
	DeletedBefore(topic string) store.PhyOffset
	Queues(topic string) []int32
	waiting.Store
}

// Service counts waiting messages.
type Service struct {
	o      Options
	search timerSearch
}

// New returns a Service.
func New(o Options) *Service { return &Service{o: o} }

const (
	// retentionBudget bounds one search of the timer topic; the next one continues it.
	retentionBudget = 2 * time.Second
	// dispatchPoll is how often a count looks whether the queues have caught up with the log.
	dispatchPoll = 5 * time.Millisecond
)

var errNotCounted = errors.New("broker: the waiting messages have not been counted yet")

// timerSearch is the progress of the searches in the timer topic.
type timerSearch struct {
	mu      slowlock.Mutex    // held while a search waits for the dispatch
	engines *delivery.Engines // whose log the other fields describe
	first   codec.QueueOffset // nothing before it waits
}

// waitingCount counts the messages that need the range [from, end) of the log.
type waitingCount struct {
	svc       *Service
	s         *delivery.Engines
	from, end codec.PhyOffset
	all       bool // else one is enough
	n         int
	// popRecords tells that check points or acks wait in the range. They hold it, but are no messages of their own.
	popRecords bool
}

// WaitingBefore counts the messages that need the log before end; see store.MessageStore.SetRetention.
func (svc *Service) WaitingBefore(end codec.PhyOffset, all bool) (int, error) {
	c := waitingCount{svc: svc, s: svc.o.Delivery.Engines(), from: svc.o.Store.MinPhyOffset(), end: end, all: all}
	err := svc.awaitDispatch()
	for _, count := range []func() error{c.delayed, c.halves, c.timed, c.popped, c.pinned} {
		if c.more() {
			err = errors.Join(err, count())
		}
	}
	if c.n == 0 && c.popRecords {
		return 0, errors.New("broker: check points or acks of POP wait in it")
	}
	return c.n, err
}

// Needs reports whether any message may need the log before end.
func (svc *Service) Needs(end codec.PhyOffset) bool {
	n, err := svc.WaitingBefore(end, false)
	return n > 0 || err != nil
}

func (c *waitingCount) more() bool { return c.all || c.n == 0 && !c.popRecords }

// unlessStarting runs f unless the services are being started, which rewrites their state.
func (svc *Service) unlessStarting(f func()) error {
	if !svc.o.Self.Ready.Load() || !svc.o.UnlessStarting(f) {
		return errNotCounted
	}
	return nil
}

// awaitDispatch waits until the queues have what is in the log now.
func (svc *Service) awaitDispatch() error {
	t := svc.o.Clock.NewTicker(dispatchPoll)
	defer t.Stop()
	end := svc.o.Store.MaxPhyOffset()
	for range retentionBudget / dispatchPoll {
		if svc.o.Store.MaxPhyOffset()-codec.PhyOffset(svc.o.Store.DispatchBehindBytes()) >= end {
			return nil
		}
		if !tasks.Tick(t, svc.o.Tasks.Stopping()) {
			return errNotCounted
		}
	}
	return errNotCounted
}

// countFrom counts the records of a queue from an offset on.
func (c *waitingCount) countFrom(queue string, id int32, at codec.QueueOffset) error {
	it := waiting.Iterator{Store: c.svc.o.Store}
	return it.Each(queue, id, at, func(rec *codec.Record, _ string, e store.QueueEntry) error {
		if e.PhyOffset >= c.end || !c.more() {
			return waiting.ErrEnough
		}
		c.add(rec)
		return nil
	})
}

func (c *waitingCount) pinned() error {
	for _, pin := range c.svc.o.Pins {
		n, err := pin(c.end)
		if c.n += n; err != nil {
			return err
		}
	}
	return nil
}

// add counts a waiting record, unless its topic was deleted.
func (c *waitingCount) add(rec *codec.Record) {
	if topic, _ := rec.Property(codec.PropRealTopic); rec.PhyOffset >= c.svc.o.Store.DeletedBefore(string(topic)) {
		c.n++
	}
}

func (c *waitingCount) delayed() (err error) {
	var delivered map[int]int64
	if err := c.svc.unlessStarting(func() { delivered = c.s.Schedule.Offsets() }); err != nil {
		return err
	}
	for _, id := range c.svc.o.Store.Queues(codec.ScheduleTopic) {
		err = errors.Join(err, c.countFrom(codec.ScheduleTopic, id, codec.QueueOffset(delivered[int(id)+1])))
	}
	return err
}

func (c *waitingCount) halves() error {
	if n, known := c.s.Transactions.OpenIn(c.from, c.end); known {
		c.n += n
		return nil
	}
	at, _ := c.svc.o.Offsets.Query(transaction.Group, codec.HalfTopic, 0)
	return c.countFrom(codec.HalfTopic, 0, at)
}

// searchTimer runs f with the timer's backlog. f stops its scan when inTime returns false.
func (svc *Service) searchTimer(s *delivery.Engines, f func(backlog timer.Backlog, inTime func() bool) error) error {
	if s.Timer == nil {
		return nil
	}
	svc.search.mu.Lock()
	defer svc.search.mu.Unlock()
	if t := &svc.search; t.engines != s {
		t.engines, t.first = s, 0
	}
	var backlog timer.Backlog
	if err := svc.unlessStarting(func() { backlog = s.Timer.Backlog() }); err != nil {
		return err
	}
	deadline, late := svc.o.Clock.Now().Add(retentionBudget), false
	err := f(backlog, func() bool {
		late = svc.o.Clock.Now().After(deadline)
		return !late
	})
	if late {
		return errNotCounted
	}
	return err
}

func (c *waitingCount) timed() error {
	if c.s.Timer != nil {
		c.s.Timer.Evacuate(c.end)
	}
	search := &c.svc.search
	return c.svc.searchTimer(c.s, func(backlog timer.Backlog, inTime func() bool) error {
		before := c.n
		_, err := backlog.Scan(search.first, c.end, func(rec *codec.Record, _ int64, waits bool) bool {
			if topic, _ := rec.Property(codec.PropRealTopic); waits && string(topic) == c.svc.o.Pop.ReviveTopic() {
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

func (c *waitingCount) popped() error {
	if c.s.Timer == nil {
		return nil
	}
	pops := c.svc.o.Pop
	err := pops.CatchUp()
	if c.n += pops.OpenIn(c.from, c.end); c.more() {
		if err := pops.SaveTable(c.end); err != nil { // a full disk needs the deletion more
			c.svc.o.Log.Warn("a start may have to read the whole log", "error", err)
		}
	}
	return err
}
