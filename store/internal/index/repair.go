package index

import (
	"errors"
	"io"
	"slices"
	"syscall"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/mapped"
)

// NewAudit makes an audit of what is indexed now.
func (x *Service) NewAudit() *Audit {
	x.mu.RLock()
	defer x.mu.RUnlock()
	if !x.o.Live().MessageIndexEnable || x.dropFrom.Load() != nil {
		return &Audit{}
	}
	return &Audit{files: slices.Clone(x.files), writer: x.mu.RLocker(), To: x.indexedTo}
}

// RebuildFrom has the service delete the file of a path and the later ones, and index their records again.
func (x *Service) RebuildFrom(path string) {
	x.dropFrom.Store(&path)
	x.Wake()
}

// rebuildIfUnreadable has a file built anew if err, which it returns, comes from a bad sector in that file.
func (x *Service) rebuildIfUnreadable(f *indexFile, err error) error {
	cause := err
	if errors.Is(err, vfs.ErrFault) || errors.Is(err, syscall.EFAULT) { // a full disk faults too
		cause = f.readSlots()
	}
	if errors.Is(cause, syscall.EIO) && x.dropFrom.Load() == nil {
		x.log.Warn("damaged index is rebuilt from the commit log", "file", f.path, "reason", cause)
		x.RebuildFrom(f.path)
	}
	return err
}

// readSlots reads the mapped part of the file without the mapping.
func (f *indexFile) readSlots() error {
	file, err := f.fs.Open(f.path)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, io.NewSectionReader(file, 0, f.entriesAt()))
	return errors.Join(err, file.Close())
}

// dropDamaged does what RebuildFrom asked for; the service calls it between two batches.
func (x *Service) dropDamaged() {
	from := x.dropFrom.Load()
	if from == nil {
		return
	}
	defer x.dropFrom.CompareAndSwap(from, nil)
	x.ioMu.Lock()
	defer x.ioMu.Unlock()
	x.mu.Lock()
	defer x.mu.Unlock()
	var err error
	n := len(x.files)
	for ; n > 0 && x.files[n-1].path >= *from; n-- {
		err = errors.Join(err, x.files[n-1].destroy())
	}
	if err = errors.Join(err, mapped.SyncDirs(x.fs, x.dir)); err != nil {
		x.log.Error("damaged index files not deleted", "err", err)
	}
	x.files = slices.Clone(x.files[:n])
	at := x.cl.MinOffset()
	if n > 0 {
		at = max(at, min(x.indexedTo, codec.PhyOffset(x.files[n-1].header.endPhyOffset)))
	}
	x.Walker.Release()
	x.Walker = x.cl.WalkFrom(at)
	x.indexedTo, x.savedMarks = at, x.lastMark()
	x.position.Store(int64(at))
	x.savedTo.Store(int64(at))
}

// Cut takes the index back to p before its next batch. Entries of what was cut stay; a query looks whether the record has
// the key.
func (x *Service) Cut(p codec.PhyOffset) {
	x.handover.forget()
	x.cutTo.Store(int64(p) + 1)
	x.Wake()
}

// rewind does what cut asked for; the service calls it between two batches.
func (x *Service) rewind() {
	p := codec.PhyOffset(x.cutTo.Swap(0)) - 1
	if p < 0 {
		return
	}
	x.Walker.Release() // the file at p is another one now, even for a walk that has not come to p
	if x.Walker.At <= p {
		return
	}
	x.Walker.Seek(p)
	x.mu.Lock()
	x.indexedTo = p
	x.mu.Unlock()
	x.position.Store(int64(p))
}
