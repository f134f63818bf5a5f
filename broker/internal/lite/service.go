// Package lite serves the lite topics of RocketMQ 5.5. A lite topic is a light queue under a parent topic of type LITE.
// Single clients subscribe to it, and their group pops it in order.
//
// Each subscriber has a list of the queues that may have something for it, so a pop costs nothing for idle ones.
// Clients repeat their subscriptions only every 30 seconds, so replicas share them through state records, and a file
// takes them over a clean stop.
package lite

import (
	"cmp"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"skylark/broker/group"
	"skylark/broker/internal/local"
	"skylark/broker/internal/refusal"
	"skylark/broker/offset"
	"skylark/broker/pop"
	"skylark/broker/topic"
	"skylark/codec"
	"skylark/config"
	"skylark/internal/clock"
	"skylark/internal/tablelog"
	"skylark/internal/vfs"
	"skylark/reactor"
	"skylark/store"
)

// Options lists everything that the package uses.
type Options struct {
	Config  *config.Set
	Clock   clock.Clock
	Log     *slog.Logger
	Self    *local.State
	Store   Store
	Topics  *topic.Manager
	Groups  *group.Manager
	Offsets *offset.Manager
	FS      vfs.FS
	// File exists only between a clean stop and the next start.
	File string

	// MaxDeletions, unless 0, replaces maxDeletions.
	MaxDeletions int
	// Pop returns the engine, which is built after this service.
	Pop func() *pop.Service
	// MayMove refuses to move a group's offsets on this broker.
	MayMove func() error
	// IsMember reports whether a client is connected as a member of a group.
	IsMember func(group, clientID string) bool
	// DrainSends waits until the sends that were admitted are stored.
	DrainSends func()
	// PushDeletions waits until the slaves know of the deleted queues.
	PushDeletions func()
	// Evicted tells a client that another has taken a lite topic over. via brought its subscription, and may be nil.
	Evicted func(via reactor.Conn, h *codec.NotifyUnsubscribeLiteRequestHeader)
}

// Store lists, measures and deletes light queues.
type Store interface {
	Topics() []string
	LightQueues() int
	MinOffset(topic string, queueID int32) store.QueueOffset
	MaxOffset(topic string, queueID int32) store.QueueOffset
	OffsetByTime(topic string, queueID int32, timestampMillis int64, b store.Boundary) store.QueueOffset
	StoreTimeOf(topic string, queueID int32, q store.QueueOffset) int64
	MaxPhyOffset() store.PhyOffset
	Flush() error
	Dispatch()
	DispatchedWhere() store.PhyOffset
	DeleteTopic(topic string) error
	DeletedBefore(topic string) store.PhyOffset
	Deletions() map[string]store.PhyOffset
}

// Service keeps the subscriptions, as a tablelog.Shared, and expires idle lite topics.
type Service struct {
	o        Options
	expiring atomic.Pointer[[]string] // the queues that are being deleted
	keepers  *semaphore.Weighted      // is full while they are
	// When Tick last looked, in steady ms.
	subscriptionsChecked, topicsChecked int64
	wasSlave                            bool
	unshared                            tablelog.Dirty[subscription]

	mu          sync.Mutex
	subscribers map[clientKey]*subscriber
	// listeners are by queue. Those of wildcard groups are by parent topic.
	listeners map[string]map[*subscriber]bool
	count     int // of subscriptions
}

// New returns a Service.
func New(o Options) *Service {
	return &Service{o: o, subscribers: map[clientKey]*subscriber{}, listeners: map[string]map[*subscriber]bool{},
		keepers: semaphore.NewWeighted(allKeepers)}
}

func (svc *Service) checkEnabled() error {
	if c := svc.o.Config.Store(); !c.EnableLmq || !c.EnableMultiDispatch {
		return refusal.New(codec.RespNoPermission, "lite topics need enableLmq=true and enableMultiDispatch=true")
	}
	return nil
}

// Admit returns the light queue for a message that is being sent.
func (svc *Service) Admit(parent, liteTopic string) (string, error) {
	if err := codec.ValidateLiteTopic(liteTopic); err != nil {
		return "", refusal.New(codec.RespMessageIllegal, err.Error())
	}
	name := codec.LiteQueue(parent, liteTopic)
	if svc.isExpiring(name) {
		return "", refusal.Newf(codec.RespSystemBusy, "lite topic %s is just expiring; send again", liteTopic)
	}
	return name, svc.checkEnabled()
}

func (svc *Service) checkParent(name string) error {
	switch t := svc.o.Topics.Get(name); {
	case t == nil:
		return refusal.Newf(codec.RespTopicNotExist, "Topic [%s] not exist.", name)
	case !t.IsLite():
		return refusal.Newf(codec.RespInvalidParameter, "the message.type of topic %s is not LITE", name)
	}
	return nil
}

// boundGroup returns a group that is bound to a parent topic, or with "" to any.
func (svc *Service) boundGroup(name, parent string) (*group.Group, error) {
	g := svc.o.Groups.Get(name)
	if g == nil {
		return nil, refusal.Newf(codec.RespSubscriptionGroupNotExist, "Group [%s] not exist.", name)
	}
	bound := g.LiteParent()
	if bound == "" || parent != "" && parent != bound {
		return nil, refusal.Newf(codec.RespInvalidParameter, "the attribute %s of group %s is %q; it must name the topic %s",
			group.LiteBindTopic, name, bound, parent)
	}
	return g, cmp.Or(svc.checkParent(bound), svc.checkEnabled())
}

// Queues returns the light queues of a parent topic.
func Queues(s Store, parent string) []string {
	if s.LightQueues() == 0 {
		return nil
	}
	return slices.DeleteFunc(s.Topics(), func(name string) bool {
		own, _, ok := codec.SplitLiteQueue(name)
		return !ok || own != parent
	})
}
