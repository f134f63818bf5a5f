package checkpoint

import (
	"encoding/binary"
	"errors"
	"fmt"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
)

const (
	StoreFile       = "checkpoint"
	checkpointBytes = 4096
	// checkpointMargin is what Java subtracts from the older of the two times before it trusts it.
	checkpointMargin = 3000 // ms
	// checkpointFuture is how far ahead of the clock a loaded time may be before it counts as rubbish.
	checkpointFuture = 24 * time.Hour
	// checkpointInterval is the least time between two writes of the file.
	checkpointInterval = time.Second
)

// Store is the file `checkpoint` (Java StoreCheckpoint): up to which store times log, queues and index are on
// the disk, and two offsets.
//
//	offset  int64
//	0       PhysicMsgTimestamp   last record of the CommitLog that is flushed
//	8       LogicsMsgTimestamp   last record whose ConsumeQueue entry is flushed
//	16      IndexMsgTimestamp    last record of the last full IndexFile that is flushed
//	24      MasterFlushedOffset
//	32      ConfirmPhyOffset     up to where consumers were shown the log (Options.ConfirmedOnly), else the last record
//	40…     zeros up to 4096
//
// Java moves LogicsMsgTimestamp with every entry and writes it every second, flushed or not; ours moves when the queues
// have been flushed, so abnormal recovery never starts behind an entry that was lost.
//
// The 40 bytes are in one sector, which a disk writes whole, and are rewritten in place followed by fdatasync: a rename
// a second would cost two journal commits for nothing. Only a new file is made by temporary name.
type Store struct {
	fs     vfs.FS
	path   string
	Signal base.Signal
	Log    Log // flushed with this file

	PhysicMsgTimestamp  atomic.Int64
	LogicsMsgTimestamp  atomic.Int64
	IndexMsgTimestamp   atomic.Int64
	MasterFlushedOffset atomic.Int64
	ConfirmPhyOffset    atomic.Int64
	// Shown is what ConfirmPhyOffset is at any time, nil where it does not move. Set before the services start.
	Shown func() codec.PhyOffset

	mu      sync.Mutex
	written [5]int64 // what the file holds
	intact  bool     // the file exists and holds it
}

func NewStore(fs vfs.FS, rootDir string) *Store {
	return &Store{fs: fs, path: path.Join(rootDir, StoreFile), Signal: base.NewSignal()}
}

// FlushedLog notes that the log is durable up to a store time.
func (c *Store) FlushedLog(timestamp int64) {
	if timestamp > c.PhysicMsgTimestamp.Load() {
		c.PhysicMsgTimestamp.Store(timestamp)
		c.Signal.Raise()
	}
}

func (c *Store) Fields() [5]*atomic.Int64 {
	return [5]*atomic.Int64{&c.PhysicMsgTimestamp, &c.LogicsMsgTimestamp, &c.IndexMsgTimestamp,
		&c.MasterFlushedOffset, &c.ConfirmPhyOffset}
}

// Load reads the file. A missing or damaged one counts as zeros, which makes abnormal recovery start at the first file:
// slow and right. damaged says what was wrong.
func (c *Store) Load(nowMillis int64) (damaged error, err error) {
	data, err := vfs.ReadFile(c.fs, c.path)
	if base.IgnoreNotExist(err) != nil {
		return nil, fmt.Errorf("store: %w", err)
	}
	if err != nil {
		return nil, nil
	}
	if len(data) != checkpointBytes {
		return fmt.Errorf("store: %s has %d bytes, not %d", c.path, len(data), checkpointBytes), nil
	}
	limit := nowMillis + checkpointFuture.Milliseconds()
	var values [5]int64
	for i := range values {
		values[i] = int64(binary.BigEndian.Uint64(data[8*i:]))
		if i < 3 && (values[i] < 0 || values[i] > limit) {
			return fmt.Errorf("store: %s holds the time %d at byte %d", c.path, values[i], 8*i), nil
		}
	}
	for i, field := range c.Fields() {
		field.Store(values[i])
	}
	c.mu.Lock()
	c.written, c.intact = values, true
	c.mu.Unlock()
	return nil, nil
}

// MinTimestamp is the store time up to which log and queues are surely on the disk, 0 if unknown.
func (c *Store) MinTimestamp() int64 {
	return max(0, min(c.PhysicMsgTimestamp.Load(), c.LogicsMsgTimestamp.Load())-checkpointMargin)
}

// MinTimestampIndex also takes the index into account.
func (c *Store) MinTimestampIndex() int64 {
	return min(c.MinTimestamp(), c.IndexMsgTimestamp.Load())
}

// values is what a flush would write now.
func (c *Store) values() (v [5]int64) {
	for i, field := range c.Fields() {
		v[i] = field.Load()
	}
	if c.Shown != nil {
		v[4] = int64(c.Shown())
	}
	return v
}

// dirty tells that the file is behind.
func (c *Store) dirty() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, dirty := c.Log.Current()
	return dirty || c.values() != c.written
}

// Flush makes the current values durable.
func (c *Store) Flush() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.Log.flush(); err != nil {
		return err
	}
	v := c.values()
	if c.intact && v == c.written {
		return nil
	}
	data := make([]byte, checkpointBytes)
	for i := range v {
		binary.BigEndian.PutUint64(data[8*i:], uint64(v[i]))
	}
	if err := c.write(data); err != nil {
		return fmt.Errorf("store: write checkpoint: %w", err)
	}
	c.written, c.intact = v, true
	return nil
}

func (c *Store) write(data []byte) error {
	info, err := c.fs.Stat(c.path)
	if err != nil || info.Size() != checkpointBytes {
		return vfs.WriteFileAtomic(c.fs, c.path, data, false)
	}
	f, err := c.fs.OpenReadWrite(c.path)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, 0)
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// Service writes the file within checkpointInterval after the log was flushed, so that the flush services do
// not wait for a second sync. Without changes it sleeps.
type Service struct {
	checkpoint *Store
	clock      clock.Clock
	fail       func(error)
	stop       chan struct{}
	done       chan struct{}
}

func NewService(c *Store, o *base.Settings, fail func(error)) *Service {
	return &Service{checkpoint: c, clock: o.Clock, fail: fail, stop: make(chan struct{}),
		done: make(chan struct{})}
}

func (s *Service) Start() { go s.run() }

func (s *Service) run() {
	defer close(s.done)
	for s.checkpoint.Signal.Await(s.checkpoint.dirty, s.stop) {
		if !base.Sleep(s.clock, checkpointInterval, nil, s.stop) {
			return // Close writes the last state itself
		}
		// Without room for a new file it is tried again; a sync that fails is the mapped.SyncGuard's matter.
		if err := s.checkpoint.Flush(); err != nil && !base.IsDiskFull(err) {
			s.fail(err)
			return
		}
	}
}

func (s *Service) Close() {
	close(s.stop)
	<-s.done
}

// Cut forgets times after before, which is of the last record; 0 = unknown. Recovery would start too late otherwise.
func (c *Store) Cut(before int64) {
	for _, field := range []interface {
		Load() int64
		Store(int64)
	}{&c.PhysicMsgTimestamp, &c.LogicsMsgTimestamp, &c.IndexMsgTimestamp} {
		if field.Load() > before {
			field.Store(before)
		}
	}
}
