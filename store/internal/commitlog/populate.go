package commitlog

import (
	"math"
	"slices"
	"sync/atomic"
	"time"

	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/mapped"
)

const (
	// firstPopulateWindow is how far ahead of the writer pages are faulted in at first. Every time the writer asks for
	// more it doubles, up to Options.PopulateAheadBytes: an idle broker holds 1 MiB of unused pages, a busy one 16.
	firstPopulateWindow = mapped.PopulateChunk
	// spareFileShare is the part of a file that has to be used before the next one is made.
	spareFileShare = 4
	// With SYNC_FLUSH the window lasts for syncLead, so that few large folios are left when a burst gives way to single sends.
	syncLead, minSyncWindow = 50 * time.Millisecond, 2 << 20
	// Flushes wait for blocks that are written ahead, so a step is what the log takes in prewriteInterval.
	prewriteInterval, minPrewriteStep = 10 * time.Millisecond, 64 << 10
	// A log gets huge pieces of zeros after hugePieceAfter bytes at hugePieceFactor times the rate for small ones.
	hugePieceAfter, hugePieceFactor = 32 << 20, 3
)

// PopulateAheadService keeps pages ahead of the write position in memory and writable, so that the writer, who may be an
// event loop, meets no page fault. It also asks for the next file in time. The writer compares its position with one
// number, wakeAt, and sends one wake-up when it passes it: once per step, not once per message.
//
// Per message: one atomic load. Per 2 MiB at full speed: one wake-up, one write of zeros and one madvise call (see
// mapped.PopulateAhead). While the log of a slave is written with system calls (see copyPace), only the
// next file is asked for.
type PopulateAheadService struct {
	alloc     *AllocateMappedFileService
	following *atomic.Bool                 // the log begins where the master's does
	bulk      *atomic.Bool                 // nobody stores into the mapping
	active    *atomic.Pointer[mapped.File] // the file being written
	o         *base.Settings
	limit     int64   // largest window, bytes
	window    int64   // owned by run, as is what follows
	piece     int64   // of zeros, see mapped.PopulateAhead
	huge      streak  // at hugePieceFactor times ZeroRate
	rate      float64 // bytes a second
	lookedAt  time.Time
	lookedEnd int64 // of the log, at lookedAt

	// wakeAt is the position in the log at which the service has to look again; MaxInt64 while it is awake.
	wakeAt atomic.Int64
	wakeup chan struct{}
	stop   chan struct{}
	done   chan struct{}
}

func newPopulateAheadService(alloc *AllocateMappedFileService, active *atomic.Pointer[mapped.File],
	following, bulk *atomic.Bool, o *base.Settings) *PopulateAheadService {
	s := &PopulateAheadService{alloc: alloc, following: following, bulk: bulk, active: active, o: o,
		limit: max(o.PopulateAheadBytes, 1), wakeup: make(chan struct{}, 1), stop: make(chan struct{}), done: make(chan struct{})}
	s.wakeAt.Store(math.MaxInt64)
	return s
}

func (s *PopulateAheadService) start() {
	go s.run()
	s.Wake()
}

// passed is called by the writer with its new position in the log.
func (s *PopulateAheadService) passed(end int64) {
	if end >= s.wakeAt.Load() {
		s.wakeAt.Store(math.MaxInt64)
		s.Wake()
	}
}

// Wake makes the service look at once: a new file was begun.
func (s *PopulateAheadService) Wake() { base.Notify(s.wakeup) }

func (s *PopulateAheadService) run() {
	defer close(s.done)
	for {
		select {
		case <-s.stop:
			return
		case <-s.wakeup:
		}
		mf := s.active.Load()
		if mf == nil {
			if !s.following.Load() {
				s.alloc.request(0)
			}
			continue
		}
		if !mf.Acquire() {
			continue
		}
		s.leave(mf)
		s.work(mf)
		mf.Release()
	}
}

// leave ends what was done for the file before the active one.
func (s *PopulateAheadService) leave(active *mapped.File) {
	files := s.alloc.queue.List()
	i := slices.Index(files, active) - 1
	if i < 0 || !files[i].Acquire() {
		return
	}
	files[i].StopZeros()
	files[i].Release()
}

