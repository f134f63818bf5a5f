// Package retention finds the delayed, timed, half and popped messages that still need a log file, so that the store keeps
// the file. It derives them from the system topics, which also works on a slave and right after a start.
package retention

import (
	"errors"
	"log/slog"
	"math"
	"slices"
	"time"

	"skylark/broker/internal/delivery"
	"skylark/broker/internal/local"
	"skylark/broker/internal/receive"
	"skylark/broker/internal/tasks"
	"skylark/broker/offset"
	"skylark/broker/pop"
	"skylark/broker/transaction"
	"skylark/codec"
	"skylark/internal/clock"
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
	MinOffset(topic string, queueID int32) store.QueueOffset
	MaxOffset(topic string, queueID int32) store.QueueOffset
	QueueEntries(topic string, queueID int32, from store.QueueOffset, count int) []store.QueueEntry
	ReadRecord(p store.PhyOffset, buf []byte) ([]byte, error)
}

// Service counts waiting messages.
type Service struct {
	o      Options
	search timerSearch
}

// New returns a Service.
func New(o Options) *Service { return &Service{o: o} }

// Start begins the periodic search for check points.
func (svc *Service) Start() { svc.o.Tasks.Every(popSearchInterval, svc.searchPopsAhead) }

const (
	// retentionBudget bounds one search of the timer topic; the next one continues it.
	retentionBudget = 2 * time.Second
	// popSearchInterval is how often the timer topic is searched for check points, so that it is read while it is cached.
	popSearchInterval = 5 * time.Minute
	// dispatchPoll is how often a count looks whether the queues have caught up with the log.
	dispatchPoll = 5 * time.Millisecond
)

var errNotCounted = errors.New("broker: the waiting messages have not been counted yet")

// timerSearch is the progress of the searches in the timer topic.
type timerSearch struct {
	mu      tasks.SlowMutex   // held while a search waits for the dispatch
	engines *delivery.Engines // whose log the other fields describe
	first   codec.QueueOffset // nothing before it waits
	next    codec.QueueOffset // where the search for check points goes on
	pops    []storedPop       // at most MaxOpen
}

// storedPop is a check point in the timer that the POP service does not have in memory.
type storedPop struct {
	ck        pop.CheckPoint
	at        codec.QueueOffset
	outMillis int64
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

// eachRecord visits the intact records of a queue from an offset on, as far as they lie before end.
func (c *waitingCount) eachRecord(topic string, queueID int32, at codec.QueueOffset, end codec.PhyOffset,
	visit func(rec *codec.Record)) (err error) {
	st := c.svc.o.Store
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
		err = errors.Join(err, c.eachRecord(codec.ScheduleTopic, id, codec.QueueOffset(delivered[int(id)+1]), c.end, c.add))
	}
	return err
}

func (c *waitingCount) halves() error {
	if n, known := c.s.Transactions.OpenIn(c.from, c.end); known {
		c.n += n
		return nil
	}
	at, _ := c.svc.o.Offsets.Query(transaction.Group, codec.HalfTopic, 0)
	return c.eachRecord(codec.HalfTopic, 0, at, c.end, c.add)
}

// searchTimer runs f with the timer's backlog. f stops its scan when inTime returns false.
func (svc *Service) searchTimer(s *delivery.Engines, f func(backlog timer.Backlog, inTime func() bool) error) error {
	if s.Timer == nil {
		return nil
	}
	svc.search.mu.Lock()
	defer svc.search.mu.Unlock()
	if t := &svc.search; t.engines != s {
		t.engines, t.first, t.next, t.pops = s, 0, 0, nil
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

// searchPops brings the list of stored check points up to date and calls visit for each.
func (svc *Service) searchPops(s *delivery.Engines, visit func(ck *pop.CheckPoint)) error {
	search := &svc.search
	return svc.searchTimer(s, func(backlog timer.Backlog, inTime func() bool) (err error) {
		search.pops = slices.DeleteFunc(search.pops, func(p storedPop) bool { return !backlog.Waits(p.at, p.outMillis) })
		search.next, err = backlog.Scan(search.next, math.MaxInt64, func(rec *codec.Record, out int64, waits bool) bool {
			if !inTime() || len(search.pops) >= receive.MaxOpen {
				return false
			}
			if topic, _ := rec.Property(codec.PropRealTopic); waits && string(topic) == svc.o.Pop.ReviveTopic() {
				if ck, ok := svc.o.Pop.Unsettled(rec); ok {
					search.pops = append(search.pops, storedPop{ck, rec.QueueOffset, out})
				}
			}
			return true
		})
		for i := range search.pops {
			visit(&search.pops[i].ck)
		}
		if len(search.pops) >= receive.MaxOpen {
			return errNotCounted
		}
		return err
	})
}

// popped counts along the way of a check point: memory, timer, revive queue. One that moves on meanwhile is met later.
func (c *waitingCount) popped() error {
	svc := c.svc
	if c.s.Timer == nil {
		return nil
	}
	c.n += svc.o.Pop.OpenIn(c.from, c.end)
	add := func(ck *pop.CheckPoint) { c.n += svc.o.Pop.MessagesIn(ck, c.from, c.end) }
	err := errors.Join(svc.searchPops(c.s, add), svc.awaitDispatch())
	return errors.Join(err, c.eachReviveRecord(func(rec *codec.Record) {
		if ck, ok := svc.o.Pop.Unsettled(rec); ok {
			add(&ck)
		}
	}))
}

// eachReviveRecord visits the records of the revive queues that are not done with.
func (c *waitingCount) eachReviveRecord(visit func(rec *codec.Record)) (err error) {
	o := &c.svc.o
	for id := range o.Pop.ReviveQueues() {
		at, ok := o.Offsets.Query(codec.ReviveGroup, o.Pop.ReviveTopic(), id)
		if ok {
			at++ // the offset is that of the last record that is done with
		}
		err = errors.Join(err, c.eachRecord(o.Pop.ReviveTopic(), id, at, math.MaxInt64, visit))
	}
	return err
}

// FindInheritedPops tells the POP engine what earlier runs have left invisible. It takes a few seconds at most; the next
// call goes on from there.
func (svc *Service) FindInheritedPops() {
	if svc.o.Pop.SearchInherited() == nil {
		return
	}
	err := svc.searchTimer(svc.o.Delivery.Engines(), func(backlog timer.Backlog, inTime func() bool) (err error) {
		search, late := svc.o.Pop.SearchInherited(), false
		if search == nil {
			return nil
		}
		if err := svc.awaitDispatch(); err != nil {
			return err
		}
		search.Next, err = backlog.Scan(search.Next, search.End, func(rec *codec.Record, _ int64, waits bool) bool {
			if topic, _ := rec.Property(codec.PropRealTopic); waits && string(topic) == svc.o.Pop.ReviveTopic() {
				search.Note(rec)
			}
			late = !inTime()
			return !late
		})
		if err != nil || late {
			return err
		}
		c := waitingCount{svc: svc, all: true}
		if err = errors.Join(svc.awaitDispatch(), c.eachReviveRecord(search.Note)); err == nil {
			search.Finish()
		}
		return err
	})
	if err != nil {
		svc.o.Log.Warn("lag leaves out some messages that were popped before this broker took over", "error", err)
	}
}

// searchPopsAhead searches what has come to the timer topic since the last time.
func (svc *Service) searchPopsAhead() {
	if err := svc.searchPops(svc.o.Delivery.Engines(), func(*pop.CheckPoint) {}); err != nil {
		svc.o.Log.Debug("search for check points not finished", "error", err)
	}
}
