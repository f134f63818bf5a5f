package clients

import (
	"slices"
	"sync"
	"time"

	"skylark/broker/conn"
	"skylark/broker/internal/tasks"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/reactor"
)

// Java 5 repeats a pull one second after its connection has ended. Java 4 and the Go client, and now and then Java 5,
// overlook the end and wait out the pull's timeout, and no request ends that wait. But they do pull from a queue that they
// have just been given. So a new master makes a stalled group rebalance twice: with a member list that lacks its clients,
// and then with the true one. It reaches them on the connections that brought their heartbeats while it was a slave.
const (
	// A new master looks for stalled groups every watchInterval, for watchTime.
	watchInterval, watchTime = 250 * time.Millisecond, 6 * time.Second
	// stallLooks is how many looks in a row must find a queue waiting. That leaves Java 5 time to return by itself.
	stallLooks = 6
	// restartTime is how long the clients of a group may take to begin their first rebalance, which roundTime bounds.
	restartTime, roundTime = 2 * time.Second, 500 * time.Millisecond
	// placeholderID is the only member of the first list. Clients take an empty list for an error, and keep their queues.
	placeholderID = "skylark@new-master"
)

// restarts holds the groups that a new master has restarted, by name.
type restarts struct {
	mu     sync.Mutex
	groups map[string]restart
}

type restart struct {
	until  time.Time
	rounds map[uint64]round // by connection
}

// round is the first rebalance of a client, which asks for the members once for each topic.
type round struct {
	began time.Time
	asked int
}

// RestartConsumers begins to watch the push consumers of a new master with a fixed address, and restarts those that stall.
func (svc *Service) RestartConsumers(route func(topic string) (*body.TopicRouteData, error)) {
	if !svc.hasMasterAddr() || !svc.o.Config.Broker().NotifyConsumerIdsChangedEnable {
		return
	}
	r, end := &restarts{groups: map[string]restart{}}, svc.o.Clock.Now().Add(watchTime)
	svc.restarts.Store(r)
	watching := func() bool { return svc.o.Clock.Now().Before(end) && svc.restarts.Load() == r && !svc.o.Self.IsSlave() }
	known := map[string]bool{}
	onlyHere := func(topic string) bool {
		if _, ok := known[topic]; !ok && watching() {
			data, err := route(topic)
			known[topic] = err == nil && len(data.BrokerDatas) == 1 && data.BrokerDatas[0] != nil &&
				data.BrokerDatas[0].BrokerName == svc.o.Config.Broker().BrokerName
		}
		return known[topic]
	}
	svc.o.Tasks.Go(func() {
		defer svc.restarts.CompareAndSwap(r, nil)
		t := svc.o.Clock.NewTicker(watchInterval)
		defer t.Stop()
		groups, waiting := svc.members.Groups(), map[groupQueue]wait{}
		for on := true; on; on = tasks.Tick(t, svc.o.Tasks.Stopping()) && watching() {
			groups = slices.DeleteFunc(groups, func(group string) bool {
				stalled := svc.stalls(group, waiting)
				if stalled && svc.mayRestart(group, onlyHere) {
					svc.restart(r, group)
				}
				return stalled
			})
		}
	})
}

type groupQueue struct {
	group, topic string
	id           int32
}

// wait counts the looks that have found a queue's pulls at one offset.
type wait struct {
	at    codec.QueueOffset
	looks int
}

// stalls takes one look at a group. A queue waits if it was never pulled here, or has messages beyond its last pull; that
// pull may have come through the previous master.
func (svc *Service) stalls(group string, waiting map[groupQueue]wait) bool {
	cg := svc.members.Get(group)
	if cg == nil {
		return false
	}
	for name := range cg.Subscriptions() {
		t := svc.o.Topics.Get(name)
		if t == nil || codec.IsRetryTopic(name) { // a new group has no route to that one yet
			continue
		}
		for id := range t.Config.ReadQueueNums {
			q := groupQueue{group, name, id}
			at, pulled := svc.o.Offsets.QueryPull(group, name, id)
			if pulled && at >= svc.o.MaxOffset(name, id) {
				delete(waiting, q)
				continue
			}
			w := waiting[q]
			if w.at != at {
				w = wait{at: at}
			}
			if w.looks++; w.looks == stallLooks {
				return true
			}
			waiting[q] = w
		}
	}
	return false
}

func (svc *Service) restart(r *restarts, group string) {
	svc.o.Log.Info("stalled consumers are told to take their queues anew", "group", group)
	r.mu.Lock()
	r.groups[group] = restart{until: svc.o.Clock.Now().Add(restartTime), rounds: map[uint64]round{}}
	r.mu.Unlock()
	if cg := svc.members.Get(group); cg != nil {
		for _, cl := range cg.Clients() {
			svc.notify(group, []reactor.Conn{cl.Conn})
		}
	}
}

// mayRestart reports whether a group can drop its queues without harm. A client that finds no stored offset for a queue may
// begin at its end, and one that also reads from other brokers would stop doing so.
func (svc *Service) mayRestart(group string, onlyHere func(topic string) bool) bool {
	cg := svc.members.Get(group)
	if cg == nil || cg.Broadcasting() || !cg.Uniform() || !svc.wantsNotice(group) {
		return false
	}
	if g := svc.o.Groups.Get(group); g != nil && g.ReceiveLimit != nil { // its queues wait by design
		return false
	}
	typ, from := cg.Type()
	orderly := func(cl *conn.Client) bool { return svc.o.Locks.Holds(group, cl.ID) }
	if typ != body.ConsumePassively || slices.ContainsFunc(cg.Clients(), orderly) ||
		from != body.FromFirstOffset && slices.ContainsFunc(cg.Clients(), mayMissOffset) {
		return false
	}
	for name := range cg.Subscriptions() {
		if name == codec.RetryTopic(group) && from != body.FromTimestamp { // without an offset it is read from its start
			continue
		}
		if !svc.hasOffsets(group, name) || !onlyHere(name) {
			return false
		}
	}
	return true
}

// mayMissOffset reports whether a client may take a failed query, such as at a busy broker, for "no offset". Go and Java 5
// do not, and package rpc keeps Java 4 from it.
func mayMissOffset(cl *conn.Client) bool {
	return cl.Language != codec.LanguageGo && cl.Language != codec.LanguageJava
}

func (svc *Service) hasOffsets(group, topic string) bool {
	t := svc.o.Topics.Get(topic)
	if t == nil {
		return false
	}
	for id := range t.Config.ReadQueueNums {
		if at, ok := svc.o.Offsets.Query(group, topic, id); !ok || at < 0 {
			return false
		}
	}
	return true
}

// RebalanceIDs is ConsumerIDs for a client that divides the queues by the result.
func (svc *Service) RebalanceIDs(c reactor.Conn, group string) ([]string, error) {
	r, cg := svc.restarts.Load(), svc.members.Get(group)
	// The notice goes first, so a client that drops its queues is sure to ask again.
	if r != nil && cg != nil && r.inFirstRound(group, c.ID(), len(cg.Subscriptions()), svc.o.Clock.Now()) &&
		svc.o.Notify(c, group) == nil {
		return []string{placeholderID}, nil
	}
	return svc.ConsumerIDs(group)
}

// inFirstRound counts a request for the members of a group.
func (r *restarts) inFirstRound(group string, connID uint64, topics int, now time.Time) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	g := r.groups[group]
	if !now.Before(g.until) {
		return false
	}
	first := g.rounds[connID]
	if first.asked++; first.asked == 1 {
		first.began = now
	}
	g.rounds[connID] = first
	return first.asked <= topics && now.Sub(first.began) < roundTime
}
