package wal

import (
	"fmt"
	"path"

	"skylark/internal/vfs"
)

// repair makes the changes that an inspection found necessary and opens the last segment for appending.
func (w *WAL) repair(in *inspection) error {
	for _, name := range in.badSnapshots {
		file := path.Join(w.o.Dir, name)
		if err := w.o.FS.Rename(file, file+damagedSuffix); err != nil {
			return err
		}
	}
	if len(in.torn) > 0 {
		kept := path.Join(w.o.Dir, fmt.Sprintf("%016x.torn", w.sequence))
		if err := vfs.WriteFileAtomic(w.o.FS, kept, in.torn, false); err != nil {
			return err
		}
		w.o.Log.Warn("torn end of the controller's log cut off", "bytes", len(in.torn), "copy", kept)
	}
	for _, name := range in.leftovers {
		if err := w.remove(name); err != nil {
			return err
		}
	}
	if len(w.segments) == 0 {
		return nil
	}
	f, err := w.o.FS.OpenReadWrite(path.Join(w.o.Dir, w.segments[len(w.segments)-1].name))
	if err != nil {
		return err
	}
	w.file = f
	if len(in.torn) == 0 && len(in.unconfirmed) == 0 {
		return nil
	}
	// After a failed sync Linux serves bytes from its cache that the disk does not have, and reports no further error.
	if _, err := f.WriteAt(in.unconfirmed, w.size-int64(len(in.unconfirmed))); err != nil {
		return err
	}
	if err := f.Truncate(w.size); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	return w.markSynced(w.sequence - 1)
}
