package commitlog

import (
	"sync"
	"sync/atomic"
	"time"

	"skylark/codec"
	"skylark/internal/clock"
	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/mapped"
)

// GroupCommitService is SYNC_FLUSH (Java GroupCommitService and FlushDiskWatcher): one flush makes durable whatever was
// written before it began, and answers everybody who waited for that. While a flush runs the next group gathers, so the
// group grows with the latency of the disk and nobody waits for a timer, unless flushPacer finds the disk throttled.
//
//	per message  one lock to queue it, no allocation beyond the caller's closure, no goroutine, no timer
//	per group    one msync (it ends in the file system's fdatasync), one callback each
//
// A single timer stands in for Java's watcher thread: armed for the earliest deadline, it fires while a flush hangs and
// answers FLUSH_DISK_TIMEOUT to whoever is due. After a failed flush nothing is flushed any more (see
// FlushRealTimeService) and everybody gets SERVICE_NOT_AVAILABLE.
type GroupCommitService struct {
	files      *mapped.FileQueue
	o          *base.Settings
	checkpoint *checkpoint.Store
	fail       func(error)
	flushed    func() // after each flush; set before start
	Dirty      base.Signal
	broken     atomic.Bool
	// held means that whoever appends is about to flush.
	held       atomic.Bool
	committing sync.Mutex // held for a group, and to set closed; before mu
	// announced is FlushedWhere at the last call of flushed. Others flush the log too, and tell no reader.
	announced atomic.Int64
	pacer     flushPacer // guarded by committing
	// notBefore is nil unless the next flush is paced.
	notBefore atomic.Pointer[time.Time]

	mu       sync.Mutex
	waiting  []flushRequest
	inFlight []flushRequest
	closed   bool
	timer    clock.Timer // nil when not armed
	timerAt  int64       // ms

	stop chan struct{}
	done chan struct{}
}

// FlushResult is how the wait for a flush ended.
type FlushResult uint8

// The results. After a timeout the record is stored all the same.
const (
	FlushDone FlushResult = iota
	FlushTimedOut
	FlushFailed
)

// FlushWaiter is told once how its wait ended. It must not block.
type FlushWaiter interface{ FlushEnded(FlushResult) }

// flushRequest is one put that waits; done is nil once it was answered.
type flushRequest struct {
	end      int64
	deadline int64 // ms
	done     FlushWaiter
}

func newGroupCommitService(q *mapped.FileQueue, o *base.Settings, c *checkpoint.Store,
	fail func(error)) *GroupCommitService {
	return &GroupCommitService{files: q, o: o, checkpoint: c, fail: fail, flushed: func() {},
		Dirty: base.NewSignal(), stop: make(chan struct{}), done: make(chan struct{})}
}

func (s *GroupCommitService) start() {
	s.announced.Store(s.files.FlushedWhere())
	go s.run()
}

// Appended starts a flush also for puts that do not wait, as Java does.
func (s *GroupCommitService) Appended() {
	if !s.held.Load() {
		s.Dirty.Raise()
	}
}

// FlushAfter is MessageStore.FlushAfter.
func (s *GroupCommitService) FlushAfter(appendAll, stalled func()) {
	s.held.Store(true)
	appendAll()
	if s.held.Store(false); s.work() {
		s.enqueue(0, 0, stallReport{s.o, stalled})
		s.commit()
	}
}

// stallReport speaks for a caller of FlushAfter, who hangs with the disk.
type stallReport struct {
	o       *base.Settings
	stalled func()
}

func (r stallReport) FlushEnded(result FlushResult) {
	if result == FlushTimedOut {
		r.o.Log.Error("the disk has not flushed the log within syncFlushTimeout; this replica confirms nothing until it has")
		r.stalled()
	}
}

// Durable queues done unless everything before end is flushed. When the queue is full, or the service stopped, done is
// called before durable returns.
func (s *GroupCommitService) Durable(end codec.PhyOffset, timeout time.Duration, done FlushWaiter) bool {
	if s.files.FlushedWhere() >= int64(end) {
		return true
	}
	s.enqueue(end, timeout, done)
	s.Dirty.Raise()
	return false
}

func (s *GroupCommitService) enqueue(end codec.PhyOffset, timeout time.Duration, done FlushWaiter) {
	if timeout <= 0 {
		timeout = s.o.Live().SyncFlushTimeout
	}
	deadline := clock.Steady(s.o.Clock) + timeout.Milliseconds()
	s.mu.Lock()
	refused := FlushDone
	switch {
	case s.closed:
		refused = FlushFailed
	case len(s.waiting)+len(s.inFlight) >= s.o.GroupCommitQueue:
		refused = FlushTimedOut
	default:
		s.waiting = append(s.waiting, flushRequest{int64(end), deadline, done})
		s.arm(deadline)
	}
	s.mu.Unlock()
	if refused != FlushDone {
		done.FlushEnded(refused)
	}
}

