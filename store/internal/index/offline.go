package index

import (
	"errors"
	"path"
	"slices"
	"sync"
	"syscall"

	"skylark/codec"
	"skylark/store/internal/base"
	"skylark/store/internal/mapped"
)

func listIndexFiles(o *base.Settings) (paths []string, err error) {
	dir := path.Join(o.RootDir, DirName)
	names, err := o.FS.List(dir)
	for _, name := range names {
		if mapped.IsNumberName(name, IndexFileNameDigits) {
			paths = append(paths, path.Join(dir, name))
		}
	}
	return paths, base.IgnoreNotExist(err)
}

// AuditFiles makes the audit of the index files that a start would trust.
func AuditFiles(o *base.Settings, clean bool) (*Audit, error) {
	x := &Audit{writer: new(sync.Mutex)}
	names, err := listIndexFiles(o)
	if err != nil || !o.Live().MessageIndexEnable {
		return x, err
	}
	if !clean && len(names) > 0 {
		names = names[:len(names)-1]
	}
	for _, name := range names {
		f := newIndexFile(o, name)
		if err := f.load(); base.IsCorrupt(err) || errors.Is(err, syscall.EIO) {
			x.fail(name, "%w", err)
		} else if err != nil {
			return x, err
		}
		x.files, x.To = append(x.files, f), codec.PhyOffset(f.header.endPhyOffset)
	}
	return x, nil
}

// IndexAll indexes what is missing in the goroutine of the caller; the service is not started. progress may be nil.
func (x *Service) IndexAll(progress func(stage string, done, total int64)) error {
	first, end := x.cl.MinOffset(), x.limit()
	defer x.Walker.Release()
	for x.dropDamaged(); x.o.Live().MessageIndexEnable && x.indexedTo < end; {
		if progress != nil {
			progress("writing the index", int64(x.indexedTo-first), int64(end-first))
		}
		if err := x.collect(); err != nil && !base.IsCorrupt(err) {
			return err
		}
		if _, err := x.append(x.keys); err != nil || x.Walker.At == x.indexedTo {
			return err
		}
		x.indexedTo = x.Walker.At
	}
	return nil
}

// RemoveFiles removes the index of a store that is not open.
func RemoveFiles(o *base.Settings) error {
	names, err := listIndexFiles(o)
	for _, name := range slices.Backward(names) {
		err = errors.Join(err, o.FS.Remove(name))
	}
	return errors.Join(err, mapped.SyncDirs(o.FS, path.Join(o.RootDir, DirName)))
}

// Fits tells whether the index files, if there are any, have the configured shape.
func Fits(o *base.Settings) (bool, error) {
	names, err := listIndexFiles(o)
	return len(names) == 0 || slices.ContainsFunc(names,
		func(name string) bool { return newIndexFile(o, name).load() == nil }), err
}
