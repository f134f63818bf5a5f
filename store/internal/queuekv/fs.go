package queuekv

import (
	"errors"
	"io"
	iofs "io/fs"
	"path"
	"sync/atomic"

	pebblefs "github.com/cockroachdb/pebble/v2/vfs"

	"skylark/internal/vfs"
	"skylark/store/internal/base"
)

// fileSystem gives Pebble the store's file system. After the first failed write it changes nothing any more, so the files
// are as a crash at that moment would have left them. Pebble hears only of failures with tables: after one with its
// other files it would panic or try again for ever.
type fileSystem struct {
	vfs.FS
	failed  atomic.Pointer[error]
	closing chan struct{}
}

func (s *fileSystem) fail(err error) { s.failed.CompareAndSwap(nil, &err) }

func (s *fileSystem) failure() error {
	if err := s.failed.Load(); err != nil {
		return *err
	}
	return nil
}

func (s *fileSystem) change(op func() error) error {
	err := s.failure()
	if err == nil {
		if err = op(); err != nil {
			s.fail(err)
		}
	}
	return err
}

func (s *fileSystem) Create(name string, _ pebblefs.DiskWriteCategory) (pebblefs.File, error) {
	f := &file{fs: s, table: path.Ext(name) == ".sst" || path.Base(name) == incomingName}
	err := f.change(func() error {
		created, err := s.FS.Create(name)
		if err == nil {
			f.File = created
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return f, nil
}

func (s *fileSystem) Open(name string, _ ...pebblefs.OpenOption) (pebblefs.File, error) {
	f, err := s.FS.Open(name)
	if err != nil {
		return nil, err
	}
	return &file{File: f, fs: s}, nil
}

func (s *fileSystem) OpenDir(name string) (pebblefs.File, error) {
	if _, err := s.FS.Stat(name); err != nil {
		return nil, err
	}
	return &directory{file{fs: s}, name}, nil
}

// Link renames: Pebble links only a table that it ingests, and removes the old name afterwards.
func (s *fileSystem) Link(oldName, newName string) error {
	return s.change(func() error { return s.FS.Rename(oldName, newName) })
}

// Rename is never that of a table.
func (s *fileSystem) Rename(oldName, newName string) error {
	_ = s.Link(oldName, newName)
	return nil
}

func (s *fileSystem) Remove(name string) error {
	return s.change(func() error { return base.IgnoreNotExist(s.FS.Remove(name)) })
}

func (s *fileSystem) MkdirAll(dir string, _ iofs.FileMode) error {
	return s.change(func() error { return s.FS.MkdirAll(dir) })
}

// Lock does nothing, because the store is locked.
func (s *fileSystem) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }

func (s *fileSystem) Stat(name string) (pebblefs.FileInfo, error) { return wrapInfo(s.FS.Stat(name)) }
func (s *fileSystem) PathBase(name string) string                 { return path.Base(name) }
func (s *fileSystem) PathJoin(parts ...string) string             { return path.Join(parts...) }
func (s *fileSystem) PathDir(name string) string                  { return path.Dir(name) }
func (s *fileSystem) Unwrap() pebblefs.FS                         { return nil }

func (s *fileSystem) GetDiskUsage(name string) (pebblefs.DiskUsage, error) {
	u, err := s.Usage(name)
	return pebblefs.DiskUsage{AvailBytes: u.FreeBytes, TotalBytes: u.TotalBytes, UsedBytes: u.TotalBytes - u.FreeBytes}, err
}

// OpenReadWrite serves a cache of remote tables, which is not configured.
func (s *fileSystem) OpenReadWrite(string, pebblefs.DiskWriteCategory, ...pebblefs.OpenOption) (pebblefs.File, error) {
	return nil, pebblefs.ErrUnsupported
}

func (s *fileSystem) ReuseForWrite(oldName, newName string, c pebblefs.DiskWriteCategory) (pebblefs.File, error) {
	if err := s.Remove(oldName); err != nil {
		return nil, err
	}
	return s.Create(newName, c)
}

type fileInfo struct{ iofs.FileInfo }

func (fileInfo) DeviceID() pebblefs.DeviceID { return pebblefs.DeviceID{} }

func wrapInfo(info iofs.FileInfo, err error) (pebblefs.FileInfo, error) {
	if err != nil {
		return nil, err
	}
	return fileInfo{info}, nil
}

// file adds a position to a vfs.File.
type file struct {
	vfs.File
	fs    *fileSystem
	pos   int64
	table bool
}

func (f *file) change(op func() error) error {
	if err := f.fs.change(op); f.table {
		return err
	}
	return nil
}

func (f *file) Close() error {
	if f.File == nil {
		return nil // a directory, or a file that could not be made
	}
	return f.File.Close()
}

func (f *file) Read(b []byte) (int, error) {
	n, err := f.ReadAt(b, f.pos)
	if f.pos += int64(n); n > 0 && errors.Is(err, io.EOF) {
		err = nil
	}
	return n, err
}

func (f *file) Write(b []byte) (int, error) {
	err := f.change(func() error {
		_, err := f.WriteAt(b, f.pos)
		return err
	})
	if err != nil {
		return 0, err
	}
	f.pos += int64(len(b))
	return len(b), nil
}

func (f *file) Stat() (pebblefs.FileInfo, error) { return wrapInfo(f.File.Stat()) }
func (f *file) Sync() error                      { return f.change(func() error { return f.File.Sync() }) }
func (f *file) SyncData() error                  { return f.Sync() }
func (f *file) SyncTo(int64) (bool, error)       { return false, nil }
func (f *file) Preallocate(_, _ int64) error     { return nil }
func (f *file) Prefetch(_, _ int64) error        { return nil }
func (f *file) Fd() uintptr                      { return pebblefs.InvalidFd }

// directory can be synced and closed.
type directory struct {
	file
	name string
}

func (d *directory) Stat() (pebblefs.FileInfo, error) { return d.fs.Stat(d.name) }

func (d *directory) Sync() error { return d.change(func() error { return d.fs.SyncDir(d.name) }) }
