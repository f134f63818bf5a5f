package pop

import (
	"math/bits"
	"slices"

	"skylark/codec"
)

// MessagesIn counts the unacknowledged messages of a check point that lie in [from, end) of the log.
func (s *Service) MessagesIn(ck *CheckPoint, from, end codec.PhyOffset) int {
	var offsets []codec.QueueOffset
	for open := ck.all() &^ uint32(ck.BitMap); open != 0; open &= open - 1 {
		offsets = append(offsets, ck.offset(bits.TrailingZeros32(open)))
	}
	return s.countIn(ck.queue(), offsets, from, end)
}

func (s *Service) countIn(k queueKey, offsets []codec.QueueOffset, from, end codec.PhyOffset) (n int) {
	slices.Sort(offsets)
	for _, at := range offsets {
		if e := s.o.Store.QueueEntries(k.topic, k.queueID, at, 1); len(e) > 0 && e[0].PhyOffset >= end {
			break
		} else if len(e) > 0 && e[0].PhyOffset >= from {
			n++
		}
	}
	return n
}

// OpenIn counts the popped messages in [from, end) of the log that are neither acknowledged nor returned.
func (s *Service) OpenIn(from, end codec.PhyOffset) (n int) {
	for k, offsets := range s.openOffsets("") {
		n += s.countIn(k, offsets, from, end)
	}
	ordered, stale, needed := s.order.unacknowledged(), s.steady()-orderKept, false
	s.table.Load().eachKeyed(func(d *deliveries) {
		for m := range d.keyed.All {
			if m.Pop != nil && m.Visible > stale {
				ordered[d.queueKey] = append(ordered[d.queueKey], m.Offset)
			}
		}
		// A new replica needs the records of messages that were read from an archive.
		needed = needed || ordered[d.queueKey] != nil && d.keyed.Origin >= from && d.keyed.Origin < end
	})
	for k, offsets := range ordered {
		n += s.countIn(k, offsets, from, end)
	}
	if needed {
		return max(n, 1)
	}
	return n
}

// unacknowledged lists the open messages of orderly pops. A message that has been visible again for orderKept counts as an
// ordinary unconsumed one.
func (t *orderTable) unacknowledged() map[queueKey][]codec.QueueOffset {
	t.mu.Lock()
	defer t.mu.Unlock()
	limit, byQueue := t.now()-orderKept, map[queueKey][]codec.QueueOffset{}
	for k, o := range t.table {
		for i := range o.Offsets {
			if o.CommitBits&(1<<i) == 0 && o.visible(i) > limit {
				byQueue[k] = append(byQueue[k], codec.QueueOffset(o.offset(i)))
			}
		}
	}
	return byQueue
}
