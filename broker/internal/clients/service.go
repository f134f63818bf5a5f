// Package clients tracks connected producers and consumers: their sessions, heartbeats, group membership and queue locks.
package clients

import (
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"skylark/broker/conn"
	"skylark/broker/consumerfilter"
	"skylark/broker/group"
	"skylark/broker/internal/local"
	"skylark/broker/internal/roster"
	"skylark/broker/internal/stale"
	"skylark/broker/internal/tasks"
	"skylark/broker/lock"
	"skylark/broker/offset"
	"skylark/broker/reply"
	"skylark/broker/stats"
	"skylark/broker/topic"
	"skylark/codec"
	"skylark/config"
	"skylark/internal/clock"
	"skylark/internal/linger"
	"skylark/internal/shared/insight"
	"skylark/reactor"
)

// Options lists everything that the package uses.
type Options struct {
	Config     *config.Set
	Clock      clock.Clock
	Log        *slog.Logger
	Self       *local.State
	Tasks      *tasks.Group
	Stats      *stats.Manager
	Topics     *topic.Manager
	Groups     *group.Manager
	Offsets    *offset.Manager
	Roster     *roster.Table
	Stale      *stale.Table
	Filters    *consumerfilter.Manager
	Locks      *lock.RebalanceLockManager
	Producers  *conn.ProducerManager
	Requesters *reply.Requesters

	// MaxOffset returns the end of a queue.
	MaxOffset func(topic string, queueID int32) codec.QueueOffset
	// Notify tells a consumer to rebalance; must not wait.
	Notify func(c reactor.Conn, group string) error
	// AskSubscriptions may be nil.
	AskSubscriptions Asker
	// DropPolls removes the long polls of a connection.
	DropPolls func(connID uint64)
	// GreetBroadcaster hears of the heartbeats that a master gets from broadcasting members. It may be nil.
	GreetBroadcaster func(group, clientID string)
	// OweTopic records that a broadcasting consumer has got nothing of a topic since a time in ms. It may be nil.
	OweTopic func(r insight.Reader, since int64)
	// OweBacklog records that a broadcasting consumer is owed what follows its group's offsets, and reports whether there
	// is any. It is set if OweTopic is.
	OweBacklog func(r insight.Reader) bool
	// OwedToAll is that of newqueues.Service. It is set if OweTopic is.
	OwedToAll func(topic string) int64
	// WakePulls ends a member's long polls that wait with other filters for the topics of subs. It may be nil.
	WakePulls func(c reactor.Conn, group string, subs []*conn.Subscription)
}

// Service tracks the clients of one broker.
type Service struct {
	// Routed are those that take this broker for the master.
	Routed linger.Clients

	o        Options
	members  *conn.ConsumerManager
	activity activity
	notices  notices
	restarts atomic.Pointer[restarts] // nil except just after an election

	notingCommits sync.Mutex // so that no heartbeat falls between a commit that is taken and its record
}

// New returns a Service without clients.
func New(o Options) *Service {
	if o.WakePulls == nil {
		o.WakePulls = func(reactor.Conn, string, []*conn.Subscription) {}
	}
	svc := &Service{o: o, activity: newActivity(o.Stats)}
	svc.members = conn.NewConsumerManager(o.Clock, o.Log, tasks.Millis(o.Config.Broker().ChannelExpiredTimeout), conn.Events{
		Changed: svc.membersChanged, Registered: svc.subscribed, Gone: svc.o.Filters.Unregister, Ghost: svc.closeGhost,
		Twins: svc.askTwins})
	return svc
}

// Consumers returns the table of online consumer groups.
func (svc *Service) Consumers() *conn.ConsumerManager { return svc.members }

const (
	housekeepingInterval = 10 * time.Second
	lockInterval         = time.Second
)

// Start begins the periodic work.
func (svc *Service) Start() {
	svc.o.Tasks.Every(housekeepingInterval, svc.housekeeping)
	svc.o.Tasks.Every(housekeepingInterval, svc.noteAllCommits)
	svc.o.Tasks.Every(lockInterval, svc.stepLocks)
	svc.o.Tasks.Every(noticeInterval, svc.sendNotices)
}

// housekeeping closes the connections of silent clients. It removes them at once, because a half-dead connection may
// never report its end.
func (svc *Service) housekeeping() {
	for _, c := range append(svc.members.Expired(), svc.o.Producers.Expired()...) {
		c.Close(errSilent)
		svc.forget(c)
	}
	svc.members.ExpireCompensated(svc.o.Config.Broker().SubscriptionExpiredTimeout)
	if svc.expiresLocks() {
		svc.o.Locks.Sweep()
	}
}

// LiveProducers returns the members of a producer group whose connections are open.
func (svc *Service) LiveProducers(groupName string) (out []*conn.Client) {
	for _, c := range svc.o.Producers.Clients(groupName) {
		if !Closed(c.Conn) {
			out = append(out, c)
		}
	}
	return out
}

// Requester returns the connection on which a client expects replies: that of its heartbeats, or else that of its last
// request.
func (svc *Service) Requester(clientID string) reactor.Conn {
	if cl := svc.o.Producers.ByClientID(clientID); cl != nil {
		return cl.Conn
	}
	return svc.o.Requesters.Find(clientID)
}

// NoteRequester records the connection of a client that waits for a reply.
func (svc *Service) NoteRequester(clientID []byte, c reactor.Conn) {
	svc.o.Requesters.Note(clientID, c)
	svc.ForgetIfClosed(c)
}

// maxConflictsShown bounds the conflicts that the runtime info names.
const maxConflictsShown = 16

// RuntimeInfo adds subscription conflicts and lock counts to info.
func (svc *Service) RuntimeInfo(info map[string]string) {
	conflicts := svc.members.Conflicts()
	for _, c := range conflicts[:min(len(conflicts), maxConflictsShown)] {
		info["subscriptionConflict_"+c.Group] = c.Text
	}
	info["subscriptionConflicts"] = strconv.Itoa(len(conflicts))
	info["subscriptionConflictsTotal"] = strconv.FormatInt(svc.members.ConflictCount(), 10)
	info["consumerGhostsTotal"] = strconv.FormatInt(svc.members.GhostCount(), 10)
	info["consumerClientIdTwiceTotal"] = strconv.FormatInt(svc.members.DoubleCount(), 10)
	locks, contested := svc.o.Locks.Counts()
	info["queueLocks"], info["queueLocksContested"] = strconv.Itoa(locks), strconv.Itoa(contested)
}
