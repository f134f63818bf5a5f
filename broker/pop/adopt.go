package pop

import (
	"strconv"

	"skylark/codec"
)

const (
	// maxAdopted bounds the records that AdoptCheckPoints reads. A state record follows a pop within milliseconds.
	maxAdopted = 4096
	// freshMillis is how soon a pop stores its check point. One that was buffered or rolled may be older than a reset.
	freshMillis = 1000
)

// AdoptCheckPoints moves offsets over the last check points of the previous master, which wrote [from, end) of the log. It
// may have died between a check point and the state record with the offset. Its messages would be popped again at once, and
// the check point would return them after their acks.
func (s *Service) AdoptCheckPoints(from, end codec.PhyOffset) {
	_, recorded, ok := s.lastBefore(codec.StateTopic, end)
	if !ok || recorded < from { // a master without state records may have reset the offsets since
		return
	}
	s.eachCheckPoint(recorded, end, s.adopt)
}

// eachCheckPoint visits the open check points that went to the timer in [from, end) of the log.
func (s *Service) eachCheckPoint(from, end codec.PhyOffset, visit func(*codec.Record, *CheckPoint)) {
	first, _, _ := s.lastBefore(codec.TimerTopic, from)
	for _, e := range s.o.Store.QueueEntries(codec.TimerTopic, 0, first+1, maxAdopted) {
		if e.PhyOffset >= end {
			return
		}
		rec, err := s.recordAt(e.PhyOffset)
		if err != nil || rec.PhyOffset < from {
			continue // the messages of a damaged one may come twice
		}
		if topic, _ := rec.Property(codec.PropRealTopic); string(topic) == s.reviveTopic {
			if ck, ok := s.Unsettled(&rec); ok {
				visit(&rec, &ck)
			}
		}
	}
}

func (s *Service) recordAt(p codec.PhyOffset) (codec.Record, error) {
	raw, err := s.o.Store.ReadRecord(p, nil)
	if err != nil {
		return codec.Record{}, err
	}
	return codec.ParseRecord(raw, true)
}

// reviveQueueOf returns where a record of the timer will come out.
func reviveQueueOf(rec *codec.Record) int32 {
	text, _ := rec.Property(codec.PropRealQueueID)
	id, _ := strconv.ParseInt(string(text), 10, 32) // the timer drops a record without one
	return int32(id)
}

// adopt moves an offset that stands at the check point in a record of the timer. That pop was not confirmed.
// A check point with Suspend, true or false, only renews a receipt, which may be older than a reset to its offset.
func (s *Service) adopt(rec *codec.Record, ck *CheckPoint) {
	if ck.RePut != "" || ck.Suspend != nil || ck.Num <= 0 || ck.BitMap != 0 || rec.StoreTimestamp-ck.PopTime > freshMillis {
		return
	}
	q := s.queue(ck.Topic, ck.Group, ck.QueueID)
	q.mu.Lock()
	defer q.mu.Unlock()
	at, ok := s.o.Offsets.Query(ck.Group, ck.Topic, ck.QueueID)
	if ok && at == ck.StartOffset && q.next < 0 && !s.o.Offsets.HasReset(ck.Topic, ck.Group, ck.QueueID) {
		s.commit(q, ck.offset(int(ck.Num)-1)+1)
		s.discount(ck, reviveQueueOf(rec))
	}
}

// lastBefore finds the last message of a topic's first queue that lies before p, among its last maxAdopted. Without one,
// at is the offset before those.
func (s *Service) lastBefore(topic string, p codec.PhyOffset) (at codec.QueueOffset, phy codec.PhyOffset, ok bool) {
	end := s.o.Store.MaxOffset(topic, 0)
	first := max(s.o.Store.MinOffset(topic, 0), end-maxAdopted, 0)
	for at = end - 1; at >= first; at-- {
		if e := s.o.Store.QueueEntries(topic, 0, at, 1); len(e) > 0 && e[0].PhyOffset < p {
			return at, e[0].PhyOffset, true
		}
	}
	return first - 1, 0, false
}
