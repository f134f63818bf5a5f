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
//	0       physicMsgTimestamp   last record of the CommitLog that is flushed
//	8       logicsMsgTimestamp   last record whose ConsumeQueue entry is flushed
//	16      indexMsgTimestamp    last record of the last full IndexFile that is flushed
//	24      masterFlushedOffset
//	32      confirmPhyOffset     up to where consumers were shown the log (Options.ConfirmedOnly), else the last record
//	40…     zeros up to 4096
//
// Java moves logicsMsgTimestamp with every entry and writes it every second, flushed or not; ours moves when the queues
// have been flushed, so abnormal recovery never starts behind an entry that was lost.
//
// The 40 bytes are in one sector, which a disk writes whole, and are rewritten in place followed by fdatasync: a rename
// a second would cost two journal commits for nothing. Only a new file is made by temporary name.
type Store struct {
	fs     vfs.FS
	path   string
	Signal base.Signal
	Log    Log // flushed with this file

	physicMsgTimestamp  atomic.Int64
	logicsMsgTimestamp  atomic.Int64
	indexMsgTimestamp   atomic.Int64
	masterFlushedOffset atomic.Int64
	confirmPhyOffset    atomic.Int64
	// Shown is what confirmPhyOffset is at any time, nil where it does not move. Set before the services start.
	Shown func() codec.PhyOffset

	mu      sync.Mutex
	written [5]int64 // what the file holds
	intact  bool     // the file exists and holds it
}

func NewStore(fs vfs.FS, rootDir string) *Store {
	return &Store{fs: fs, path: path.Join(rootDir, StoreFile), Signal: base.NewSignal()}
}

func (c *Store) LogTime() int64       { return c.physicMsgTimestamp.Load() }
func (c *Store) QueuesTime() int64    { return c.logicsMsgTimestamp.Load() }
func (c *Store) IndexTime() int64     { return c.indexMsgTimestamp.Load() }
func (c *Store) MasterFlushed() int64 { return c.masterFlushedOffset.Load() }
func (c *Store) Confirmed() int64     { return c.confirmPhyOffset.Load() }

// FlushedLog notes that the log is durable up to a store time.
func (c *Store) FlushedLog(timestamp int64) {
	if timestamp > c.physicMsgTimestamp.Load() {
		c.physicMsgTimestamp.Store(timestamp)
		c.Signal.Raise()
	}
}

// FlushedQueues does the same for the queues. The caller calls Flush.
func (c *Store) FlushedQueues(timestamp int64) {
	if timestamp > c.logicsMsgTimestamp.Load() {
		c.logicsMsgTimestamp.Store(timestamp)
	}
}

// FlushedIndex durably notes the store time at which the last full index file ends.
func (c *Store) FlushedIndex(timestamp int64) error {
	c.indexMsgTimestamp.Store(timestamp)
	return c.Flush()
}

// SetMasterFlushed has the Service write the offset.
func (c *Store) SetMasterFlushed(p codec.PhyOffset) {
	c.masterFlushedOffset.Store(int64(p))
	c.Signal.Raise()
}

// Confirm sets the confirmed offset and reports whether it has moved back.
func (c *Store) Confirm(p codec.PhyOffset) (back bool) {
	return c.confirmPhyOffset.Swap(int64(p)) > int64(p)
}

// Adopt takes the values that another Store has loaded.
func (c *Store) Adopt(loaded *Store) {
	for i, field := range c.fields() {
		field.Store(loaded.fields()[i].Load())
	}
}

func (c *Store) fields() [5]*atomic.Int64 {
	return [5]*atomic.Int64{&c.physicMsgTimestamp, &c.logicsMsgTimestamp, &c.indexMsgTimestamp,
		&c.masterFlushedOffset, &c.confirmPhyOffset}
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
	for i, field := range c.fields() {
		field.Store(values[i])
	}
	c.mu.Lock()
	c.written, c.intact = values, true
	c.mu.Unlock()
	return nil, nil
}

// MinTimestamp is the store time up to which log and queues are surely on the disk, 0 if unknown.
func (c *Store) MinTimestamp() int64 {
	return max(0, min(c.physicMsgTimestamp.Load(), c.logicsMsgTimestamp.Load())-checkpointMargin)
}

// MinTimestampIndex also takes the index into account.
func (c *Store) MinTimestampIndex() int64 {
	return min(c.MinTimestamp(), c.indexMsgTimestamp.Load())
}

// values is what a flush would write now.
func (c *Store) values() (v [5]int64) {
	for i, field := range c.fields() {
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
		if !clock.Sleep(s.clock, checkpointInterval, nil, s.stop) {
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
	for _, field := range []*atomic.Int64{&c.physicMsgTimestamp, &c.logicsMsgTimestamp, &c.indexMsgTimestamp} {
		if field.Load() > before {
			field.Store(before)
		}
	}
}
