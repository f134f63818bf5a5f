package lite

import (
	"cmp"
	"maps"
	"slices"

	"skylark/broker/group"
	"skylark/broker/internal/refusal"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/clock"
	"skylark/internal/nested"
	"skylark/reactor"
	"skylark/store"
)

const maxClientIDBytes = 1024

// clientKey has no id for a wildcard group, whose members share one subscriber.
type clientKey struct{ group, id string }

func isWildcard(g *group.Group) bool {
	_, ok := g.Config.Attributes[group.LiteWildcard]
	return ok
}

func keyOf(g *group.Group, clientID string) clientKey {
	if isWildcard(g) {
		clientID = ""
	}
	return clientKey{g.Name, clientID}
}

type subscriber struct {
	clientKey
	parent string
	queues map[string]bool // its keys in Service.listeners
	via    reactor.Conn
	synced int64 // steady ms; 0 while its time runs on another broker
	polled int64 // ms
	member bool  // its client was one when it last subscribed; the broker knows none behind RocketMQ's proxy

	ready   []string // queues to look at, the longest waiting first
	isReady map[string]bool
	watched bool // its client has asked for notifications
	dormant bool // ready is not kept until its next pop, which looks at all its queues
}

// Subscribe changes the lite topics of a client. It may wait for the disk. The response must wait for the replicas.
func (svc *Service) Subscribe(change *body.LiteSubscription, via reactor.Conn) error {
	g, err := svc.boundGroup(change.Group, change.Topic)
	if err != nil {
		return err
	}
	if err := svc.o.MayMove(); err != nil && movesOffsets(change, g) {
		return err
	}
	key, attributes := keyOf(g, change.ClientID), g.Config.Attributes
	queues, err := checkChange(change, g, key)
	if err != nil || key.id == "" && change.Action != body.LiteCompleteAdd { // the other members stay
		return err
	}
	exclusive := change.Action == body.LitePartialAdd && attributes[group.LiteModel] == "Exclusive"
	member := svc.o.IsMember(key.group, key.id)
	svc.mu.Lock()
	removed, err := svc.apply(key, change, queues, via, int(group.LiteQuota(&g.Config)))
	if s := svc.subscribers[key]; s != nil {
		s.member = member
	}
	var evicted []eviction
	if err == nil && exclusive {
		evicted = svc.evictOthers(key, queues)
	}
	svc.mu.Unlock()
	if err != nil {
		return err
	}
	first := &body.OffsetOption{Type: "OFFSET"}
	var taken []string
	for _, e := range evicted {
		_, name, _ := codec.SplitLiteQueue(e.queue)
		svc.o.Evicted(e.via, &codec.NotifyUnsubscribeLiteRequestHeader{LiteTopic: name, ConsumerGroup: g.Name, ClientID: e.id})
		taken = append(taken, e.queue)
	}
	if attributes[group.LiteResetOnTakeover] == "true" {
		err = svc.seek(g.Name, first, taken...)
	}
	switch {
	case change.Action == body.LitePartialRemove && attributes[group.LiteResetOnUnsubscribe] == "true":
		err = cmp.Or(err, svc.seek(g.Name, first, removed...))
	case change.Action == body.LitePartialAdd && change.OffsetOption != nil:
		err = cmp.Or(err, svc.seek(g.Name, change.OffsetOption, queues...))
	case key.id == "":
		queues = Queues(svc.o.Store, change.Topic)
	}
	svc.announce(g.Name, queues)
	return err
}

// movesOffsets reports whether a change may move its group.
func movesOffsets(change *body.LiteSubscription, g *group.Group) bool {
	attributes := g.Config.Attributes
	switch change.Action {
	case body.LitePartialAdd:
		return change.OffsetOption != nil ||
			attributes[group.LiteModel] == "Exclusive" && attributes[group.LiteResetOnTakeover] == "true"
	case body.LitePartialRemove:
		return attributes[group.LiteResetOnUnsubscribe] == "true"
	}
	return false
}