// work populates until the writer is far enough behind, and sets the next wake-up.
func (s *PopulateAheadService) work(mf *mapped.File) {
	if s.bulk.Load() && !mf.Buffered {
		s.requestOnly(mf)
		return
	}
	s.window = min(max(firstPopulateWindow, 2*s.window), s.limit)
	starting := s.lookedAt.IsZero() // the pages were populated a moment ago
	if s.measure(mf.End()); s.o.SyncFlush {
		s.piece = max(s.piece, mf.SyncPiece())
		s.window = min(s.window, max(minSyncWindow, int64(s.rate*syncLead.Seconds())))
	}
	if s.piece == 0 && !starting {
		mf.ReloadAhead() // a slow log takes long to reach its pages
	}
	for {
		pos := mf.WrotePosition()
		mapped.PrepareAhead(mf, min(pos+s.window, mf.Size), s.piece, s.o)
		next := mf.FileFrom + mf.Size
		if pos >= mf.Size/spareFileShare {
			s.alloc.request(next)
		}
		if spare := s.alloc.ready.Load(); spare != nil && pos+s.window > mf.Size && spare.Acquire() {
			spare.Continue(mf)
			mapped.PrepareAhead(spare, min(pos+s.window-mf.Size, spare.Size), s.piece, s.o)
			spare.Release()
		}
		at := s.nextWake(mf, pos)
		if at == math.MaxInt64 {
			return // the roll to the next file wakes us
		}
		if s.wakeLater(mf, at) {
			return
		}
	}
}

// measure tells from the end of the log now how fast it grows.
func (s *PopulateAheadService) measure(end int64) {
	now := s.o.Clock.Now()
	took, grown := now.Sub(s.lookedAt), end-s.lookedEnd
	s.rate = float64(grown) / max(took, time.Millisecond).Seconds()
	least := max(float64(s.o.ZeroRate)*took.Seconds(), 1)
	s.huge.note(grown, hugePieceFactor*least)
	switch {
	case float64(grown) < least:
		s.piece = 0
	case s.huge >= hugePieceAfter:
		s.piece = mapped.HugeZeroPiece
	default:
		s.piece = mapped.ZeroPiece
	}
	s.lookedAt, s.lookedEnd = now, end
}

// streak counts the bytes that came at a certain rate, less those that came slower.
type streak int64

// note counts grown bytes. At that rate they would have been least.
func (k *streak) note(grown int64, least float64) {
	if float64(grown) >= least {
		*k = min(*k+streak(grown), 2*hugePieceAfter)
	} else {
		*k = max(*k-streak(grown), 0)
	}
}

// requestOnly asks for the next file in time, and populates nothing.
func (s *PopulateAheadService) requestOnly(mf *mapped.File) {
	s.window = 0
	if at := mf.Size / spareFileShare; mf.WrotePosition() < at && s.wakeLater(mf, at) {
		return
	}
	s.alloc.request(mf.FileFrom + mf.Size)
}

// wakeLater has the writer wake the service when it passes at; false: it is there already.
func (s *PopulateAheadService) wakeLater(mf *mapped.File, at int64) bool {
	s.wakeAt.Store(mf.FileFrom + at)
	return mf.WrotePosition() < at || !s.wakeAt.CompareAndSwap(mf.FileFrom+at, math.MaxInt64)
}

// nextWake is the smallest position behind pos at which there is something to do.
func (s *PopulateAheadService) nextWake(mf *mapped.File, pos int64) int64 {
	at := int64(math.MaxInt64)
	consider := func(mark int64) {
		if mark > pos && mark < at {
			at = mark
		}
	}
	step := s.step()
	if populated := mf.Populated(); populated < mf.Size {
		consider(max(populated-s.window+step, pos+1))
	}
	consider(mf.Size / spareFileShare)
	if into := max(mf.Size-s.window, pos) + step; into < mf.Size { // the window reaches into the next file
		consider(into)
	}
	return at
}

// step is how much is populated at a time: little, because it takes a core from those who send and read.
func (s *PopulateAheadService) step() int64 {
	if s.o.SyncFlush && s.piece == 0 {
		return min(max(minPrewriteStep, int64(s.rate*prewriteInterval.Seconds())), mapped.PopulateChunk, s.window/2)
	}
	return min(mapped.PopulateChunk, s.window/2)
}

// pagesTouched is how many pages a write of [from, to) touches that one that ended at from did not.
func pagesTouched(from, to int64) int64 {
	return (to+vfs.PageSize-1)/vfs.PageSize - (from+vfs.PageSize-1)/vfs.PageSize
}

func (s *PopulateAheadService) close() {
	close(s.stop)
	<-s.done
}
