package queuekv

import (
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
)

// scheduler runs one compaction at a time, and none after a failed write. Pebble's own polls ten times a second, and
// repeats a failing compaction without a pause.
type scheduler struct {
	fs      *fileSystem
	db      pebble.DBForCompaction
	running atomic.Bool
	// refused tells that the database waits for a call of Schedule.
	refused atomic.Bool

	mu      sync.Mutex // held while the database is called
	stopped atomic.Bool
}

func (s *scheduler) Register(_ int, db pebble.DBForCompaction)         { s.db = db }
func (s *scheduler) UpdateGetAllowedWithoutPermission()                {}
func (s *scheduler) Started()                                          {}
func (s *scheduler) MeasureCPU(pebble.CompactionGoroutineKind)         {}
func (s *scheduler) CumulativeStats(pebble.CompactionGrantHandleStats) {}

func (s *scheduler) Unregister() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopped.Store(true)
}

func (s *scheduler) acquire() bool {
	return !s.stopped.Load() && s.fs.failure() == nil && s.running.CompareAndSwap(false, true)
}

func (s *scheduler) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	if s.refused.Store(true); !s.acquire() {
		return false, nil
	}
	return true, s
}

func (s *scheduler) Done() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.refused.Store(true)
	for s.running.Store(false); s.refused.Swap(false) && s.acquire(); s.running.Store(false) {
		if s.db.Schedule(s) {
			return
		}
	}
}
