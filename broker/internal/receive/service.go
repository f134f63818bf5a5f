// Package receive serves POP consumers: it validates pops, acks and changes of the invisible time, and runs their long
// polls. Package pop keeps the check points and revives unacknowledged messages.
package receive

import (
	"errors"
	"fmt"
	"log/slog"
	"path"
	"sync/atomic"
	"time"

	"skylark/broker/conn"
	"skylark/broker/group"
	"skylark/broker/internal/clients"
	"skylark/broker/internal/delivery"
	"skylark/broker/internal/durable"
	"skylark/broker/internal/lite"
	"skylark/broker/internal/local"
	"skylark/broker/internal/passedover"
	"skylark/broker/internal/refusal"
	"skylark/broker/internal/retries"
	"skylark/broker/internal/static"
	"skylark/broker/internal/tasks"
	"skylark/broker/lock"
	"skylark/broker/offset"
	"skylark/broker/pop"
	"skylark/broker/stats"
	"skylark/broker/topic"
	"skylark/codec"
	"skylark/config"
	"skylark/internal/clock"
	"skylark/internal/vfs"
	"skylark/reactor"
	"skylark/store"
)

// Options lists everything that the package uses.
type Options struct {
	Config        *config.Set
	FS            vfs.FS
	Clock         clock.Clock
	Log           *slog.Logger
	BaseLog       *slog.Logger // for parts that log under their own name
	Self          *local.State
	Tasks         *tasks.Group
	InFlight      *tasks.InFlight
	Readers       *tasks.Pool
	Store         *store.MessageStore
	Stats         *stats.Manager
	Topics        *topic.Manager
	Groups        *group.Manager
	Offsets       *offset.Manager
	Locks         *lock.RebalanceLockManager
	Consumers     *conn.ConsumerManager
	Subscriptions *conn.SubscriptionCache
	Clients       interface {
		ForgetIfClosed(c reactor.Conn)
		Ask(q clients.Question, done func()) bool
	}
	Delivery interface {
		Engines() *delivery.Engines
		Forward(m *codec.Message, topic string, source codec.PhyOffset) (store.PutResult, bool)
		RewriteTimed(m *codec.Message) (store.PutStatus, error)
		TimerIdle() bool
	}
	PassedOver *passedover.Tracker
	Retries    *retries.Filters
	Lite       *lite.Service
	Durable    *durable.Waiter

	StaticQueues *static.Service // may be nil
	Escape       Peers
	// HasReplicas reports whether the broker shares its state through the log.
	HasReplicas func() bool
	// Crashed means that the last broker on this store was Skylark, and did not stop cleanly.
	Crashed bool
	// OwedFrom is that of newqueues.Service.
	OwedFrom func(group, topic string, queueID int32) (codec.QueueOffset, bool)
	// Moved reports that a new pop would not be served here, because the master role is moving or has moved.
	Moved func() bool
}

// Peers stores the POP records of an acting master on other brokers; see escape.Bridge.
type Peers interface {
	SendRevive(name pop.RecordName, m *codec.Message, without ...string) error
	FetchPopped(broker, topic string, queueID int32, at codec.QueueOffset) ([]byte, error)
}

// Service serves POP consumers.
type Service struct {
	o        Options
	engine   *pop.Service
	watchers *pop.Polling // calls of Watch that wait
	started  atomic.Bool
	// unconfirmed is the log offset of the last pop that the replicas did not confirm in time, or 0.
	unconfirmed atomic.Int64
	unreleased  chan *pop.Response    // pops that have failed after they took messages
	successions map[string]succession // by group; only moveRetries uses it
	moving      chan struct{}         // is full while a batch of retries moves
	acting      actingLocks
}

// MaxOpen bounds the check points whose messages are invisible: about 120 MiB.
const MaxOpen = 1 << 20

