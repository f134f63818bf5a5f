package manage

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"

	"skylark/broker/conn"
	"skylark/broker/internal/refusal"
	"skylark/broker/pop"
	"skylark/broker/stats"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/compacted"
	"skylark/internal/shared/insight"
	"skylark/store"
)

// unacked is the result of pop.Service.Unacked.
type unacked = map[pop.GroupQueue]pop.Unacked

// Unacked is pop.Service.Unacked.
func (svc *Service) Unacked(group string, from codec.QueueOffset) unacked {
	return svc.o.Pop.Unacked(group, from)
}

// consumedTopics returns the topics in which a group can be behind, retry topics included.
func (svc *Service) consumedTopics(group string) []string {
	names, liteParent := svc.o.Offsets.TopicsOf(group), ""
	if g := svc.o.Groups.Get(group); g != nil {
		if liteParent = g.LiteParent(); liteParent != "" {
			names = append(names, svc.o.LiteQueues(g)...)
		}
	}
	if members := svc.o.Consumers.Get(group); members != nil {
		if members.AllBroadcast() { // each member keeps its own offsets
			return svc.leftRetries(members, names)
		}
		names = slices.AppendSeq(names, maps.Keys(members.Subscriptions()))
	}
	names = append(names, svc.unbegunTopics(group)...)
	names = slices.DeleteFunc(names, func(name string) bool {
		if _, _, isLite := codec.SplitLiteQueue(name); isLite || name == liteParent {
			return !isLite // the group has no offsets in the parent
		}
		if group == codec.ReviveGroup { // its records are no messages, and have a metric of their own
			return true
		}
		return !codec.IsRetryTopic(name) && !svc.Subscribes(group, name)
	})
	for _, name := range names {
		names = append(names, svc.PopRetryTopics(group, name)...)
	}
	if retry := codec.RetryTopic(group); svc.o.Store.MaxOffset(retry, 0) > 0 && svc.ownsRetryTopic(group) {
		names = append(names, retry) // the group may have left before its first pull of it
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// ownsRetryTopic is false for a group a_b that has not read its retry topic, if group a has its POP retries of b there.
func (svc *Service) ownsRetryTopic(group string) bool {
	readers := svc.o.Offsets.GroupsOf(codec.RetryTopic(group))
	return slices.Contains(readers, group) ||
		!slices.ContainsFunc(readers, func(other string) bool { return strings.HasPrefix(group, other+"_") })
}

// leftRetries returns the retry topics in which clustering consumers have left messages to a group that broadcasts.
// names has the topics of its offsets.
func (svc *Service) leftRetries(members *conn.Consumers, names []string) []string {
	group, retry := members.Group, codec.RetryTopic(members.Group)
	names = slices.DeleteFunc(names, func(name string) bool { return codec.NormalTopicOf(name, group) == name })
	if members.Subscriptions()[retry] == nil && svc.ownsRetryTopic(group) {
		names = append(names, retry)
	}
	slices.Sort(names)
	return slices.DeleteFunc(names, func(name string) bool {
		return !slices.ContainsFunc(svc.o.Store.Queues(name), func(id int32) bool {
			at, _ := svc.o.Pop.Position(name, group, id)
			return max(at, svc.MinOffset(name, id)) < svc.MaxOffset(name, id)
		})
	})
}

// EachQueue visits the progress of a group in every queue that it consumes, without the owners. It may wait for the disk.
func (svc *Service) EachQueue(group string, open unacked, visit func(insight.Queue)) {
	svc.eachQueueOf(group, "", open, true, visit)
}

// eachQueueOf can keep to one topic, and leave out LagMillis, which is read from the log.
func (svc *Service) eachQueueOf(group, topic string, open unacked, ages bool, visit func(insight.Queue)) {
	names, returning := svc.consumedTopics(group), svc.returning(group, open)
	if len(returning) > 0 {
		names = slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(names, maps.Keys(returning)))))
	}
	for _, name := range names {
		if topic != "" && name != topic {
			continue
		}
		queues := int32(min(returning[name], 1)) // the first retry creates the topic
		if t := svc.o.Topics.Get(name); t != nil {
			queues = t.Config.ReadQueueNums
		}
		for id := range queues {
			q := svc.progress(pop.GroupQueue{Topic: name, Group: group, QueueID: id}, open, ages)
			if id == 0 {
				q.Lag += returning[name]
			}
			visit(q)
		}
	}
}

