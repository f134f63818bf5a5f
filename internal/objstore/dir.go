package objstore

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"skylark/internal/clock"
	"skylark/internal/vfs"
)

// abandonedAfter is the age at which a temporary file cannot belong to a running Put of any broker.
const abandonedAfter = time.Hour

// StampPrefix begins the names of objects that brokers replace all the time, so a listing of a Dir may miss them. It has no
// leading dot, so that `mv *` takes them along.
const StampPrefix = "stamp."

// Dir is a Bucket in a directory, which the first Put makes.
type Dir struct {
	FS    vfs.FS
	Clock clock.Clock
	Root  string
}

// Put reads the file back before it gives it its name.
func (d Dir) Put(_ context.Context, name string, data []byte) error {
	file := path.Join(d.Root, name)
	if err := vfs.MkdirAllSync(d.FS, path.Dir(file)); err != nil {
		return err
	}
	temp := file + "." + rand.Text()[:8] + vfs.TempSuffix
	err := d.write(temp, data)
	if err == nil {
		err = d.FS.Rename(temp, file)
	}
	if err != nil {
		return errors.Join(err, ignoreMissing(d.FS.Remove(temp)))
	}
	return d.SyncName(name)
}

// Exists fails if an object is not there.
func (d Dir) Exists(name string) error {
	_, err := d.FS.Stat(path.Join(d.Root, name))
	return err
}

// Stat describes the directory.
func (d Dir) Stat() (fs.FileInfo, error) { return d.FS.Stat(d.Root) }

// Names returns what the directory itself holds, without descending.
func (d Dir) Names() ([]string, error) {
	names, err := d.FS.List(d.Root)
	return names, ignoreMissing(err)
}

// Removed reports whether the directory's name is gone. A mount point stays, and so does a link to an absent volume.
func (d Dir) Removed() (bool, error) {
	names, err := d.FS.List(path.Dir(d.Root))
	return !slices.Contains(names, path.Base(d.Root)), ignoreMissing(err)
}

// SyncName makes the name of an object durable, which a failed Put may not have done.
func (d Dir) SyncName(name string) (err error) {
	file := path.Join(d.Root, name)
	for range strings.Count(name, "/") + 2 { // another Put may have made the parents and not synced them yet
		file = path.Dir(file)
		err = errors.Join(err, d.FS.SyncDir(file))
	}
	return err
}

func (d Dir) write(name string, data []byte) (err error) {
	f, err := d.FS.Create(name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if _, err := f.WriteAt(data, 0); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	buf := make([]byte, min(len(data), 64<<10))
	for at := 0; at < len(data); at += len(buf) {
		buf = buf[:min(len(buf), len(data)-at)]
		if _, err := f.ReadAt(buf, int64(at)); err != nil {
			return err
		}
		if !bytes.HasPrefix(data[at:], buf) {
			return fmt.Errorf("objstore: %s differs from what was written", name)
		}
	}
	return nil
}

// ReadAt implements Bucket.
func (d Dir) ReadAt(_ context.Context, name string, dst []byte, offset int64) error {
	f, err := d.FS.Open(path.Join(d.Root, name))
	if err != nil {
		return err
	}
	_, err = f.ReadAt(dst, offset)
	return errors.Join(err, f.Close())
}

// List also completes what a killed process has left: it makes names durable and removes abandoned temporary files.
func (d Dir) List(ctx context.Context, visit func(name string, size int64)) error {
	if _, err := d.FS.Stat(d.Root); err != nil {
		return ignoreMissing(err)
	}
	return d.walk(ctx, "", visit)
}

func (d Dir) walk(ctx context.Context, dir string, visit func(name string, size int64)) error {
	names, err := d.FS.List(path.Join(d.Root, dir))
	if err = errors.Join(err, ctx.Err()); err != nil {
		return err
	}
	for _, name := range names {
		name = path.Join(dir, name)
		info, err := d.FS.Stat(path.Join(d.Root, name))
		switch {
		case err == nil && info.IsDir():
			err = d.walk(ctx, name, visit)
		case strings.HasSuffix(name, vfs.TempSuffix):
			if err == nil && d.Clock.Millis()-info.ModTime().UnixMilli() > abandonedAfter.Milliseconds() {
				err = d.Delete(ctx, name)
			}
			err = ignoreMissing(err)
		case err == nil:
			visit(name, info.Size())
		case strings.HasPrefix(name, StampPrefix):
			err = ignoreMissing(err)
		}
		if err != nil { // also if a file has vanished: its replacement may be missing from names
			return err
		}
	}
	return d.FS.SyncDir(path.Join(d.Root, dir))
}

// Delete implements Bucket.
func (d Dir) Delete(_ context.Context, name string) error {
	file := path.Join(d.Root, name)
	return errors.Join(ignoreMissing(d.FS.Remove(file)), ignoreMissing(d.FS.SyncDir(path.Dir(file))))
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// SetAside moves an object to a directory whose name is the bucket's and a suffix.
func (d Dir) SetAside(name, suffix string) error {
	from, to := path.Join(d.Root, name), path.Join(d.Root+suffix, name)
	if err := vfs.MkdirAllSync(d.FS, path.Dir(to)); err != nil {
		return err
	}
	return errors.Join(ignoreMissing(d.FS.Rename(from, to)), d.FS.SyncDir(path.Dir(to)), d.FS.SyncDir(path.Dir(from)))
}
