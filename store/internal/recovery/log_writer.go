package recovery

import (
	"bytes"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"syscall"

	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/mapped"
	"skylark/store/internal/record"
)

// DirName takes whatever is removed from the log or overwritten in it, as <offset>.cut and <offset>.damaged.
// These may be the only copies of messages, so nothing here deletes them.
const DirName = "recovery"

// logWriter changes log files in place, with system calls. Every change is durable when its method returns.
type logWriter struct {
	mapped.FileSet
	o *base.Settings
}

func newLogWriter(o *base.Settings) *logWriter {
	return &logWriter{*commitlog.NewReader(o, record.CheckLengths).Files, o}
}

// maxPageBytes is the largest page of a supported kernel, and a multiple of all others.
const maxPageBytes = 64 << 10

// pieceBytes is how many of the n bytes at position pos of a file one write takes. It is at most limit, which must not be
// below maxPageBytes. Only the last piece may end inside a page, because a part of an unreadable page cannot be written.
func pieceBytes(pos, n, limit int64) int64 {
	if n <= limit {
		return n
	}
	return limit - (pos+limit)%maxPageBytes
}

// copyRange writes a range of a log to f, whose first byte stands for the offset origin.
func copyRange(f vfs.File, origin int64, log *commitlog.Reader, r base.Range) (err error) {
	defer log.Files.Close()
	for p := r.From; p < r.To && err == nil && log.Err == nil; {
		n := pieceBytes(p-origin, r.To-p, commitlog.LogWindowBytes)
		if b := log.Peek(p, n); log.Err == nil {
			_, err = f.WriteAt(b, p-origin)
		}
		p += n
	}
	return errors.Join(err, log.Err)
}

// keep copies a range of one file to the recovery directory.
func (w *logWriter) keep(r base.Range, suffix string) error {
	dir := path.Join(w.o.RootDir, DirName)
	if err := vfs.MkdirAllSync(w.FS, dir); err != nil {
		return err
	}
	names, err := w.FS.List(dir)
	if err != nil {
		return err
	}
	name := mapped.OffsetFileName(r.From) + suffix
	for i := 2; slices.Contains(names, name); i++ {
		name = fmt.Sprintf("%s.%d%s", mapped.OffsetFileName(r.From), i, suffix)
	}
	name = path.Join(dir, name)
	f, err := w.FS.Create(name)
	if err != nil {
		return err
	}
	source := commitlog.NewReader(w.o, record.CheckLengths)
	if err := errors.Join(copyRange(f, r.From, source, r), f.Sync(), f.Close()); err != nil {
		return fmt.Errorf("keep %d bytes in %s: %w", r.Len(), dir, errors.Join(err, w.FS.Remove(name)))
	}
	return w.FS.SyncDir(dir)
}

// hasKept tells whether the record at p in another log was kept here as damaged. That log may have copied the damage, and no
// checksum covers a record's place.
func (w *logWriter) hasKept(log *commitlog.Reader, p int64) bool {
	dir, prefix := path.Join(w.o.RootDir, DirName), mapped.OffsetFileName(p)
	names, _ := w.FS.List(dir) // the operator may remove these files
	rec, err := log.Record(p)
	return err == nil && !rec.IsBlank() && slices.ContainsFunc(names, func(name string) bool {
		if !strings.HasPrefix(name, prefix) || !strings.HasSuffix(name, ".damaged") {
			return false
		}
		f, err := w.FS.Open(path.Join(dir, name))
		if err != nil {
			return false
		}
		defer f.Close()
		kept := make([]byte, rec.TotalSize)
		n, _ := f.ReadAt(kept, 0)
		return bytes.Equal(kept[:n], log.Peek(p, int64(len(kept))))
	})
}

// cut makes every byte behind pos of the file that starts at from zero. Nobody may have the file mapped.
func (w *logWriter) cut(from, pos int64) error {
	return mapped.EditFile(w.FS, w.Path(from), func(f vfs.File) error {
		return errors.Join(f.Truncate(pos), f.Truncate(w.FileSize))
	})
}

