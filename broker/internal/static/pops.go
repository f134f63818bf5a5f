package static

import (
	"cmp"
	"slices"
	"time"

	"skylark/broker/internal/stale"
	"skylark/broker/statictopic"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// Pops name physical queues, so consumers take each segment from its own broker. They get a segment of a moved queue only
// when they have finished the segments before it. That keeps the order of a key, and leaves the group one logical offset
// for pulls.

// recheckInterval is how often other brokers are asked about a group whose pops wait for them.
const recheckInterval = time.Second

// gate is what other brokers have said about a group's pops. It is closed while they are asked.
type gate struct {
	open   bool
	resets uint64 // the version of that table before the question
}

// Popper describes the pops of a group.
type Popper struct {
	Group          string
	Order, FromMax bool
}

// IsMapped reports whether a topic is static, and its logical queues differ from the physical ones.
func (svc *Service) IsMapped(topic string) bool { return svc.o.Statics.Mappings()[topic] != nil }

// HasRetired reports whether a queue of a topic has moved away from this broker.
func (svc *Service) HasRetired(topic string) bool {
	m := svc.o.Statics.Mappings()[topic]
	return m != nil && len(m.Retired) > 0
}

// LogicalQueue returns the name under which pullers know a physical queue of a static topic. It does not wait.
func (svc *Service) LogicalQueue(topic string, physical int32) (body.MessageQueue, bool) {
	d := svc.o.Statics.Get(topic)
	if d == nil {
		return body.MessageQueue{}, false
	}
	id, ok := physical, true
	if m := svc.o.Statics.Mappings()[topic]; m != nil {
		if id, ok = m.Retired[physical]; m.ByHead[physical] != nil {
			id, ok = m.ByHead[physical].ID, true
		}
	}
	return insight.LogicalQueue(topic, d.Scope, id), ok
}

// PhysicalQueues is the reverse of LogicalQueue.
func (svc *Service) PhysicalQueues(q body.MessageQueue) (ids []int32) {
	if d := svc.o.Statics.Get(q.Topic); d != nil && q == insight.LogicalQueue(q.Topic, d.Scope, q.QueueID) {
		for _, it := range d.HostedQueues[q.QueueID] {
			if it.BrokerName == d.BrokerName {
				ids = append(ids, it.QueueID)
			}
		}
	}
	return ids
}

// Withheld returns the physical queues of a topic that a group may not pop yet, in ascending order. It does not wait for
// other brokers, and calls changed when it is worth asking again.
func (svc *Service) Withheld(topic string, p Popper, changed func()) (ids []int32) {
	d := svc.o.Statics.Get(topic)
	if d == nil {
		return nil
	}
	for id, items := range d.HostedQueues {
		for i := 1; i < len(items); i++ {
			if s := &items[i]; s.BrokerName == d.BrokerName {
				at, _ := svc.o.Offsets.Query(p.Group, topic, s.QueueID)
				if at <= codec.QueueOffset(s.StartOffset) && !svc.isOpen(topic, id, items, i, p, changed) {
					ids = append(ids, s.QueueID)
				}
			}
		}
	}
	slices.Sort(ids)
	return ids
}

func (svc *Service) isOpen(topic string, id int32, items []body.LogicQueueMappingItem, i int, p Popper,
	changed func()) bool {
	key, resets := reader{(*statictopic.Segment)(&items[i]), p.Group}, svc.o.Resets.Version()
	svc.mu.Lock()
	defer svc.mu.Unlock()
	if g := svc.gates[key]; g != nil && (!g.open || g.resets == resets) {
		return g.open
	}
	closed, since := &gate{resets: resets}, svc.o.Clock.Millis()
	svc.gates[key] = closed
	retry := func() {
		svc.o.Clock.AfterFunc(recheckInterval, func() {
			svc.mu.Lock()
			delete(svc.gates, key)
			svc.mu.Unlock()
			changed()
		})
	}
	if svc.Go(func() {
		if !svc.mayPop(topic, id, items, i, p, since) {
			retry()
			return
		}
		svc.mu.Lock()
		closed.open = true
		svc.mu.Unlock()
		changed()
	}) != nil {
		retry()
	}
	return false
}

// mayPop asks about the segments before the local one at i. A group without an offset in that one is owed what arrives while
// it waits, which it has done since a time in ms.
func (svc *Service) mayPop(topic string, id int32, items []body.LogicQueueMappingItem, i int, p Popper, since int64) bool {
	q := queueOf(topic, items[:i+1])
	behind, err := svc.isBehind(q, p)
	if head := items[len(items)-1]; err != nil && head.BrokerName != items[i].BrokerName {
		svc.omitDropped(q, id, head.Gen)
		behind, err = svc.isBehind(q, p)
	}
	if err != nil { // the group may have begun before the move
		since = stale.Always
	}
	_, known := svc.o.Offsets.Query(p.Group, topic, q.Last().QueueID)
	s := stale.Subscriber{Group: p.Group, Topic: topic}
	if !known && svc.o.Stale.AwaitedSince(s) == 0 && !svc.o.Self.IsSlave() {
		if since > stale.Always && svc.mayHaveLost(q) {
			since = stale.Always
		}
		svc.o.Stale.Await(min(since, cmp.Or(svc.o.Stale.AwaitedSince(stale.Everyone), since)), []stale.Subscriber{s})
		svc.o.Stale.Save()
	}
	place := stale.Place{Group: p.Group, Topic: topic, QueueID: q.Last().QueueID}
	defer svc.o.Stale.Save()
	switch {
	case behind || !q.Last().Placed():
		svc.endTurn(place)
		return false
	case err != nil && p.Order:
		return known && svc.o.Stale.EntryAt(place) == stale.InTurn
	case err != nil: // a pop without order finds the messages of a broker that is down later
		return svc.o.Stale.SetEntry(place, stale.Ahead)
	case p.Order:
		svc.o.Stale.SetEntry(place, stale.InTurn) // without room, it will wait for a former broker that is down
	}
	return true
}

// endTurn makes ordered pops depend on the former brokers again.
func (svc *Service) endTurn(p stale.Place) {
	if svc.o.Stale.EntryAt(p) == stale.InTurn {
		svc.o.Stale.SetEntry(p, stale.NoEntry)
	}
}

// AheadField is in the response to a query for an offset in a physical queue if IsAhead holds.
const AheadField = "ahead"

// IsAhead reports whether a group has begun a physical queue although it may have messages left on a former broker.
func (svc *Service) IsAhead(group, topic string, id int32) bool {
	return svc.IsMapped(topic) && svc.o.Stale.EntryAt(stale.Place{Group: group, Topic: topic, QueueID: id}) == stale.Ahead
}

// dropEntries forgets how groups were let in, once their offsets tell the same.
func (svc *Service) dropEntries() {
	silent := map[string]bool{} // the topics for which a broker has not answered
	for _, p := range svc.o.Stale.Entered() {
		q, needed := svc.upTo(p), false
		at, _ := svc.o.Offsets.Query(p.Group, p.Topic, p.QueueID)
		switch {
		case q == nil || len(q.Segments) == 1 || svc.o.Groups.Get(p.Group) == nil:
		case at <= q.Last().Physical(0) || silent[p.Topic]:
			needed = true
		case svc.o.Stale.EntryAt(p) == stale.Ahead:
			_, behind, err := svc.unfinished(q, len(q.Segments)-1, p.Group, false)
			needed, silent[p.Topic] = behind || err != nil, err != nil
		}
		if !needed && !svc.o.Self.IsSlave() {
			svc.o.Stale.SetEntry(p, stale.NoEntry)
		}
	}
	svc.o.Stale.Save()
}

// upTo returns the segments of a logical queue up to a local one, or nil.
func (svc *Service) upTo(p stale.Place) *statictopic.Queue {
	if d := svc.o.Statics.Get(p.Topic); d != nil {
		for _, items := range d.HostedQueues {
			for i, it := range items {
				if it.BrokerName == d.BrokerName && it.QueueID == p.QueueID {
					return queueOf(p.Topic, items[:i+1])
				}
			}
		}
	}
	return nil
}

// isBehind reports whether a group has messages left before a queue's last segment.
func (svc *Service) isBehind(q *statictopic.Queue, p Popper) (bool, error) {
	n, all, owedErr := len(q.Segments)-1, !p.FromMax, error(nil)
	if !all {
		all, owedErr = svc.isOwedBefore(q, n, p.Group)
	}
	_, behind, err := svc.unfinished(q, n, p.Group, all)
	return behind, cmp.Or(err, owedErr)
}

// omitDropped removes the segments before the last that the queue's leader no longer lists. A former leader's list stays as
// it was at the move that made the generation gen, so it may name a broker that has been retired since.
func (svc *Service) omitDropped(q *statictopic.Queue, id, gen int32) {
	route, err := svc.route(q.Topic)
	if err != nil {
		return
	}
	for name, info := range route.TopicQueueMappingByBroker {
		if _, leads := info.CurrIDMap[id]; !leads {
			continue
		}
		theirs, _ := svc.mappingOf(q.Topic, name)
		if theirs == nil {
			continue
		}
		if items, last := theirs.HostedQueues[id], q.Last(); len(items) > 0 && items[len(items)-1].Gen >= gen {
			q.Segments = slices.DeleteFunc(q.Segments, func(s *statictopic.Segment) bool {
				listed, _ := segmentIn(items, body.LogicQueueMappingItem(*s))
				return !listed && s != last
			})
		}
	}
}
