package pop

import (
	"time"

	"skylark/codec"
)

const (
	// stepTolerance is the difference between the wall and the steady clock, in ms, from which on it counts as a step.
	stepTolerance = 500
	// lostAfter is how long after its time the record of a check point may fail to come out of an idle timer.
	lostAfter = 30 * time.Second
)

// skew is how far the wall clock is ahead of the steady clock, in ms.
func (s *Service) skew() int64 { return s.o.Clock.Millis() - s.steady() }

// returnOverdue returns the messages of open check points whose time is over but whose records have not come out of the
// timer: the wall clock was set back, or the record is lost. The revive queues have just been read to their ends.
func (r *ReviveService) returnOverdue(timerIdle bool) {
	s := r.s
	skew, now, source := s.skew(), s.steady(), s.o.Store.MaxPhyOffset()
	if r.skew = max(r.skew, skew); r.skew-skew <= stepTolerance && s.o.Clock.Now().Sub(r.searched) < lostAfter {
		return
	}
	r.skew, r.searched = skew, s.o.Clock.Now()
	var overdue []key
	s.ledger.mu.Lock()
	for k, e := range s.ledger.table {
		then, late := e.ck.PopTime-e.at, now-e.deadline()
		r.skew = max(r.skew, then)
		if !e.buffered && !e.cameOut && len(overdue) < recordsPerTurn &&
			(late >= 0 && then-skew > stepTolerance || timerIdle && late > lostAfter.Milliseconds()) {
			overdue = append(overdue, k)
		}
	}
	s.ledger.mu.Unlock()
	for _, k := range overdue {
		if e, acked, ok := s.ledger.due(k, now); e != nil && ok {
			if err := r.returnOpen(e, acked, source); err != nil {
				s.o.Log.Warn("message not returned", "topic", k.topic, "group", k.group, "queueId", k.queueID, "error", err)
				return
			}
		}
	}
}

// returnOpen returns the unacknowledged messages of e. It acknowledges each, in case that the record still comes out.
func (r *ReviveService) returnOpen(e *open, acked uint32, source codec.PhyOffset) error {
	s, ck := r.s, &e.ck
	limit, exists := s.retryLimit(ck)
	for i := range int(ck.Num) {
		if acked&(1<<i) != 0 {
			continue
		}
		if exists {
			if err := r.giveBack(ck, source, ck.offset(i), limit); err != nil {
				return err
			}
		}
		a := ck.ack(ck.offset(i))
		s.putLateAck(e, &a)
		s.settled(e, 1<<i, true)
	}
	return nil
}