// New returns a Service. Its Engine must be loaded before use.
func New(o Options) *Service {
	svc := &Service{o: o, unreleased: make(chan *pop.Response, maxUnreleased), moving: make(chan struct{}, 1)}
	svc.acting.queues.Store(&map[lockedQueue]bool{})
	svc.loadActingLocks()
	configDir := path.Join(svc.o.Config.Store().StorePathRootDir, "config")
	bc := svc.o.Config.Broker()
	svc.engine = pop.New(pop.Options{Store: svc.o.Store, Offsets: svc.o.Offsets, FS: svc.o.FS,
		OrderFile:    path.Join(configDir, "consumerOrderInfo.json"),
		ProgressFile: path.Join(configDir, "popProgress"), OffsetFile: path.Join(configDir, "consumerOffset.json"),
		Cluster:    bc.BrokerClusterName,
		BrokerName: bc.BrokerName, Clock: svc.o.Clock, Log: svc.o.BaseLog.With("part", "pop"), ReviveQueues: bc.ReviveQueueNum,
		StoreHost: svc.o.Self.StoreHost, Settings: svc.settings, Timed: svc.o.Delivery.RewriteTimed,
		TimerIdle: svc.o.Delivery.TimerIdle, Follower: svc.o.Self.IsSlave, Acting: svc.o.Self.Escapes,
		Elsewhere: func(name pop.RecordName, m *codec.Message) error { return svc.o.Escape.SendRevive(name, m) },
		Fetch:     svc.o.Escape.FetchPopped, Hidden: o.Store.Hidden, Filtered: o.PassedOver.Note, OwedFrom: o.OwedFrom,
		TopicQueues: svc.readableQueues, RetryLimit: svc.retryLimit, MakeTopic: svc.createRetryTopic,
		Stored: svc.countStored, Forward: svc.o.Delivery.Forward, DeletedBefore: svc.o.Store.DeletedBefore,
		RetryFilter: svc.o.Retries.Extend, OldestWaiting: svc.oldestWaiting, Freed: o.Lite.Wake, Count: svc.countEvent,
		OrdersByKey: svc.ordersByKey, Confirm: svc.confirmCopies, Locked: svc.isLocked, WasLocked: svc.wasLocked,
		HadName: func(name string) bool { return o.Topics.Get(codec.SyncBrokerMemberTopic(name)) != nil },
		Crashed: o.Crashed, ConfirmsState: func() bool { return o.Durable.Replicated() && o.HasReplicas() },
		HasReplicas: o.HasReplicas, GrowTopic: o.Topics.GrowPopRetry, StoredQueues: o.Store.Queues, FlushLog: svc.FlushLog})
	svc.watchers = svc.engine.Watchers()
	return svc
}

// countEvent skips records that have outlived their group or topic.
func (svc *Service) countEvent(e stats.Event, group, topic string) {
	if svc.o.Groups.Get(group) != nil && svc.o.Topics.Get(topic) != nil {
		svc.o.Stats.GroupGet(group, topic).Series().Observe(e, 0)
	}
}

// Engine returns the POP state.
func (svc *Service) Engine() *pop.Service { return svc.engine }

// Lite returns the service of lite topics.
func (svc *Service) Lite() *lite.Service { return svc.o.Lite }

// Watchers returns the calls of Watch that wait.
func (svc *Service) Watchers() *pop.Polling { return svc.watchers }

// StandBy has the engine follow the log, in any role. It comes before the timer is started.
func (svc *Service) StandBy() {
	if svc.o.Delivery.Engines().Timer == nil {
		return
	}
	svc.engine.StandBy()
	svc.o.Tasks.Every(tasks.Millis(svc.o.Config.Broker().FlushConsumerOffsetInterval), func() {
		if err := svc.engine.SaveTable(0); err != nil {
			svc.o.Log.Error("open deliveries not written", "error", err)
		}
	})
}

// Inherit has an elected master serve the pops of its predecessor, which wrote [from, end) of the log. This broker knew
// the log to be confirmed up to confirmed. resign ends that.
func (svc *Service) Inherit(from, confirmed, end codec.PhyOffset) (resign func()) {
	if svc.o.Delivery.Engines().Timer == nil {
		return func() {}
	}
	svc.engine.AdoptCheckPoints(from, end)
	svc.engine.DiscountInherited(confirmed, end)
	return svc.engine.Resign
}

// Start begins to revive messages; POP needs the timer. Later calls do nothing, because the engine follows role changes
// itself. wasSlave says that the offsets were copied from another broker.
func (svc *Service) Start(wasSlave bool) {
	if svc.o.Delivery.Engines().Timer == nil || svc.started.Swap(true) {
		return
	}
	svc.engine.Start(wasSlave)
	svc.settleActingLocks()
	svc.o.Tasks.Go(svc.releaseFailed)
	svc.o.Tasks.Every(moveRetriesInterval, svc.moveRetries)
	if svc.o.Config.Store().EnableLmq {
		svc.o.Tasks.Every(time.Second, func() { svc.o.Lite.Tick(svc.o.Tasks.Stopping()) })
	}
	svc.o.Tasks.Every(tasks.Millis(svc.o.Config.Broker().FlushConsumerOffsetInterval), func() {
		if err := svc.engine.SaveOrder(); err != nil {
			svc.o.Log.Error("orderly pops not written", "error", err)
		}
	})
}

func (svc *Service) settings() pop.Settings {
	c := svc.o.Config.Broker()
	// Acks are not buffered where sends wait for slaves: a failover would undo them.
	s := pop.Settings{RetryV2: c.EnableRetryTopicV2, ReadRetryV1: c.RetrieveMessageFromPopRetryTopicV1,
		FromRetryPercent: c.PopFromRetryProbability, InitByMemory: c.InitPopOffsetByCheckMsgInMem,
		ReturnRetryTopic: c.PopResponseReturnActualRetryTopic, Buffer: c.EnablePopBufferMerge && !svc.o.Durable.Replicated(),

		BatchAck: c.EnablePopBatchAck, BufferStay: tasks.Millis(int64(c.PopCkStayBufferTime)),
		BufferHead: tasks.Millis(int64(c.PopCkStayBufferTimeOut)), BufferMax: c.PopCkMaxBufferSize,
		OffsetQueueMax: c.PopCkOffsetMaxQueueSize, PollingSize: c.PopPollingSize, MaxPolling: int(c.MaxPopPollingSize),
		MaxOpen: MaxOpen, ReviveInterval: tasks.Millis(c.ReviveInterval), SkipRePutMax: c.SkipWhenCKRePutReachMaxTimes,
		Log: c.EnablePopLog, HighestFirst: c.PriorityOrderAsc, PriorityRetryPercent: c.PopFromRetryProbabilityForPriority,
		SeparateRetryQueues: c.UseSeparateRetryQueue, MaxHeld: svc.o.Config.Own().MaxHeldMessages,
		Escapes: c.EnableSlaveActingMaster && c.EnableRemoteEscape && !c.EnableControllerMode}
	if c.EnablePopMessageThreshold {
		s.InflightThreshold = c.PopInflightMessageThreshold
	}
	return s
}

