package checkpoint

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"path"
	"slices"
	"sync"
	"sync/atomic"

	"skylark/codec"
	"skylark/internal/persist"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
)

const (
	QueuesFile             = "queueCheckpoint"
	queueCheckpointVersion = 1
)

// QueueMark says how much of a queue is on the disk.
type QueueMark struct {
	MinOffset, MaxOffset int64
	MinPhy               int64 // start of the record at MinOffset, -1 without
	MaxPhy               int64 // end of the last record that has an entry below MaxOffset, -1 without
	// Batch tells that the queue is of the kind BatchCQ: MinOffset and MaxOffset count entries then, and next is the queue
	// offset behind the last message.
	Batch bool
	Next  int64
	// First is the queue offset at MinOffset of a batch queue; only complete marks store it.
	First int64
}

// Kind is that of the queue.
func (m QueueMark) Kind() base.QueueKind {
	if m.Batch {
		return base.BatchKind
	}
	return base.SimpleKind
}

// IndexMark says how much of an IndexFile is on the disk: the entries below count.
type IndexMark struct {
	Name           string
	Count          int32
	BeginTimestamp int64
	EndTimestamp   int64
	BeginPhyOffset int64
	EndPhyOffset   int64
}

// QueueMarks is the content of the file `queueCheckpoint`: what ConsumeQueues and index hold for sure. Java has no such
// file and ignores it. What it is for:
//
//   - after a clean stop a queue is opened by looking at two entries instead of reading its last three files;
//   - a queue whose files were lost, and whose loss left no trace in the directory, is found missing and rebuilt from
//     the log; one whose records have all expired keeps its numbering;
//   - an IndexFile that was being filled survives a crash up to its mark;
//   - topics that were deleted do not come back when their records are dispatched again.
//
// It is text, one item a line, the last line a CRC-32 of those before:
//
//	skylark-queues 1
//	log <end of the log>
//	dispatched <store time of the last record that is below the marks>
//	indexed <offset below which every record is in the index>
//	index <count> <beginTimestamp> <endTimestamp> <beginPhyOffset> <endPhyOffset> <name>
//	deleted <offset> "<topic>"
//	queue <QueueID> <min> <max> <MinPhy> <maxPhy> "<topic>"
//	batchqueue <QueueID> <min> <max> <MinPhy> <maxPhy> <next> "<topic>"
//	crc <hex>
//
// Deletions cannot be rebuilt from the log, so a second copy (.bak) stands in for a damaged file. Without either, recovery
// does as Java does.
type QueueMarks struct {
	Present bool
	LogEnd  codec.PhyOffset
	// Dispatched is a store time, ms: entries of records dispatched before it are below the marks.
	Dispatched int64
	IndexedTo  codec.PhyOffset
	Index      []IndexMark
	Deleted    map[string]codec.PhyOffset
	// Queues is empty if the marks are complete; All yields either form.
	Queues map[base.QueueKey]QueueMark
	// Complete marks are those of many queues, which a start takes as they are. A line `table` and binary rows stand in
	// place of the lines of the queues.
	Complete bool
	// Rows is the length of a table that was loaded.
	Rows int

	table       []byte
	lastTopic   string                     // in table
	void        map[string]codec.PhyOffset // topics whose rows do not count
	sum, amends uint32                     // see DeletionsFile
}

// Queues is the file. Writers take turns.
type Queues struct {
	fs    vfs.FS
	dir   string
	saves atomic.Uint64

	mu        sync.Mutex
	last      []byte // as written, unless complete, to spare equal writes
	amendment QueueMarks
}

func NewQueues(fs vfs.FS, rootDir string) *Queues { return &Queues{fs: fs, dir: rootDir} }

// Load reads the file; damaged says what was wrong with it.
func (c *Queues) Load() (m QueueMarks, damaged, err error) {
	if m, damaged, err = c.read(QueuesFile); !m.Complete {
		return m, damaged, err
	}
	also, err := c.amend(&m)
	return m, errors.Join(damaged, also), err
}

// read falls back on the second copy; no marks if that fails too.
func (c *Queues) read(name string) (m QueueMarks, damaged, err error) {
	file := c.file(name).Read(persist.Main)
	switch {
	case file.Unreadable():
		return m, nil, fmt.Errorf("store: %w", file.Err)
	case file.Damaged:
		return c.file(name).Read(persist.Backup).Value, fmt.Errorf("store: %w", file.Err), nil
	}
	return file.Value, nil, nil
}

// Save makes marks durable. gather is called under the lock, so that an older state never replaces a newer one.
func (c *Queues) Save(gather func() (QueueMarks, error)) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.saves.Add(1)
	m, err := gather()
	if err != nil {
		return err
	}
	data := m.encode()
	if bytes.Equal(data, c.last) {
		return nil
	}
	c.last, c.amendment = nil, QueueMarks{}
	if err := c.file(QueuesFile).Write(data, persist.Main, persist.Backup); err != nil {
		return err
	}
	if !m.Complete {
		c.last = data
	}
	return c.beginAmendment(&m)
}

