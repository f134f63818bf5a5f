package broker

import (
	"errors"
	"log/slog"
	"path"
	"strconv"
	"time"

	"skylark/broker/coldctr"
	"skylark/broker/conn"
	"skylark/broker/consumerfilter"
	"skylark/broker/group"
	"skylark/broker/internal/horizon"
	"skylark/broker/internal/passedover"
	"skylark/broker/internal/resets"
	"skylark/broker/internal/roster"
	"skylark/broker/internal/stale"
	"skylark/broker/internal/tablefile"
	"skylark/broker/internal/tasks"
	"skylark/broker/lock"
	"skylark/broker/offset"
	"skylark/broker/pop"
	"skylark/broker/reply"
	"skylark/broker/schedule"
	"skylark/broker/statictopic"
	"skylark/broker/stats"
	"skylark/broker/topic"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/lightname"
	"skylark/internal/tablelog"
	"skylark/internal/vfs"
	"skylark/store"
)

// tables are the broker's state outside the store.
type tables struct {
	stats         *stats.Manager
	topics        *topic.Manager
	horizons      *horizon.Service
	statics       *statictopic.Manager
	groups        *group.Manager
	offsets       *offset.Manager
	stale         *stale.Table
	roster        *roster.Table
	passedOver    *passedover.Tracker
	resets        *resets.Table
	filters       *consumerfilter.Manager
	locks         *lock.RebalanceLockManager
	modes         *pop.ModeManager
	producers     *conn.ProducerManager
	requesters    *reply.Requesters
	subscriptions *conn.SubscriptionCache
	cold          *coldctr.Control
}

// loadTables creates the tables and loads those that the store's recovery needs.
func (b *Broker) loadTables(fs vfs.FS, configDir string, levels schedule.Levels, crashed bool) (err error) {
	bc, sc := b.o.Config.Broker(), b.o.Config.Store()
	b.stats = stats.New(stats.Options{Clock: b.o.Clock, Cluster: bc.BrokerClusterName,
		Detail: bc.EnableDetailStat, MergeLmq: func() bool { return sc.EnableLmq && !b.o.Config.Broker().EnableLmqStats }})
	b.topics = topic.New(withTopicSettings(b.o.Config.Snapshot(), topic.Options{FS: fs, ConfigDir: configDir,
		Clock: b.o.Clock, Log: b.log, ClusterName: bc.BrokerClusterName, BrokerName: bc.BrokerName,
		TraceTopicEnable:  bc.TraceTopicEnable,
		MsgTraceTopicName: bc.MsgTraceTopicName, TimerWheelEnable: sc.TimerWheelEnable, ReviveQueueNum: bc.ReviveQueueNum,
		ScheduleQueues: levels.Max(), Stats: b.stats, EnableLmq: sc.EnableLmq}))
	b.statics = statictopic.New(statictopic.Options{FS: fs, ConfigDir: configDir, Clock: b.o.Clock, Log: b.log,
		BrokerName: bc.BrokerName})
	b.groups = group.New(group.Options{FS: fs, ConfigDir: configDir, Clock: b.o.Clock, Log: b.log,
		AutoCreateSubscriptionGroup: bc.AutoCreateSubscriptionGroup, EnableCreateSysGroup: bc.EnableCreateSysGroup,
		EnableLmq: sc.EnableLmq})
	b.groups.SetLimit(b.o.Config.Own().MaxGroupNum)
	b.stale = stale.Open(b.o.FS, configDir, b.log, func(name string) bool { return b.topics.Get(name) != nil })
	b.offsets = offset.New(offset.Options{FS: fs, ConfigDir: configDir, Clock: b.o.Clock, Log: b.log,
		VersionStep: offsetVersionStep(b.o.Config.Snapshot()), Durable: func() error { return b.receive.FlushLog() },
		EnableLmq: sc.EnableLmq, ConsumedBefore: b.stale.Consumed})
	b.roster = roster.Open(b.o.FS, configDir, b.log)
	b.resets = resets.Open(b.o.FS, configDir, b.offsets, b.o.Clock, b.log)
	b.locks = lock.New(lock.Options{Clock: b.o.Clock, Log: b.log, MaxLive: tasks.Millis(b.o.Config.Own().LockMaxLiveTime),
		FS: b.o.FS, File: path.Join(configDir, "queueLocks.json"),
		Others: poppers(func(group string, q body.MessageQueue) bool { return b.receive.Delivering(group, q) })})
	b.modes = pop.NewModeManager(b.o.FS, configDir, b.log)
	b.producers = conn.NewProducerManager(b.o.Clock)
	b.requesters = reply.NewRequesters()
	b.subscriptions = conn.NewSubscriptionCache()
	b.cold = coldctr.New(bc, sc.ColdDataFlowControlEnable, b.o.Clock)
	b.filters, err = consumerfilter.New(consumerfilter.Options{FS: fs, ConfigDir: configDir, Clock: b.o.Clock,
		Log: b.log, ErrorPercent: bc.MaxErrorRateOfBloomFilter, Expected: bc.ExpectConsumerNumUseFilter,
		KeepDead: tasks.Millis(bc.FilterDataCleanTimeSpan), Stored: b.lastStoreTime, Unclean: crashed})
	if err != nil {
		return err
	}
	// As in Java, the Bloom filter decides the length of the bit maps.
	b.o.Config.Override("bitMapLengthConsumeQueueExt", strconv.Itoa(b.filters.Bloom().BitCount()))
	return errors.Join(tablefile.Load(b.log, "topics", b.topics.Load), tablefile.Load(b.log, "static topics", b.statics.Load),
		tablefile.Load(b.log, "subscription groups", b.groups.Load),
		tablefile.Load(b.log, "consumer offsets", b.offsets.Load), tablefile.Load(b.log, "SQL92 subscriptions", b.filters.Load))
}

