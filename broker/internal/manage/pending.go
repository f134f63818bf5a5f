package manage

import (
	"cmp"
	"slices"
	"time"

	"skylark/broker/internal/refusal"
	"skylark/codec"
	"skylark/internal/shared/insight"
	"skylark/store/timer"
)

// maxPendingScan bounds the records that one source reads in search of a topic's pending messages.
const maxPendingScan = 20_000

// Pending lists the timers that are due next, or the oldest undecided transactions.
func (svc *Service) Pending(h *insight.PendingHeader) (list []insight.Pending, err error) {
	if h.Limit < 1 || h.Limit > insight.MaxPending {
		return nil, refusal.Newf(codec.RespInvalidParameter, "limit %d is not in [1, %d]", h.Limit, insight.MaxPending)
	}
	scan := int(h.Limit)
	if h.Topic != "" {
		scan = maxPendingScan
	}
	switch h.Kind {
	case insight.Timers:
		list, err = svc.timers(scan)
		list = append(list, svc.delayed(scan)...)
	case insight.Transactions:
		list = svc.transactions(scan)
	default:
		return nil, refusal.Newf(codec.RespInvalidParameter, "kind %q is neither timers nor transactions", h.Kind)
	}
	list = slices.DeleteFunc(list, func(p insight.Pending) bool { return h.Topic != "" && p.Topic != h.Topic })
	if h.Kind == insight.Timers {
		slices.SortStableFunc(list, func(a, b insight.Pending) int { return cmp.Compare(a.Time, b.Time) })
	}
	return list[:min(len(list), int(h.Limit))], err
}

func (svc *Service) offsetID(at codec.PhyOffset) string {
	return string(codec.AppendOffsetMsgID(nil, svc.o.Self.StoreHost(), at))
}

// discarded reports whether the message that waits at an offset of the log will never reach its topic.
func (svc *Service) discarded(topic string, at codec.PhyOffset) bool {
	return at < svc.o.Delivery.VoidBefore(topic)
}

func (svc *Service) timers(want int) (list []insight.Pending, err error) {
	wheel := svc.o.Delivery.Engines().Timer
	if wheel == nil {
		return nil, nil
	}
	// POP keeps its own records in the wheel, and they come first.
	waiting, err := wheel.List("", time.UnixMilli(0), maxPendingScan)
	waiting = slices.DeleteFunc(waiting, func(w timer.Waiting) bool { return svc.discarded(w.Topic, w.PhyOffset) })
	recalled := map[[2]string]bool{}
	for _, w := range waiting {
		if w.Recall {
			recalled[[2]string{w.Topic, w.UniqKey}] = true
		}
	}
	for _, w := range waiting {
		if len(list) < want && !recalled[[2]string{w.Topic, w.UniqKey}] && w.Topic != svc.o.Pop.ReviveTopic() {
			list = append(list, insight.Pending{Topic: w.Topic, ID: w.UniqKey, OffsetID: svc.offsetID(w.PhyOffset),
				Time: w.DueMillis})
		}
	}
	return list, err
}

// delayed lists the first messages of each delay level.
func (svc *Service) delayed(perLevel int) (list []insight.Pending) {
	schedule := svc.o.Delivery.Engines().Schedule
	delivered, levels := schedule.Offsets(), schedule.Levels()
	for level := 1; level <= levels.Max(); level++ {
		id := int32(level - 1)
		from := max(codec.QueueOffset(delivered[level]), svc.o.Store.MinOffset(codec.ScheduleTopic, id))
		enough := len(list) + min(perLevel, insight.MaxPending)
		for _, e := range svc.o.Store.QueueEntries(codec.ScheduleTopic, id, from, insight.MaxPending) {
			if len(list) == enough {
				break
			}
			if rec, ok := svc.QueuedRecord(e.PhyOffset); ok {
				topic, _ := rec.Property(codec.PropRealTopic)
				if svc.discarded(string(topic), e.PhyOffset) ||
					svc.o.Passed != nil && svc.o.Passed(level, string(topic), e.PhyOffset) {
					continue
				}
				key, _ := rec.Property(codec.PropUniqKey)
				list = append(list, insight.Pending{Topic: string(topic), ID: string(key), OffsetID: svc.offsetID(e.PhyOffset),
					Time: levels.DueMillis(level, rec.StoreTimestamp)})
			}
		}
	}
	return list
}

// transactions lists the open ones, followed by those that were given up.
func (svc *Service) transactions(limit int) (list []insight.Pending) {
	engine, now := svc.o.Delivery.Engines().Transactions, svc.o.Clock.Millis()
	for _, t := range engine.OpenTransactions(limit) {
		if !svc.discarded(t.Topic, t.PhyOffset) {
			list = append(list, insight.Pending{Topic: t.Topic, ID: t.UniqKey, OffsetID: svc.offsetID(t.PhyOffset),
				Time: now - t.AgeMillis, Group: t.Group, Checks: t.Checks, Reason: t.Reason.String()})
		}
	}
	for _, t := range engine.GivenUp() {
		if !t.Resumed && t.PhyOffset >= svc.o.Store.DeletedBefore(t.Topic) { // no other cluster takes these over
			list = append(list, insight.Pending{Topic: t.Topic, ID: t.UniqKey, OffsetID: t.MsgID(), GivenUp: true,
				Time: t.SinceMillis - t.AgeMillis, Group: t.Group, Checks: t.Checks, Reason: t.Reason.String()})
		}
	}
	return list
}
