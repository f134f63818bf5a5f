package store

import (
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/index"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
)

const (
	// maxRunRecords bounds how many records are dispatched before their consumers are told.
	maxRunRecords = 1024
	// maxAssistRecords and maxAssistRuns bound what an event loop dispatches at the end of a turn, maxAssistBytes how much
	// may be behind.
	maxAssistRecords = 256
	maxAssistRuns    = 4
	maxAssistBytes   = 8 << 20
	// reputRetryInterval is how long a failed write of a ConsumeQueue waits for another try (Java).
	reputRetryInterval = time.Second
)

// errListenerWaits ends an assistant's run before a state record of another master, which the listener applies.
var errListenerWaits = errors.New("store: the listener may wait for this record")

// reputMessageService gives the records of the CommitLog their ConsumeQueue entries and tells who waits for them (Java
// ReputMessageService). It walks runs of records in the mapping up to confirmOffset: with SYNC_FLUSH only what is
// flushed.
//
//	per message  one parse in place, one lookup without lock, 20 bytes copied; nothing allocated, no system call
//	per run      one lock (that of the queues), one call of Listener.Arrived, one wake-up of the index
//
// Java looks every millisecond, so a message waits half of that on average. Here whoever puts dispatches what it has put,
// an event loop at the end of its turn (assist), as long as that takes no waiting: two goroutine switches a message are
// more than all the rest of it. Other puts, and whatever would have to wait, wake the service's goroutine, for one atomic
// load when it is awake; a run is whatever came in meanwhile.
//
// A write that fails, because the disk is full, is repeated every second for ever: puts are refused meanwhile (flag
// "logics queue error"), and no message is left out. Java gives up after 30 tries and loses the entry.
type reputMessageService struct {
	o     *base.Settings
	log   *slog.Logger
	cl    *commitlog.Log
	table queue.Store
	index *index.Service
	flags *base.Flags
	// wrote is called after entries were written.
	wrote   func()
	arrived func([]Arrival) // Listener.Arrived; it runs under mu, so it must not wait for a put
	// copiedLoss hears of each tombstone or damage that the dispatch of a slave meets.
	copiedLoss func(base.Range)

	position   atomic.Int64 // every record before it has its entry
	needs      atomic.Int64 // end of the next record, when what may be shown ended within it
	dispatched atomic.Int64 // store time of the last record dispatched, ms
	inherited  atomic.Int64 // end of the log when the store last began to lead

	// mu is held for one run, by the service or by an assistant. What follows belongs to its holder.
	mu       sync.Mutex
	running  bool
	walker   commitlog.Walker
	record   record.Dispatch
	pending  bool // record is parsed and has no entry yet
	arrivals []Arrival
	added    queue.AddedFunc // noteArrival, bound once
	writeRun func()          // writeEntries, bound once so that a run allocates nothing
	runErr   error           // its result
	limit    int             // records of the run at most
	mayWait  bool            // for the disk, to make files and pages ready

	signal  base.Signal
	started bool
	stop    chan struct{}
	done    chan struct{}
}

func newReputMessageService(o *base.Settings, cl *commitlog.Log, table queue.Store, flags *base.Flags,
	arrived func([]Arrival)) *reputMessageService {
	s := &reputMessageService{o: o, log: o.Log, cl: cl, table: table, flags: flags, wrote: func() {},
		arrived: arrived, walker: cl.WalkFrom(0),
		arrivals: make([]Arrival, 0, maxRunRecords), signal: base.NewSignal(),
		stop: make(chan struct{}), done: make(chan struct{})}
	s.added = s.noteArrival
	s.writeRun = func() { s.runErr = s.writeEntries(cl.ConfirmOffset()) }
	return s
}

// recovered has the dispatch begin at phyOffset; recovery gave everything before its entry. lastTimestamp is the store time
// of the last record before it.
func (s *reputMessageService) recovered(phyOffset PhyOffset, lastTimestamp int64) {
	s.walker.At = phyOffset
	s.position.Store(int64(phyOffset))
	s.dispatched.Store(lastTimestamp)
}

