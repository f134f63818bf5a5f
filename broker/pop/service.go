package pop

import (
	"errors"
	"log/slog"
	"math"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"skylark/broker/offset"
	"skylark/broker/stats"
	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/slowlock"
	"skylark/internal/vfs"
	"skylark/store"
)

// Store is what POP needs of a message store.
type Store interface {
	Get(req *store.GetRequest, res *store.GetResult)
	Append(m *codec.Message) store.PutResult
	QueueEntries(topic string, queueID int32, from codec.QueueOffset, count int) []store.QueueEntry
	ReadRecord(p codec.PhyOffset, buf []byte) ([]byte, error)
	MinOffset(topic string, queueID int32) codec.QueueOffset
	MaxOffset(topic string, queueID int32) codec.QueueOffset
	CheckInMemory(topic string, queueID int32, q codec.QueueOffset) bool
	MaxPhyOffset() codec.PhyOffset
}

// Settings are the keys of the broker's configuration that may change at run time; for their meaning see
// config.BrokerConfig.
type Settings struct {
	RetryV2, ReadRetryV1   bool
	FromRetryPercent       int
	InitByMemory           bool
	ReturnRetryTopic       bool
	InflightThreshold      int64 // 0 = none
	Buffer, BatchAck       bool
	BufferStay, BufferHead time.Duration // popCkStayBufferTime, popCkStayBufferTimeOut
	BufferMax              int           // check points in memory only
	OffsetQueueMax         int           // pops of one queue whose offset waits
	PollingSize            int           // waiting requests of one group and queue
	MaxPolling             int           // … in all
	MaxOpen                int           // open check points
	MaxHeld                int           // messages of one group and queue that wait for their keys; 0 = no limit
	ReviveInterval         time.Duration
	SkipRePutMax           bool
	Log                    bool // enablePopLog: every step is logged
	HighestFirst           bool // priorityOrderAsc
	PriorityRetryPercent   int  // FromRetryPercent of pops by priority
	Escapes                bool // a slave may act as master and send check points to other brokers
	SeparateRetryQueues    bool // a retry keeps the queue id of its message
}

