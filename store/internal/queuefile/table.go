package queuefile

import (
	"hash/maphash"
	"log/slog"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/queue"
)

const (
	DirName = "consumequeue"
	// deletedQueuesDirName takes the directories of deleted topics until their files are gone. It is emptied at the start.
	deletedQueuesDirName = "consumequeue_deleted"
	// BatchQueuesDirName holds the queues of the kind BatchCQ.
	BatchQueuesDirName = "batchconsumequeue"

	tableShards = 64
	// denseQueueIDs is how many queues of a topic are found by index; larger ids go through a map.
	denseQueueIDs = 4096
)

// Table finds the queues of all topics (Java ConsumeQueueStore).
//
// Lookups take no lock and allocate nothing: shards of copy-on-write maps from topic to its queues, and there a slice
// from queue id to queue. Making a queue copies one shard and one slice; that it is 1/64 of all topics keeps ten
// thousand topics cheap.
//
// # Locks
//
// writeMu is held by whoever writes entries or takes queues away: ReputMessageService for one run of records, DeleteTopic
// and the cleaners. createMu guards the maps. Order: writeMu, the put lock (stopPuts), createMu.
type Table struct {
	o    *base.Settings
	log  *slog.Logger
	fs   vfs.FS
	dir  string
	cl   *commitlog.Log
	mark *checkpoint.Queues

	seed   maphash.Seed
	shards [tableShards]atomic.Pointer[map[string]*topicQueues]

	createMu sync.Mutex
	writeMu  sync.Mutex
	deleted  deletedTopics
	trashSeq int // guarded by writeMu
	// lightTopics is the number of light queues (see putLight).
	lightTopics atomic.Int64
	// markedBatch are the topics whose queues the marks know as of the kind BatchCQ; set by load.
	markedBatch map[string]bool

	// stopPuts is commitlog.Log.stopPuts.
	stopPuts func(f func())

	// generation changes, under writeMu, whenever entries or records go away or change: see repairer.change.
	generation atomic.Uint64
	// repairLog has the damage in the log from an offset on buried, before recovery walks there.
	repairLog func(from codec.PhyOffset) error

	foreign    bool                  // Java's broker was here since: what the marks miss it may have deleted
	recovering bool                  // entries with a hole before them wait for rebuild
	loaded     checkpoint.QueueMarks // as found at the start, until rebuild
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
	topic  string
	kind   base.QueueKind // base.SimpleKind or base.BatchKind
	dense  atomic.Pointer[[]*Queue]
	sparse atomic.Pointer[map[int32]*Queue]
}

func New(o *base.Settings, cl *commitlog.Log, c *checkpoint.Store,
	indexMarks func() ([]checkpoint.IndexMark, codec.PhyOffset),
) *Table {
	t := &Table{
		o:          o,
		log:        o.Log,
		fs:         o.FS,
		dir:        path.Join(o.RootDir, DirName),
		cl:         cl,
		mark:       checkpoint.NewQueues(o.FS, o.RootDir),
		checkpoint: c,
		indexMarks: indexMarks,
		seed:       maphash.MakeSeed(),
		repairLog:  func(codec.PhyOffset) error { return nil },
		stopPuts:   cl.StopPuts,
	}
	for i := range t.shards {
		t.shards[i].Store(new(map[string]*topicQueues))
	}
	return t
}

func (t *topicQueues) find(queueID int32) *Queue {
	if dense := t.dense.Load(); dense != nil && uint32(queueID) < uint32(len(*dense)) {
		return (*dense)[queueID]
	}
	if sparse := t.sparse.Load(); sparse != nil {
		return (*sparse)[queueID]
	}
	return nil
}

// add puts a queue in, or takes it out when cq is nil. The caller holds createMu.
func (t *topicQueues) add(queueID int32, cq *Queue) {
	if queueID < 0 || queueID >= denseQueueIDs {
		sparse := make(map[int32]*Queue)
		if old := t.sparse.Load(); old != nil {
			maps.Copy(sparse, *old)
		}
		if sparse[queueID] = cq; cq == nil {
			delete(sparse, queueID)
		}
		t.sparse.Store(&sparse)
		return
	}
	var old []*Queue
	if p := t.dense.Load(); p != nil {
		old = *p
	}
	dense := make([]*Queue, max(len(old), int(queueID)+1))
	copy(dense, old)
	dense[queueID] = cq
	t.dense.Store(&dense)
}