// start begins to dispatch. The log ends at end.
func (s *reputMessageService) start(end PhyOffset) {
	s.mu.Lock()
	s.walker.Written, s.running = end, true
	s.mu.Unlock()
	s.started = true
	go s.run()
}

// wake tells that the log, or what is confirmed of it, grew. It costs one atomic load while the service is awake.
func (s *reputMessageService) wake() {
	if s.signal.Idle() && s.work() {
		s.signal.Raise()
	}
}

// where is the offset before which every record has its entry.
func (s *reputMessageService) where() PhyOffset { return PhyOffset(s.position.Load()) }

// DispatchedWhere is the offset before which every record has its ConsumeQueue entry. It has moved on when
// Listener.Arrived is called.
func (s *MessageStore) DispatchedWhere() PhyOffset { return s.reput.where() }

// behind is dispatchBehindBytes.
func (s *reputMessageService) behind() int64 {
	end := int64(s.cl.ConfirmOffset())
	if end < s.needs.Load() {
		return 0 // in the middle of a record
	}
	return max(0, end-s.position.Load())
}

func (s *reputMessageService) work() bool { return s.behind() > 0 }

func (s *reputMessageService) run() {
	defer close(s.done)
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.running = false
		s.walker.Release()
	}()
	for s.signal.Await(s.work, s.stop) {
		if !s.completeRun() {
			return
		}
	}
}

// completeRun repeats a run until it succeeds, and returns false at the stop. It must not wait for more work in between: a
// cut or a new master can leave none, and the flag keeps any from coming.
func (s *reputMessageService) completeRun() bool {
	for failed := false; ; failed = true {
		s.mu.Lock()
		err := s.dispatchRun()
		s.mu.Unlock()
		if err == nil {
			if failed {
				s.flags.Clear(base.FlagLogicsQueueError)
			}
			return true
		}
		if !s.pause(err) {
			return false
		}
	}
}

// assist dispatches in the caller's goroutine, an event loop or a replication link, without ever waiting: nothing when
// somebody else is at it, and what needs a file, a page or the disk is left to the service. Nothing is left behind: whoever
// has mu looks again after it let go, and sees what those have put who found it taken.
func (s *reputMessageService) assist() {
	for round := 0; s.behind() > 0; round++ {
		if round == maxAssistRuns || s.behind() > maxAssistBytes || s.flags.Has(base.FlagLogicsQueueError) {
			s.wake()
			return
		}
		if !s.mu.TryLock() {
			return
		}
		ok := s.assistRun()
		s.mu.Unlock()
		if !ok {
			s.wake()
			return
		}
	}
}

// assistRun is one run of assist; false: the rest has to wait for something. The caller holds mu.
func (s *reputMessageService) assistRun() bool {
	s.limit, s.mayWait = maxAssistRecords, false
	if !s.running || s.walker.At < s.walker.Written || !s.table.TryExclusive(s.writeRun) {
		return false
	}
	s.announce()
	return s.runErr == nil
}

// dispatchRun dispatches one run and tells its consumers. On an error the record that has no entry stays pending. The
// caller holds mu.
func (s *reputMessageService) dispatchRun() error {
	s.limit, s.mayWait = maxRunRecords, true
	s.table.Exclusive(s.writeRun)
	s.announce()
	return s.runErr
}

// announce tells those who work behind the queues.
func (s *reputMessageService) announce() {
	if len(s.arrivals) > 0 {
		defer vfs.CatchFault(vfs.ArmFault(), nil)
		s.arrived(s.arrivals)
		clear(s.arrivals) // no references into the log
		s.wrote()
	}
	s.index.Wake()
}

