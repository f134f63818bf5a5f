package errorfs

import (
	"errors"
	"io"
	"io/fs"
	"time"

	"skylark/internal/vfs"
)

// FS is a vfs.FS with faults.
type FS struct {
	base     vfs.FS
	injector Injector
}

var _ vfs.FS = (*FS)(nil)

// Wrap puts faults in front of base. A call that fails by injection is not made, except as Partial says;
// but Close, Unmap and the release of a lock are always made, so that nothing leaks. The error is a
// *fs.PathError around what the injector gave.
func Wrap(base vfs.FS, injector Injector) *FS {
	return &FS{base: base, injector: injector}
}

// do makes a call or lets it fail.
func (f *FS) do(op Op, call func() error) error {
	err := f.injector.Inject(op)
	if err == nil {
		return call()
	}
	if partial, ok := errors.AsType[*Partial](err); ok {
		if callErr := call(); callErr != nil {
			return callErr
		}
		err = partial.Err
	}
	return injected(op, err)
}

// doAlways makes a call whether it shall fail or not.
func (f *FS) doAlways(op Op, call func() error) error {
	err := f.injector.Inject(op)
	if partial, ok := errors.AsType[*Partial](err); ok {
		err = partial.Err
	}
	callErr := call()
	if err != nil {
		return injected(op, err)
	}
	return callErr
}

func injected(op Op, err error) error {
	return &fs.PathError{Op: "injected " + op.Kind.String(), Path: op.Path, Err: err}
}

// get is do for a call with a result. If the call is made and then reported as failed, the result is dropped, and given to
// release unless that is nil.
func get[T any](f *FS, op Op, call func() (T, error), release func(T) error) (T, error) {
	var result, none T
	made := false
	err := f.do(op, func() (err error) {
		result, err = call()
		made = err == nil
		return err
	})
	if err == nil {
		return result, nil
	}
	if made && release != nil {
		err = errors.Join(err, release(result))
	}
	return none, err
}

// open makes a call that returns a file.
func (f *FS) open(kind Kind, name string, call func(string) (vfs.File, error)) (vfs.File, error) {
	file, err := get(f, Op{Kind: kind, Path: name}, func() (vfs.File, error) { return call(name) }, vfs.File.Close)
	if err != nil {
		return nil, err
	}
	return &errFile{fs: f, base: file}, nil
}

// Open implements vfs.FS.
func (f *FS) Open(name string) (vfs.File, error) { return f.open(OpOpen, name, f.base.Open) }

// OpenReadWrite implements vfs.FS.
func (f *FS) OpenReadWrite(name string) (vfs.File, error) {
	return f.open(OpOpenReadWrite, name, f.base.OpenReadWrite)
}

// Create implements vfs.FS.
func (f *FS) Create(name string) (vfs.File, error) { return f.open(OpCreate, name, f.base.Create) }

// Remove implements vfs.FS.
func (f *FS) Remove(name string) error {
	return f.do(Op{Kind: OpRemove, Path: name}, func() error { return f.base.Remove(name) })
}

// RemoveAll implements vfs.FS.
func (f *FS) RemoveAll(name string) error {
	return f.do(Op{Kind: OpRemoveAll, Path: name}, func() error { return f.base.RemoveAll(name) })
}

// Rename implements vfs.FS.
func (f *FS) Rename(oldName, newName string) error {
	return f.do(Op{Kind: OpRename, Path: oldName, NewPath: newName},
		func() error { return f.base.Rename(oldName, newName) })
}

// MkdirAll implements vfs.FS.
func (f *FS) MkdirAll(name string) error {
	return f.do(Op{Kind: OpMkdir, Path: name}, func() error { return f.base.MkdirAll(name) })
}

// List implements vfs.FS.
func (f *FS) List(dir string) ([]string, error) {
	return get(f, Op{Kind: OpList, Path: dir}, func() ([]string, error) { return f.base.List(dir) }, nil)
}

// Stat implements vfs.FS.
func (f *FS) Stat(name string) (fs.FileInfo, error) {
	return get(f, Op{Kind: OpStat, Path: name}, func() (fs.FileInfo, error) { return f.base.Stat(name) }, nil)
}

// Chtimes implements vfs.FS.
func (f *FS) Chtimes(name string, mtime time.Time) error {
	return f.do(Op{Kind: OpChtimes, Path: name}, func() error { return f.base.Chtimes(name, mtime) })
}

// SyncDir implements vfs.FS.
func (f *FS) SyncDir(dir string) error {
	return f.do(Op{Kind: OpSyncDir, Path: dir}, func() error { return f.base.SyncDir(dir) })
}

// Usage implements vfs.FS.
func (f *FS) Usage(path string) (vfs.DiskUsage, error) {
	return get(f, Op{Kind: OpUsage, Path: path}, func() (vfs.DiskUsage, error) { return f.base.Usage(path) }, nil)
}