// lastStoreTime is the store time (ms) of the last message whose filter bits may be computed.
func (b *Broker) lastStoreTime() int64 {
	if b.store == nil {
		return 0
	}
	return b.store.LastStoreTime()
}

// offsetVersionStep returns how many commits make a new version of the consumer offsets. On a slave each does, so that a
// returning master sees that consumers worked there.
func offsetVersionStep(c *config.Snapshot) int64 {
	if c.Store.BrokerRole == config.Slave && !c.Broker.EnableControllerMode {
		return 1
	}
	return c.Broker.ConsumerOffsetUpdateVersionStep
}

// filterSaveInterval is how often consumerFilter.json is written if it has changed.
const filterSaveInterval = 10 * time.Second

// savePeriodically saves the tables that are not written at each change.
func (t *tables) savePeriodically(g *tasks.Group, c *config.BrokerConfig, log *slog.Logger) {
	g.Every(tasks.Millis(c.FlushConsumerOffsetInterval), func() {
		t.passedOver.Save() // before the offsets that have passed those messages
		if err := errors.Join(t.resets.Save(), t.offsets.Save()); err != nil {
			log.Error("consumer offsets not written", "error", err)
		}
	})
	g.Every(filterSaveInterval, func() {
		if err := t.filters.Persist(); err != nil {
			log.Error("SQL92 subscriptions not written", "error", err)
		}
	})
}

// saveSystemTopics writes the topics that a start makes. A large table gets them with its next compaction.
func (t *tables) saveSystemTopics() error {
	if t.topics.Len() > tablelog.SmallTable {
		return nil
	}
	return t.topics.Persist()
}

// queueType is store.Options.QueueType.
func (b *Broker) queueType(topicName string) store.CQType {
	switch found := b.topics.Get(topicName); {
	case found == nil && b.mirrors != nil && b.mirrors.StartsBatchQueues(topicName):
		return store.BatchCQ
	case found == nil:
		return store.CQUnknown
	case found.BatchCQ:
		return store.BatchCQ
	}
	return store.SimpleCQ
}

// systemTopic is store.Options.SystemTopic.
func (t *tables) systemTopic(topicName string) bool { return t.topics.IsSystem(topicName) }

// consumed is store.Options.Consumed.
func (t *tables) consumed(visit func(topic string, queueID int32, next store.QueueOffset)) {
	for key, queues := range tablelog.OffsetsOf(new(t.offsets.Wrapper())).Set {
		if name, _, _ := lightname.SplitKey(key); t.topics.Get(name) != nil {
			for id, next := range queues {
				visit(name, id, next)
			}
		}
	}
}

// poppers implements lock.Consumers. The service that knows them is made after the table of locks.
type poppers func(group string, q body.MessageQueue) bool

func (p poppers) Delivering(group string, q body.MessageQueue) bool { return p(group, q) }