// FlushLog must run before consumer offsets are saved. It flushes the POP records that the offsets pass over, and what
// pull consumers have read: after a power cut, an offset beyond the end of its queue would skip new messages.
func (svc *Service) FlushLog() error {
	end := svc.engine.LastPut()
	if svc.o.Self.IsSlave() { // its log may have been cut since
		end = 0
	}
	read := end
	if svc.o.Config.Store().FlushDiskType != config.SyncFlush { // else consumers see only what is flushed
		read = max(end, svc.o.Store.MaxPhyOffset())
	}
	if svc.o.Store.FlushedWhere() >= read {
		return nil
	}
	if err := svc.o.Store.Flush(); err != nil {
		return fmt.Errorf("broker: offsets not written, the log cannot be flushed: %w", err)
	}
	if at := svc.o.Store.FlushedWhere(); at < end { // in a write buffer of the transient store pool still
		return fmt.Errorf("broker: offsets not written yet, the log is flushed up to %d only, not %d", at, end)
	}
	return nil
}

// oldestWaiting finds the first check point or ack that waits in the timer, which is loaded and not started.
func (svc *Service) oldestWaiting() codec.PhyOffset {
	oldest := svc.o.Store.MaxPhyOffset()
	_, err := svc.o.Delivery.Engines().Timer.Backlog().Scan(0, oldest, func(rec *codec.Record, _ int64, waits bool) bool {
		if topic, _ := rec.Property(codec.PropRealTopic); waits && string(topic) == svc.engine.ReviveTopic() {
			oldest = rec.PhyOffset
			return false
		}
		return true
	})
	if err != nil {
		return 0
	}
	return oldest
}

func (svc *Service) readableQueues(topicName string) int32 {
	if t := svc.o.Topics.Get(topicName); t != nil {
		return t.Config.ReadQueueNums
	}
	return 0
}

func (svc *Service) retryLimit(groupName string) (int32, bool) {
	if g := svc.o.Groups.Get(groupName); g != nil {
		return g.Config.RetryMaxTimes, true
	}
	return 0, false
}

func (svc *Service) ordersByKey(groupName string) bool {
	g := svc.o.Groups.Get(groupName)
	return g != nil && g.OrdersByKey()
}

// createRetryTopic creates the topic for revived messages.
func (svc *Service) createRetryTopic(name string) error {
	_, err := svc.o.Topics.CreatePopRetry(name)
	return err
}

// countStored counts a record that the engine appended.
func (svc *Service) countStored(m *codec.Message, put *store.PutResult) {
	if t := svc.o.Topics.Get(m.Topic); t != nil {
		t.Put.Count(m.QueueID, put.Count, int(put.EndOffset-put.PhyOffset), 0)
		svc.o.Stats.CountPut(put.Count, t.System)
	}
}

// Arrived wakes pops that wait for a message.
func (svc *Service) Arrived(a *store.Arrival) {
	if codec.IsLMQ(a.Topic) {
		svc.o.Lite.Wake(a.Topic, "")
	}
	if polls := svc.engine.Polling(); polls.Len() > 0 {
		force := a.TagsUnknown || int64(a.QueueOffset)%max(svc.o.Config.Broker().PopLongPollingForceNotifyInterval, 1) == 0
		polls.Arrived(a.Topic, a.QueueID, force, a.TagsCode, a.Properties)
	}
	svc.watchers.Arrived(a.Topic, a.QueueID, a.TagsUnknown, a.TagsCode, a.Properties)
}

// Drop removes the long polls of a connection.
func (svc *Service) Drop(connID uint64) {
	svc.engine.Polling().Drop(connID)
	svc.watchers.Drop(connID)
}

// ClosePolls responds to all long polls and refuses new ones.
func (svc *Service) ClosePolls() {
	svc.engine.Polling().Close()
	svc.watchers.Close()
}

// popError gives an error of the engine its response code.
func popError(err error) error {
	code := codec.RespSystemError
	switch {
	case errors.Is(err, pop.ErrGarbled), errors.Is(err, pop.ErrMismatch):
		code = codec.RespMessageIllegal
	case errors.Is(err, pop.ErrLate), errors.Is(err, pop.ErrSettled):
		code = codec.RespNoMessage
	case errors.Is(err, pop.ErrFull), errors.Is(err, pop.ErrNotServing):
		code = codec.RespSystemBusy
	}
	return refusal.Wrap(code, err)
}