// writeEntries writes the entries of a run: at most limit, and of one file, because arrivals point into it.
func (s *reputMessageService) writeEntries(end PhyOffset) (err error) {
	defer vfs.CatchFault(vfs.ArmFault(), &err)
	s.arrivals = s.arrivals[:0]
	s.walker.Stay, s.walker.Hurried = s.pending, !s.mayWait
	from, indexing := s.where(), s.o.Live().MessageIndexEnable
	to, stored := from, s.dispatched.Load()
	defer func() {
		s.dispatched.Store(stored)
		if s.position.Store(int64(to)); indexing {
			s.index.Dispatched(from, to)
		}
	}()
	for range s.limit {
		if !s.pending {
			from := int64(s.walker.At)
			ok, err := s.walker.Next(end, &s.record)
			if IsCorrupt(err) {
				s.log.Error("damaged record not dispatched", "err", err)
				last := int64(s.walker.At) - 1 // the walker may have entered the next file first
				s.noteLoss(max(from, last-last%s.cl.Files.FileSize), last+1)
			} else if err != nil {
				return err
			}
			if !ok {
				s.needs.Store(int64(s.walker.Needs))
				break
			}
			s.record.SetTagsCode(s.o)
			s.pending, s.walker.Stay = true, true
		}
		applied := string(s.record.Topic) == codec.StateTopic &&
			(s.cl.Following() || int64(s.record.PhyOffset) < s.inherited.Load())
		if applied && !s.mayWait {
			return errListenerWaits
		}
		if d := &s.record; d.IsLoss() {
			s.noteLoss(int64(d.PhyOffset), int64(d.PhyOffset)+int64(d.Size))
		}
		if s.record.Consumable() {
			if err := s.table.Add(&s.record, s.mayWait, s.added); err != nil {
				return err
			}
		}
		if indexing {
			s.index.Note(&s.record)
		}
		if s.pending, to = false, s.walker.At; !s.record.Copied {
			stored = s.record.StoreTimestamp
		}
		if applied {
			break // it may define the topic of the next record
		}
	}
	to = s.walker.At
	return nil
}

func (s *reputMessageService) noteLoss(from, to int64) {
	if s.cl.Following() {
		s.copiedLoss(base.Range{From: from, To: to})
	}
}

// noteArrival notes an entry of the current record for Listener.Arrived.
func (s *reputMessageService) noteArrival(cq *queue.Head, offset int64) {
	d := &s.record
	s.arrivals = append(s.arrivals, Arrival{})
	a := &s.arrivals[len(s.arrivals)-1]
	a.Topic, a.QueueID, a.QueueOffset = cq.Topic, cq.QueueID, QueueOffset(offset)
	a.TagsCode, a.StoreTimestamp, a.Properties = d.TagsCode, d.StoreTimestamp, d.Properties
	if cq.Kind == base.BatchKind {
		a.QueueOffset += QueueOffset(record.InnerCount(d.Properties)) - 1
		a.TagsUnknown = d.TagsCode == 0 && d.SysFlag&codec.SysFlagInnerBatch != 0
	}
}

// resume announces the end of a queue again, after a repair has let its readers get further.
func (s *reputMessageService) resume(k base.QueueKey) {
	cq := s.table.Lookup(k.Topic, k.QueueID)
	if s.wrote(); cq == nil || k.Topic == codec.StateTopic {
		return
	}
	s.mu.Lock()
	_, end := cq.Bounds()
	s.arrived([]Arrival{{Topic: k.Topic, QueueID: k.QueueID, QueueOffset: QueueOffset(end - 1), TagsUnknown: true}})
	s.mu.Unlock()
	s.wake() // an assistant may have found mu taken
}

// pause waits after a failed write until the next try; false at the stop.
func (s *reputMessageService) pause(err error) bool {
	if s.flags.Set(base.FlagLogicsQueueError, err) {
		s.log.Error("ConsumeQueue cannot be written; puts are refused until it can", "err", err)
		s.o.WriteError(err)
	}
	return clock.Sleep(s.o.Clock, reputRetryInterval, nil, s.stop)
}

// close ends the dispatch after it has caught up. It returns how many bytes are left when the disk refuses.
func (s *reputMessageService) close() int64 {
	close(s.stop)
	if s.started {
		<-s.done
	}
	return s.behind()
}

// cut takes the dispatch back to p if it was further. The caller holds mu.
func (s *reputMessageService) cut(p PhyOffset) {
	if s.pending { // it points into a mapping that may be gone
		s.walker.At, s.pending = s.where(), false
	}
	s.walker.Seek(s.walker.At)
	s.needs.Store(0)
	if s.walker.At > p || p == 0 {
		s.walker.At = p
		s.position.Store(int64(p))
	}
}
