package store

import (
	"errors"
	"path"
	"slices"
	"sync"
)

func listIndexFiles(o *settings) (paths []string, err error) {
	dir := path.Join(o.RootDir, indexDirName)
	names, err := o.FS.List(dir)
	for _, name := range names {
		if isNumberName(name, indexFileNameDigits) {
			paths = append(paths, path.Join(dir, name))
		}
	}
	return paths, ignoreNotExist(err)
}

// auditIndexFiles makes the audit of the index files that a start would trust.
func auditIndexFiles(o *settings, clean bool) (*indexAudit, error) {
	x := &indexAudit{writer: new(sync.Mutex)}
	names, err := listIndexFiles(o)
	if err != nil || !o.MessageIndexEnable {
		return x, err
	}
	if !clean && len(names) > 0 {
		names = names[:len(names)-1]
	}
	for _, name := range names {
		f := newIndexFile(o, name)
		if err := f.load(); IsCorrupt(err) {
			x.fail(name, "%w", err)
		} else if err != nil {
			return x, err
		}
		x.files, x.to = append(x.files, f), PhyOffset(f.header.endPhyOffset)
	}
	return x, nil
}

// indexAll indexes what is missing in the goroutine of the caller; the service is not started. progress may be nil.
func (x *indexService) indexAll(progress func(stage string, done, total int64)) error {
	first, end := x.cl.minOffset(), x.limit()
	defer x.walker.release()
	for x.dropDamaged(); x.o.MessageIndexEnable && x.indexedTo < end; {
		if progress != nil {
			progress("writing the index", int64(x.indexedTo-first), int64(end-first))
		}
		if err := x.collect(); err != nil && !IsCorrupt(err) {
			return err
		}
		if _, err := x.append(x.keys); err != nil || x.walker.at == x.indexedTo {
			return err
		}
		x.indexedTo = x.walker.at
	}
	return nil
}

// removeIndexFiles removes the index of a store that is not open.
func removeIndexFiles(o *settings) error {
	names, err := listIndexFiles(o)
	for _, name := range slices.Backward(names) {
		err = errors.Join(err, o.FS.Remove(name))
	}
	return errors.Join(err, syncDirs(o.FS, path.Join(o.RootDir, indexDirName)))
}

// indexFits tells whether the index files, if there are any, have the configured shape.
func indexFits(o *settings) (bool, error) {
	names, err := listIndexFiles(o)
	return len(names) == 0 || slices.ContainsFunc(names, func(name string) bool { return newIndexFile(o, name).load() == nil }), err
}
