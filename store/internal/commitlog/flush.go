package commitlog

import (
	"time"

	"skylark/codec"
	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/mapped"
)

// FlushRealTimeService is ASYNC_FLUSH (Java FlushRealTimeService): while there is unflushed data it looks every
// FlushIntervalCommitLog and flushes FlushCommitLogLeastPages pages or more, and everything after
// FlushCommitLogThoroughInterval. Without unflushed data it sleeps. After a failed flush it never tries again: the kernel
// marks pages it could not write as clean, so a second msync would answer success for lost bytes.
type FlushRealTimeService struct {
	files      *mapped.FileQueue
	o          *base.Settings
	checkpoint *checkpoint.Store
	fail       func(error)
	Dirty      base.Signal
	failed     bool // owned by run
	stop       chan struct{}
	done       chan struct{}
}

func newFlushRealTimeService(q *mapped.FileQueue, o *base.Settings, c *checkpoint.Store, fail func(error),
) *FlushRealTimeService {
	return &FlushRealTimeService{files: q, o: o, checkpoint: c, fail: fail, Dirty: base.NewSignal(),
		stop: make(chan struct{}), done: make(chan struct{})}
}

func (s *FlushRealTimeService) start() { go s.run() }

func (s *FlushRealTimeService) Appended() { s.Dirty.Raise() }

// Durable is always true: ASYNC_FLUSH promises nothing.
func (s *FlushRealTimeService) Durable(codec.PhyOffset, time.Duration, FlushWaiter) bool { return true }

func (s *FlushRealTimeService) work() bool {
	return !s.failed && s.files.FlushedWhere() < s.files.MaxOffset()
}

func (s *FlushRealTimeService) run() {
	defer close(s.done)
	for s.Dirty.Await(s.work, s.stop) {
		s.whileDirty()
	}
}

// whileDirty flushes by the intervals until nothing is unflushed; at the stop it flushes everything at once.
func (s *FlushRealTimeService) whileDirty() {
	live := s.o.Live()
	ticker := s.o.Clock.NewTicker(live.FlushIntervalCommitLog)
	defer ticker.Stop()
	since := s.o.Clock.Now()
	for s.work() {
		leastPages := s.o.Live().FlushCommitLogLeastPages
		select {
		case <-ticker.C():
		case <-live.Outdated():
			return
		case <-s.stop:
			leastPages = 0
		}
		if now := s.o.Clock.Now(); now.Sub(since) >= s.o.Live().FlushCommitLogThoroughInterval {
			leastPages, since = 0, now
		}
		if err := flushLog(s.files, leastPages, s.checkpoint); err != nil {
			s.failed = true
			s.fail(err)
		}
	}
}

func (s *FlushRealTimeService) close() {
	close(s.stop)
	<-s.done
}

// flushLog flushes and notes in the checkpoint up to which store time everything is durable.
func flushLog(q *mapped.FileQueue, leastPages int, c *checkpoint.Store) error {
	if err := q.Flush(leastPages); err != nil {
		return err
	}
	if leastPages == 0 {
		c.FlushedLog(q.FlushedTime())
	}
	return nil
}