// arm makes the timer fire at deadline or earlier. The caller holds mu.
func (s *GroupCommitService) arm(deadline int64) {
	if s.timer != nil {
		if s.timerAt <= deadline {
			return
		}
		s.timer.Stop()
	}
	s.timerAt = deadline
	wait := time.Duration(max(deadline-clock.Steady(s.o.Clock), 0)) * time.Millisecond
	s.timer = s.o.Clock.AfterFunc(wait, s.expire)
}

// expire fails the waiters that have timed out. It runs in the timer's goroutine, because ours may hang in the flush.
func (s *GroupCommitService) expire() {
	now := clock.Steady(s.o.Clock)
	var due []FlushWaiter
	s.mu.Lock()
	s.timer = nil
	next := int64(0)
	for _, list := range [][]flushRequest{s.inFlight, s.waiting} {
		for i := range list {
			r := &list[i]
			switch {
			case r.done == nil:
			case r.deadline <= now:
				due = append(due, r.done)
				r.done = nil
			case next == 0 || r.deadline < next:
				next = r.deadline
			}
		}
	}
	if next != 0 {
		s.arm(next)
	}
	s.mu.Unlock()
	for _, done := range due {
		done.FlushEnded(FlushTimedOut)
	}
}

// work tells that somebody waits, or that something is not flushed or not committed: a file without a write buffer may have
// bytes of which only the first is true, for a flush takes what was put after the commit, too.
func (s *GroupCommitService) work() bool {
	s.mu.Lock()
	queued := len(s.waiting) > 0
	s.mu.Unlock()
	flushed := s.files.FlushedWhere()
	return queued || flushed != s.announced.Load() ||
		!s.broken.Load() && min(flushed, s.files.MaxOffset()) < s.files.WroteEnd()
}

func (s *GroupCommitService) run() {
	defer close(s.done)
	for s.Dirty.Await(s.work, s.stop) {
		s.AwaitTurn()
		s.commit()
	}
}

// commit is one group: take what waits, flush, answer.
func (s *GroupCommitService) commit() {
	s.committing.Lock()
	defer s.committing.Unlock()
	if s.closed {
		return
	}
	s.mu.Lock()
	s.waiting, s.inFlight = s.inFlight[:0], s.waiting
	s.mu.Unlock()
	if !s.broken.Load() {
		if err := s.flush(); err != nil {
			s.broken.Store(true)
			s.fail(err)
		}
	}
	where := s.files.FlushedWhere()
	for i := range s.inFlight {
		s.answer(i, where)
	}
	s.announced.Store(where)
	s.flushed() // behind the answers: a wake-up takes as long as several of them
	s.mu.Lock()
	clear(s.inFlight)
	s.inFlight = s.inFlight[:0]
	s.mu.Unlock()
}

// flush makes what was written durable; from write buffers it goes to the files first.
func (s *GroupCommitService) flush() error {
	if err := s.files.Commit(); err != nil {
		return err
	}
	from, start := s.files.FlushedWhere(), s.o.Clock.Now()
	err := flushLog(s.files, 0, s.checkpoint)
	if bytes := s.files.FlushedWhere() - from; bytes > 0 {
		if next := s.pacer.flushed(start, s.o.Clock.Now(), bytes); !next.IsZero() {
			s.notBefore.Store(new(next))
		}
	}
	return err
}

// AwaitTurn is MessageStore.AwaitFlushTurn.
func (s *GroupCommitService) AwaitTurn() {
	if next := s.notBefore.Swap(nil); next != nil {
		if wait := min(next.Sub(s.o.Clock.Now()), paceGap); wait > 0 {
			over := make(chan struct{})
			s.o.Clock.AfterFunc(wait, func() { close(over) })
			select {
			case <-over:
			case <-s.stop:
			}
		}
	}
}

// answer tells one waiter of the group how it went.
func (s *GroupCommitService) answer(i int, where int64) {
	s.mu.Lock()
	r := &s.inFlight[i]
	done := r.done
	r.done = nil
	ok := r.end <= where
	s.mu.Unlock()
	switch {
	case done == nil:
	case ok:
		done.FlushEnded(FlushDone)
	default:
		// Only a failed flush leaves something behind: the records were written before they were queued.
		done.FlushEnded(FlushFailed)
	}
}

func (s *GroupCommitService) close() {
	close(s.stop)
	<-s.done
	s.committing.Lock()
	defer s.committing.Unlock()
	s.mu.Lock()
	s.closed = true
	late := s.waiting
	s.waiting = nil
	if s.timer != nil {
		s.timer.Stop()
		s.timer = nil
	}
	s.mu.Unlock()
	for _, r := range late {
		if r.done != nil {
			r.done.FlushEnded(FlushFailed)
		}
	}
}
