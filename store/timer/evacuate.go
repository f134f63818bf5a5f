package timer

import (
	"cmp"
	"slices"
	"time"

	"skylark/codec"
	"skylark/internal/clock"
)

// If more messages are due than a full disk has room for, delivery in the order of time may never free a log file, because
// a slot has messages in many files. The service then delivers the overdue messages of the oldest file, and nothing else
// until that file can go.

const (
	// evacuationTime is how long a call of Evacuate lasts.
	evacuationTime = 30 * time.Second
	// nextFileTime is how long the room of a file that has gone is kept for the messages of the next.
	nextFileTime = 2 * time.Second
)

// evacuation is guarded by mu.
type evacuation struct {
	starved bool            // the last delivery in the order of time failed for lack of room
	end     codec.PhyOffset // of the file to free, or 0
	until   int64           // steady ms
}

// Evacuate tells the service that the log before end is due for deletion. It is repeated while that is so.
func (s *TimerMessageStore) Evacuate(end codec.PhyOffset) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e := &s.evacuation
	if !e.starved {
		return
	}
	unsaved := e.end > 0 && s.wroteMark.seal.oldest < min(end, s.sealWheel().oldest)
	if now := clock.Steady(s.o.Clock); unsaved || len(s.overdueBefore(end)) > 0 {
		e.end, e.until = end, now+evacuationTime.Milliseconds()
	} else {
		e.until = min(e.until, now+nextFileTime.Milliseconds())
	}
}

// evacuating returns the end of the file to free, or 0.
func (s *TimerMessageStore) evacuating() codec.PhyOffset {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e := &s.evacuation; e.end > 0 && clock.Steady(s.o.Clock) > e.until {
		e.end = 0
	}
	return s.evacuation.end
}

// overdueBefore lists the slots that are over and have messages before end. The caller holds mu.
func (s *TimerMessageStore) overdueBefore(end codec.PhyOffset) (times []int64) {
	s.wheel.each(func(t int64, sl slot) {
		if t >= s.readTime && t < s.writeTime && sl.oldest < end {
			times = append(times, t)
		}
	})
	slices.Sort(times)
	return times
}

// evacuate delivers the overdue messages that lie before end.
func (s *TimerMessageStore) evacuate(live *Live, end codec.PhyOffset) error {
	s.mu.Lock()
	times := s.overdueBefore(end)
	s.mu.Unlock()
	for _, t := range times {
		s.mu.Lock()
		sl, _ := s.wheel.get(t)
		s.units.use(s.log)
		s.opened()
		s.mu.Unlock()
		r := s.cur
		if r == nil || r.time != t {
			r = s.runOf(t)
			s.begun[t] = r
		}
		if err := s.collect(r, sl); err != nil {
			return err
		}
		slices.SortFunc(r.items[r.next:], func(a, b item) int { return cmp.Compare(a.phy, b.phy) })
		for ; r.next < len(r.items) && r.items[r.next].phy < end; r.next++ {
			select {
			case <-s.stop:
				return nil
			default:
			}
			it := &r.items[r.next]
			if err := s.deliver(live, it.phy, it.enqueue, it.rolls, t+s.precision, r); err != nil {
				return err
			}
		}
		s.mu.Lock()
		sl.oldest = end
		s.wheel.put(t, sl)
		s.setDirty()
		s.mu.Unlock()
	}
	return nil
}

// runOf returns the run of a slot as evacuate has left it, or a new one.
func (s *TimerMessageStore) runOf(t int64) *slotRun {
	if r := s.begun[t]; r != nil {
		return r
	}
	return &slotRun{time: t, last: none}
}
