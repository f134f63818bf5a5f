package store

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"syscall"

	"skylark/internal/vfs"
)

// recoveryDirName takes whatever is removed from the log or overwritten in it, as <offset>.cut and <offset>.damaged.
// These may be the only copies of messages, so nothing here deletes them.
const recoveryDirName = "recovery"

// logWriter changes log files in place, with system calls. Every change is durable when its method returns.
type logWriter struct {
	fileSet
	o *settings
}

func newLogWriter(o *settings) *logWriter { return &logWriter{*newLogReader(o, false).files, o} }

// editFile opens an existing file for one change and syncs it. The file keeps its age, which retention goes by.
func editFile(fs vfs.FS, name string, change func(f vfs.File) error) error {
	info, err := fs.Stat(name)
	if err != nil {
		return err
	}
	f, err := fs.OpenReadWrite(name)
	if err != nil {
		return err
	}
	if err = change(f); err == nil {
		err = f.Sync()
	}
	_ = fs.Chtimes(name, info.ModTime()) // only the owner may; the file then expires later
	return errors.Join(err, f.Close())
}

// copyRange writes a range of a log to f, whose first byte stands for the offset base.
func copyRange(f vfs.File, base int64, log *logReader, r offsetRange) (err error) {
	defer log.files.close()
	log.each(r, func(p int64, b []byte) bool {
		if log.err == nil {
			_, err = f.WriteAt(b, p-base)
		}
		return err == nil
	})
	return errors.Join(err, log.err)
}

// keep copies a range of one file to the recovery directory.
func (w *logWriter) keep(r offsetRange, suffix string) error {
	dir := path.Join(w.o.RootDir, recoveryDirName)
	if err := vfs.MkdirAllSync(w.fs, dir); err != nil {
		return err
	}
	names, err := w.fs.List(dir)
	if err != nil {
		return err
	}
	name := offsetFileName(r.from) + suffix
	for i := 2; slices.Contains(names, name); i++ {
		name = fmt.Sprintf("%s.%d%s", offsetFileName(r.from), i, suffix)
	}
	name = path.Join(dir, name)
	f, err := w.fs.Create(name)
	if err != nil {
		return err
	}
	if err := errors.Join(copyRange(f, r.from, newLogReader(w.o, false), r), f.Sync(), f.Close()); err != nil {
		return fmt.Errorf("keep %d bytes in %s: %w", r.len(), dir, errors.Join(err, w.fs.Remove(name)))
	}
	return w.fs.SyncDir(dir)
}

// cut makes every byte behind pos of the file that starts at from zero. Nobody may have the file mapped.
func (w *logWriter) cut(from, pos int64) error {
	return editFile(w.fs, w.path(from), func(f vfs.File) error {
		return errors.Join(f.Truncate(pos), f.Truncate(w.fileSize))
	})
}

// removeTail keeps the last bytes of a file and then clears them, or removes the whole file.
func (w *logWriter) removeTail(tail offsetRange, wholeFile bool) error {
	if tail.len() > 0 {
		if err := w.keep(tail, ".cut"); err != nil {
			return err
		}
	}
	if wholeFile {
		return errors.Join(w.fs.Remove(w.path(tail.from)), w.fs.SyncDir(w.dir))
	}
	return w.cut(w.fileStart(tail.from), tail.from-w.fileStart(tail.from))
}

// markLost keeps damaged bytes and writes tombstones over them.
func (w *logWriter) markLost(d *logDamage) error {
	if err := w.keep(d.offsetRange, ".damaged"); err != nil {
		return err
	}
	return w.writeTombstones(d)
}

func (w *logWriter) writeTombstones(d *logDamage) error {
	start := w.fileStart(d.from)
	return editFile(w.fs, w.path(d.from), func(f vfs.File) error {
		if err := w.clearUnreadable(f, d); err != nil {
			return err
		}
		for _, l := range d.records {
			err := l.tombstones(d.storeTimestamp, func(p int64, b []byte) error {
				_, err := f.WriteAt(b, p-start)
				return err
			})
			if err != nil {
				return err
			}
		}
		return f.Truncate(w.fileSize) // in case the file has lost its end
	})
}

// clearUnreadable overwrites the pages of unreadable damage whole. To write a part of a page the kernel must read it.
func (w *logWriter) clearUnreadable(f vfs.File, d *logDamage) error {
	start := w.fileStart(d.from)
	pos := (d.from - start + vfs.PageSize - 1) / vfs.PageSize * vfs.PageSize
	for ; d.unreadable && start+pos+vfs.PageSize <= d.to; pos += vfs.PageSize {
		if _, err := f.WriteAt(zeroBytes[:vfs.PageSize], pos); err != nil {
			return err
		}
	}
	return nil
}

// overwrite replaces a range of one file with the same range of another log.
func (w *logWriter) overwrite(r offsetRange, source *logReader) error {
	return editFile(w.fs, w.path(r.from), func(f vfs.File) error { return copyRange(f, w.fileStart(r.from), source, r) })
}

// writeAgain writes a range over itself. A sync alone is not enough after a crash: if a write-back failed, the cache has
// the bytes, the disk has not, and the kernel takes the pages for clean.
func (w *logWriter) writeAgain(r offsetRange) error {
	for p := r.from; p < r.to; p = w.fileEnd(p) {
		source := newLogReader(w.o, false)
		source.read = func(b []byte, offset int64) error {
			if err := source.files.read(b, offset); err != nil || len(source.files.unreadable) == 0 {
				return err
			}
			return fmt.Errorf("read %s: %w", w.path(offset), syscall.EIO)
		}
		if err := w.overwrite(offsetRange{p, min(r.to, w.fileEnd(p))}, source); ignoreNotExist(err) != nil {
			return err
		}
	}
	return w.fs.SyncDir(w.dir)
}

// beginAt continues a log whose end is lost in a new file, which one tombstone marks as begun.
func (w *logWriter) beginAt(from int64) error {
	f, err := w.fs.OpenReadWrite(w.path(from))
	if err != nil {
		return err
	}
	d := &logDamage{offsetRange: offsetRange{from, from}, storeTimestamp: w.o.Clock.Millis()}
	d.add(from+minStoredBytes, queuePlace{})
	return errors.Join(f.Truncate(w.fileSize), f.Close(), w.writeTombstones(d), w.fs.SyncDir(w.dir))
}
