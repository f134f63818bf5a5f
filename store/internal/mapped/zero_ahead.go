package mapped

import (
	"log/slog"

	"skylark/internal/vfs"
	"skylark/store/internal/base"
)

// Zeros that are written ahead of a writer who is fast: see PopulateAhead.
const (
	// ZeroPiece is one write of zeros, zeroStep what is written and faulted in together, while a writer who got there has to
	// wait.
	ZeroPiece = 64 << 10
	zeroStep  = 256 << 10
	// HugeZeroPiece is one write of zeros for a log that keeps growing fast. The kernel maps it as one huge page.
	HugeZeroPiece = 2 << 20
	// syncZeroPiece is the largest one with SYNC_FLUSH, where each group of puts sends the folios that it touches to the disk.
	syncZeroPiece = 32 << 10
	// DefaultZeroRate is from when on, in bytes a second, zeros are written ahead.
	DefaultZeroRate = 16 << 20
)

var ZeroBytes [HugeZeroPiece]byte

// SyncPiece is the piece of zeros that the groups of a log with SYNC_FLUSH earn, whatever its rate. Each flush writes one
// folio again, which matters little for a large group.
func (mf *File) SyncPiece() int64 {
	if mf.groupBytes.Load() < syncZeroPiece/2 {
		return 0
	}
	return syncZeroPiece
}

// Continue makes mf the successor of a file, whose groups it is likely to get too.
func (mf *File) Continue(before *File) { mf.groupBytes.Store(before.groupBytes.Load()) }

// zeroAhead writes zeros to the next step towards end and faults them in. false: end is reached, or zeros are not
// written to this file.
func (mf *File) zeroAhead(end, piece int64, log *slog.Logger) bool {
	mf.aheadMu.Lock()
	defer mf.aheadMu.Unlock()
	from := mf.populated.Load()
	if mf.zeros == nil || from >= end {
		return false
	}
	if wrote := mf.wrotePosition.Load(); from < wrote {
		if wrote < mf.Size { // else it is full, and what follows the last record is nobody's
			log.Error("BUG: the writer is in pages that it has not claimed", "file", mf.Path, "position", from)
		}
		mf.endZeros()
		return false
	}
	to := min(end, (from/zeroStep+1)*zeroStep)
	if piece > zeroStep {
		to = min(mf.Size, (from/piece+1)*piece)
	}
	for at := from; at < to; {
		n := min(to, (at/piece+1)*piece) - at
		if _, err := mf.zeros.WriteAt(ZeroBytes[:n], at); err != nil {
			log.Warn("zeros not written ahead", "file", mf.Path, "position", at, "err", err)
			mf.endZeros()
			return false
		}
		at += n
	}
	mf.fault(from, to-from, log)
	mf.populated.Store(to)
	return true
}

// Claim makes everything before end the writer's: no zeros are written there any more. Whoever writes behind populated, to
// the mapping or to the file, calls it before.
func (mf *File) Claim(end int64) {
	if end <= mf.populated.Load() {
		return
	}
	mf.aheadMu.Lock()
	defer mf.aheadMu.Unlock()
	if mf.populated.Load() < end {
		mf.populated.Store(end)
	}
}

// StartZeros lets zeros be written ahead of the writer, if that is of use. It is called while the path is sure to lead to
// the file: one that is cut gets a successor of the same name.
func (mf *File) StartZeros(o *base.Settings) {
	if mf.Buffered || o.Live().WarmMapedFileEnable {
		return
	}
	out, err := mf.FS.OpenReadWrite(mf.Path)
	if err != nil {
		o.Log.Warn("zeros are not written ahead", "file", mf.Path, "err", err)
		return
	}
	mf.aheadMu.Lock()
	defer mf.aheadMu.Unlock()
	mf.zeros = out
	// What read-ahead had brought in once would be read ahead of for ever.
	mf.AdviseReads(mf.populated.Load(), vfs.AdviseRandom)
}

// AdviseReads tells how much a fault in the mapping reads, from a position on.
func (mf *File) AdviseReads(from int64, a vfs.Advice) {
	v := mf.view.Load()
	if n := int64(len(v.bytes)) - from; n > 0 {
		_ = v.Mapping.Advise(from, n, a) // a hint
	}
}

// StopZeros ends it. The caller holds a reference.
func (mf *File) StopZeros() {
	mf.aheadMu.Lock()
	defer mf.aheadMu.Unlock()
	if mf.zeros != nil {
		mf.endZeros()
	}
}

// endZeros is StopZeros with aheadMu held.
func (mf *File) endZeros() {
	mf.closeZeros()
	mf.AdviseReads(0, vfs.AdviseNormal)
}

// WritesZeros tells that the file still grows and has no read-ahead for that.
func (mf *File) WritesZeros() bool {
	mf.aheadMu.Lock()
	defer mf.aheadMu.Unlock()
	return mf.zeros != nil
}

// closeZeros is called with aheadMu.
func (mf *File) closeZeros() {
	if mf.zeros != nil {
		_ = mf.zeros.Close() // nothing that was written to it counts
		mf.zeros = nil
	}
}