// checkChange returns the keys of Service.listeners that a change names.
func checkChange(change *body.LiteSubscription, g *group.Group, key clientKey) (queues []string, err error) {
	adds, option := change.Action == body.LitePartialAdd || change.Action == body.LiteCompleteAdd, change.OffsetOption
	switch {
	case change.Topic == "" || change.ClientID == "" || len(change.ClientID) > maxClientIDBytes:
		return nil, refusal.Newf(codec.RespInvalidParameter, "want a topic, and a clientId of 1 to %d bytes", maxClientIDBytes)
	case !adds && change.Action != body.LitePartialRemove && change.Action != body.LiteCompleteRemove:
		return nil, refusal.Newf(codec.RespInvalidParameter, "the action %.40q is unknown", change.Action)
	case option != nil && (option.Value < 0 || !slices.Contains(offsetTypes, option.Type)):
		return nil, refusal.Newf(codec.RespInvalidParameter, "offsetOption needs a type of %v and no negative value", offsetTypes)
	case adds && !g.Config.ConsumeEnable:
		return nil, refusal.Newf(codec.RespIllegalOperation, "group %s may not consume", g.Name)
	case key.id == "" && change.Action == body.LitePartialAdd:
		return nil, refusal.Newf(codec.RespIllegalOperation, "the wildcard group %s gets all lite topics", g.Name)
	case key.id == "":
		return []string{change.Topic}, nil
	}
	for _, name := range change.LiteTopicSet {
		if err := codec.ValidateLiteTopic(name); err != nil {
			return nil, refusal.New(codec.RespInvalidParameter, err.Error())
		}
		queues = append(queues, codec.LiteQueue(change.Topic, name))
	}
	slices.Sort(queues)
	return slices.Compact(queues), nil
}

// apply makes all of a change or nothing. queues is sorted. The caller holds mu.
func (svc *Service) apply(key clientKey, change *body.LiteSubscription, queues []string, via reactor.Conn, quota int,
) (removed []string, err error) {
	s := svc.subscriberOf(key, change.Topic)
	var added []string
	for _, name := range queues {
		if !s.queues[name] && (change.Action == body.LitePartialAdd || change.Action == body.LiteCompleteAdd) {
			added = append(added, name)
		} else if s.queues[name] && change.Action == body.LitePartialRemove {
			removed = append(removed, name)
		}
	}
	if change.Action == body.LiteCompleteAdd || change.Action == body.LiteCompleteRemove {
		for name := range s.queues {
			if _, kept := slices.BinarySearch(queues, name); !kept || change.Action == body.LiteCompleteRemove {
				removed = append(removed, name)
			}
		}
	}
	more, limit := len(added)-len(removed), svc.o.Config.Broker().MaxLiteSubscriptionCount
	if more > 0 && (len(s.queues)+more > quota || int64(svc.count+more) > limit) {
		return nil, refusal.Newf(codec.RespLiteSubscriptionQuotaExceeded, "a client may have %d lite subscriptions (%s), and the "+
			"broker %d (maxLiteSubscriptionCount)", quota, group.LiteClientQuota, limit)
	}
	s.via, s.synced = via, clock.Steady(svc.o.Clock)
	for _, name := range added {
		svc.add(s, name)
	}
	svc.remove(s, removed...)
	return removed, nil
}

// subscriberOf returns a client's subscriber, or a new one that add will list. The caller holds mu.
func (svc *Service) subscriberOf(key clientKey, parent string) *subscriber {
	if s := svc.subscribers[key]; s != nil && s.parent == parent {
		return s
	} else if s != nil { // the group was bound anew
		svc.drop(s)
	}
	return &subscriber{clientKey: key, parent: parent, queues: map[string]bool{}, isReady: map[string]bool{}}
}

