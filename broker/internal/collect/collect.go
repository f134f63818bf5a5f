// Package collect copies a broker's counters into a scrape. Metrics that Java has keep its names and labels; the others
// begin with skylark_. See docs/manual/monitoring.md.
package collect

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"skylark/broker/conn"
	"skylark/broker/group"
	"skylark/broker/internal/delivery"
	"skylark/broker/internal/local"
	"skylark/broker/offset"
	"skylark/broker/pop"
	"skylark/broker/stats"
	"skylark/broker/topic"
	"skylark/codec"
	"skylark/config"
	"skylark/ha"
	"skylark/internal/clock"
	"skylark/internal/latency"
	"skylark/internal/metrics"
	"skylark/internal/shared/access"
	"skylark/internal/shared/insight"
	"skylark/internal/vfs"
	"skylark/reactor"
	"skylark/store"
)

// Options lists everything that the package uses.
type Options struct {
	Config    *config.Set
	FS        vfs.FS
	Clock     clock.Clock
	Self      *local.State
	Store     Store
	Stats     *stats.Manager
	Latency   *latency.Recorder
	Topics    *topic.Manager
	Groups    *group.Manager
	Offsets   *offset.Manager
	Producers *conn.ProducerManager
	Consumers *conn.ConsumerManager
	Pop       interface{ ReviveQueues() int32 }
	Delivery  interface{ Engines() *delivery.Engines }
	Manage    interface {
		RuntimeInfo() map[string]string
		Unacked(group string, from codec.QueueOffset) map[pop.GroupQueue]pop.Unacked
		EachHorizon(visit func(topic string, retention time.Duration, purgedBefore int64))
		EachQueue(group string, open map[pop.GroupQueue]pop.Unacked, visit func(insight.Queue))
		Expiries() func(insight.Queue) insight.Expiry
	}
	Cluster   interface{ Slaves() []ha.SlaveStatus }
	Registrar interface {
		Servers() []string
		Registered() int
	}
	Access *access.Service

	// Mirrors list only the queues that have a problem.
	Mirrors []insight.Mirror
	// Queued is the length of each request queue.
	Queued map[string]int
	// IsGRPC reports whether a client uses the broker's own gRPC port.
	IsGRPC func(reactor.Conn) bool
}

// Store reports positions and times in the log and the queues.
type Store interface {
	MinPhyOffset() store.PhyOffset
	MaxPhyOffset() store.PhyOffset
	FlushedWhere() store.PhyOffset
	DispatchBehindBytes() int64
	MinOffset(topic string, queueID int32) store.QueueOffset
	MaxOffset(topic string, queueID int32) store.QueueOffset
	EarliestMessageTime() int64
	TopicBytes(waitLimit time.Duration, f func(log, archived map[string]int64)) (uncounted int64)
	StoreTimeAfter(p store.PhyOffset) int64
	StoreTimeOf(topic string, queueID int32, q store.QueueOffset) int64
}

// collector is one scrape of a broker.
type collector struct {
	Options
	metrics.Node
	now    int64
	info   map[string]string // of GET_BROKER_RUNTIME_INFO
	series []*stats.Series
}

// Broker adds the metrics that the settings enable. It may wait for the disk.
func Broker(s *metrics.Scrape, o Options) metrics.Node {
	b := o.Config.Broker()
	c := &collector{o, s.Node("broker", b.BrokerName).With("cluster", b.BrokerClusterName), o.Clock.Millis(),
		o.Manage.RuntimeInfo(), slices.Collect(o.Stats.AllSeries)}
	when := func(enabled bool, parts ...func()) {
		for _, add := range parts {
			if enabled {
				add()
			}
		}
	}
	when(b.EnableStatsMetrics, c.tables, c.limits)
	when(b.EnableRequestMetrics, c.messagesIn, c.messagesOut, c.creations)
	when(b.EnableRemotingMetrics, c.requests)
	when(b.EnableConnectionMetrics, c.connections)
	when(b.EnableLagAndDlqMetrics, c.lag, c.deadLetters)
	when(b.EnableTransactionMetrics, c.transactions)
	when(b.EnableMessageStoreMetrics, c.storage, c.diskUse, c.timer)
	when(b.EnablePopMetrics, c.pops)
	c.replication()
	c.mirrors()
	c.damage()
	c.archives()
	c.horizons()
	c.Denials(o.Access.Audit.Denials())
	return c.Node
}

// fromInfo gives f the figure that the runtime info has under key, if it has one.
func (c *collector) fromInfo(key string, f *metrics.Family, labels ...string) {
	if v, err := strconv.ParseFloat(c.info[key], 64); err == nil && v >= 0 {
		f.Max(v, labels...)
	}
}

// age returns the milliseconds since a message was stored, or 0 if there is none.
func (c *collector) age(topic string, queueID int32, at codec.QueueOffset) int64 {
	if stored := c.Store.StoreTimeOf(topic, queueID, at); stored > 0 {
		return max(c.now-stored, 0)
	}
	return 0
}

func (c *collector) tables() {
	c.Gauge("rocketmq_broker_permission", "2 write, 4 read, 6 both.").Add(int64(c.Config.Broker().BrokerPermission))
	c.Gauge("rocketmq_topic_number", "Topics.").Add(int64(c.Topics.Len()))
	c.Gauge("rocketmq_consumer_group_number", "Consumer groups.").Add(int64(len(c.Groups.All())))
	queued := c.Watermarks()
	for _, name := range slices.Sorted(maps.Keys(c.Queued)) {
		queued.Add(int64(c.Queued[name]), name)
	}
}
