package commitlog

import (
	"errors"
	"fmt"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"skylark/internal/clock"
	"skylark/store/internal/base"
	"skylark/store/internal/mapped"
)

const (
	// allocateTimeout is how long a put waits for the next file (Java AllocateMappedFileService.waitTimeOut).
	allocateTimeout = 5 * time.Second
	// allocateRetryInterval is how long a failure answers further puts at once: each try on a full disk costs some
	// milliseconds and a journal commit.
	allocateRetryInterval = 100 * time.Millisecond
)

// AllocateMappedFileService makes the next CommitLog file before it is needed (Java AllocateMappedFileService): blocks
// reserved, length durable, mapped, its first pages populated. Java asks for the next and the one after when a file is
// begun, as sparse files cost nothing; ours take their space, so there is one spare file at most, made when a quarter
// of the current one is used.
//
// With a transient store pool the file gets a write buffer. When the pool has none, it is written through its mapping,
// or, with FastFailIfNoBufferInStorePool, not made at all.
//
// With WarmMapedFileEnable the rest of its pages is populated and locked in memory as well (Java warmMappedFile), while
// the file is ready already: its predecessor takes long enough, and the very first file is not waited for.
type AllocateMappedFileService struct {
	// Guard runs the creation of each file, or refuses it. It may be replaced before the start.
	Guard func(create func() error) error
	// CheckDir fails while the directory must get no file. It may be replaced before the start.
	CheckDir func() error

	queue *mapped.FileQueue
	clock clock.Clock
	o     *base.Settings
	pool  *mapped.TransientStorePool // nil without; set before start

	// ready is the spare file, for CanAppend without a lock.
	ready atomic.Pointer[mapped.File]

	mu      sync.Mutex
	wanted  int64 // start of the file to make, -1 = none
	taken   int64 // start of the last file in use, -1 = none: that one and those before are never made again
	changed chan struct{}
	err     error // of the last attempt
	triedAt time.Time
	closed  bool

	lockRefused bool // files cannot be locked in memory; owned by run

	wakeup chan struct{}
	done   chan struct{}
}

func newAllocateMappedFileService(q *mapped.FileQueue, o *base.Settings) *AllocateMappedFileService {
	return &AllocateMappedFileService{queue: q, clock: o.Clock, o: o, wanted: -1, taken: -1, changed: make(chan struct{}),
		wakeup: make(chan struct{}, 1), done: make(chan struct{}), Guard: func(create func() error) error { return create() },
		CheckDir: func() error { return nil }}
}

// start begins to serve; last is the file in use, nil if there is none.
func (s *AllocateMappedFileService) start(last *mapped.File) {
	if last != nil {
		s.taken = last.FileFrom
	}
	go s.run()
}

func (s *AllocateMappedFileService) Ready() *mapped.File { return s.ready.Load() }

// request asks for the file that starts at from; it does nothing when that one is there or being made.
func (s *AllocateMappedFileService) request(from int64) {
	if mf := s.ready.Load(); mf != nil && mf.FileFrom == from {
		return
	}
	s.mu.Lock()
	s.wanted = from
	s.mu.Unlock()
	base.Notify(s.wakeup)
}

// take is the spare file if it starts at from; it belongs to the caller then.
func (s *AllocateMappedFileService) take(from int64) *mapped.File {
	s.mu.Lock()
	defer s.mu.Unlock()
	mf := s.ready.Load()
	if mf == nil || mf.FileFrom != from {
		return nil
	}
	s.ready.Store(nil)
	s.taken = from
	return mf
}

// takeUnusedSpare says whether the file that starts at from is needed, and takes a spare file that starts elsewhere away.
func (s *AllocateMappedFileService) takeUnusedSpare(from int64) (spare *mapped.File, needed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	spare = s.ready.Load()
	if from <= s.taken || spare != nil && spare.FileFrom == from {
		return nil, false
	}
	s.ready.Store(nil)
	return spare, true
}

