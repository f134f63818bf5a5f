package store

import (
	"errors"
	"sync"
	"sync/atomic"

	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/index"
	"skylark/store/internal/queue"
	"skylark/store/internal/recovery"
)

// flushConsumeQueueService flushes the ConsumeQueues (Java FlushConsumeQueueService): every
// FlushIntervalConsumeQueue those with FlushConsumeQueueLeastPages dirty pages, and every
// FlushConsumeQueueThoroughPeriod all of them and the index. After that the checkpoint says so. Many queues can bring
// that forward (queue.Backlog).
//
// While nothing is written it sleeps: an idle broker must not wake up every second for this. After a flush that failed for
// another reason than a full disk nothing is declared durable any more (the kernel forgets which pages it could not
// write), so the next start is an abnormal one and builds the queues anew from the last checkpoint on.
type flushConsumeQueueService struct {
	o          *base.Settings
	table      queue.Store
	index      *index.Service
	checkpoint *checkpoint.Store
	reput      *reputMessageService
	fail       func(error)
	repairs    *recovery.Repairer
	dirty      base.Signal
	mu         sync.Mutex // held for a flush
	broken     atomic.Pointer[error]
	stop       chan struct{}
	done       chan struct{}
	once       sync.Once
}

func newFlushConsumeQueueService(o *base.Settings, t queue.Store, x *index.Service, c *checkpoint.Store,
	reput *reputMessageService, fail func(error)) *flushConsumeQueueService {
	return &flushConsumeQueueService{o: o, table: t, index: x, checkpoint: c, reput: reput, fail: fail,
		dirty: base.NewSignal(), stop: make(chan struct{}), done: make(chan struct{})}
}

func (s *flushConsumeQueueService) start() { go s.run() }

// wrote tells that entries were written; cheap while the service is awake.
func (s *flushConsumeQueueService) wrote() { s.dirty.Raise() }

// work tells that the checkpoint is behind what was dispatched.
func (s *flushConsumeQueueService) work() bool {
	return s.broken.Load() == nil && (s.behind(s.reput.where()) > 0 || s.index.Unsaved() || s.table.Backlog().Changed)
}

// behind is how far the checkpoint is behind an offset.
func (s *flushConsumeQueueService) behind(p PhyOffset) int64 {
	mark, _ := s.checkpoint.Log.Current()
	return int64(p) - mark.Dispatched
}

// cover saves the entries of the log before end, which is about to be deleted and cannot tell their queue offsets
// again.
func (s *flushConsumeQueueService) cover(end int64) {
	if s.behind(PhyOffset(end)) > 0 {
		s.flush(s.thorough)
	}
}

// mayPass tells a failure after which the same write can be tried again.
func mayPass(err error) bool { return base.IsDiskFull(err) || base.IsKernelLimit(err) }

// flush runs one flush and reports its failure.
func (s *flushConsumeQueueService) flush(run func() error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.broken.Load() != nil {
		return
	}
	if err := run(); err != nil {
		if !mayPass(err) {
			s.broken.Store(&err)
		}
		s.fail(err)
	}
}

func (s *flushConsumeQueueService) run() {
	defer close(s.done)
	for s.dirty.Await(s.work, s.stop) {
		if !s.whileDirty() {
			return
		}
	}
}

// whileDirty flushes by the intervals until everything is durable; false at the stop.
func (s *flushConsumeQueueService) whileDirty() bool {
	live := s.o.Live()
	ticker := s.o.Clock.NewTicker(live.FlushIntervalConsumeQueue)
	defer ticker.Stop()
	since := s.o.Clock.Now()
	for s.work() {
		select {
		case <-s.stop:
			return false
		case <-live.Outdated():
			return true
		case <-ticker.C():
		}
		early := s.behind(s.reput.where()) >= s.table.Backlog().MaxLogBytes
		if now := s.o.Clock.Now(); early || now.Sub(since) >= live.FlushConsumeQueueThoroughPeriod {
			since = now
			s.flush(func() error { return s.thoroughUnless(s.stop) })
		} else {
			s.flush(func() error { return s.table.FlushPages(live.FlushConsumeQueueLeastPages) })
		}
	}
	return true
}

// thorough makes everything dispatched so far durable and says so in the checkpoints.
func (s *flushConsumeQueueService) thorough() error { return s.thoroughUnless(nil) }

// thoroughUnless leaves the syncs out once stop is closed: the last flush is about to write the same files again.
func (s *flushConsumeQueueService) thoroughUnless(stop <-chan struct{}) error {
	cuts := s.reput.cl.Cuts()
	at, where := s.reput.dispatched.Load(), s.reput.where()
	lost := s.repairs.PassedRanges()
	if err := errors.Join(s.table.FlushAll(at), s.index.Flush()); err != nil {
		return err
	}
	select {
	case <-stop:
		return nil
	default:
	}
	// The marks first: they must never be older than the checkpoint (see queuetable.Table.usableMarks).
	if err := s.table.SaveMarks(); err != nil {
		return err
	}
	if err := s.repairs.SaveQueueEnds(lost); err != nil {
		return err
	}
	s.checkpoint.FlushedQueues(at)
	var err error
	s.table.Exclusive(func() {
		if s.reput.cl.Cuts() == cuts {
			err = s.checkpoint.Log.SetDispatched(where)
		}
	})
	return errors.Join(err, s.checkpoint.Flush())
}

// close stops the service and does a last thorough flush. The dispatch must have ended. A second call does nothing.
func (s *flushConsumeQueueService) close() error {
	var err error
	s.once.Do(func() {
		close(s.stop)
		<-s.done
		if broken := s.broken.Load(); broken != nil {
			err = *broken
		} else {
			err = s.thorough()
		}
	})
	return err
}
