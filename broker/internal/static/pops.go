package static

import (
	"time"

	"skylark/broker/statictopic"
	"skylark/codec"
)

// Pops name physical queues, so consumers take each segment from its own broker. They get the head of a moved queue only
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

// Withheld returns the physical queues of a topic that a group may not pop yet. It does not wait, and calls changed when it
// is worth asking again.
func (svc *Service) Withheld(topic string, p Popper, changed func()) (ids []int32) {
	m := svc.o.Statics.Lookup([]byte(topic))
	if m == nil {
		return nil
	}
	for id, q := range m.ByHead {
		if q.Segments[0] == q.Head {
			continue
		}
		at, _ := svc.o.Offsets.Query(p.Group, topic, id)
		if at <= codec.QueueOffset(q.Head.StartOffset) && !svc.isOpen(q, p, changed) {
			ids = append(ids, id)
		}
	}
	return ids
}

func (svc *Service) isOpen(q *statictopic.Queue, p Popper, changed func()) bool {
	key, closed := reader{q, p.Group}, &gate{resets: svc.o.Resets.Version()}
	svc.mu.Lock()
	defer svc.mu.Unlock()
	if g := svc.gates[key]; g != nil && (!g.open || g.resets == closed.resets) {
		return g.open
	}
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
		// A pop without order need not wait for a broker that is down, since it finds that one's messages later.
		_, behind, err := svc.unfinished(q, len(q.Segments)-1, p.Group, !p.FromMax)
		if behind || !q.Head.Placed() || err != nil && p.Order {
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