// Options of the service. All are set, unless their comment says otherwise.
type Options struct {
	Store     Store
	Offsets   *offset.Manager
	FS        vfs.FS
	OrderFile string // config/consumerOrderInfo.json; the open deliveries are saved beside it
	// ProgressFile is what earlier releases leave after a crash, see migrate.go; OffsetFile is consumerOffset.json.
	ProgressFile, OffsetFile string
	Cluster                  string
	BrokerName               string
	HadName                  func(string) bool // tells the store's former names; may be nil
	Clock                    clock.Clock
	Log                      *slog.Logger
	// ReviveQueues is reviveQueueNum.
	ReviveQueues int
	StoreHost    func() netip.AddrPort
	Settings     func() Settings
	// Timed sends a message by way of the timer.
	Timed func(m *codec.Message) (store.PutStatus, error)
	// TimerIdle tells that everything due until now is out of the timer and can be consumed.
	TimerIdle func() bool
	// Follower tells that the log is a copy of a master's now: then nobody pops here, and nothing is returned.
	Follower func() bool
	// HasReplicas reports whether the log holds state records for replicas. It may be nil.
	HasReplicas func() bool
	// ConfirmsState reports whether pops and acks are answered only after the state record with their offsets. It may be nil.
	ConfirmsState func() bool
	// Crashed says that the last broker on this store was Skylark, and did not stop cleanly. Its offsets may lag the log.
	Crashed bool
	// OldestWaiting returns the log offset before which no record of the revive topic waits in the timer. It is called by
	// StandBy. If it is nil, a start without saved deliveries reads the whole log.
	OldestWaiting func() codec.PhyOffset
	// Acting tells that a follower acts as master and gives messages to other brokers, see acting.go. nil = never.
	Acting func() bool
	// Elsewhere puts a record of the revive topic on another broker: the same one, and the same queue, for what has the same
	// name. nil with Acting.
	Elsewhere func(name RecordName, m *codec.Message) error
	// Fetch reads a message of another broker; ErrGone: there is none at that place. nil: it cannot be done.
	Fetch func(broker, topic string, queueID int32, at codec.QueueOffset) ([]byte, error)
	// TopicQueues are the queues of a topic that may be read, 0 when there is no such topic.
	TopicQueues func(topic string) int32
	// RetryLimit is how often a message is returned to a group; false: there is no such group.
	RetryLimit func(group string) (int32, bool)
	// OrdersByKey reports whether a group's orderly pops keep the order within each key only. nil = never.
	OrdersByKey func(group string) bool
	// Locked reports whether a puller of the group has locked a queue. nil = never.
	Locked func(GroupQueue) bool
	// WasLocked reports whether a puller has had a queue on an acting master, which could not record the end of its order.
	// It is asked when the service begins to serve. nil = never.
	WasLocked func(GroupQueue) bool
	// MakeTopic makes a retry or dead letter topic with one queue, unless there is one.
	MakeTopic func(name string) error
	// GrowTopic gives a retry topic at least so many queues. It may be nil unless Settings.SeparateRetryQueues is set.
	GrowTopic func(name string, queues int32) error
	// StoredQueues lists the queues of a topic that the store has. It may be nil.
	StoredQueues func(topic string) []int32
	// FlushLog makes the messages durable that consumers have got. It may be nil.
	FlushLog func() error
	// Confirm waits for a limited time until the log up to end is confirmed and in the queues. It may be nil.
	Confirm func(end codec.PhyOffset) error
	// Stored counts a message that was put.
	Stored func(m *codec.Message, put *store.PutResult)
	// Forward appends m, a copy of the record at source that is meant for topic. It returns false, and appends nothing, if
	// the topic was deleted after source was stored. nil means Store.Append.
	Forward func(m *codec.Message, topic string, source codec.PhyOffset) (store.PutResult, bool)
	// DeletedBefore is the end of the log at a topic's last deletion. nil means that no topic is ever deleted.
	DeletedBefore func(topic string) codec.PhyOffset
	// Hidden reports whether a message was purged or has outlived its topic's retention. It may be nil.
	Hidden func(rec *codec.Record) bool
	// RetryFilter extends a filter, which may be nil, so that it leaves out the messages of a retry topic that are not the
	// group's. It may be nil itself.
	RetryFilter func(topic, group string, inner store.MessageFilter) store.MessageFilter
	// LastStoreTime is not used.
	LastStoreTime func() int64
	// Count, if not nil, counts an event for the metrics.
	Count func(e stats.Event, group, topic string)
	// Filtered is told that a pop has moved a group over [from, to) with a filter. It may be nil.
	Filtered func(q GroupQueue, filter store.MessageFilter, from, to codec.QueueOffset)
	// OwedFrom returns where a group that has begun on other brokers starts a queue in place of its end. It may be nil.
	OwedFrom func(group, topic string, queueID int32) (codec.QueueOffset, bool)
	// Freed is told that a group may pop an ordered queue again. It may be nil.
	Freed func(topic, group string)
}

// Service pops, and keeps what is popped.
type Service struct {
	o           Options
	reviveTopic string
	started     atomic.Int64 // ms, when it began to serve
	pops        atomic.Uint32
	wakeUps     atomic.Int64 // counts the calls of wakeQueue
	lastRecord  atomic.Int64 // end of the last record that this master has appended
	lastPut     atomic.Int64 // see LastPut
	table       atomic.Pointer[table]
	saver       saver
	buffered    atomic.Int64
	order       orderTable
	polling     *Polling
	watchers    *Polling
	revive      ReviveService
	acting      atomic.Bool

	// following is held while the log is read or the role changes. Locks are taken in this order: saver, following, queue.mu,
	// deliveries, and then the others.
	following       slowlock.Mutex
	loaded, mayLead bool
	offsetsLag      bool            // the offsets are those of a crash or of a slave
	loadedEnd       codec.PhyOffset // the end of the log at Load
	stance          stance
	inherited       codec.PhyOffset // the end of the log when the stance began
	resumeFrom      codec.PhyOffset // from where the offsets may lag the log, or -1
	problem         string
	// An earlier release has left a progress file, and with it these returned messages.
	hadProgress    bool
	returnedBefore map[checkPointAt]uint32

	mu     sync.Mutex
	queues map[queueKey]*queue
	active map[*queue]struct{} // have offsets that wait
	buffer []entry             // check points in memory only
	away   []awayAck           // acks for other brokers
}

