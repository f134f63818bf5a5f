// Package cluster is a broker's part in its replica group: replication, role changes in controller mode, acting as master,
// handover and repair of the log. It is the only package that changes the role. It records the role in local.State, and
// starts and stops the services that depend on it. See docs/manual/ha.md.
package cluster

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"skylark/broker/dedup"
	"skylark/broker/forward"
	"skylark/broker/group"
	"skylark/broker/handover"
	"skylark/broker/internal/backfill"
	"skylark/broker/internal/clients"
	"skylark/broker/internal/delivery"
	"skylark/broker/internal/horizon"
	"skylark/broker/internal/local"
	"skylark/broker/internal/polling"
	"skylark/broker/internal/registry"
	"skylark/broker/internal/roster"
	"skylark/broker/internal/state"
	"skylark/broker/internal/tasks"
	"skylark/broker/member"
	"skylark/broker/offset"
	"skylark/broker/pop"
	"skylark/broker/replicas"
	"skylark/broker/schedule"
	"skylark/broker/slave"
	"skylark/broker/statictopic"
	"skylark/broker/topic"
	"skylark/broker/transaction"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/ha"
	"skylark/internal/clock"
	"skylark/internal/shared/access"
	"skylark/internal/shared/insight"
	"skylark/internal/slowlock"
	"skylark/internal/vfs"
	"skylark/reactor"
	"skylark/reactor/rpc"
	"skylark/store"
)

// Options lists everything that the package uses.
type Options struct {
	Config    *config.Set
	FS        vfs.FS
	Clock     clock.Clock
	Log       *slog.Logger
	BaseLog   *slog.Logger // for parts that log under their own name
	Self      *local.State
	Tasks     *tasks.Group
	Store     *store.MessageStore
	State     *state.Log
	Registrar *registry.Registrar
	Access    *access.Service
	Net       Network
	Tables    Tables
	Services  Services

	// Crashed means that the previous process did not shut down cleanly.
	Crashed bool
	// StoreFailed signals that the disk is full or failing.
	StoreFailed <-chan struct{}
	// With FollowsLogSize, a slave whose master has log files of another size calls TakeLogSize instead of connecting.
	FollowsLogSize bool
	TakeLogSize    func(bytes int64) error
}

// Network connects the node with the other members.
type Network struct {
	Dialer           client.Dialer
	HADialer         client.Dialer // for the replication port
	Credentials      client.Credentials
	Server           *rpc.Server     // for calls to slaves, and for requests that a handover gives back
	InFlight         *tasks.InFlight // counts the requests that a handover holds
	TopicSyncTimeout time.Duration   // 0 for the default
}

// Tables are what a slave copies from a master that writes no state records.
type Tables struct {
	Statics *statictopic.Manager
	Topics  *topic.Manager
	Groups  *group.Manager
	Offsets *offset.Manager
	Modes   *pop.ModeManager
	// Roster is not copied. A slave offers its own entries to a master that writes state records.
	Roster *roster.Table
}