// Lock implements vfs.FS.
func (f *FS) Lock(name string) (io.Closer, error) {
	lock, err := get(f, Op{Kind: OpLock, Path: name}, func() (io.Closer, error) { return f.base.Lock(name) },
		io.Closer.Close)
	if err != nil {
		return nil, err
	}
	return &errLock{fs: f, base: lock, name: name}, nil
}

type errLock struct {
	fs   *FS
	base io.Closer
	name string
}

func (l *errLock) Close() error {
	return l.fs.doAlways(Op{Kind: OpUnlock, Path: l.name}, l.base.Close)
}

// errFile is a file with faults.
type errFile struct {
	fs   *FS
	base vfs.File
}

func (f *errFile) op(kind Kind, off, n int64) Op {
	return Op{Kind: kind, Path: f.base.Name(), Off: off, N: n}
}

// ReadAt implements io.ReaderAt.
func (f *errFile) ReadAt(p []byte, off int64) (n int, err error) {
	err = f.fs.do(f.op(OpRead, off, int64(len(p))), func() (err error) {
		n, err = f.base.ReadAt(p, off)
		return err
	})
	return n, err
}

// WriteAt implements io.WriterAt. A Partial limits it.
func (f *errFile) WriteAt(p []byte, off int64) (int, error) {
	op := f.op(OpWrite, off, int64(len(p)))
	err := f.fs.injector.Inject(op)
	if err == nil {
		return f.base.WriteAt(p, off)
	}
	var partial *Partial
	if !errors.As(err, &partial) {
		return 0, injected(op, err)
	}
	n, err := f.base.WriteAt(p[:max(0, min(partial.Bytes, int64(len(p))))], off)
	if err != nil {
		return n, err
	}
	return n, injected(op, partial.Err)
}

// Close implements io.Closer.
func (f *errFile) Close() error { return f.fs.doAlways(f.op(OpClose, 0, 0), f.base.Close) }

// Name implements vfs.File.
func (f *errFile) Name() string { return f.base.Name() }

// Fd implements vfs.File. It is -1, so that nobody reads around the faults.
func (f *errFile) Fd() int { return -1 }

// Stat implements vfs.File.
func (f *errFile) Stat() (fs.FileInfo, error) {
	return get(f.fs, f.op(OpStat, 0, 0), f.base.Stat, nil)
}

// Truncate implements vfs.File.
func (f *errFile) Truncate(size int64) error {
	return f.fs.do(f.op(OpTruncate, size, 0), func() error { return f.base.Truncate(size) })
}

// Sync implements vfs.File.
func (f *errFile) Sync() error { return f.fs.do(f.op(OpSync, 0, 0), f.base.Sync) }

// Allocate implements vfs.File.
func (f *errFile) Allocate(off, n int64) error {
	return f.fs.do(f.op(OpAllocate, off, n), func() error { return f.base.Allocate(off, n) })
}

// Prewrite implements vfs.File; nothing depends on it, so it does not fail.
func (f *errFile) Prewrite(off, n int64) error { return f.base.Prewrite(off, n) }

// Map implements vfs.File.
func (f *errFile) Map(size int64, writable bool) (vfs.Mapping, error) {
	m, err := get(f.fs, f.op(OpMap, 0, size), func() (vfs.Mapping, error) { return f.base.Map(size, writable) },
		vfs.Mapping.Unmap)
	if err != nil {
		return nil, err
	}
	return &errMapping{file: f, base: m}, nil
}

// errMapping is a mapping with faults.
type errMapping struct {
	file *errFile
	base vfs.Mapping
}

func (m *errMapping) do(kind Kind, off, n int64, call func(off, n int64) error) error {
	return m.file.fs.do(m.file.op(kind, off, n), func() error { return call(off, n) })
}

// Bytes implements vfs.Mapping.
func (m *errMapping) Bytes() []byte { return m.base.Bytes() }

// Sync implements vfs.Mapping.
func (m *errMapping) Sync(off, n int64) error { return m.do(OpMsync, off, n, m.base.Sync) }

// Advise implements vfs.Mapping.
func (m *errMapping) Advise(off, n int64, a vfs.Advice) error {
	return m.do(OpAdvise, off, n, func(off, n int64) error { return m.base.Advise(off, n, a) })
}

// Resident implements vfs.Mapping.
func (m *errMapping) Resident(off, n int64) (resident bool, err error) {
	return get(m.file.fs, m.file.op(OpResident, off, n), func() (bool, error) { return m.base.Resident(off, n) }, nil)
}

// Lock implements vfs.Mapping.
func (m *errMapping) Lock(off, n int64) error { return m.do(OpPin, off, n, m.base.Lock) }

// Unlock implements vfs.Mapping.
func (m *errMapping) Unlock(off, n int64) error { return m.do(OpUnpin, off, n, m.base.Unlock) }

// Unmap implements vfs.Mapping.
func (m *errMapping) Unmap() error {
	return m.file.fs.doAlways(m.file.op(OpUnmap, 0, 0), m.base.Unmap)
}
