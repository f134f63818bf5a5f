package pop

import "skylark/codec"

// A revive offset is that of the last record of a revive queue that is done with. RocketMQ, earlier releases and mirrors
// go on from there.

// reviveOffsets wait until the log is confirmed up to end. Otherwise they could outlast the returns that they stand for.
type reviveOffsets struct {
	offsets []codec.QueueOffset
	end     codec.PhyOffset
}

// ReviveQueues is the number of revive queues in use. It exceeds reviveQueueNum if that was larger in an earlier run.
func (s *Service) ReviveQueues() int32 {
	n := int32(max(s.o.ReviveQueues, 1))
	for _, id := range s.o.StoredQueues(s.reviveTopic) {
		n = max(n, id+1)
	}
	return n
}

func (s *Service) reviveQueue(id int32) queueKey {
	return queueKey{s.reviveTopic, codec.ReviveGroup, id}
}

// reviveOffset returns -1 if there is none.
func (s *Service) reviveOffset(id int32) codec.QueueOffset { return s.committed(s.reviveQueue(id)) }

// advanceOffsets moves each revive offset up to the first check point that is open.
func (s *Service) advanceOffsets(t *table) {
	s.following.Lock()
	defer s.following.Unlock()
	p := &t.passed
	if !t.serving.Load() || t.position < p.end {
		return
	}
	for id, at := range p.offsets {
		if at >= 0 && at != s.reviveOffset(int32(id)) {
			s.setOffset(s.reviveQueue(int32(id)), at)
		}
	}
	p.offsets = p.offsets[:0]
	for _, c := range t.cursors[1:] {
		if e, ok := t.firstRevived(c.id, -1); ok {
			c.next = e.reviveAt
		}
		p.offsets = append(p.offsets, c.next-1)
	}
	p.end = codec.PhyOffset(s.lastRecord.Load())
}

// CorrectReviveOffsets moves the revive offsets back that lie beyond their queues, and reports whether there were any. Java
// leaves one when a power cut takes the end of its log, and a slave may copy one from its master. A master calls it, and
// saves them, before requests or the timer add records that they would pass over.
func (s *Service) CorrectReviveOffsets() (moved bool) {
	for id := range s.ReviveQueues() {
		at, last := s.reviveOffset(id), max(s.o.Store.MaxOffset(s.reviveTopic, id), 0)-1
		if at <= last {
			continue
		}
		s.o.Log.Warn("revive offset is outside its queue", "queueId", id, "offset", int64(at), "corrected", int64(last))
		if moved = true; last < 0 {
			s.o.Offsets.Clear(codec.ReviveGroup, s.reviveTopic, id)
		} else {
			s.setOffset(s.reviveQueue(id), last)
		}
	}
	return moved
}