// Services are what a change of role starts, stops or waits for.
type Services struct {
	// DescribeMember completes a pull that is forwarded.
	DescribeMember func(h *codec.PullMessageHeader, from reactor.Conn) clients.Member
	// OweAsToAll is that of newqueues.Service.
	OweAsToAll func(insight.Reader)

	Mirrors interface {
		Start()
		Stop()
	}
	Delivery interface {
		Engines() *delivery.Engines
		Promote() (err error)
		Demote() error
		RenewTransactions() error
		StandBy() error
		TransactionOptions(sched *schedule.ScheduleMessageService) transaction.Options
	}
	Produce interface {
		OpenBatches() (n int64)
		Duplicates() *dedup.Windows
		RebuildDuplicates()
	}
	Receive interface {
		Engine() *pop.Service
		Start(wasSlave bool)
		AdoptActingLocks(data []byte) error
		ForgetActingLocks()
		AwaitMove(ctx context.Context)
		Inherit(from, confirmed, end store.PhyOffset) (resign func())
	}
	Escape  interface{ SendHalf(m *codec.Message) error }
	Durable interface {
		Wait(end store.PhyOffset) error
	}
	Horizons *horizon.Service
	// QueuedSends is the number of sends in the request pool.
	QueuedSends func() int
	// Elected is called when this broker has been elected, before it serves. It does not wait.
	Elected func()
	// AdoptBroadcasters is called before an elected master serves requests, and when a slave begins to act as master.
	// It may wait for the disk.
	AdoptBroadcasters func()
	// RestartConsumers is called when this broker has been elected. It does not wait.
	RestartConsumers func(route func(topic string) (*body.TopicRouteData, error))
	// NeedsLog reports whether messages may still wait in the log before an offset. It may wait.
	NeedsLog func(before store.PhyOffset) bool
	// WakePolls has the parked pulls and notifications answered. It does not wait.
	WakePolls func()
	// InheritDeletions returns what completes the topic deletions that an earlier master began.
	InheritDeletions func() (finish func() error)
	// ForgetDeletedLightQueues is that of package manage.
	ForgetDeletedLightQueues func() bool
	// FollowDeletions applies the master's topic deletions.
	FollowDeletions func(map[string]store.PhyOffset) (changed bool, err error)
}

// Node is one member of a replica group.
type Node struct {
	room diskRoom

	contact      contact
	warnedOfLoss atomic.Bool

	backfill *backfill.Service

	o Options

	service    *ha.HAService                    // nil in controller mode
	client     *ha.HAClient                     // only on a slave with a fixed role
	controlled *controlled                      // only in controller mode
	haAddr     net.Addr                         // nil unless it listens for slaves
	manager    atomic.Pointer[replicas.Service] // only in controller mode, from Start on
	live       atomic.Pointer[liveSettings]

	members    *member.Group  // nil without enableSlaveActingMaster
	regrouping slowlock.Mutex // held from a change of members until its effects, which may wait for the master
	aliveCount atomic.Int32   // replicas that the name server knows; 0 until it was asked
	halfEscape *transaction.EscapeService
	startEnds  queueEnds // before the first request; nil without enableSlaveActingMaster

	gate     *forward.Gate
	leaving  atomic.Bool // see Leave
	handover *handover.Service

	term      atomic.Pointer[term] // nil on a slave in controller mode
	enginesMu sync.Mutex           // held while the delivery engines are started or stopped

	sync       atomic.Pointer[slave.SlaveSynchronize]
	wake       chan struct{} // asks for an immediate copy of the master's tables
	link       stateLink
	passer     *client.Client // for requests that a slave passes on to its master
	followers  followers
	polling    *polling.Member
	askPending atomic.Bool  // see AskController
	electedAt  atomic.Int64 // see ElectedAt
	topicsAsOf atomic.Int64 // when a master last changed the topic table that this broker has, in ms

	mu             sync.Mutex
	masterAddr     string // "" if unknown
	lastMasterAddr string // the last that was known
}

// New returns a Node in its initial role. The store must be open and not yet started.
func New(o Options) (*Node, error) {
	node := &Node{o: o}
	node.initBackfill()
	node.polling = polling.New(polling.Options{Clock: o.Clock, Log: o.Log, Self: o.Self, Store: o.Store,
		Registrar: o.Registrar, Access: o.Access, Server: o.Net.Server, Master: node.master, MasterRange: node.masterRange,
		Linked: node.Linked, Slaves: node.Slaves, TopicSyncTimeout: o.Net.TopicSyncTimeout})
	if err := node.initRole(); err != nil {
		return nil, err
	}
	node.initHandover()
	node.passer = client.New(client.Options{Dialer: o.Net.Dialer, LinkTimeout: client.ServerLinkTimeout, Log: o.Log}).
		For(o.Config.Broker().BrokerName)
	return node, nil
}

