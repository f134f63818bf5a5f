package store

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"path"
	"sync"

	"skylark/internal/vfs"
)

const (
	logCheckpointFileName = "logCheckpoint"
	logMarkMagic          = "SKYLOG01"
	logMarkBytes          = len(logMarkMagic) + 6*8 + 4
	// logCheckpointBytes holds two copies of the mark, a page apart, so that a torn write or a bad page leaves one.
	logCheckpointBytes = 2 * vfs.PageSize
	// logDropped as logMark.durable says that a slave has given up its whole log on purpose.
	logDropped = -1
)

// fileSizes are the settings that fix the lengths of files.
type fileSizes struct{ log, queue, batchQueue, ext int64 }

// sizesOf returns the configured sizes.
func sizesOf(o *settings) fileSizes {
	return fileSizes{o.MappedFileSizeCommitLog, o.MappedFileSizeConsumeQueue, o.MappedFileSizeBatchConsumeQueue,
		o.MappedFileSizeConsumeQueueExt}
}

// logMark is the content of the file `logCheckpoint`, which Java ignores: the magic, six big-endian int64 in the order
// of the fields, and a CRC-32 of those bytes. Java's checkpoint has store times only, which repeat and can step back.
type logMark struct {
	// durable is a record boundary below which the log was on the disk: bad bytes there are damage, not a torn tail.
	durable int64
	// dispatched is a record boundary below which every queue entry was on the disk.
	dispatched int64
	sizes      fileSizes
}

func (m *logMark) fields() [6]*int64 {
	return [6]*int64{&m.durable, &m.dispatched, &m.sizes.log, &m.sizes.queue, &m.sizes.batchQueue, &m.sizes.ext}
}

// put writes both copies into the content of the file.
func (m *logMark) put(file []byte) {
	b := append(file[:0], logMarkMagic...)
	for _, field := range m.fields() {
		b = binary.BigEndian.AppendUint64(b, uint64(*field))
	}
	copy(file[vfs.PageSize:], binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b)))
}

// parseLogMark returns the first intact copy, nil if there is none.
func parseLogMark(file []byte) *logMark {
	for ; len(file) >= logMarkBytes; file = file[min(len(file), vfs.PageSize):] {
		b, sum := file[:logMarkBytes-4], binary.BigEndian.Uint32(file[logMarkBytes-4:])
		if string(b[:len(logMarkMagic)]) != logMarkMagic || crc32.ChecksumIEEE(b) != sum {
			continue
		}
		m := new(logMark)
		for i, field := range m.fields() {
			*field = int64(binary.BigEndian.Uint64(b[len(logMarkMagic)+8*i:]))
		}
		return m
	}
	return nil
}

// logCheckpoint keeps the logMark current. Each flush of the log stores it into a mapping, which costs no system call
// and survives kill -9; the checkpointService syncs it within a second. Until open it ignores all calls.
type logCheckpoint struct {
	mu      sync.Mutex
	mapping vfs.Mapping
	mark    logMark
	synced  logMark
	pending int64 // a record boundary that becomes mark.durable once it is flushed
	ceiling int64 // bounds both offsets while the log is being cut
}

// open writes the file anew and maps it.
func (c *logCheckpoint) open(fs vfs.FS, rootDir string, m logMark) error {
	name, content := path.Join(rootDir, logCheckpointFileName), make([]byte, logCheckpointBytes)
	m.put(content)
	if err := vfs.WriteFileAtomic(fs, name, content, false); err != nil {
		return fmt.Errorf("store: write %s: %w", name, err)
	}
	f, err := fs.OpenReadWrite(name)
	if err != nil {
		return fmt.Errorf("store: %w", err)
	}
	c.mark, c.synced, c.pending, c.ceiling = m, m, m.durable, math.MaxInt64
	c.mapping, err = f.Map(logCheckpointBytes, true)
	return errors.Join(err, f.Close())
}

// update lets change edit the mark under the lock, and stores the result.
func (c *logCheckpoint) update(change func()) (err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mapping == nil {
		return nil
	}
	before := c.mark
	change()
	c.pending = min(c.pending, c.ceiling)
	c.mark.durable, c.mark.dispatched = min(c.mark.durable, c.ceiling), min(c.mark.dispatched, max(c.ceiling, 0))
	if c.mark != before {
		defer vfs.CatchFault(vfs.ArmFault(), &err)
		c.mark.put(c.mapping.Bytes())
	}
	return nil
}

// flushed notes that the log is durable below where. On a slave that may be inside a record, so the mark moves only to
// offsets that were once given as a boundary.
func (c *logCheckpoint) flushed(where, boundary int64) error {
	if where == 0 {
		return nil // an empty log, which may be a dropped one
	}
	return c.update(func() {
		if c.pending <= where {
			c.mark.durable, c.pending = max(c.mark.durable, c.pending), boundary
		}
		if boundary <= where {
			c.mark.durable = max(c.mark.durable, boundary)
		}
	})
}

func (c *logCheckpoint) setDispatched(p PhyOffset) error {
	return c.update(func() { c.mark.dispatched = int64(p) })
}

// limit keeps the mark at or below ceiling from now on, durably. MaxInt64 ends the limit.
func (c *logCheckpoint) limit(ceiling int64) error {
	return errors.Join(c.update(func() { c.ceiling = ceiling }), c.flush())
}

// current is the mark, and whether the disk is behind it.
func (c *logCheckpoint) current() (m logMark, dirty bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mark, c.mark != c.synced
}

func (c *logCheckpoint) flush() error {
	m, dirty := c.current()
	if !dirty {
		return nil
	}
	if err := c.mapping.Sync(0, logCheckpointBytes); err != nil {
		return fmt.Errorf("store: %w", err)
	}
	return c.update(func() { c.synced = m })
}

func (c *logCheckpoint) close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	mapping := c.mapping
	if mapping == nil {
		return nil
	}
	c.mapping, c.synced = nil, c.mark
	return mapping.Unmap()
}
