package checkpoint

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"path"
	"sync"

	"skylark/codec"
	"skylark/internal/persist"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
)

const (
	LogFile      = "logCheckpoint"
	logMarkMagic = "SKYLOG01"
	logMarkBytes = len(logMarkMagic) + 6*8 + 4
	// logCheckpointBytes holds two copies of the mark, a page apart, so that a torn write or a bad page leaves one.
	logCheckpointBytes = 2 * vfs.PageSize
	// LogDropped as LogMark.durable says that a slave has given up its whole log on purpose.
	LogDropped = -1
)

// FileSizes are the settings that fix the lengths of files.
type FileSizes struct{ Log, Queue, BatchQueue, Ext int64 }

// SizesOf returns the configured sizes.
func SizesOf(o *base.Settings) FileSizes {
	return FileSizes{o.MappedFileSizeCommitLog, o.MappedFileSizeConsumeQueue, o.MappedFileSizeBatchConsumeQueue,
		o.MappedFileSizeConsumeQueueExt}
}

// LogMark is the content of the file `logCheckpoint`, which Java ignores: the magic, six big-endian int64 in the order
// of the fields, and a CRC-32 of those bytes. Java's checkpoint has store times only, which repeat and can step back.
type LogMark struct {
	// Durable is a record boundary below which the log was on the disk: bad bytes there are damage, not a torn tail.
	Durable int64
	// Dispatched is a record boundary below which every queue entry was on the disk.
	Dispatched int64
	Sizes      FileSizes
}

func (m *LogMark) fields() [6]*int64 {
	return [6]*int64{&m.Durable, &m.Dispatched, &m.Sizes.Log, &m.Sizes.Queue, &m.Sizes.BatchQueue, &m.Sizes.Ext}
}

// put writes both copies into the content of the file.
func (m *LogMark) put(file []byte) {
	b := append(file[:0], logMarkMagic...)
	for _, field := range m.fields() {
		b = binary.BigEndian.AppendUint64(b, uint64(*field))
	}
	copy(file[vfs.PageSize:], persist.Suffix32.Wrap(b))
}

// ParseLogMark returns the first intact copy, nil if there is none.
func ParseLogMark(file []byte) *LogMark {
	for ; len(file) >= logMarkBytes; file = file[min(len(file), vfs.PageSize):] {
		b, intact := persist.Suffix32.Open(file[:logMarkBytes])
		if string(b[:len(logMarkMagic)]) != logMarkMagic || !intact {
			continue
		}
		m := new(LogMark)
		for i, field := range m.fields() {
			*field = int64(binary.BigEndian.Uint64(b[len(logMarkMagic)+8*i:]))
		}
		return m
	}
	return nil
}

// Log keeps the LogMark current. Each flush of the log stores it into a mapping, which costs no system call
// and survives kill -9; the Service syncs it within a second. Until open it ignores all calls.
type Log struct {
	mu      sync.Mutex
	mapping vfs.Mapping
	mark    LogMark
	synced  LogMark
	pending int64 // a record boundary that becomes mark.durable once it is flushed
	ceiling int64 // bounds both offsets while the log is being cut
}

// Open writes the file anew and maps it.
func (c *Log) Open(fs vfs.FS, rootDir string, m LogMark) error {
	name, content := path.Join(rootDir, LogFile), make([]byte, logCheckpointBytes)
	m.put(content)
	if err := vfs.WriteFileAtomic(fs, name, content, false); err != nil {
		return fmt.Errorf("store: write %s: %w", name, err)
	}
	f, err := fs.OpenReadWrite(name)
	if err != nil {
		return fmt.Errorf("store: %w", err)
	}
	c.mark, c.synced, c.pending, c.ceiling = m, m, m.Durable, math.MaxInt64
	c.mapping, err = f.Map(logCheckpointBytes, true)
	return errors.Join(err, f.Close())
}

// update lets change edit the mark under the lock, and stores the result.
func (c *Log) update(change func()) (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mapping == nil {
		return nil
	}
	before := c.mark
	change()
	c.pending = min(c.pending, c.ceiling)
	c.mark.Durable, c.mark.Dispatched = min(c.mark.Durable, c.ceiling), min(c.mark.Dispatched, max(c.ceiling, 0))
	if c.mark != before {
		defer vfs.CatchFault(vfs.ArmFault(), &err)
		c.mark.put(c.mapping.Bytes())
	}
	return nil
}

// Flushed notes that the log is durable below where. On a slave that may be inside a record, so the mark moves only to
// offsets that were once given as a boundary.
func (c *Log) Flushed(where, boundary int64) error {
	if where == 0 {
		return nil // an empty log, which may be a dropped one
	}
	return c.update(func() {
		if c.pending <= where {
			c.mark.Durable, c.pending = max(c.mark.Durable, c.pending), boundary
		}
		if boundary <= where {
			c.mark.Durable = max(c.mark.Durable, boundary)
		}
	})
}

func (c *Log) SetDispatched(p codec.PhyOffset) error {
	return c.update(func() { c.mark.Dispatched = int64(p) })
}

// Limit keeps the mark at or below ceiling from now on, durably. MaxInt64 ends the limit.
func (c *Log) Limit(ceiling int64) error {
	return errors.Join(c.update(func() { c.ceiling = ceiling }), c.flush())
}

// Current is the mark, and whether the disk is behind it.
func (c *Log) Current() (m LogMark, dirty bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mark, c.mark != c.synced
}

func (c *Log) flush() error {
	m, dirty := c.Current()
	if !dirty {
		return nil
	}
	if err := c.mapping.Sync(0, logCheckpointBytes); err != nil {
		return fmt.Errorf("store: %w", err)
	}
	return c.update(func() { c.synced = m })
}

func (c *Log) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	mapping := c.mapping
	if mapping == nil {
		return nil
	}
	c.mapping, c.synced = nil, c.mark
	return mapping.Unmap()
}