// returning has the retry topics of the open pops that are no lag in their own queues, and so count here: those of removed
// queues, and all those of a group that broadcasts. The pops of a retry topic add nothing, since they are its lag anyway.
func (svc *Service) returning(group string, open unacked) map[string]int64 {
	if len(open) == 0 {
		return nil
	}
	members, counts := svc.o.Consumers.Get(group), map[string]int64{}
	for _, name := range svc.o.Offsets.TopicsOf(group) {
		first := int32(0)
		if members == nil || !members.AllBroadcast() {
			t := svc.o.Topics.Get(name)
			if t == nil || codec.IsLMQ(name) || codec.IsRetryTopic(name) || !svc.Subscribes(group, name) {
				continue
			}
			first = t.Config.ReadQueueNums
		}
		for _, id := range svc.o.Store.Queues(name) {
			switch u := open[pop.GroupQueue{Topic: name, Group: group, QueueID: id}]; {
			case id < first || u.Count == 0 || u.Ordered || u.ByKey != nil: // an ordered pop makes no retry
			case codec.IsRetryTopic(name):
				counts[name] = max(counts[name], 0)
			default:
				counts[svc.o.Pop.RetryTopics(name, group)[0]] += u.Count
			}
		}
	}
	return counts
}

// hiddenQueues returns insight.Group.Hidden for one topic. A queue that is no longer written counts only if the group has
// an offset there, since it may have been removed before the group began.
func (svc *Service) hiddenQueues(group, topic string, open unacked) (list []insight.Queue) {
	t := svc.o.Topics.Get(topic)
	for _, id := range svc.o.Store.Queues(topic) {
		_, began := svc.o.Offsets.Query(group, topic, id)
		if t == nil || id < t.Config.ReadQueueNums || !began && id >= t.Config.WriteQueueNums {
			continue
		}
		key, ordered := pop.GroupQueue{Topic: topic, Group: group, QueueID: id}, open
		if !open[key].Ordered { // its open messages return through the retry topic
			ordered = nil
		}
		if q := svc.progress(key, ordered, true); q.Lag > 0 {
			list = append(list, q)
		}
	}
	return list
}

// progress counts as lag every stored message that the group has not finished. Expired and compacted ones do not count.
func (svc *Service) progress(key pop.GroupQueue, open unacked, ages bool) insight.Queue {
	topic, group, id := key.Topic, key.Group, key.QueueID
	q := insight.Queue{Topic: topic, ID: id, End: max(svc.MaxOffset(topic, id), 0), Popped: svc.o.Pop.Pops(topic, group, id)}
	at, _ := svc.o.Offsets.Query(group, topic, id)
	if q.Popped {
		at, _ = svc.o.Pop.Position(topic, group, id)
	}
	if at < q.End {
		at = max(at, svc.MinOffset(topic, id), 0)
	}
	q.Committed = min(at, q.End)
	q.Delivered = min(max(svc.o.Offsets.LastPull(group, topic, id).Next, q.Committed), q.End)
	q.Lag, q.PassedOver = int64(q.End-q.Committed), svc.o.PassedOver.Of(key, 0)
	oldest, unread := q.Committed, q.Committed
	u, ok := open[key]
	if k := u.ByKey; k != nil {
		ok, unread = false, min(max(k.Next, q.Committed), q.End)
		q.Popped, q.Ordered, q.Delivered, q.Lag = true, true, unread, int64(q.End-unread)+k.Open+k.Held
		q.ByKey = &insight.KeyOrder{Held: k.Held, Free: k.Free, FirstHeld: k.FirstHeld, Full: k.Full && unread < q.End,
			Ending: k.Ending}
		if u.Count > 0 {
			q.FirstUnacked = new(u.First)
		}
	}
	if ok {
		q.Popped, q.Ordered, q.FirstUnacked = true, u.Ordered, new(u.First)
		if u.Ordered { // the offset waits for the acks
			q.Delivered, q.Lag = min(max(q.Delivered, u.Last+1), q.End), max(q.Lag-u.AckedAhead, 0)
		} else {
			q.Lag = max(q.Lag-u.AckedAhead, 0) + u.Count
		}
		oldest = min(oldest, u.First)
	}
	if t := svc.o.Topics.Get(topic); q.Lag > 0 && t != nil && !t.BatchCQ {
		if gone := svc.goneFrom(key, unread); gone > 0 {
			q.Lag, q.Compacted = max(q.Lag-gone, 0), svc.goneFrom(key, q.Delivered)
		}
	}
	if ok && u.AckedAhead > 0 {
		q.Unacked = min(u.Count, q.Lag)
	}
	if ages && q.Lag > 0 {
		if stored := svc.o.Store.StoreTimeOf(topic, id, max(oldest, svc.MinOffset(topic, id))); stored > 0 {
			q.LagMillis = max(svc.o.Clock.Millis()-stored, 0)
		}
	}
	return q
}

