package queuekv

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"path"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"skylark/internal/clock"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/mapped"
	"skylark/store/internal/queue"
)

// DirName is the directory of the database.
const DirName = "consumequeue_kv"

const (
	cacheBytes   = 16 << 20
	maxOpenFiles = 256
)

// DB is the backend. It opens the database read-only for the first read, and for writing at the first change.
type DB struct {
	o   *base.Settings
	dir string

	writeMu sync.Mutex   // one change at a time
	mu      sync.RWMutex // held exclusively to open or close
	db      *pebble.DB   // nil if there is none
	fs      *fileSystem  // of db; nil until it was opened
	options *pebble.Options
	closed  bool
	damaged atomic.Bool
}

// New touches no file. With a *DB as its result, each caller would compile pebble's generic types again.
func New(o *base.Settings) queue.Backend { return &DB{o: o, dir: path.Join(o.RootDir, DirName)} }

// Exists tells whether a store has such a database.
func Exists(o *base.Settings) (bool, error) {
	_, err := o.FS.Stat(path.Join(o.RootDir, DirName))
	return err == nil, base.IgnoreNotExist(err)
}

func (d *DB) SegmentBytes(p queue.Part) int64 { return pageBytes(p) }
func (d *DB) BatchSize() int                  { return 32 << 10 }
func (d *DB) Location(queue.Stream) string    { return d.dir }
func (d *DB) Dir() string                     { return d.dir }
func (d *DB) Purge() error                    { return nil }
func (d *DB) Sync() error                     { return nil }

func (d *DB) newOptions(fs *fileSystem, compactions *scheduler, readOnly bool) *pebble.Options {
	o := &pebble.Options{FS: fs, ReadOnly: readOnly, DisableWAL: true, FormatMajorVersion: pebble.FormatVirtualSSTables,
		CacheSize: cacheBytes, MemTableSize: 64 << 10, MaxOpenFiles: maxOpenFiles, MaxManifestFileSize: 1 << 20,
		L0CompactionThreshold: 16, L0StopWritesThreshold: math.MaxInt32, Logger: logger{d.o.Log, fs},
		EventListener: &pebble.EventListener{DataCorruption: func(info pebble.DataCorruptionInfo) {
			d.setDamaged(info.Details)
			fs.fail(info.Details)
		}, BackgroundError: func(err error) {
			logger{d.o.Log, fs}.Errorf("%v", err)
			if readOnly || !compactions.running.Load() { // a compaction holds Pebble's lock here
				d.backOff(fs)
			}
		}}}
	o.Experimental.CompactionScheduler = compactions
	o.Experimental.FileCacheShards = 1
	o.Experimental.ReadSamplingMultiplier = -1
	o.EnsureDefaults()
	return o
}

// backOff slows Pebble down, which otherwise reads the statistics of a bad table again and again, at full speed.
func (d *DB) backOff(fs *fileSystem) {
	clock.Sleep(d.o.Clock, time.Second, nil, fs.closing)
}

func (d *DB) setDamaged(cause error) {
	if !d.damaged.Swap(true) {
		d.o.Log.Error("the database of the queues is damaged; its entries are rebuilt from the commit log",
			"dir", d.dir, "err", cause)
	}
}

// judge returns the errors that may pass. Any other one is damage.
func (d *DB) judge(err error) error {
	var errno syscall.Errno
	switch {
	case err == nil:
	case errors.As(err, &errno) && errno != syscall.ENOENT && errno != syscall.EIO:
		return fmt.Errorf("store: %s: %w", d.dir, err)
	default:
		d.setDamaged(err)
	}
	return nil
}

// open replaces the open database. The caller holds mu.
func (d *DB) open(readOnly bool) error {
	if d.release(); d.closed {
		return base.ErrClosed
	}
	fs := &fileSystem{FS: d.o.FS, closing: make(chan struct{})}
	compactions := &scheduler{fs: fs}
	compactions.running.Store(true) // an Open that fails panics if it has started one
	options := d.newOptions(fs, compactions, readOnly)
	db, err := pebble.Open(d.dir, options)
	if exists, _ := Exists(d.o); readOnly && (errors.Is(err, pebble.ErrDBDoesNotExist) || !exists) {
		err = nil
	}
	if err != nil && fs.failure() != nil && !d.damaged.Load() {
		return fs.failure()
	}
	if err := d.judge(err); err != nil {
		return err
	}
	if d.db, d.fs, d.options = db, fs, options; db != nil && !readOnly {
		compactions.Done()
	}
	return nil
}

// release closes the database, which has nothing left to write. The caller holds mu.
func (d *DB) release() {
	if d.db != nil {
		close(d.fs.closing)
		if err := d.db.Close(); err != nil && d.fs.failure() == nil {
			d.o.Log.Warn("closing the database of the queues failed", "dir", d.dir, "err", err)
		}
	}
	d.db, d.fs = nil, nil
}

func (d *DB) Close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.release()
	d.closed = true
	return nil
}

// view calls f with the database, unless there is none or it is damaged.
func (d *DB) view(f func(db *pebble.DB) error) error {
	for d.mu.RLock(); d.fs == nil; d.mu.RLock() {
		d.mu.RUnlock()
		if err := d.openForReading(); err != nil {
			return err
		}
	}
	defer d.mu.RUnlock()
	if d.db == nil || d.damaged.Load() {
		return nil
	}
	return d.judge(f(d.db))
}

func (d *DB) openForReading() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.fs != nil {
		return nil
	}
	return d.open(true)
}

// openForWriting leaves a database that has had no failure, or sets damaged. The caller holds writeMu.
func (d *DB) openForWriting() error {
	d.mu.RLock()
	ready := d.db != nil && !d.options.ReadOnly && d.fs.failure() == nil && !d.damaged.Load()
	d.mu.RUnlock()
	if ready {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.damaged.Load() {
		if err := d.remove(); err != nil {
			return err
		}
	}
	if err := vfs.MkdirAllSync(d.o.FS, d.dir); err != nil {
		return err
	}
	return d.open(false)
}

// RemoveAll is durable when it returns.
func (d *DB) RemoveAll() error {
	d.writeMu.Lock()
	defer d.writeMu.Unlock()
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.remove()
}

func (d *DB) remove() error {
	d.release()
	if exists, err := Exists(d.o); !exists {
		d.damaged.Store(false)
		return err
	}
	if err := d.o.FS.RemoveAll(d.dir); err != nil && !errors.Is(err, syscall.EBUSY) { // a mount point stays, empty
		return fmt.Errorf("store: %w", err)
	}
	d.damaged.Store(false)
	return mapped.SyncDirs(d.o.FS, d.dir, d.o.RootDir)
}

// logger keeps Pebble from ending the process: what it calls fatal stops all writes instead.
type logger struct {
	log *slog.Logger
	fs  *fileSystem
}

func (l logger) Infof(string, ...any)              {}
func (l logger) Fatalf(format string, args ...any) { l.fs.fail(fmt.Errorf(format, args...)) }
func (l logger) Errorf(format string, args ...any) {
	l.log.Warn("the database of the queues reports an error", "err", fmt.Sprintf(format, args...))
}