func (c *Queues) file(name string) persist.File[QueueMarks] {
	return persist.File[QueueMarks]{FS: c.fs, Path: path.Join(c.dir, name), Parse: parseQueueMarks}
}

// encode uses up the table of complete marks, which spares a copy.
func (m *QueueMarks) encode() []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, "skylark-queues %d\n", queueCheckpointVersion)
	fmt.Fprintf(&b, "log %d\ndispatched %d\nindexed %d\n", m.LogEnd, m.Dispatched, m.IndexedTo)
	for _, x := range m.Index {
		fmt.Fprintf(&b, "index %d %d %d %d %d %s\n", x.Count, x.BeginTimestamp, x.EndTimestamp,
			x.BeginPhyOffset, x.EndPhyOffset, x.Name)
	}
	for _, topic := range slices.Sorted(maps.Keys(m.Deleted)) {
		fmt.Fprintf(&b, "deleted %d %q\n", m.Deleted[topic], topic)
	}
	keys := slices.SortedFunc(maps.Keys(m.Queues), func(a, b base.QueueKey) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.QueueID, b.QueueID))
	})
	for _, k := range keys {
		q := m.Queues[k]
		if q.Batch {
			fmt.Fprintf(&b, "batchqueue %d %d %d %d %d %d %q\n", k.QueueID, q.MinOffset, q.MaxOffset, q.MinPhy, q.MaxPhy,
				q.Next, k.Topic)
			continue
		}
		fmt.Fprintf(&b, "queue %d %d %d %d %d %q\n", k.QueueID, q.MinOffset, q.MaxOffset, q.MinPhy, q.MaxPhy, k.Topic)
	}
	if m.amends != 0 {
		fmt.Fprintf(&b, "amends %d\n", m.amends)
	}
	data := b.Bytes()
	if m.Complete {
		data, m.table = slices.Insert(m.table, 0, append(data, "table\n"...)...), nil
		m.sum = crc32.ChecksumIEEE(data)
	}
	return persist.NamedLine.Wrap(data)
}

var errQueueMarks = errors.New("damaged")

func parseQueueMarks(data []byte) (QueueMarks, error) {
	m := QueueMarks{Present: true, Deleted: map[string]codec.PhyOffset{}, Queues: map[base.QueueKey]QueueMark{}}
	data, intact := persist.NamedLine.Open(data)
	if !intact {
		return m, fmt.Errorf("%w: checksum", errQueueMarks)
	}
	text, table, complete := bytes.Cut(data, []byte("\ntable\n"))
	if complete {
		m.Complete, m.table, m.sum = true, table, crc32.ChecksumIEEE(data)
		if err := readTable(table, func(base.QueueKey, QueueMark) bool { m.Rows++; return true }); err != nil {
			return m, err
		}
	}
	scanner := bufio.NewScanner(bytes.NewReader(text))
	for number := 1; scanner.Scan(); number++ {
		if err := m.parseLine(scanner.Text(), number); err != nil {
			return m, fmt.Errorf("%w: line %d: %w", errQueueMarks, number, err)
		}
	}
	return m, scanner.Err()
}

func (m *QueueMarks) parseLine(line string, number int) error {
	var kind string
	if _, err := fmt.Sscan(line, &kind); err != nil {
		return err
	}
	var err error
	switch kind {
	case "skylark-queues":
		var version int
		if _, err = fmt.Sscanf(line, "skylark-queues %d", &version); version != queueCheckpointVersion || number != 1 {
			err = fmt.Errorf("version %d is not %d", version, queueCheckpointVersion)
		}
	case "amends":
		_, err = fmt.Sscanf(line, "amends %d", &m.amends)
	case "log":
		_, err = fmt.Sscanf(line, "log %d", &m.LogEnd)
	case "dispatched":
		_, err = fmt.Sscanf(line, "dispatched %d", &m.Dispatched)
	case "indexed":
		_, err = fmt.Sscanf(line, "indexed %d", &m.IndexedTo)
	case "index":
		var x IndexMark
		_, err = fmt.Sscanf(line, "index %d %d %d %d %d %s", &x.Count, &x.BeginTimestamp, &x.EndTimestamp,
			&x.BeginPhyOffset, &x.EndPhyOffset, &x.Name)
		m.Index = append(m.Index, x)
	case "deleted":
		var topic string
		var before codec.PhyOffset
		_, err = fmt.Sscanf(line, "deleted %d %q", &before, &topic)
		m.Deleted[topic] = before
	case "queue":
		var k base.QueueKey
		var q QueueMark
		_, err = fmt.Sscanf(line, "queue %d %d %d %d %d %q", &k.QueueID, &q.MinOffset, &q.MaxOffset, &q.MinPhy,
			&q.MaxPhy, &k.Topic)
		m.Queues[k] = q
	case "batchqueue":
		var k base.QueueKey
		q := QueueMark{Batch: true}
		_, err = fmt.Sscanf(line, "batchqueue %d %d %d %d %d %d %q", &k.QueueID, &q.MinOffset, &q.MaxOffset, &q.MinPhy,
			&q.MaxPhy, &q.Next, &k.Topic)
		m.Queues[k] = q
	default:
		err = fmt.Errorf("unknown item %q", kind)
	}
	return err
}
