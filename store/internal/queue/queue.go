package queue

import (
	"errors"
	"fmt"
	"iter"
	"sync/atomic"

	"skylark/codec"
	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/record"
)

// Store holds the queues of all topics. Lookups take no lock and allocate nothing.
//
// Its lock is held by whoever writes entries or takes them away: for one run of the dispatch, a cut or a repair. It comes
// before the put lock of the log. Methods take it themselves unless they say that the caller holds it.
type Store interface {
	Finder
	Writer
	Lifecycle
}

// Finder finds and makes queues.
type Finder interface {
	// Lookup returns nil if the queue does not exist.
	Lookup(topic string, queueID int32) Queue
	// Open makes a missing queue, without I/O. The topic must pass base.IsTopicDirName.
	Open(topic string, queueID int32) Queue
	// LightQueue is open for a light queue. Errors: ErrLightName, ErrLightLimit.
	LightQueue(name string) (Queue, error)
	// Counters returns nil if the topic has no queues.
	Counters(topic string) TopicCounters
	// Topics are sorted, and so are QueueIDs.
	Topics() []string
	QueueIDs(topic string) []int32
	// UnsortedTopics yields the same names as Topics.
	UnsortedTopics() iter.Seq[string]
	LightQueues() int
	// Many tells that there are more queues than Settings.FewQueues.
	Many() bool
	// Reader reads the entries as they are, for an audit. It may be called before Restore.
	Reader() Reader
	// Deletions maps each deleted topic to the end of the log at its last deletion. It must not be changed.
	Deletions() map[string]codec.PhyOffset
}

// TopicCounters finds Head.next of a topic's queues faster than lookup; nil if a queue does not exist.
type TopicCounters interface {
	Counter(queueID int32) *commitlog.Counter
}

// Writer changes queues.
type Writer interface {
	// Exclusive runs f under the lock. TryExclusive does so only if the lock is free.
	Exclusive(f func())
	TryExclusive(f func()) bool
	// Version changes, under the lock, whenever entries or records go away or are overwritten.
	Version() uint64
	// Invalidate changes the version. The caller holds the lock.
	Invalidate()
	// Change runs f under the lock with a new version, or returns base.ErrStoreChanged if version is outdated.
	Change(version uint64, f func() error) error

	// Add gives a consumable record its entries; doing so twice is harmless. added, unless nil, hears of each. Without
	// mayWait it touches only memory, and answers base.ErrWouldWait if that is not enough. The caller holds the lock.
	Add(d *record.Dispatch, mayWait bool, added AddedFunc) error
	// AddRestored gives a record that was lost for a while its place in those of its queues that end before it, unless another
	// message has got that offset. Without dispatched it only reserves the offsets. The caller holds the lock.
	AddRestored(d *record.Dispatch, dispatched bool, added AddedFunc) error
	// Cut drops the entries of records behind p; if p is negative, all queues. The caller holds the lock.
	Cut(p codec.PhyOffset) error
	// Overwrite replaces entries durably; those of one queue stand together and ascend. The caller holds the lock.
	Overwrite(patches []Patch) error
	// ResumeNumbering has a former slave number messages behind all in its log, also those without entries yet.
	ResumeNumbering(dispatched func() codec.PhyOffset) error
	// StartAt makes next the first offset of an empty queue that ends before it, unless its topic was deleted when the
	// log had reached asOf.
	StartAt(k base.QueueKey, next int64, asOf codec.PhyOffset) error

	// DeleteTopic, DeleteBefore and LimitDeletions are durable when they return; see MessageStore.DeleteTopic,
	// DeleteTopicBefore and LimitDeletions.
	DeleteTopic(topic string) (hadQueues bool, err error)
	DeleteBefore(topic string, end codec.PhyOffset) error
	LimitDeletions() error
	// ForgetDeletions drops those that were made before the oldest record that is kept anywhere.
	ForgetDeletions(before codec.PhyOffset)
	// Expire drops entries that point before the log, until stop is closed.
	Expire(stop <-chan struct{})
	// CleanExpired is MessageStore.CleanExpiredConsumeQueues.
	CleanExpired(keep func(topic string) bool) (expired int, err error)
}

// AddedFunc hears that the entry of a queue offset can be read.
type AddedFunc func(q *Head, offset int64)

