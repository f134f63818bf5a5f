package checkpoint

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
	"skylark/store/internal/base"
)

const (
	LockFileName  = "lock"
	AbortFileName = "abort"
	// lockContent is what we write into it. Java writes "lock" at every start and never reads it.
	lockContent     = "LOCK"
	JavaLockContent = "lock"
	// brokerLockContent is the broker's own signature, by which it knows that no other release has run since.
	brokerLockContent = "Lock"
)

// DirectoryLocks keep other brokers out of a store. The file `lock` has a record lock on byte 0, as with Java. The log may
// lie elsewhere, so its directory is locked too; a lock file in it would keep Java from loading the log.
type DirectoryLocks struct {
	held    map[string]io.Closer
	logDirs []iofs.FileInfo // as Create found them; the locks keep their inodes from being used again
}

// TakeExisting locks what exists and creates nothing. A store in use is ErrLocked.
func (l *DirectoryLocks) TakeExisting(o *base.Settings) error { return l.take(o, false) }

// Create makes the directories and locks what TakeExisting could not.
func (l *DirectoryLocks) Create(o *base.Settings) error {
	for _, dir := range append([]string{o.RootDir}, o.LogDirs()...) {
		if err := vfs.MkdirAllSync(o.FS, dir); err != nil {
			return fmt.Errorf("store: directory %s: %w", dir, err)
		}
	}
	if err := l.take(o, true); err != nil {
		return err
	}
	l.logDirs = nil
	for _, dir := range o.LogDirs() {
		info, err := o.FS.Stat(dir)
		if err != nil {
			return fmt.Errorf("store: %w", err)
		}
		l.logDirs = append(l.logDirs, info)
	}
	return nil
}

// CheckLogDirs fails while a path of the log does not lead to the directory that was locked, as after a lazy unmount.
// The next mount would hide the files that were made meanwhile, and bring back those that were deleted.
func (l *DirectoryLocks) CheckLogDirs(o *base.Settings) error {
	for i, locked := range l.logDirs {
		dir := o.LogDirs()[i]
		info, err := o.FS.Stat(dir)
		if base.IgnoreNotExist(err) != nil {
			return fmt.Errorf("store: %w", err)
		}
		if err != nil || vfs.Replaced(locked, info) {
			return fmt.Errorf("store: the log directory %s was unmounted or replaced; put it back", dir)
		}
	}
	return nil
}

func (l *DirectoryLocks) take(o *base.Settings, create bool) error {
	if l.held == nil {
		l.held = map[string]io.Closer{}
	}
	for i, name := range append([]string{path.Join(o.RootDir, LockFileName)}, o.LogDirs()...) {
		key := "storePathCommitLog"
		if i == 0 {
			key = "storePathRootDir"
		}
		if _, err := o.FS.Stat(name); l.held[name] != nil || !create && errors.Is(err, iofs.ErrNotExist) {
			continue
		}
		lock, err := o.FS.Lock(name)
		switch {
		case err == nil:
			l.held[name] = lock
		case errors.Is(err, vfs.ErrLocked):
			return &base.Refusal{Cause: fmt.Errorf("%w: %w", base.ErrLocked, err),
				Advice: "Stop that broker (`lslocks` shows its process), or give each broker its own " + key}
		case !create && (errors.Is(err, iofs.ErrPermission) || errors.Is(err, syscall.EROFS)):
			// A read-only store can be inspected.
		default:
			return fmt.Errorf("store: lock %s: %w", name, err)
		}
	}
	return nil
}

// Sign notes in `lock` that Skylark's checkpoints are true of the store. If Java's word is there, that must be durable.
func (l *DirectoryLocks) Sign(o *base.Settings, durably bool) error {
	if word, _ := vfs.ReadFile(o.FS, path.Join(o.RootDir, LockFileName)); string(word) == brokerLockContent {
		return nil
	}
	f, err := o.FS.OpenReadWrite(path.Join(o.RootDir, LockFileName))
	if err != nil {
		return fmt.Errorf("store: %w", err)
	}
	if _, err = f.WriteAt([]byte(lockContent), 0); err == nil && durably {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// Close releases the locks.
func (l *DirectoryLocks) Close() (err error) {
	for _, lock := range l.held {
		err = errors.Join(err, lock.Close())
	}
	l.held = nil
	return err
}

// UsedByJava tells that Java's broker was the last one in a store.
func UsedByJava(fs vfs.FS, rootDir string) (bool, error) {
	word, err := vfs.ReadFile(fs, path.Join(rootDir, LockFileName))
	return bytes.HasPrefix(word, []byte(JavaLockContent)), base.IgnoreNotExist(err)
}

// AbortFile is the file that exists while a store runs: whoever finds it at a start knows that the last run did not end
// well (Java's `abort`: the process id in decimal).
type AbortFile struct {
	fs   vfs.FS
	Path string
}

func NewAbortFile(fs vfs.FS, rootDir string) AbortFile {
	return AbortFile{fs: fs, Path: path.Join(rootDir, AbortFileName)}
}

func (a AbortFile) Exists() (bool, error) {
	_, err := a.fs.Stat(a.Path)
	if errors.Is(err, iofs.ErrNotExist) {
		return false, nil
	}
	return err == nil, err
}

// Write makes the file, durably: a power cut right after the start must leave it. Java and the releases that know no
// state records write no newline, so the next start can tell who has crashed.
func (a AbortFile) Write() error { return a.write("\n") }

// WriteUnmarked is Write without the newline, for a tool, which cannot tell that the broker's tables fit its state records.
func (a AbortFile) WriteUnmarked() error { return a.write("") }

func (a AbortFile) write(mark string) error {
	return vfs.WriteFileAtomic(a.fs, a.Path, []byte(strconv.Itoa(syscall.Getpid())+mark), false)
}

func (a AbortFile) Remove() error {
	if err := base.IgnoreNotExist(a.fs.Remove(a.Path)); err != nil {
		return err
	}
	return a.fs.SyncDir(path.Dir(a.Path))
}