// goneFrom counts the offsets from one on whose messages were compacted away, or are retries of hidden messages.
func (svc *Service) goneFrom(q pop.GroupQueue, from codec.QueueOffset) int64 {
	origins := []string{codec.NormalTopicOf(q.Topic, q.Group)}
	if q.Topic == codec.RetryTopic(q.Group) {
		origins = svc.o.Offsets.TopicsOf(q.Group)
	}
	return svc.o.Store.CompactedAway(q.Topic, q.QueueID, from) +
		int64(len(compacted.HiddenRetries(svc.o.Store, q.Topic, q.QueueID, from, origins...)))
}

// GroupSummaries returns the members and the lag of every group.
func (svc *Service) GroupSummaries() []insight.GroupSummary {
	open, groups := svc.Unacked("", 0), svc.o.Groups.All()
	list := make([]insight.GroupSummary, len(groups))
	for i, g := range groups {
		s, dead := &list[i], codec.DLQTopic(g.Name)
		s.Name, s.DeadLetters = g.Name, int64(svc.o.Store.MaxOffset(dead, 0)-svc.o.Store.MinOffset(dead, 0))
		if members := svc.o.Consumers.Get(g.Name); members != nil {
			s.Members = len(members.IDs())
		}
		svc.EachQueue(g.Name, open, func(q insight.Queue) {
			s.Lag, s.LagMillis = s.Lag+q.Lag, max(s.LagMillis, q.LagMillis)
			if q.PassedOver != nil {
				s.PassedOver += q.PassedOver.Count
			}
			if q.ID == 0 && !codec.IsRetryTopic(q.Topic) {
				s.Topics = append(s.Topics, q.Topic)
			}
			if q.ID == 0 {
				s.Rate += svc.o.Stats.GroupTPS(g.Name, q.Topic)
			}
		})
	}
	return list
}

// InspectGroup returns the progress, owners and subscriptions of a group.
func (svc *Service) InspectGroup(h *insight.GroupHeader) (*insight.Group, error) {
	if svc.o.Groups.Get(h.Group) == nil && len(svc.o.Offsets.TopicsOf(h.Group)) == 0 {
		return nil, refusal.Newf(codec.RespSubscriptionGroupNotExist, "group %s does not exist", h.Group)
	}
	g := &insight.Group{KnowsOwners: true, Subscriptions: map[string]insight.Subscription{}, Pulled: svc.PulledQueues(h.Group),
		Variants: map[string][]insight.Subscription{}, Mapped: len(svc.o.Statics.Mappings()) > 0}
	clientIDs := map[uint64]string{}
	if members := svc.o.Consumers.Get(h.Group); members != nil {
		g.Differing = members.Differing()
		svc.inspectBroadcasters(g, members)
		for _, c := range members.Clients() {
			clientIDs[c.Conn.ID()] = c.ID
		}
	}
	if configured := svc.o.Groups.Get(h.Group); configured != nil {
		u := configured.ReceiveLimit.Usage()
		g.Config, g.Limit, g.Held, g.Waiting = &configured.Config, u.PerSecond, u.Held, u.Waiting
		if h.ResetTo != nil && configured.LiteParent() != "" {
			g.LiteReset, g.ResetsLite = svc.liteMoves(configured, *h.ResetTo), true
		}
	}
	expiry, keysLeft, open := svc.Expiries(), maxBlockedKeys, svc.Unacked(h.Group, h.From)
	later := sync.OnceValue(func() unacked { return svc.Unacked(h.Group, h.From+1) })
	var segments map[int32]*insight.Segment
	probesLeft := maxProbes
	svc.EachQueue(h.Group, open, func(q insight.Queue) {
		if q.ID == 0 {
			segments = insight.Segments(svc.o.Statics.Get(q.Topic))
		}
		last := svc.o.Offsets.LastPull(h.Group, q.Topic, q.ID)
		q.Owner, q.Expiry, q.Segment = clientIDs[last.Conn], expiry(q), segments[q.ID]
		parent, _, isLite := codec.SplitLiteQueue(q.Topic)
		q.Unreadable = !svc.readable(q.Topic) || isLite && !svc.readable(parent) ||
			!q.Popped && svc.o.Groups.Forbidden(h.Group, q.Topic)
		_, q.Damaged = svc.o.Store.AwaitedEntry(q.Topic, q.ID, q.Delivered)
		if h.Probe != nil && *h.Probe && probesLeft > 0 && q.Delivered < q.End && svc.isArchived(q.Topic, q.ID, q.Delivered) {
			q.Unavailable, probesLeft = svc.isUnavailable(q.Topic, q.ID, q.Delivered), probesLeft-1
		}
		key := pop.GroupQueue{Topic: q.Topic, Group: h.Group, QueueID: q.ID}
		if q.Compacted > 0 && h.From > 0 {
			q.CompactedLater = svc.goneFrom(key, h.From)
		}
		q.PassedOver, q.AwaitsCommit = svc.o.PassedOver.Of(key, h.From), svc.o.AwaitsCommit(key)
		q.AckedAhead = h.From > 0 && open[key].AckedAhead > 0 && open[key].AckedAhead > later()[key].AckedAhead
		if svc.watchOrder(h.Group, &q); q.ByKey != nil {
			q.ByKey.Blocked = svc.blockedKeys(h.Group, &q, min(keysLeft, maxBlockedKeysOfQueue))
			keysLeft -= len(q.ByKey.Blocked)
			q.ByKey.FirstKey = svc.firstHeldKey(&q)
		}
		if g.Queues = append(g.Queues, q); q.ID == 0 {
			svc.inspectTopic(g, h.Group, q.Topic, last.Filter)
			g.Hidden = append(g.Hidden, svc.hiddenQueues(h.Group, q.Topic, open)...)
		}
	})
	return g, nil
}

