package queuetable

import (
	"iter"
	"log/slog"
	"maps"
	"math/bits"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"skylark/codec"
	"skylark/internal/cowtable"
	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
)

// denseQueueIDs is how many queues of a topic are found by index; larger ids go through a map.
const denseQueueIDs = 1 << 16

// Table finds the queues of all topics (Java ConsumeQueueStore). Lookups take no lock and allocate nothing.
type Table struct {
	o       *base.Settings
	log     *slog.Logger
	cl      *commitlog.Log
	mark    *checkpoint.Queues
	backend queue.Backend
	mapper  queue.Mapper // the backend, or nil
	cache   cache
	readErr atomic.Pointer[error] // see readFailed

	topics cowtable.Table[topicQueues]
	order  topicOrder
	count  atomic.Int64 // of queues
	// buffered tells that new entries go to the tails of their strips, complete that the marks cover all others. Neither is
	// ever taken back.
	buffered, complete atomic.Bool

	// createMu is held to change topics.
	createMu sync.Mutex
	// ioMu is held while a batch is written, which only appends may overlap. It guards the saved marks.
	// No event loop takes it.
	ioMu sync.Mutex
	// writeMu is held by whoever adds entries or takes them away: the dispatch for one run, a deletion, the cleaners.
	writeMu sync.Mutex
	// dirty topics have changed, pending ones are being flushed; guarded by writeMu.
	dirty, pending []*topicQueues
	changed        atomic.Bool // since the last FlushAll
	bufferedBytes  atomic.Int64
	newStrips      atomic.Int64 // since the last FlushAll

	deleted deletedTopics
	// The part of the log that had no entries at the last ResumeNumbering; guarded by writeMu.
	inheritedFrom, inheritedTo codec.PhyOffset
	// lightTopics is the number of light queues (see putLight).
	lightTopics atomic.Int64
	// markedBatch are the topics whose queues the marks know as of the kind BatchCQ; set by load.
	markedBatch map[string]bool

	// generation changes, under writeMu, whenever entries or records go away or change: see Change.
	generation atomic.Uint64
	// repairLog has the damage in the log from an offset on buried, before recovery walks there.
	repairLog func(from codec.PhyOffset) error
	// lostBefore is queue.Recovery.LostBefore.
	lostBefore func(phyOffset int64) bool
	// dispatchLiving is the livingDispatch of this start.
	dispatchLiving func(d *record.Dispatch) error

	foreign     bool                  // Java's broker was here since: what the marks miss it may have deleted
	replayedAll bool                  // recovery has dispatched the whole log
	restored    bool                  // Restore has ended
	recovering  bool                  // entries with a hole before them wait for rebuild
	loaded      checkpoint.QueueMarks // as found at the start, until rebuild
	// marksMoved tells that recovery moved a mark back: it must be durable before anything is put, or the next crash
	// would find entries of a log that was cut, and a mark that vouches for them.
	marksMoved atomic.Bool
	checkpoint *checkpoint.Store
	// flushedTo is the store time of checkpoint.QueueMarks.dispatched: set by a thorough flush before it saves the marks.
	flushedTo atomic.Int64
	// indexMarks is what the index has made durable; it shares the file of the marks.
	indexMarks func() ([]checkpoint.IndexMark, codec.PhyOffset)
	unit       []byte // scratch of appendWithUnit, guarded by writeMu
}

// topicQueues are the queues of one topic.
type topicQueues struct {
	table   *Table
	name    string
	kind    base.QueueKind // base.SimpleKind or base.BatchKind
	dirty   bool           // guarded by writeMu
	picked  bool           // see sortDirty
	deleted atomic.Bool
	// The ids that most topics have are found without a further cache miss.
	first  [4]atomic.Pointer[Queue]
	dense  atomic.Pointer[[]atomic.Pointer[Queue]]
	sparse atomic.Pointer[map[int32]*Queue]
}

// New makes a table that owns the backend.
func New(o *base.Settings, backend queue.Backend, cl *commitlog.Log, c *checkpoint.Store,
	indexMarks func() ([]checkpoint.IndexMark, codec.PhyOffset),
) *Table {
	t := &Table{o: o, log: o.Log, cl: cl, backend: backend, mark: checkpoint.NewQueues(o.FS, o.RootDir), checkpoint: c,
		indexMarks: indexMarks, repairLog: func(codec.PhyOffset) error { return nil },
		lostBefore: func(int64) bool { return false }}
	t.mapper, _ = backend.(queue.Mapper)
	t.buffered.Store(t.mapper == nil)
	return t
}

func (tq *topicQueues) denseSlots() []atomic.Pointer[Queue] {
	if dense := tq.dense.Load(); dense != nil {
		return *dense
	}
	return tq.first[:]
}

// find is nil if the queue, or tq, is missing.
func (tq *topicQueues) find(queueID int32) *Queue {
	if tq == nil {
		return nil
	}
	if dense := tq.denseSlots(); uint32(queueID) < uint32(len(dense)) {
		return dense[queueID].Load()
	}
	if sparse := tq.sparse.Load(); sparse != nil {
		return (*sparse)[queueID]
	}
	return nil
}

