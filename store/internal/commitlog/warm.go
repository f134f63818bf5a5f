package commitlog

import (
	"errors"
	"time"

	"skylark/internal/vfs"
	"skylark/store/internal/mapped"
)

// unlockDelay is how long a file stays locked in memory after the writer left it (Java: 6 s), for its readers' sake.
const unlockDelay = 6 * time.Second

// warm populates a new file to its end and locks it in memory (Java warmMappedFile and mlock, warmMapedFileEnable). What
// it brings in may be written back and write-protected by the kernel before the writer comes, seconds or hours later, so
// mapped.File.populated does not move: the PopulateAheadService goes over the pages again, which is cheap by now.
//
// With SYNC_FLUSH the zeros go to the disk, FlushLeastPagesWhenWarmMapedFile pages at a time, as in Java: see prewrite.
func (s *AllocateMappedFileService) warm(mf *mapped.File) {
	began := s.clock.Now()
	for pos := mf.Populated(); pos < mf.Size; {
		if s.stopping() {
			return
		}
		switch {
		case s.o.SyncFlush:
			pos = min(pos+int64(s.o.Live().FlushLeastPagesWhenWarmMapedFile)*vfs.PageSize, mf.Size)
			mapped.Prewrite(mf, pos, s.queue.Log)
		case mf.Buffered:
			pos = min(pos+mapped.PopulateChunk, mf.Size)
			mapped.PopulateAhead(mf, pos, 0, s.queue.Log)
		default:
			n := min(mapped.PopulateChunk, mf.Size-pos)
			if err := mf.Populate(pos, n); err != nil {
				s.queue.Log.Warn("commit log file not warmed", "file", mf.Path, "err", err)
				return
			}
			pos += n
		}
	}
	s.lock(mf)
	s.queue.Log.Info("commit log file warmed", "file", mf.Path, "sizeBytes", mf.Size, "elapsed", s.clock.Now().Sub(began))
}

// lock pins the pages of a file; write buffers are pinned already. A refusal is said once: each file would meet it again.
func (s *AllocateMappedFileService) lock(mf *mapped.File) {
	if mf.Buffered || s.lockRefused {
		return
	}
	err := mf.Pin()
	if err == nil {
		return
	}
	s.lockRefused = true
	advice := ""
	if errors.Is(err, vfs.ErrMemoryLock) {
		advice = "; raise RLIMIT_MEMLOCK (ulimit -l) to lock them"
	}
	s.queue.Log.Warn("commit log files are warmed but not locked in memory"+advice, "file", mf.Path, "sizeBytes", mf.Size,
		"err", err)
}

func (s *AllocateMappedFileService) stopping() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.closed
}
