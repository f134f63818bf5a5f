package manage

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"skylark/broker/internal/refusal"
	"skylark/broker/internal/waiting"
	"skylark/codec"
	"skylark/internal/shared/insight"
	"skylark/store"
	"skylark/store/timer"
)

const (
	// maxPendingScan bounds the records that a search reads from the wheel, and those that it passes over in the delay levels.
	maxPendingScan = 20_000
	// maxWheelScan bounds the entries of the wheel that a search looks at. They tell the topic without a read of the log.
	maxWheelScan = 1 << 20
)

// pendingSearch collects the response to one SKYLARK_LIST_PENDING.
type pendingSearch struct {
	svc   *Service
	topic string // "" for all
	limit int
	list  []insight.Pending
	cut   bool // a bound has ended the search before a source had given limit messages
}

// Pending lists the timers that are due next, or the oldest undecided transactions. cut tells that the list may lack some.
func (svc *Service) Pending(h *insight.PendingHeader) (list []insight.Pending, cut bool, err error) {
	if h.Limit < 1 || h.Limit > insight.MaxPending {
		return nil, false, refusal.Newf(codec.RespInvalidParameter, "limit %d is not in [1, %d]", h.Limit, insight.MaxPending)
	}
	s := &pendingSearch{svc: svc, topic: h.Topic, limit: int(h.Limit)}
	switch h.Kind {
	case insight.Timers:
		err = errors.Join(s.timers(), s.delayed())
		slices.SortStableFunc(s.list, func(a, b insight.Pending) int { return cmp.Compare(a.Time, b.Time) })
	case insight.Transactions:
		s.transactions()
	default:
		return nil, false, refusal.Newf(codec.RespInvalidParameter, "kind %q is neither timers nor transactions", h.Kind)
	}
	return s.list[:min(len(s.list), s.limit)], s.cut, err
}

func (svc *Service) offsetID(at codec.PhyOffset) string {
	return string(codec.AppendOffsetMsgID(nil, svc.o.Self.StoreHost(), at))
}

func (s *pendingSearch) asksFor(topic string) bool { return s.topic == "" || topic == s.topic }

// wants reports whether the message that waits at an offset of the log is asked for, and will reach its topic.
func (s *pendingSearch) wants(topic string, at codec.PhyOffset) bool {
	return s.asksFor(topic) && at >= s.svc.o.Delivery.VoidBefore(topic)
}

func (s *pendingSearch) timers() error {
	wheel := s.svc.o.Delivery.Engines().Timer
	if wheel == nil {
		return nil
	}
	// POP keeps its own records in the wheel, and they come first.
	revive, asked := codec.JavaHashBytes([]byte(s.svc.o.Pop.ReviveTopic())), codec.JavaHashBytes([]byte(s.topic))
	var found []timer.Waiting
	reads, recalled := 0, map[[2]string]bool{}
	all, err := wheel.Walk(time.UnixMilli(0), maxWheelScan,
		func(hash int32) bool { return hash != revive && (s.topic == "" || hash == asked) },
		func(w timer.Waiting) bool {
			switch reads++; {
			case !s.wants(w.Topic, w.PhyOffset):
			case w.Recall:
				recalled[[2]string{w.Topic, w.UniqKey}] = true
			default:
				found = append(found, w)
			}
			return reads < maxPendingScan
		})
	found = slices.DeleteFunc(found, func(w timer.Waiting) bool { return recalled[[2]string{w.Topic, w.UniqKey}] })
	for _, w := range found {
		s.list = append(s.list, insight.Pending{Topic: w.Topic, ID: w.UniqKey, OffsetID: s.svc.offsetID(w.PhyOffset),
			Time: w.DueMillis})
	}
	s.cut = s.cut || !all && len(found) < s.limit
	return err
}

// delayed adds the first messages of each delay level.
func (s *pendingSearch) delayed() (err error) {
	schedule, passed := s.svc.o.Delivery.Engines().Schedule, s.svc.o.Passed
	delivered, levels, unwanted := schedule.Offsets(), schedule.Levels(), 0
	for level := 1; level <= levels.Max() && err == nil; level++ {
		enough := len(s.list) + s.limit
		err = waiting.Iterator{Store: s.svc.o.Store}.Each(codec.ScheduleTopic, int32(level-1),
			codec.QueueOffset(delivered[level]), func(rec *codec.Record, topic string, e store.QueueEntry) error {
				if s.wants(topic, e.PhyOffset) && (passed == nil || !passed(level, topic, e.PhyOffset)) {
					key, _ := rec.Property(codec.PropUniqKey)
					s.list = append(s.list, insight.Pending{Topic: topic, ID: string(key), OffsetID: s.svc.offsetID(e.PhyOffset),
						Time: levels.DueMillis(level, rec.StoreTimestamp)})
				} else if unwanted++; unwanted >= maxPendingScan {
					s.cut = true
					return waiting.ErrEnough
				}
				if len(s.list) == enough {
					return waiting.ErrEnough
				}
				return nil
			})
	}
	return err
}

// transactions adds the open ones, followed by those that were given up.
func (s *pendingSearch) transactions() {
	svc := s.svc
	engine, now := svc.o.Delivery.Engines().Transactions, svc.o.Clock.Millis()
	for _, t := range engine.FindOpen(s.limit, s.wants) {
		s.list = append(s.list, insight.Pending{Topic: t.Topic, ID: t.UniqKey, OffsetID: svc.offsetID(t.PhyOffset),
			Time: now - t.AgeMillis, Group: t.Group, Checks: t.Checks, Reason: t.Reason.String()})
	}
	for _, t := range engine.GivenUp() { // no other cluster takes these over
		if !t.Resumed && s.asksFor(t.Topic) && t.PhyOffset >= svc.o.Store.DeletedBefore(t.Topic) {
			s.list = append(s.list, insight.Pending{Topic: t.Topic, ID: t.UniqKey, OffsetID: t.MsgID(), GivenUp: true,
				Time: t.SinceMillis - t.AgeMillis, Group: t.Group, Checks: t.Checks, Reason: t.Reason.String()})
		}
	}
}