// add makes a queue. The caller holds createMu.
func (tq *topicQueues) add(queueID int32) *Queue {
	t, cq, dense := tq.table, newQueue(tq, queueID), tq.denseSlots()
	if t.count.Load() >= int64(t.o.FewQueues) {
		t.buffered.Store(true)
	}
	t.count.Add(1)
	if queueID < 0 || queueID >= denseQueueIDs {
		sparse := map[int32]*Queue{queueID: cq}
		if old := tq.sparse.Load(); old != nil {
			maps.Copy(sparse, *old)
		}
		tq.sparse.Store(&sparse)
		return cq
	}
	if int(queueID) >= len(dense) {
		grown := make([]atomic.Pointer[Queue], 1<<bits.Len32(uint32(queueID)))
		for i := range dense {
			grown[i].Store(dense[i].Load())
		}
		tq.dense.Store(&grown)
	}
	tq.denseSlots()[queueID].Store(cq)
	return cq
}

// queues yields them in the order of their ids.
func (tq *topicQueues) queues(yield func(*Queue) bool) {
	dense := tq.denseSlots()
	for i := range dense {
		if cq := dense[i].Load(); cq != nil && !yield(cq) {
			return
		}
	}
	if sparse := tq.sparse.Load(); sparse != nil {
		for _, id := range slices.Sorted(maps.Keys(*sparse)) {
			if !yield((*sparse)[id]) {
				return
			}
		}
	}
}

func (tq *topicQueues) list() []*Queue { return slices.Collect(tq.queues) }

// Find is the queue, nil when there is none.
func (t *Table) Find(topic string, queueID int32) *Queue { return t.topics.Get(topic).find(queueID) }

// findBytes is Find for a topic that lies in a record.
func (t *Table) findBytes(topic []byte, queueID int32) *Queue {
	return t.topics.GetBytes(topic).find(queueID)
}

func (t *Table) topic(topic string) *topicQueues { return t.topics.Get(topic) }

// findOrCreate is find that makes a missing queue, without files. The topic must be a valid one: its name becomes a
// directory.
func (t *Table) findOrCreate(topic string, queueID int32) *Queue {
	if cq := t.Find(topic, queueID); cq != nil {
		return cq
	}
	return t.findOrCreateKind(topic, queueID, t.kindOf(topic))
}

// findOrCreateKind makes the first queue of a topic one of a kind; others are of the same.
func (t *Table) findOrCreateKind(topic string, queueID int32, kind base.QueueKind) *Queue {
	t.createMu.Lock()
	defer t.createMu.Unlock()
	tq := t.topic(topic)
	if cq := tq.find(queueID); cq != nil {
		return cq
	}
	if tq == nil {
		tq = &topicQueues{table: t, name: strings.Clone(topic), kind: kind}
		t.order.add(tq)
		defer t.topics.Set(tq.name, tq)
		if codec.IsLMQ(topic) {
			t.lightTopics.Add(1)
		}
	}
	return tq.add(queueID)
}

// Topics are all topics that have queues, sorted.
func (t *Table) Topics() []string { return slices.Sorted(t.topics.Names()) }

// UnsortedTopics yields the same names as Topics.
func (t *Table) UnsortedTopics() iter.Seq[string] { return t.topics.Names() }

// All are all queues.
func (t *Table) All() []*Queue { return slices.Collect(t.Queues) }

var _ queue.Store = (*Table)(nil)

func (t *Table) Exclusive(f func()) {
	t.writeMu.Lock()
	defer t.writeMu.Unlock()
	f()
}

func (t *Table) TryExclusive(f func()) bool {
	if !t.writeMu.TryLock() {
		return false
	}
	defer t.writeMu.Unlock()
	f()
	return true
}

func (t *Table) Change(version uint64, f func() error) error {
	t.writeMu.Lock()
	defer t.writeMu.Unlock()
	if !t.generation.CompareAndSwap(version, version+1) {
		return base.ErrStoreChanged
	}
	return f()
}

func (t *Table) Version() uint64  { return t.generation.Load() }
func (t *Table) Invalidate()      { t.generation.Add(1) }
func (t *Table) LightQueues() int { return int(t.lightTopics.Load()) }
func (t *Table) Many() bool       { return t.count.Load() > int64(t.o.FewQueues) }

// Close drops the entries that were not flushed.
func (t *Table) Close() error {
	defer t.lockAll()()
	for cq := range t.Queues {
		cq.close()
	}
	return t.backend.Close()
}

// lockAll takes writeMu and ioMu.
func (t *Table) lockAll() (unlock func()) {
	t.writeMu.Lock()
	t.ioMu.Lock()
	return func() {
		t.ioMu.Unlock()
		t.writeMu.Unlock()
	}
}

func (t *Table) Lookup(topic string, queueID int32) queue.Queue {
	if cq := t.Find(topic, queueID); cq != nil {
		return cq
	}
	return nil
}

func (t *Table) Open(topic string, queueID int32) queue.Queue {
	return t.findOrCreate(topic, queueID)
}

func (t *Table) Counters(topic string) queue.TopicCounters {
	if tq := t.topic(topic); tq != nil {
		return tq
	}
	return nil
}

func (tq *topicQueues) Counter(queueID int32) *commitlog.Counter {
	if cq := tq.find(queueID); cq != nil {
		return &cq.Next
	}
	return nil
}

func (t *Table) QueueIDs(topic string) (ids []int32) {
	if tq := t.topic(topic); tq != nil {
		for _, cq := range tq.list() {
			ids = append(ids, cq.QueueID)
		}
	}
	return ids
}