// Lifecycle opens, flushes and closes the queues.
type Lifecycle interface {
	// NumberEmpty gives their next offsets to those queues that Restore has left without any.
	NumberEmpty(ends map[base.QueueKey]int64) error
	// Restore loads the queues and brings them in line with the log, which has been recovered.
	Restore(r Recovery) (Recovered, error)
	Backlog() Backlog
	// FlushPages flushes the queues that have so many dirty pages, or writes the buffered entries of a few.
	FlushPages(leastPages int) error
	// FlushAll writes every entry; the last one is of a record stored at dispatchedMillis. One flush runs at a time.
	FlushAll(dispatchedMillis int64) error
	// SaveMarks makes what was written durable, and records that.
	SaveMarks() error
	// HideLastBlanks makes a plain blank of the one that ended a queue before its first record came. While the log begins
	// at 0, Java would read one byte for it, and fail each pull that begins there.
	HideLastBlanks() error
	Close() error
}

// Backlog is what waits for FlushAll.
type Backlog struct {
	Changed bool // anything at all
	// MaxLogBytes is how much may be dispatched between two flushes, whatever their period; 0 asks for one now.
	MaxLogBytes int64
}

// Recovery is what the recovery of the log has found.
type Recovery struct {
	Marks   checkpoint.QueueMarks
	Clean   bool // the last run flushed everything
	Foreign bool // Java's broker was the last one here
	Rebuild bool // the queues were removed on purpose
	// Inspected is where the checked part of the log begins. After a crash its entries may be torn.
	Inspected codec.PhyOffset
	// LostEnds are the ends of queues whose last records are in missing files.
	LostEnds map[base.QueueKey]checkpoint.QueueMark
	// RepairLog buries the damage in an earlier part of the log. It must be called before that is walked.
	RepairLog func(from, to int64) error
	// LostBefore tells, also after the recovery, that records before an offset may come back from a replica.
	LostBefore func(phyOffset int64) bool
}

// Recovered says how far the queues reach after recovery.
type Recovered struct {
	End            codec.PhyOffset // every record before it has its entry
	StoreTimestamp int64           // of the last one of them, 0 = unknown; ms
	Withheld       bool            // the records behind end wait for their confirmation
	// The last record of the log, shown or not; the timestamp is 0 without one.
	LastAt        codec.PhyOffset
	LastTimestamp int64
	// MarksMoved tells that SaveMarks must be called before anything is put.
	MarksMoved bool
	// Unexpired tells that Expire has work left.
	Unexpired bool
}

// Queue maps the offsets of one queue to records of the log (Java ConsumeQueue). Its entries have indexes, which are
// the queue offsets unless it is a batch queue. Methods may wait for the disk unless they say otherwise.
type Queue interface {
	// Info and bounds, the offsets that can be consumed, do not wait.
	Info() *Head
	Bounds() (minOffset, maxOffset int64)
	// Read fills c with up to n entries from the one that holds a queue offset on. It waits only if c may, and allocates
	// only to cache what it has waited for.
	Read(c *Cursor, offset int64, n int) ReadStatus
	// EntryOf is the entry that holds a queue offset.
	EntryOf(offset int64) (Ref, bool)
	// UnitAt is the unit at an address that stands in place of a tags code.
	UnitAt(address int64) (Unit, bool)
	// SearchOffset is the first offset whose entry satisfies reached, which must stay true once it is true, or the end.
	// With before it is the offset of the entry before that one, if there is one.
	SearchOffset(reached func(e Ref) bool, before bool) int64

	// Indexes are those of the stored entries, expired ones included.
	Indexes() base.Range
	// Front is the index of the first entry that can be consumed and the start of its record, -1 if that is unknown.
	Front() (index, phyOffset int64)
	// Uncache has the next reads ask the backend again.
	Uncache()
	// At is the entry of an index, zeros if it cannot be read.
	At(index int64) Entry
}

// Head is what every queue keeps in memory.
type Head struct {
	base.QueueKey
	Kind base.QueueKind
	// Next is the queue offset of the next message put. It is moved under the put lock.
	Next commitlog.Counter
	// shifted tells that a repair found intact records at other offsets than they name, as Java's broker can leave them.
	shifted atomic.Bool
	resets  atomic.Uint32
	floor   atomic.Pointer[Floor]
}

func (h *Head) Shifted() bool { return h.shifted.Load() }
func (h *Head) MarkShifted()  { h.shifted.Store(true) }

// ErrLightName answers a light queue that cannot have files.
var ErrLightName = errors.New("store: a light queue's name cannot be that of a directory")

// ErrLightLimit answers a message that would make too many light queues.
var ErrLightLimit = errors.New("store: too many light queues")

// ErrTopicName answers a record whose topic cannot have a queue.
var ErrTopicName = errors.New("store: topic cannot be the name of a directory")

// KindError answers stored queues of another kind than their topic.
func KindError(location, topic string, want, found base.QueueKind) error {
	return fmt.Errorf("store: %s: the queue type of the topic is %s, these are queues of %s (topic %s)", location, want, found,
		topic)
}
