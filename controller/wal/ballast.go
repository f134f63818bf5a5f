package wal

import "skylark/internal/vfs"

// ballastBytes is room for thousands of elections. A controller often shares its volume with a broker, whose master must be
// replaced just when that volume is full.
const ballastBytes = 1 << 20

// adjustBallast takes the ballast while there is room, and gives it up if a write of n bytes may need it.
func (w *WAL) adjustBallast(n int) {
	disk, err := w.o.FS.Usage(w.o.Dir)
	switch left := int64(disk.FreeBytes) - int64(n); {
	case err != nil:
	case w.ballast != nil && left < ballastBytes:
		w.o.Log.Warn("the disk is full, so the controller uses the space that it had set aside", "dir", w.o.Dir)
		w.dropBallast()
	case w.ballast == nil && left > 4*ballastBytes:
		w.ballast, _ = vfs.Ballast(w.o.FS, w.o.Dir, ballastBytes) // the next write tries again
	}
}

func (w *WAL) dropBallast() {
	if w.ballast != nil {
		_ = w.ballast.Close() // it has no content
		w.ballast = nil
	}
}
