package clients

import (
	"maps"
	"slices"
	"strings"

	"skylark/broker/broadcast"
	"skylark/broker/conn"
	"skylark/broker/internal/stale"
	"skylark/broker/topic"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/clock"
	"skylark/internal/shared/insight"
)

// noteBroadcastStart records the queue ends at which a new broadcasting consumer starts. It runs before the consumer is
// registered.
func (svc *Service) noteBroadcastStart(cl conn.Client, cd *body.ConsumerData) {
	if cd.MessageModel != body.Broadcasting {
		return
	}
	ExpectBroadcast(cl.Conn)
	st, ok := cl.Conn.Context().(*Session)
	if !ok || !StartsAtEnd(cd.ConsumeFromWhere) {
		return
	}
	added := st.broadcasts(cd.GroupName)
	for _, sd := range cd.SubscriptionDataSet {
		if sd == nil || svc.o.Self.IsSlave() { // the client reads the new queues at the master
			continue
		}
		when := subscribed{millis: cl.LastUpdate, pushes: cd.ConsumeType == body.ConsumePassively, added: added}
		if t := svc.o.Topics.Get(sd.Topic); t != nil {
			when.queues = t.Config.ReadQueueNums
		}
		st.noteBroadcast(cd.GroupName, sd.Topic, when)
	}
	if cg := svc.members.Get(cd.GroupName); cg != nil && (cg.Has(cl.Conn) || dropBegins(cg, cl.ID)) {
		return
	}
	begin := st.Begin.Load()
	if begin == nil || cd.ConsumeType != body.ConsumePassively {
		return
	}
	group := strings.Clone(cd.GroupName) // a piece of the request's text
	for _, sd := range cd.SubscriptionDataSet {
		if sd == nil || codec.IsRetryTopic(sd.Topic) {
			continue
		}
		t := svc.o.Topics.Get(sd.Topic)
		if t == nil {
			continue
		}
		for id := range min(t.Config.ReadQueueNums, broadcast.MaxQueues) {
			begin.Note(group, t.Name, id, max(svc.o.MaxOffset(t.Name, id), 0))
		}
	}
}

// dropBegins reports whether a client is a member on other connections, and forgets the ends that are noted there. It may
// read a queue on any of them. One that has yet to begin shows that by asking for the end.
func dropBegins(members *conn.Consumers, clientID string) (isMember bool) {
	for _, other := range members.Clients() {
		if s := SessionOf(other.Conn); other.ID == clientID && s != nil {
			s.Begin.Store(nil)
			isMember = true
		}
	}
	return isMember
}

// noteBroadcaster puts a broadcasting consumer on the roster, and holds recent resets for it. It may stop before it pulls,
// or pull from another replica.
func (svc *Service) noteBroadcaster(reg *conn.Registration) {
	if reg.Model != body.Broadcasting {
		return
	}
	if svc.o.GreetBroadcaster != nil && !svc.o.Self.IsSlave() {
		svc.o.GreetBroadcaster(reg.Group, reg.Client.ID)
	}
	if s := SessionOf(reg.Client.Conn); s != nil {
		svc.o.Roster.Name(&s.Unnamed, reg.Group, reg.Client.ID, svc.o.Self.IsSlave())
	}
	var topics []string
	for _, sub := range reg.Subscription {
		topics = append(topics, sub.Data.Topic)
	}
	if len(topics) == 0 && !reg.WithoutSub && reg.Type == body.ConsumeActively { // it may have pulled on an earlier connection
		topics = svc.o.Roster.Unnamed(reg.Group)
	}
	var added []string
	for _, name := range topics {
		if t := svc.o.Topics.Get(name); t != nil {
			e := svc.o.Roster.Note(insight.Reader{Group: reg.Group, Topic: t.Name, Client: reg.Client.ID}, nil, svc.o.Self.IsSlave())
			if e != nil && !e.Confirmed() {
				added = append(added, name)
			}
		}
	}
	if svc.startBroadcaster(reg, added) || len(added) > 0 {
		svc.o.Stale.Save()
		svc.o.Roster.Save()
	}
}

