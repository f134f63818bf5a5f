package vfs

import (
	"errors"
	"path"
)

// Ballast takes size bytes of the disk that holds dir, until the file is closed or the process ends. The file has no name.
func Ballast(fsys FS, dir string, size int64) (File, error) {
	name := path.Join(dir, "ballast")
	f, err := fsys.Create(name)
	if err != nil {
		return nil, err
	}
	if err = fsys.Remove(name); err == nil {
		err = f.Allocate(0, size)
	}
	if err != nil {
		_ = fsys.Remove(name) // in case that was what failed
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