// New makes the service; Load and Start follow.
func New(o Options) *Service {
	if o.DeletedBefore == nil {
		o.DeletedBefore = func(string) codec.PhyOffset { return 0 }
	}
	if o.StoredQueues == nil {
		o.StoredQueues = func(string) []int32 { return nil }
	}
	if o.Confirm == nil {
		o.Confirm = func(codec.PhyOffset) error { return nil }
	}
	if o.FlushLog == nil {
		o.FlushLog = func() error { return nil }
	}
	s := &Service{o: o, reviveTopic: codec.ReviveTopic(o.Cluster), resumeFrom: -1,
		queues: map[queueKey]*queue{}, active: map[*queue]struct{}{}}
	if o.Forward == nil {
		s.o.Forward = func(m *codec.Message, _ string, _ codec.PhyOffset) (store.PutResult, bool) {
			return s.o.Store.Append(m), true
		}
	}
	s.table.Store(newTable())
	s.polling, s.watchers = NewPolling(o.Clock, o.Settings), NewPolling(o.Clock, o.Settings)
	s.order = orderTable{s: s, skew: s.skew(), table: map[queueKey]*orderInfo{}, attempts: map[attempt][]queueKey{},
		timers: map[queueKey]clock.Timer{}}
	s.revive = ReviveService{s: s, stop: make(chan struct{}), returning: make(chan struct{}, 1)}
	return s
}

// Load reads the order information, and what an earlier release has left after a crash.
func (s *Service) Load() error {
	s.loadedEnd = s.o.Store.MaxPhyOffset()
	s.loadCrashMark()
	return errors.Join(s.order.load(), s.LoadProgress())
}

func (s *Service) steady() int64 { return clock.Steady(s.o.Clock) }

// Close ends the revive service and answers all that wait. The records of buffered check points are written.
func (s *Service) Close() {
	s.polling.Close()
	s.revive.close()
	s.order.close()
	if !s.acting.Load() { // else what is in memory only is popped again
		s.flushBuffer(true)
	}
	s.advanceAll()
	for range 2 { // to find them, and to commit them
		_ = s.CatchUp() // the next start reads the rest
		s.advanceOffsets(s.table.Load())
	}
	if err := s.SaveTable(math.MaxInt64); err != nil {
		s.o.Log.Warn("the next start reads more of the log", "error", err)
	}
}

// Save moves the offsets over what the store has flushed, when the store is closed, and writes the order information.
func (s *Service) Save() error {
	s.advanceAll()
	return errors.Join(s.order.save(func() error { return nil }), s.saveCrashMark())
}

// Polling are the requests that wait for messages.
func (s *Service) Polling() *Polling { return s.polling }

// Watchers are the requests that wait for messages without taking them.
func (s *Service) Watchers() *Polling { return s.watchers }

// ReviveTopic is the name of the topic with check points and acks.
func (s *Service) ReviveTopic() string { return s.reviveTopic }

// Open is the number of check points whose messages are invisible.
func (s *Service) Open() int { return int(s.table.Load().size.Load()) }

// trace logs a step of a group in a queue with enablePopLog.
func (s *Service) trace(step string, k queueKey, more ...any) {
	if s.o.Settings().Log {
		s.o.Log.Info(step, append([]any{"topic", k.topic, "group", k.group, "queueId", k.queueID}, more...)...)
	}
}