// subscriptionsOf returns those of the group if the heartbeat has left them out.
func (svc *Service) subscriptionsOf(reg *conn.Registration) []*conn.Subscription {
	if members := svc.members.Get(reg.Group); reg.WithoutSub && members != nil {
		return slices.Collect(maps.Values(members.Subscriptions()))
	}
	return reg.Subscription
}

// keepStarts keeps a consumer's start for its next run, wherever it may stop without an offset. That is so in a topic that
// does not exist yet, in a new one that it may not read yet, and in those that a pull consumer has just added: Java's may
// take its queues only 20 s after its heartbeat. In the inherited topics, it starts at its group's offsets.
// keepStarts reports whether the table of starts may have changed.
func (svc *Service) keepStarts(reg *conn.Registration, added, inherited []string) (changed bool) {
	maySkip := StartsAtEnd(reg.From) || reg.From == body.FromTimestamp && reg.Type == body.ConsumePassively
	if !maySkip || len(reg.Client.ID) > stale.MaxClientIDBytes || svc.o.OweTopic == nil {
		return false
	}
	var early []stale.Reader
	for _, sub := range svc.subscriptionsOf(reg) { // a heartbeat without them only ends the entries that it has
		r := stale.Reader{Group: reg.Group, ClientID: reg.Client.ID, Topic: sub.Data.Topic}.BeforeTopic()
		since, pulls := svc.o.Stale.IdleSince(r), reg.Type == body.ConsumeActively
		t, isNew := svc.o.Topics.Get(r.Topic), since == 0 && slices.Contains(added, r.Topic)
		reader := insight.Reader{Group: r.Group, Topic: r.Topic, Client: r.ClientID}
		inherits := slices.Contains(inherited, r.Topic) && svc.o.OweBacklog(reader)
		if t == nil || !pulls && (inherits || isNew && svc.isClosed(r.Group, t)) {
			if since == 0 && !reg.WithoutSub && len(r.Topic) <= codec.MaxTopicLength && !codec.IsRetryTopic(r.Topic) {
				early = append(early, r)
			}
			continue
		} else if isNew && pulls {
			since = clock.Earlier(reg.Client.LastUpdate, svc.o.OwedToAll(r.Topic))
		} else if isNew { // now that it is on the roster, another broker's answer will bring it nothing
			since = svc.o.OwedToAll(r.Topic)
		}
		if since == 0 {
			continue
		}
		svc.o.OweTopic(reader, since)
		begun := begunQueues(reg.Client.Conn, r.Group, r.Topic)
		for id, settling := range begun {
			if pulls || !settling { // no pull will end this entry
				svc.o.Stale.ClearIdle(stale.Reader{Group: r.Group, ClientID: r.ClientID, Topic: r.Topic, QueueID: id})
			}
		}
		if changed = true; pulls || len(begun) > 0 { // a push consumer's entry explains its lack of offsets until it has begun
			svc.o.Stale.ClearIdle(r)
		}
	}
	svc.o.Stale.AddIdle(reg.Client.LastUpdate, slices.Values(early))
	return changed || len(early) > 0
}

// isClosed reports whether a setting keeps a broadcasting group from reading a topic.
func (svc *Service) isClosed(group string, t *topic.Topic) bool {
	g := svc.o.Groups.Get(group)
	return g != nil && !(g.Config.ConsumeEnable && g.Config.ConsumeBroadcastEnable) || svc.o.Groups.Forbidden(group, t.Name) ||
		t.Config.Perm&codec.PermRead == 0 || svc.o.Config.Broker().BrokerPermission&codec.PermRead == 0
}

// StartsAtEnd reports whether a consumer without an offset begins at the end of a queue.
func StartsAtEnd(from body.ConsumeFromWhere) bool {
	return from == body.FromLastOffset || from == body.FromLastOffsetMinWhenBoot || from == body.FromMaxOffset
}