// removeTail keeps the last bytes of a file and then clears them, or removes the whole file.
func (w *logWriter) removeTail(tail base.Range, wholeFile bool) error {
	if tail.Len() > 0 {
		if err := w.keep(tail, ".cut"); err != nil {
			return err
		}
	}
	if wholeFile {
		return errors.Join(w.FS.Remove(w.Path(tail.From)), w.FS.SyncDir(w.Dir))
	}
	return w.cut(w.FileStart(tail.From), tail.From-w.FileStart(tail.From))
}

// markLost keeps damaged bytes and writes tombstones over them, unless it is enough to correct the flags.
func (w *logWriter) markLost(d *logDamage) error {
	if err := w.keep(d.Range, ".damaged"); err != nil {
		return err
	} else if d.flags == nil {
		return w.writeTombstones(d)
	}
	return mapped.EditFile(w.FS, w.Path(d.From), func(f vfs.File) error {
		_, err := f.WriteAt(d.flags, d.From-w.FileStart(d.From)+record.SysFlagAt+3)
		return err
	})
}

func (w *logWriter) writeTombstones(d *logDamage) error {
	start := w.FileStart(d.From)
	return mapped.EditFile(w.FS, w.Path(d.From), func(f vfs.File) error {
		if d.unreadable {
			if err := w.clearPages(f, d.Range); err != nil {
				return err
			}
		}
		for _, l := range d.records {
			err := l.Tombstones(d.storeTimestamp, w.o.AppendPropCRC, func(p int64, b []byte) error {
				_, err := f.WriteAt(b, p-start)
				return err
			})
			if err != nil {
				return err
			}
		}
		return f.Truncate(w.FileSize) // in case the file has lost its end
	})
}

// clearPages overwrites the whole pages in an unreadable range. To write a part of a page the kernel must read it.
func (w *logWriter) clearPages(f vfs.File, r base.Range) error {
	start := w.FileStart(r.From)
	pos := (r.From - start + vfs.PageSize - 1) / vfs.PageSize * vfs.PageSize
	for end := (r.To - start) / vfs.PageSize * vfs.PageSize; pos < end; {
		n := pieceBytes(pos, end-pos, mapped.HugeZeroPiece)
		if err := mapped.WriteZeros(f, pos, n); err != nil {
			return err
		}
		pos += n
	}
	return nil
}

// overwrite replaces a range of one file with the same range of another log.
func (w *logWriter) overwrite(r base.Range, source *commitlog.Reader) error {
	return mapped.EditFile(w.FS, w.Path(r.From), func(f vfs.File) error { return copyRange(f, w.FileStart(r.From), source, r) })
}

// writeAgain writes a range over itself. A sync alone is not enough after a crash: if a write-back failed, the cache has
// the bytes, the disk has not, and the kernel takes the pages for clean.
func (w *logWriter) writeAgain(r base.Range) error {
	for p := r.From; p < r.To; p = w.FileEnd(p) {
		source := commitlog.NewReader(w.o, record.CheckLengths)
		source.Read = func(b []byte, offset int64) error {
			if err := source.Files.Read(b, offset); err != nil || len(source.Files.Unreadable) == 0 {
				return err
			}
			return fmt.Errorf("read %s: %w", w.Path(offset), syscall.EIO)
		}
		if err := w.overwrite(base.Range{From: p, To: min(r.To, w.FileEnd(p))}, source); base.IgnoreNotExist(err) != nil {
			return err
		}
	}
	return w.FS.SyncDir(w.Dir)
}

// beginAt continues a log whose end is lost in a new file, which one tombstone marks as begun.
func (w *logWriter) beginAt(from int64) error {
	f, err := w.FS.OpenReadWrite(w.Path(from))
	if err != nil {
		return err
	}
	d := &logDamage{Range: base.Range{From: from, To: from}, storeTimestamp: w.o.Clock.Millis()}
	d.add(from+record.MinBytes, record.Place{})
	return errors.Join(f.Truncate(w.FileSize), f.Close(), w.writeTombstones(d), w.FS.SyncDir(w.Dir))
}
