// Package consume serves pull consumers: reads, long polling, flow control for cold data, consumer offsets, retries and
// queue assignment.
package consume

import (
	"log/slog"
	"sync/atomic"

	"skylark/broker/coldctr"
	"skylark/broker/conn"
	"skylark/broker/consumerfilter"
	"skylark/broker/group"
	"skylark/broker/hold"
	"skylark/broker/internal/clients"
	"skylark/broker/internal/delivery"
	"skylark/broker/internal/durable"
	"skylark/broker/internal/local"
	"skylark/broker/internal/passedover"
	"skylark/broker/internal/resets"
	"skylark/broker/internal/retries"
	"skylark/broker/internal/roster"
	"skylark/broker/internal/stale"
	"skylark/broker/internal/static"
	"skylark/broker/internal/tasks"
	"skylark/broker/offset"
	"skylark/broker/pop"
	"skylark/broker/statictopic"
	"skylark/broker/stats"
	"skylark/broker/topic"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/clock"
	"skylark/internal/latency"
	"skylark/reactor"
	"skylark/store"
)

// Options lists everything that the package uses.
type Options struct {
	// Refers, if not nil, reports whether consumers may hold messages from the source of a mirror.
	Refers func() bool
	// MayOwe, OwedToAll and OwedFrom are those of newqueues.Service.
	OwedToAll func(topic string) int64
	MayOwe    func(group, topic string) bool
	OwedFrom  func(group, topic string, queueID int32) (codec.QueueOffset, bool)
	// HasReplicas, if not nil, reports whether this master has a slave or expects one.
	HasReplicas func() bool

	Config        *config.Set
	Clock         clock.Clock
	Log           *slog.Logger
	Self          *local.State
	Tasks         *tasks.Group
	Readers       *tasks.Pool
	Latency       *latency.Recorder
	Store         *store.MessageStore
	Stats         *stats.Manager
	Statics       *statictopic.Manager
	StaticQueues  *static.Service
	Topics        *topic.Manager
	Groups        *group.Manager
	Offsets       *offset.Manager
	Roster        *roster.Table
	Stale         *stale.Table
	Filters       *consumerfilter.Manager
	Pop           *pop.Service
	Modes         *pop.ModeManager
	Consumers     *conn.ConsumerManager
	Subscriptions *conn.SubscriptionCache
	Cold          *coldctr.Control
	Clients       interface {
		ForgetIfClosed(c reactor.Conn)
		Ask(q clients.Question, done func()) bool
	}
	Delivery   *delivery.Service
	Durable    *durable.Waiter
	PassedOver *passedover.Tracker
	Resets     *resets.Table
	Retries    *retries.Filters

	// Route asks the name servers.
	Route   func(topic string) (*body.TopicRouteData, error)
	Cluster Replica
}

// Replica is what pulls need from replication.
type Replica interface {
	// Linked reports whether the slave is connected to its master.
	Linked() bool
	// LacksState reports that controllers decide the role, and that this replica has not got the group's tables yet.
	LacksState() bool
	// PollsTables reports that the last master wrote no state records, so that the slave copies its tables.
	PollsTables() bool
	// CatchUpWithMaster waits until this replica has all confirmed changes, and reports whether it does.
	CatchUpWithMaster() bool
	// AdoptTopic adds the queues of a topic that the log has and the table lacks.
	AdoptTopic(name string)
	// PushModes has a master's slaves copy the request modes.
	PushModes()
	// ConfirmReaders on a master, and OfferReaders on a slave, wait until the replica group has the roster's new entries.
	ConfirmReaders() error
	OfferReaders() error
	// SharesReaders is false on the slave of a master that keeps no roster.
	SharesReaders() bool
	// LacksSlave reports whether a master expects a slave that is not connected.
	LacksSlave() bool
	// ElectedAt returns when this broker last took over from an earlier master, in ms.
	ElectedAt() int64
}

// Service serves pull consumers.
type Service struct {
	sentBack sentBack
	lastEnds clients.LastEnds
	o        Options
	parked   *hold.PullRequestHoldService
	coldHold coldHold
	tickets  atomic.Uint32 // numbers the pulls that wait for a rate limit

	popRetries atomic.Pointer[map[groupTopic]*popRetries]
	// deletedEarlier are the unrecordedDeletions from before this broker took sends, which may create those topics again.
	deletedEarlier atomic.Pointer[[]string]
}

// New returns a Service.
func New(o Options) *Service {
	svc := &Service{o: o}
	svc.parked = hold.New(hold.Options{Clock: o.Clock, MaxOffset: svc.endOf, Expired: svc.expired})
	svc.deletedEarlier.Store(new(svc.unrecordedDeletions()))
	return svc
}

// Start begins the periodic work.
func (svc *Service) Start() {
	svc.o.Tasks.Every(coldctr.Interval, svc.o.Cold.Step)
	svc.o.Tasks.Every(coldHoldInterval, svc.releaseCold)
	svc.o.Tasks.Every(popRetriesInterval, svc.findPopRetries)
	svc.o.Tasks.Every(protectInterval, svc.disableSlowGroups)
}

// Parked returns the table of long polls.
func (svc *Service) Parked() *hold.PullRequestHoldService { return svc.parked }

// Arrived wakes the long polls that want a new message.
func (svc *Service) Arrived(a *store.Arrival) {
	if a.TagsUnknown { // each pull has to look into the batch
		svc.parked.WakeQueue(hold.Key{Topic: a.Topic, QueueID: a.QueueID})
	} else {
		svc.parked.Arrived(a.Topic, a.QueueID, a.QueueOffset, a.TagsCode, a.Properties)
	}
}
