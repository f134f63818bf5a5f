package store

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
)

// queueStore holds the queues of all topics. Lookups take no lock and allocate nothing.
//
// Its lock is held by whoever writes entries or takes them away: for one run of the dispatch, a cut or a repair. It comes
// before the put lock of the log. Methods take it themselves unless they say that the caller holds it.
type queueStore interface {
	queueFinder
	queueWriter
	queueLifecycle
}

// queueFinder finds and makes queues.
type queueFinder interface {
	// lookup returns nil if the queue does not exist.
	lookup(topic string, queueID int32) messageQueue
	// open makes a missing queue, without I/O. The topic must pass isTopicDirName.
	open(topic string, queueID int32) messageQueue
	// lightQueue is open for a light queue. Errors: errLightName, errLightLimit.
	lightQueue(name string) (messageQueue, error)
	// counters returns nil if the topic has no queues.
	counters(topic string) topicCounters
	// topics are sorted, and so are queueIDs.
	topics() []string
	queueIDs(topic string) []int32
	lightQueues() int
	// deletions maps each deleted topic to the end of the log at its last deletion. It must not be changed.
	deletions() map[string]PhyOffset
}

// topicCounters finds queueHead.next of a topic's queues faster than lookup; nil if a queue does not exist.
type topicCounters interface {
	counter(queueID int32) *atomic.Int64
}

// queueWriter changes queues.
type queueWriter interface {
	sync.Locker
	TryLock() bool
	// version changes, under the lock, whenever entries or records go away or are overwritten.
	version() *atomic.Uint64

	// add gives a consumable record its entries; doing so twice is harmless. added, unless nil, hears of each. Without
	// mayWait it touches only memory, and answers errWouldWait if that is not enough. The caller holds the lock.
	add(d *dispatchRecord, mayWait bool, added addedFunc) error
	// cut drops the entries of records behind p; if p is negative, all queues. The caller holds the lock.
	cut(p PhyOffset) error
	// resumeNumbering has a former slave number messages behind all in its log, also those without entries yet.
	resumeNumbering(dispatched func() PhyOffset) error

	// deleteTopic, deleteBefore and limitDeletions are durable when they return; see MessageStore.DeleteTopic,
	// DeleteTopicBefore and LimitDeletions.
	deleteTopic(topic string) (hadQueues bool, err error)
	deleteBefore(topic string, end PhyOffset) error
	limitDeletions() error
	// expire drops entries that point before the log, and returns the files that it has deleted.
	expire() []string
	// cleanExpired is MessageStore.CleanExpiredConsumeQueues.
	cleanExpired(keep func(topic string) bool) (expired int, err error)
}

// addedFunc hears that the entry of a queue offset can be read.
type addedFunc func(q *queueHead, offset int64)

// queueLifecycle opens, flushes and closes the queues.
type queueLifecycle interface {
	// restore loads the queues and brings them in line with the log, which has been recovered.
	restore(r queueRecovery) (recoveredQueues, error)
	// flushPages flushes the queues that have so many dirty pages.
	flushPages(leastPages int) error
	// flushAll makes every entry durable; the last one is of a record stored at dispatchedMillis. Unless urgent it leaves
	// the disk to the log.
	flushAll(dispatchedMillis int64, urgent bool) error
	// saveMarks records, durably, what has been flushed.
	saveMarks() error
	close()
}

// queueRecovery is what the recovery of the log has found.
type queueRecovery struct {
	clean   bool // the last run flushed everything
	foreign bool // Java's broker was the last one here
	rebuild bool // the queues were removed on purpose
	// inspected is where the checked part of the log begins. After a crash its entries may be torn.
	inspected PhyOffset
	// lostEnds are the ends of queues whose last records are in missing files.
	lostEnds map[queueKey]queueMark
	// repairLog buries the damage in an earlier part of the log. It must be called before that is walked.
	repairLog func(from, to int64) error
}

// recoveredQueues says how far the queues reach after recovery.
type recoveredQueues struct {
	end            PhyOffset // every record before it has its entry
	storeTimestamp int64     // of the last one of them, 0 = unknown; ms
	withheld       bool      // the records behind end wait for their confirmation
	// The last record of the log, shown or not; the timestamp is 0 without one.
	lastAt        PhyOffset
	lastTimestamp int64
	// marksMoved tells that saveMarks must be called before anything is put.
	marksMoved bool
}

// messageQueue maps the offsets of one queue to records of the log (Java ConsumeQueue). Its entries have indexes, which are
// the queue offsets unless it is a batch queue. Methods may wait for the disk unless they say otherwise.
type messageQueue interface {
	// head and bounds, the offsets that can be consumed, do not wait.
	head() *queueHead
	bounds() (minOffset, maxOffset int64)
	// read fills c with up to n entries from the one that holds a queue offset on. It waits only if c may, and allocates
	// nothing.
	read(c *cursor, offset int64, n int) readStatus
	// entryOf is the entry that holds a queue offset.
	entryOf(offset int64) (cqEntry, bool)
	// unitAt is the unit at an address that stands in place of a tags code.
	unitAt(address int64) (extUnit, bool)
	// searchOffset is the first offset whose entry satisfies reached, which must stay true once it is true, or the end.
	// With before it is the offset of the entry before that one, if there is one.
	searchOffset(reached func(e cqEntry) bool, before bool) int64

	// indexes are those of the stored entries, expired ones included.
	indexes() offsetRange
	// at is the entry of an index, zeros if it cannot be read.
	at(index int64) batchEntry
	// overwrite replaces entries, given in ascending order, durably. The caller holds the lock of the queueStore.
	overwrite(patches []entryPatch) error
}

// queueHead is what every queue keeps in memory.
type queueHead struct {
	queueKey
	kind queueKind
	// next is the queue offset of the next message put. It is read and moved under the put lock.
	next atomic.Int64
	// shifted tells that a repair found intact records at other offsets than they name, as Java's broker can leave them.
	shifted atomic.Bool
}

// errLightName answers a light queue that cannot have files.
var errLightName = errors.New("store: a light queue's name cannot be that of a directory")

// errLightLimit answers a message that would make too many light queues.
var errLightLimit = errors.New("store: too many light queues")

// errTopicName answers a record whose topic cannot have a queue.
var errTopicName = errors.New("store: topic cannot be the name of a directory")

// isTopicDirName tells whether a topic may become the name of a directory. The broker refuses other names long before;
// a damaged record must not lead out of the store either.
func isTopicDirName(topic string) bool {
	return topic != "" && topic != "." && topic != ".." && len(topic) <= 255 && !strings.ContainsAny(topic, "/\x00")
}