// add begins a subscription unless it exists. The caller holds mu.
func (svc *Service) add(s *subscriber, name string) {
	if !s.queues[name] {
		nested.Inner(svc.listeners, name)[s], s.queues[name], svc.subscribers[s.clientKey] = true, true, s
		svc.count++
		svc.unshared.Add(subscription{s.clientKey, name})
	}
}

// remove ends some subscriptions, and forgets a subscriber that has none left. The caller holds mu.
func (svc *Service) remove(s *subscriber, queues ...string) {
	for _, name := range queues {
		delete(s.queues, name)
		delete(s.isReady, name)
		nested.Delete(svc.listeners, name, s)
		svc.count--
		svc.unshared.Add(subscription{s.clientKey, name})
	}
	if s.ready = slices.DeleteFunc(s.ready, func(name string) bool { return !s.isReady[name] }); len(s.queues) == 0 {
		delete(svc.subscribers, s.clientKey)
	}
}

func (svc *Service) drop(s *subscriber) { svc.remove(s, slices.Collect(maps.Keys(s.queues))...) }

type eviction struct {
	id, queue string
	via       reactor.Conn
}

// evictOthers takes queues from the other members of a group. The caller holds mu.
func (svc *Service) evictOthers(key clientKey, queues []string) (evicted []eviction) {
	for _, name := range queues {
		for s := range svc.listeners[name] {
			if s.group == key.group && s.id != key.id {
				svc.remove(s, name)
				evicted = append(evicted, eviction{s.id, name, s.via})
			}
		}
	}
	return evicted
}

var offsetTypes = []string{"POLICY", "OFFSET", "TAIL_N", "TIMESTAMP"}

// The values of a POLICY that move a group.
const policyMin, policyMax = 1, 2

// seek moves a group in those of the queues that exist here.
func (svc *Service) seek(groupName string, option *body.OffsetOption, queues ...string) error {
	replays := false
	for _, name := range queues {
		first, end, value := svc.o.Store.MinOffset(name, 0), svc.o.Store.MaxOffset(name, 0), codec.QueueOffset(option.Value)
		was, known := svc.o.Offsets.Query(groupName, name, 0)
		at := was
		switch {
		case option.Type == "OFFSET":
			at = value
		case option.Type == "TIMESTAMP":
			at = svc.o.Store.OffsetByTime(name, 0, option.Value, store.BoundaryLower)
		case option.Type == "TAIL_N" && known && value == 0:
			continue
		case option.Type == "TAIL_N" && known: // as in Java, back from the group's offset
			at = was - value
		case option.Type == "TAIL_N":
			at = end - value
		case value == policyMin:
			at = first
		case value == policyMax:
			at = end
		case first <= was && was <= end:
			continue // it goes on where it stands
		}
		if at = min(max(at, first), end); at == was && svc.o.Pop().Lag(name, groupName, 0).Inflight == 0 {
			continue
		}
		if err := svc.o.Offsets.AssignReset(name, groupName, 0, at); err != nil {
			return err
		}
		svc.o.Pop().Moved(name, groupName, 0, at)
		replays = replays || at <= was
	}
	if !replays { // a crash that undoes these moves only repeats messages
		return nil
	}
	return svc.o.Offsets.Save()
}

// expireSubscriptions forgets the clients that have stopped repeating theirs. A slave leaves inherited ones to its
// master, and a new master gives them their full time.
func (svc *Service) expireSubscriptions() {
	c, now := svc.o.Config.Broker(), clock.Steady(svc.o.Clock)
	svc.mu.Lock()
	defer svc.mu.Unlock()
	isSlave := svc.o.Self.IsSlave() // read with mu, so that no pop of a new master is made dormant
	for _, s := range svc.subscribers {
		switch {
		case isSlave && c.EnableControllerMode:
			s.inherit()
		case s.synced == 0 && !isSlave:
			s.synced = now
		case s.synced != 0 && now-s.synced > c.LiteSubscriptionCheckTimeoutMills:
			svc.drop(s)
		}
	}
}