// list is the queues in the order of their ids.
func (t *topicQueues) list() []*Queue {
	var queues []*Queue
	if dense := t.dense.Load(); dense != nil {
		queues = slices.DeleteFunc(slices.Clone(*dense), func(cq *Queue) bool { return cq == nil })
	}
	if sparse := t.sparse.Load(); sparse != nil {
		ids := slices.Sorted(maps.Keys(*sparse))
		for _, id := range ids {
			queues = append(queues, (*sparse)[id])
		}
	}
	return queues
}

// Find is the queue, nil when there is none.
func (t *Table) Find(topic string, queueID int32) *Queue {
	shard := *t.shards[maphash.String(t.seed, topic)%tableShards].Load()
	if tq := shard[topic]; tq != nil {
		return tq.find(queueID)
	}
	return nil
}

// findBytes is find for a topic that lies in a record.
func (t *Table) findBytes(topic []byte, queueID int32) *Queue {
	shard := *t.shards[maphash.Bytes(t.seed, topic)%tableShards].Load()
	if tq := shard[string(topic)]; tq != nil {
		return tq.find(queueID)
	}
	return nil
}

func (t *Table) topic(topic string) *topicQueues {
	return (*t.shards[maphash.String(t.seed, topic)%tableShards].Load())[topic]
}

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
	if cq := t.Find(topic, queueID); cq != nil {
		return cq
	}
	tq := t.topic(topic)
	if tq == nil {
		tq = &topicQueues{topic: strings.Clone(topic), kind: kind}
	}
	cq := newConsumeQueue(t.o, tq.kind, tq.topic, queueID)
	cq.cl = t.cl
	tq.add(queueID, cq)
	t.setTopic(tq.topic, tq)
	return cq
}

// setTopic changes the entry of a topic in its shard; nil removes it. The caller holds createMu.
func (t *Table) setTopic(topic string, tq *topicQueues) {
	p := &t.shards[maphash.String(t.seed, topic)%tableShards]
	old := *p.Load()
	if old[topic] == tq {
		return
	}
	shard := make(map[string]*topicQueues, len(old)+1)
	maps.Copy(shard, old)
	if shard[topic] = tq; tq == nil {
		delete(shard, topic)
	}
	if codec.IsLMQ(topic) {
		t.lightTopics.Add(int64(len(shard) - len(old)))
	}
	p.Store(&shard)
}

// Each calls f for every queue, in no order, without allocating.
func (t *Table) Each(f func(cq *Queue)) {
	for i := range t.shards {
		for _, tq := range *t.shards[i].Load() {
			if dense := tq.dense.Load(); dense != nil {
				for _, cq := range *dense {
					if cq != nil {
						f(cq)
					}
				}
			}
			if sparse := tq.sparse.Load(); sparse != nil {
				for _, cq := range *sparse {
					f(cq)
				}
			}
		}
	}
}

// Topics are all topics that have queues, sorted.
func (t *Table) Topics() []string {
	var names []string
	for i := range t.shards {
		for topic := range *t.shards[i].Load() {
			names = append(names, topic)
		}
	}
	slices.Sort(names)
	return names
}

// All are all queues.
func (t *Table) All() []*Queue {
	var queues []*Queue
	t.Each(func(cq *Queue) { queues = append(queues, cq) })
	return queues
}

var _ queue.Store = (*Table)(nil)

func (t *Table) Lock()                   { t.writeMu.Lock() }
func (t *Table) TryLock() bool           { return t.writeMu.TryLock() }
func (t *Table) Unlock()                 { t.writeMu.Unlock() }
func (t *Table) Version() *atomic.Uint64 { return &t.generation }
func (t *Table) LightQueues() int        { return int(t.lightTopics.Load()) }
func (t *Table) Close()                  { t.Each((*Queue).close) }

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

func (t *topicQueues) Counter(queueID int32) *atomic.Int64 {
	if cq := t.find(queueID); cq != nil {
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
