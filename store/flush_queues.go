package store

import (
	"errors"
	"sync"

	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/index"
	"skylark/store/internal/queue"
)

// flushConsumeQueueService flushes the ConsumeQueues (Java FlushConsumeQueueService): every
// FlushIntervalConsumeQueue those with FlushConsumeQueueLeastPages dirty pages, and every
// FlushConsumeQueueThoroughPeriod all of them and the index. After that the checkpoint says so.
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
	dirty      base.Signal
	broken     error // owned by run, then by close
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
	mark, _ := s.checkpoint.Log.Current()
	return s.broken == nil && (int64(s.reput.where()) > mark.Dispatched || s.index.Unsaved())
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
		var err error
		if now := s.o.Clock.Now(); now.Sub(since) >= s.o.Live().FlushConsumeQueueThoroughPeriod {
			since = now
			err = s.thorough(false)
		} else {
			err = s.table.FlushPages(s.o.Live().FlushConsumeQueueLeastPages)
		}
		if err != nil {
			if !base.IsDiskFull(err) { // a checkpoint that found no room can be written later
				s.broken = err
			}
			s.fail(err)
		}
	}
	return true
}

// thorough makes everything dispatched so far durable and says so in the checkpoints.
func (s *flushConsumeQueueService) thorough(urgent bool) error {
	cuts := s.reput.cl.Cuts.Load()
	at, where := s.reput.dispatched.Load(), s.reput.where()
	if err := errors.Join(s.table.FlushAll(at, urgent), s.index.Flush()); err != nil {
		return err
	}
	// The marks first: they must never be older than the checkpoint (see queuefile.Table.usableMarks).
	if err := s.table.SaveMarks(); err != nil {
		return err
	}
	if at > s.checkpoint.LogicsMsgTimestamp.Load() {
		s.checkpoint.LogicsMsgTimestamp.Store(at)
	}
	var err error
	s.table.Lock()
	if s.reput.cl.Cuts.Load() == cuts {
		err = s.checkpoint.Log.SetDispatched(where)
	}
	s.table.Unlock()
	return errors.Join(err, s.checkpoint.Flush())
}

// close stops the service and does a last thorough flush. The dispatch must have ended. A second call does nothing.
func (s *flushConsumeQueueService) close() error {
	var err error
	s.once.Do(func() {
		close(s.stop)
		<-s.done
		if err = s.broken; err == nil {
			err = s.thorough(true)
		}
	})
	return err
}
