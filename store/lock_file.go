package store

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	iofs "io/fs"
	"path"
	"strconv"
	"syscall"

	"skylark/internal/vfs"
)

const (
	lockFileName  = "lock"
	abortFileName = "abort"
	// lockContent is what we write into it. Java writes "lock" at every start and never reads it.
	lockContent     = "LOCK"
	javaLockContent = "lock"
)

// directoryLocks keep other brokers out of a store. The file `lock` has a record lock on byte 0, as with Java. The log may
// lie elsewhere, so its directory is locked too; a lock file in it would keep Java from loading the log.
type directoryLocks struct{ root, log io.Closer }

// takeExisting locks what exists and creates nothing. A store in use is ErrLocked.
func (l *directoryLocks) takeExisting(o *settings) error { return l.take(o, false) }

// create makes the directories and locks what takeExisting could not.
func (l *directoryLocks) create(o *settings) error {
	for _, dir := range []string{o.RootDir, o.CommitLogDir} {
		if err := vfs.MkdirAllSync(o.FS, dir); err != nil {
			return fmt.Errorf("store: directory %s: %w", dir, err)
		}
	}
	return l.take(o, true)
}

func (l *directoryLocks) take(o *settings, create bool) error {
	for _, c := range []struct {
		lock      *io.Closer
		name, key string
	}{{&l.root, path.Join(o.RootDir, lockFileName), "storePathRootDir"}, {&l.log, o.CommitLogDir, "storePathCommitLog"}} {
		if _, err := o.FS.Stat(c.name); *c.lock != nil || !create && errors.Is(err, iofs.ErrNotExist) {
			continue
		}
		lock, err := o.FS.Lock(c.name)
		switch {
		case err == nil:
			*c.lock = lock
		case errors.Is(err, vfs.ErrLocked):
			return &refusal{fmt.Errorf("%w: %w", ErrLocked, err),
				"Stop that broker (`lslocks` shows its process), or give each broker its own " + c.key}
		case !create && (errors.Is(err, iofs.ErrPermission) || errors.Is(err, syscall.EROFS)):
			// A read-only store can be inspected.
		default:
			return fmt.Errorf("store: lock %s: %w", c.name, err)
		}
	}
	return nil
}

// sign notes in `lock` that Skylark's checkpoints are true of the store. If Java's word is there, that must be durable.
func (l *directoryLocks) sign(o *settings, durably bool) error {
	f, err := o.FS.OpenReadWrite(path.Join(o.RootDir, lockFileName))
	if err != nil {
		return fmt.Errorf("store: %w", err)
	}
	if _, err = f.WriteAt([]byte(lockContent), 0); err == nil && durably {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// Close releases the locks.
func (l *directoryLocks) Close() (err error) {
	for _, lock := range []io.Closer{l.log, l.root} {
		if lock != nil {
			err = errors.Join(err, lock.Close())
		}
	}
	*l = directoryLocks{}
	return err
}

// usedByJava tells that Java's broker was the last one in a store.
func usedByJava(fs vfs.FS, rootDir string) (bool, error) {
	word, err := vfs.ReadFile(fs, path.Join(rootDir, lockFileName))
	return bytes.HasPrefix(word, []byte(javaLockContent)), ignoreNotExist(err)
}

// abortFile is the file that exists while a store runs: whoever finds it at a start knows that the last run did not end
// well (Java's `abort`: the process id in decimal).
type abortFile struct {
	fs   vfs.FS
	path string
}

func newAbortFile(fs vfs.FS, rootDir string) abortFile {
	return abortFile{fs: fs, path: path.Join(rootDir, abortFileName)}
}

func (a abortFile) exists() (bool, error) {
	_, err := a.fs.Stat(a.path)
	if errors.Is(err, iofs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// Aborted tells that the last run on a directory did not end by Close, or has not ended.
func Aborted(fs vfs.FS, rootDir string) (bool, error) { return newAbortFile(fs, rootDir).exists() }

// write makes the file, durably: a power cut right after the start must leave it.
func (a abortFile) write() error {
	return vfs.WriteFileAtomic(a.fs, a.path, []byte(strconv.Itoa(syscall.Getpid())), false)
}

func (a abortFile) remove() error {
	if err := ignoreNotExist(a.fs.Remove(a.path)); err != nil {
		return err
	}
	return a.fs.SyncDir(path.Dir(a.path))
}
