// Package manage is what operators do with a broker: topics, groups, offsets, message queries and statistics.
package manage

import (
	"log/slog"
	"sync"

	"skylark/broker/conn"
	"skylark/broker/consumeradmin"
	"skylark/broker/consumerfilter"
	"skylark/broker/dedup"
	"skylark/broker/group"
	"skylark/broker/hold"
	"skylark/broker/internal/delivery"
	"skylark/broker/internal/durable"
	"skylark/broker/internal/history"
	"skylark/broker/internal/horizon"
	"skylark/broker/internal/local"
	"skylark/broker/internal/newqueues"
	"skylark/broker/internal/passedover"
	"skylark/broker/internal/resets"
	"skylark/broker/internal/retries"
	"skylark/broker/internal/roster"
	"skylark/broker/internal/stale"
	"skylark/broker/internal/static"
	"skylark/broker/lock"
	"skylark/broker/offset"
	"skylark/broker/pop"
	"skylark/broker/statictopic"
	"skylark/broker/stats"
	"skylark/broker/topic"
	"skylark/config"
	"skylark/internal/clock"
	"skylark/internal/shared/insight"
	"skylark/internal/tablelog"
	"skylark/internal/vfs"
	"skylark/store"
)

// Options lists everything that the package uses.
type Options struct {
	Config       *config.Set
	FS           vfs.FS
	Clock        clock.Clock
	Log          *slog.Logger
	Self         *local.State
	Durable      *durable.Waiter
	Store        *store.MessageStore
	Stats        *stats.Manager
	StaticQueues *static.Service
	Topics       *topic.Manager
	Horizons     *horizon.Service
	Statics      *statictopic.Manager
	Groups       *group.Manager
	Offsets      *offset.Manager
	Roster       *roster.Table
	Stale        *stale.Table
	Filters      *consumerfilter.Manager
	Locks        *lock.RebalanceLockManager
	Consumers    *conn.ConsumerManager
	Hold         *hold.PullRequestHoldService
	Pop          *pop.Service
	Delivery     interface {
		Engines() *delivery.Engines
		BeginDeletion(topic string) (end func())
		VoidBefore(topic string) store.PhyOffset
		RuntimeInfo(into map[string]string)
	}
	NewQueues  *newqueues.Service
	PassedOver *passedover.Tracker
	Resets     *resets.Table
	Retries    *retries.Filters
	Produce    interface {
		Drain()
		Duplicates() *dedup.Windows
		RuntimeInfo(into map[string]string)
	}

	Cluster Replicas
	// LiteQueues returns the lite topics that a group has to read.
	LiteQueues func(g *group.Group) []string
	// KeepLite is lite.Service.Keep.
	KeepLite func() (release func())
	// Deleting, if not nil, is told of topics before their queues and offsets go.
	Deleting func(topics []string)
	// NewStatic, if not nil, is told of a static topic before its first queues are made.
	NewStatic func(topic string)
	// ForgetSendBacks makes the next send-backs of a group count as new failures.
	ForgetSendBacks func(group string)
	// AwaitsCommit is consume.Service.AwaitsCommit.
	AwaitsCommit func(pop.GroupQueue) bool
	// Passed is schedule.Options.Passed.
	Passed func(level int, topic string, at store.PhyOffset) bool
	// RegisterTopics tells the name servers.
	RegisterTopics func(changed []*topic.Topic)
	// Elections is cluster.Node.Elections.
	Elections func() []insight.Election
	// Reporters add the figures of other parts to RuntimeInfo.
	Reporters []func(info map[string]string)
}

// Replicas keeps the tables of a master and its slaves in step; see cluster.Node.
type Replicas interface {
	PushTopics(wait bool)
	PushGroups(wait bool)
	CatchUpTopics()
	// Commit waits until the changes of the tables are confirmed.
	Commit() error
}

// Service administers one broker. The embedded Admin answers questions about the progress of groups.
type Service struct {
	*consumeradmin.Admin
	o         Options
	history   history.Hour
	stalls    stalls
	deleted   tablelog.Signal // queues were deleted, or withdrawn or a horizon has changed
	withdrawn sync.Map        // the names of the topics that have left the table and still have their queues
}

// New returns a Service, which subscribes to changes of the topic table.
func New(o Options) *Service {
	svc := &Service{o: o}
	svc.Admin = consumeradmin.New(consumeradmin.Options{BrokerName: o.Config.Broker().BrokerName,
		Store: o.Store, Topics: o.Topics, Groups: o.Groups, Offsets: o.Offsets, Consumers: o.Consumers, Filters: o.Filters,
		Popped: o.Pop.Position, GroupTPS: o.Stats.GroupTPS, Clock: o.Clock, Horizon: o.Store.Horizon,
		Unbegun: svc.unbegunTopics})
	o.Topics.OnChange(svc.topicsChanged)
	o.Horizons.Watch(svc.deleted.Raise)
	return svc
}