// maxProbes bounds the reads from archives for one response.
const maxProbes = 32

// isArchived reports whether a message of a queue has left the log.
func (svc *Service) isArchived(topic string, id int32, at codec.QueueOffset) bool {
	entries := svc.o.Store.QueueEntries(topic, id, at, 1)
	return len(entries) == 0 || entries[0].PhyOffset < svc.o.Store.MinPhyOffset()
}

// isUnavailable reports whether a message is in an archive that cannot be read now. It may wait for the disk.
func (svc *Service) isUnavailable(topic string, id int32, at codec.QueueOffset) bool {
	var res store.GetResult
	svc.o.Store.Get(&store.GetRequest{Topic: topic, QueueID: id, Offset: at, MaxMsgs: 1, AllowCold: true}, &res)
	res.Messages.Release()
	return res.Status == store.GetUnavailable
}

// inspectBroadcasters adds what keeps a broadcasting group from its messages.
func (svc *Service) inspectBroadcasters(g *insight.Group, members *conn.Consumers) {
	if !members.Broadcasting() {
		return
	}
	configured := svc.o.Groups.Get(members.Group)
	g.MayNotBroadcast = configured != nil && !configured.Config.ConsumeBroadcastEnable && members.Pushes()
	for _, name := range slices.Sorted(maps.Keys(members.Subscriptions())) {
		if svc.o.Topics.Get(name) != nil && !codec.IsRetryTopic(name) &&
			(!svc.readable(name) || svc.o.Groups.Forbidden(members.Group, name)) {
			g.Closed = append(g.Closed, name)
		}
	}
}

// filtersOf returns the different filters of a group's members and recent pops.
func (svc *Service) filtersOf(group, topic string) (list []*conn.Subscription) {
	c := svc.o.Consumers
	all := slices.Concat(c.Get(group).Variants(topic), c.RecentFilters(group, topic))
	for _, s := range append(all, c.Find(group, topic), c.LastFilter(group, topic)) {
		if s != nil && !slices.ContainsFunc(list, s.SameFilter) {
			list = append(list, s)
		}
	}
	return list
}

func (svc *Service) inspectTopic(g *insight.Group, group, topic string, lastPulled *body.SubscriptionData) {
	if s := cmp.Or(svc.Subscription(group, topic), lastPulled); s != nil {
		g.Subscriptions[topic] = insight.Subscription{Type: s.ExpressionType, Expression: s.SubString}
	}
	var filters []insight.Subscription
	for _, s := range svc.filtersOf(group, topic) {
		filters = append(filters, insight.Subscription{Type: s.Data.ExpressionType, Expression: s.Data.SubString})
	}
	if len(filters) > 1 {
		g.Variants[topic] = filters
	}
	g.InRate += svc.o.Stats.TPS(stats.TopicPutNums, topic)
	g.Rate += svc.o.Stats.GroupTPS(group, topic)
	if v, ok := svc.o.Stats.View(stats.SendBackNums, topic+codec.TopicGroupSeparator+group); ok {
		g.SentBack += v.StatsMinute.Sum
	}
}