// wait returns nil when the file that starts at from is ready or was taken by somebody else. Otherwise it is the error
// of making it, ErrClosed, or a timeout.
func (s *AllocateMappedFileService) wait(from int64) error {
	timeout := make(chan struct{})
	defer s.clock.AfterFunc(allocateTimeout, func() { close(timeout) }).Stop()
	for first := true; ; first = false {
		s.mu.Lock()
		changed, err, closed, taken := s.changed, s.err, s.closed, s.taken
		recent := s.clock.Now().Sub(s.triedAt) < allocateRetryInterval
		s.mu.Unlock()
		mf := s.ready.Load()
		switch {
		case from <= taken || mf != nil && mf.FileFrom == from:
			return nil
		case closed:
			return base.ErrClosed
		case err != nil && (recent || !first):
			return err
		}
		s.request(from)
		select {
		case <-changed:
		case <-timeout:
			return fmt.Errorf("store: file %s was not made within %v", mapped.OffsetFileName(from), allocateTimeout)
		}
	}
}

func (s *AllocateMappedFileService) run() {
	defer close(s.done)
	for range s.wakeup {
		s.mu.Lock()
		from, closed := s.wanted, s.closed
		s.wanted = -1
		s.mu.Unlock()
		if closed {
			break
		}
		if from >= 0 {
			s.make(from)
		}
	}
	if mf := s.ready.Swap(nil); mf != nil {
		s.discard(mf)
	}
	s.announce(base.ErrClosed)
}

// make makes one file and says so.
func (s *AllocateMappedFileService) make(from int64) {
	spare, needed := s.takeUnusedSpare(from)
	if !needed {
		s.announce(nil)
		return
	}
	if spare != nil {
		s.discard(spare)
	}
	var mf *mapped.File
	err := s.Guard(func() (err error) {
		mf, err = s.create(from)
		return err
	})
	warm := err == nil && s.o.Live().WarmMapedFileEnable && mf.Acquire()
	if err == nil {
		s.ready.Store(mf)
	}
	s.announce(err)
	if warm {
		s.warm(mf)
		mf.Release()
	}
}

func (s *AllocateMappedFileService) create(from int64) (*mapped.File, error) {
	if err := s.CheckDir(); err != nil {
		return nil, err
	}
	q := s.queue
	var buffer *mapped.WriteBuffer
	if s.pool != nil {
		if buffer = s.pool.Borrow(); buffer == nil && s.o.Live().FastFailIfNoBufferInStorePool {
			return nil, ErrNoBuffer
		}
	}
	mf, err := q.CreateFile(path.Join(q.Dir, mapped.OffsetFileName(from)), from)
	if err != nil {
		if buffer != nil {
			s.pool.GiveBack(buffer)
		}
		return nil, err
	}
	if err := errors.Join(q.FS.SyncDir(q.Dir), s.CheckDir()); err != nil {
		s.discard(mf)
		return nil, fmt.Errorf("store: sync directory %s: %w", q.Dir, err)
	}
	if buffer != nil {
		if err := mf.UseBuffer(buffer, s.pool); err != nil {
			s.pool.GiveBack(buffer)
			s.discard(mf)
			return nil, err
		}
	}
	mf.StartZeros(s.o)
	mapped.PrepareAhead(mf, min(mf.Size, mapped.PopulateChunk), 0, s.o)
	return mf, nil
}

// ErrNoBuffer answers a put when a file is not made because the transient store pool is empty.
var ErrNoBuffer = errors.New("store: no free buffer in the transient store pool and fastFailIfNoBufferInStorePool is set")

// Deficient tells that the last file was not made for want of a buffer, and there still is none.
func (s *AllocateMappedFileService) Deficient() bool {
	if s.pool == nil || !s.o.Live().FastFailIfNoBufferInStorePool || s.pool.Available() > 0 {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return errors.Is(s.err, ErrNoBuffer)
}

// discard deletes a spare file that nobody needs: Java deletes its pre-allocated file at the stop too.
func (s *AllocateMappedFileService) discard(mf *mapped.File) {
	if err := mf.Destroy(); err != nil {
		s.queue.Log.Warn("spare file not deleted", "err", err)
	}
}

// announce wakes everybody who waits.
func (s *AllocateMappedFileService) announce(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.err, s.triedAt = err, s.clock.Now()
	close(s.changed)
	s.changed = make(chan struct{})
}

// close stops the service and deletes the spare file.
func (s *AllocateMappedFileService) close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	base.Notify(s.wakeup)
	<-s.done
}