// initRole sets up replication for the configured role.
func (node *Node) initRole() error {
	if v := node.o.Tables.Topics.DataVersion(); v.Counter > 0 {
		node.topicsAsOf.Store(v.Timestamp)
	}
	node.loadFollowers()
	node.o.Store.SetRepairSource(node.FetchLog)
	node.warnOfIdleSyncMaster()
	node.warnOfLossyFailover()
	if node.o.Config.Broker().EnableControllerMode {
		return node.initControlled()
	}
	node.newTerm()
	role := node.o.Config.Store().BrokerRole
	node.service = ha.NewHAService(ha.Options{Log: node.o.Store, Clock: node.o.Clock, Slog: node.o.BaseLog.With("part", "ha"),
		Live: node.haLive})
	switch role {
	case config.Slave:
		node.o.Store.Follow()
		node.client = ha.NewHAClient(ha.ClientOptions{Log: node.o.Store, Clock: node.o.Clock,
			Slog: node.o.BaseLog.With("part", "ha"),
			Live: node.haLive, Dial: node.dialMaster, MasterRange: node.masterRange})
		node.client.SetMaster(node.o.Config.Store().HaMasterAddress)
		node.wake = make(chan struct{}, 1)
	case config.SyncMaster:
		node.o.Store.SetReplicas(node.service)
	}
	return nil
}

// StartDelivery starts the engines of a master. It runs before the first request, so that messages that became due during
// the downtime are delivered first.
func (node *Node) StartDelivery() error {
	if !node.o.Self.IsSlave() { // the operator has made this broker the master
		if err := node.backfill.AcceptGap(); err != nil {
			return err
		}
	}
	node.initMembers()
	node.correctReviveOffsets() // an isolated master takes requests too
	if node.o.Self.IsSlave() || node.o.Self.Isolated.Load() {
		return nil
	}
	return node.term.Load().startEngines()
}

// correctReviveOffsets must be durable before a master's revive queues grow.
func (node *Node) correctReviveOffsets() {
	if node.o.Self.IsSlave() || !node.o.Services.Receive.Engine().CorrectReviveOffsets() {
		return
	}
	if err := errors.Join(node.o.State.Sync(), node.o.Tables.Offsets.Save()); err != nil {
		node.o.Log.Error("corrected revive offsets not saved", "error", err)
	}
}

// UnlessStarting runs f and returns true, unless the delivery engines are being started or stopped.
func (node *Node) UnlessStarting(f func()) bool {
	if !node.enginesMu.TryLock() {
		return false
	}
	defer node.enginesMu.Unlock()
	f()
	return true
}

// Listen accepts slaves on l, which the node closes.
func (node *Node) Listen(l net.Listener) {
	node.haAddr = l.Addr()
	if s := node.controlled; s != nil {
		s.ha.Start(l)
	} else {
		node.service.Start(l)
	}
}

// Start begins to talk to the master, the controllers or the other members.
func (node *Node) Start() {
	node.o.Tasks.Go(func() { node.backfill.Run(node.o.Registrar.Context()) })
	if node.controlled != nil {
		node.startControlled()
		return
	}
	node.startMembers()
	if node.client == nil {
		return
	}
	node.client.Start()
	node.sync.Store(node.newSynchronize())
	node.o.Tasks.Go(node.synchronize)
}

// StopEscape stops handing transactions to other brokers.
func (node *Node) StopEscape() {
	if node.halfEscape != nil {
		node.halfEscape.Close()
	}
}

// Close ends replication. No response may still wait for a slave.
func (node *Node) Close() error {
	_, _ = node.passer.Close(), node.backfill.Close() // their calls have ended
	if s := node.controlled; s != nil {
		return s.ha.Close()
	}
	if node.client != nil {
		node.client.Close()
	}
	return node.service.Close()
}
