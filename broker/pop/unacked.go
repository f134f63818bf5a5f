package pop

import (
	"slices"

	"skylark/codec"
	"skylark/internal/shared/compacted"
	"skylark/store"
)

// GroupQueue names a queue as one group consumes it.
type GroupQueue struct {
	Topic, Group string
	QueueID      int32
}

// Unacked describes the popped messages of a queue that are neither acknowledged nor returned.
type Unacked struct {
	Count       int64
	First, Last codec.QueueOffset
	Ordered     bool
	// AckedAhead counts the stored messages of an ordered queue that are acknowledged beyond the group's offset.
	AckedAhead int64
	// ByKey is set, in place of AckedAhead, if the queue is ordered by key. Count may be 0 then.
	ByKey *KeyOrder
}

// offsetLists has some lists of offsets for each queue.
type offsetLists map[GroupQueue][][]codec.QueueOffset

func (u *Unacked) add(at codec.QueueOffset) {
	if u.Count++; u.Count == 1 || at < u.First {
		u.First = at
	}
	u.Last = max(u.Last, at)
}

// Unacked covers the messages from an offset on, of one group or with "" of all. It may wait for the disk.
func (s *Service) Unacked(group string, from codec.QueueOffset) map[GroupQueue]Unacked {
	out, _, _ := s.unacked(group, from)
	return out
}

// unacked also returns the offsets of the open and held messages, and those that AckedAhead counts.
func (s *Service) unacked(group string, from codec.QueueOffset) (out map[GroupQueue]Unacked, pending, ahead offsetLists) {
	out, pending, ahead = map[GroupQueue]Unacked{}, offsetLists{}, offsetLists{}
	add := func(k queueKey, offsets []codec.QueueOffset, ordered bool) {
		q, first := GroupQueue{k.topic, k.group, k.queueID}, from
		if st, ok := s.o.Store.(*store.MessageStore); ok && st.Horizon(k.topic).Before > 0 { // hidden messages do not return
			first = max(first, st.MinOffset(k.topic, k.queueID))
		}
		u := out[q]
		for _, at := range s.withoutHidden(q, offsets) {
			if at >= first {
				u.add(at)
			}
		}
		if u.Count > 0 {
			u.Ordered = ordered
			out[q], pending[q] = u, append(pending[q], offsets)
		}
	}
	for k, offsets := range s.openOffsets(group) {
		add(k, offsets, false)
	}
	for q, lists := range s.addKeyed(out, group, from) {
		pending[q] = append(pending[q], lists...)
	}
	orders := map[queueKey]*orderInfo{}
	s.order.each(func(k queueKey, o *orderInfo) {
		if group == "" || k.group == group {
			orders[k] = o.clone()
		}
	})
	for k, o := range orders { // without the lock, since it may read the disk
		q := GroupQueue{k.topic, k.group, k.queueID}
		committed, _ := s.o.Offsets.Query(k.group, k.topic, k.queueID)
		if _, changed := out[q]; !changed { // else the group has changed its kind
			add(k, o.openFrom(committed), true)
		}
		u, ok := out[q]
		acked, first := o.ackedFrom(committed), max(committed, s.o.Store.MinOffset(k.topic, k.queueID))
		switch {
		case u.ByKey != nil || len(acked) == 0:
			continue
		case !ok:
			u.Ordered, u.First, u.Last = true, first, first-1
		case !u.Ordered: // buffered pops may be ahead of the offset
			next, _ := s.Position(k.topic, k.group, k.queueID)
			first = max(first, next)
		}
		var later []codec.QueueOffset
		for _, at := range acked {
			if at := codec.QueueOffset(at); at >= max(first, from) {
				later = append(later, at)
			}
		}
		u.AckedAhead = s.countStored(q, later)
		out[q], ahead[q] = u, append(ahead[q], later)
	}
	return out, pending, ahead
}

// Unfinished returns Unacked for all groups, and a function that counts the messages in [first, end) that a group has not
// finished. Both may wait for the disk.
func (s *Service) Unfinished() (map[GroupQueue]Unacked, func(q GroupQueue, first, end codec.QueueOffset) int64) {
	open, pending, ahead := s.unacked("", 0)
	return open, func(q GroupQueue, first, end codec.QueueOffset) int64 {
		next, _ := s.Position(q.Topic, q.Group, q.QueueID)
		if k := open[q].ByKey; k != nil {
			next = max(next, k.Next)
		}
		count := func(lists offsetLists, from, to codec.QueueOffset) int64 {
			offsets := slices.DeleteFunc(slices.Concat(lists[q]...), func(at codec.QueueOffset) bool { return at < from || at >= to })
			slices.Sort(offsets)
			return s.countStored(q, slices.Compact(offsets))
		}
		next = min(max(next, first), end)
		return count(pending, first, next) + int64(end-next) - count(ahead, next, end)
	}
}

// countStored counts those of some ascending offsets whose messages are neither compacted away nor hidden retries. It may
// wait for the disk.
func (s *Service) countStored(q GroupQueue, offsets []codec.QueueOffset) int64 {
	st, _ := s.o.Store.(*store.MessageStore)
	return int64(len(s.withoutHidden(q, offsets))) - compacted.Count(st, q.Topic, q.QueueID, offsets)
}

// withoutHidden leaves out the retries whose originals are hidden. It may wait for the disk.
func (s *Service) withoutHidden(q GroupQueue, offsets []codec.QueueOffset) []codec.QueueOffset {
	if len(offsets) == 0 || !codec.IsRetryTopic(q.Topic) {
		return offsets
	}
	st, _ := s.o.Store.(*store.MessageStore)
	hidden := compacted.HiddenRetries(st, q.Topic, q.QueueID, slices.Min(offsets), codec.NormalTopicOf(q.Topic, q.Group))
	return slices.DeleteFunc(slices.Clone(offsets), func(at codec.QueueOffset) bool {
		_, is := slices.BinarySearch(hidden, at)
		return is
	})
}

// openOffsets lists the invisible messages of unordered pops, of one group or with "" of all. A slave leaves out the check
// points that an acting master must have sent to another broker.
func (s *Service) openOffsets(group string) map[queueKey][]codec.QueueOffset {
	t, byQueue, stale := s.table.Load(), map[queueKey][]codec.QueueOffset{}, s.steady()-orderKept
	t.each(func(d *deliveries) {
		if s.dropDeleted(d); d.broker != "" || d.messages == 0 || group != "" && d.group != group {
			return
		}
		offsets := make([]codec.QueueOffset, 0, d.messages)
		for _, e := range d.byTime {
			if e.deadline > stale || e.reviveAt >= 0 || t.serving.Load() || !s.o.Settings().Escapes {
				offsets = append(offsets, e.offsets(^e.acked)...)
			}
		}
		byQueue[d.queueKey] = offsets
	})
	return byQueue
}

// Pops reports whether a group has popped a queue lately.
func (s *Service) Pops(topic, group string, queueID int32) bool {
	return s.peekQueue(queueKey{topic, group, queueID}) != nil
}
