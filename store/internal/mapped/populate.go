package mapped

import (
	"log/slog"
	"time"

	"skylark/internal/vfs"
	"skylark/store/internal/base"
)

// PopulateChunk is what one madvise call faults in; 1 MiB takes about half a millisecond.
const PopulateChunk = 1 << 20

// PrepareAhead makes the pages up to end ready for the writer and, when puts wait for flushes, the blocks ready for
// those. For piece, see PopulateAhead. Large groups get no blocks written ahead: that would nearly
// double the bytes, for a rate that is up to a fifth higher with a journal, and the same without.
func PrepareAhead(mf *File, end, piece int64, o *base.Settings) {
	if o.SyncFlush {
		piece = min(piece, syncZeroPiece)
	}
	prewrites := o.SyncFlush && !o.NoPrewrite && mf.SyncPiece() == 0
	// Flushes queue behind the blocks that are written ahead, so those go in small steps.
	for from := mf.prewritten.Load(); prewrites && from < end; from = mf.prewritten.Load() {
		to := min((from/PopulateChunk+1)*PopulateChunk, (end+vfs.PageSize-1)/vfs.PageSize*vfs.PageSize, mf.Size)
		if wrote := mf.wrotePosition.Load(); from < wrote { // its flushes write those blocks
			mf.prewritten.CompareAndSwap(from, wrote)
			continue
		}
		mf.prewriteStep(from, to, piece, o.Log)
	}
	PopulateAhead(mf, end, piece, o.Log)
}

// prewriteStep makes the pages first, which decides the size of their folios, and then writes them. They leave the page
// table together, before write-back would protect each (see protect).
func (mf *File) prewriteStep(from, to, piece int64, log *slog.Logger) {
	mf.prewriting.Store(&from)
	defer mf.prewriting.Store(nil)
	PopulateAhead(mf, to, piece, log)
	_ = mf.view.Load().Mapping.Advise(from, to-from, vfs.AdviseDontNeed) // a hint
	Prewrite(mf, to, log)
	mf.fault(from, to-from, log)
}

// ReadyEnd is the end of the pages that the writer can store into without a fault.
func (mf *File) ReadyEnd() int64 {
	end := mf.populated.Load()
	if from := mf.prewriting.Load(); from != nil {
		return min(end, *from)
	}
	return end
}

// PopulateAhead faults pages in up to end. A refusal is no error: the writer then meets the faults itself.
//
// A page fault in a part of the file that has no pages yet would have the kernel make as many as the device's
// read_ahead_kb says and clear them, up to 8 MiB and 10 ms in one go, in which nobody else gets the core. So a log file has
// no read-ahead (StartZeros). Unless piece is 0, zeros are written before the faults, piece bytes at a time. The page cache
// takes them in folios of that size, and its work is by the folio. But a folio goes to the disk whole each time some of it
// was flushed and more is put into it, so the piece follows the rate, and a slow log gets single pages.
//
// One positioned write for each turn, in place of zeros and a copy, costs more: its folios are small and unaligned, and it
// would hold the put lock across a system call that can wait for the file system's journal.
func PopulateAhead(mf *File, end, piece int64, log *slog.Logger) {
	for piece > 0 && mf.zeroAhead(end, piece, log) {
	}
	for {
		from := mf.populated.Load()
		if from >= end {
			return
		}
		n := min(end-from, PopulateChunk)
		mf.fault(from, n, log)
		mf.populated.CompareAndSwap(from, from+n)
	}
}

// ReloadAhead asks the disk for the writer's next pages if the kernel has dropped them since they were populated. The writer
// would read them back one by one, under the put lock. The caller holds a reference.
func (mf *File) ReloadAhead() {
	from := mf.wrotePosition.Load()
	if to := min(from+2*PopulateChunk, mf.populated.Load()); from < to && !mf.Buffered && !mf.Resident(from, to-from) {
		(&ColdRange{mf, from, to}).read()
	}
}

func (mf *File) fault(from, n int64, log *slog.Logger) {
	if err := mf.Populate(from, n); err != nil {
		log.Debug("pages not populated", "file", mf.Path, "err", err)
	}
}

// Prewrite puts the zeros of [mf.prewritten, end) on the disk, without touching what was written there meanwhile. A block
// that was only reserved changes its state with its first bytes, and a flush then waits for a commit of the file system's
// journal; one that has been written before needs none. Measured with groups of 32 records of 1.2 KiB: median flush
// 293 µs instead of 420, 72 µs of CPU instead of 93.
func Prewrite(mf *File, end int64, log *slog.Logger) {
	from := mf.prewritten.Load()
	if from >= end {
		return
	}
	if err := mf.withFile(func(f vfs.File) error { return f.Prewrite(from, end-from) }); err != nil {
		log.Warn("blocks of a commit log file not written ahead", "file", mf.Path, "err", err)
	}
	mf.prewritten.CompareAndSwap(from, end)
}

// Pin locks the pages of the file in memory.
func (mf *File) Pin() error {
	err := mf.view.Load().Mapping.Lock(0, mf.Size)
	mf.locked.Store(err == nil)
	return err
}

// UnpinAfter undoes Pin, if it was called, after a delay.
func (mf *File) UnpinAfter(delay time.Duration, o *base.Settings) {
	if !mf.locked.CompareAndSwap(true, false) {
		return
	}
	o.Clock.AfterFunc(delay, func() {
		if !mf.Acquire() {
			return // unmapped, and so unlocked
		}
		defer mf.Release()
		if err := mf.view.Load().Mapping.Unlock(0, mf.Size); err != nil {
			o.Log.Warn("commit log file not unlocked", "file", mf.Path, "err", err)
		}
	})
}
