package schedule

import (
	"sync"
	"time"

	"skylark/codec"
	"skylark/internal/clock"
)

// A message is due at its store time plus its delay. That is not enough when the wall clock steps, or when store times are
// ahead of it. So each level also remembers when its messages arrived on the steady clock.

const (
	// stepTolerance is the difference between the two clocks, in ms, from which on it counts as a step.
	stepTolerance = 20
	// runsPerDelay is the resolution of arrival times. A level keeps at most twice as many runs, 32 bytes each.
	runsPerDelay = 1 << 14
)

// instant is a reading of both clocks in ms.
type instant struct{ steady, wall int64 }

func (s *ScheduleMessageService) now() instant {
	return instant{clock.Steady(s.o.Clock), s.o.Clock.Millis()}
}

func (t instant) skew() int64 { return t.wall - t.steady }

// run is a sequence of messages that arrived at about the same time.
type run struct {
	end         codec.QueueOffset
	first, last int64 // steady ms
	skew        int64 // the least that the wall clock was ahead of the steady clock when they were stored
}

// arrivals are the runs of one level that are not delivered yet.
type arrivals struct {
	mu    sync.Mutex
	runs  []run
	skew  int64 // at the last note
	known bool  // skew is set
}

// note records that the messages before end have arrived by now.
func (a *arrivals) note(end codec.QueueOffset, now instant, delay time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	skew := now.skew()
	if a.known { // they may have been stored before a step
		skew = min(skew, a.skew)
	}
	a.skew, a.known = now.skew(), true
	if n := len(a.runs); n > 0 {
		r := &a.runs[n-1]
		if end <= r.end {
			return
		}
		if now.steady-r.first <= delay.Milliseconds()/runsPerDelay || n >= 2*runsPerDelay {
			r.end, r.last, r.skew = end, max(r.last, now.steady), min(r.skew, skew)
			return
		}
	}
	a.runs = append(a.runs, run{end, now.steady, now.steady, skew})
}

// forget drops the runs before an offset.
func (a *arrivals) forget(at codec.QueueOffset) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for len(a.runs) > 0 && a.runs[0].end <= at {
		a.runs = a.runs[1:]
	}
}

// find returns the run of an offset and forgets the earlier ones. A message that was not noted yet arrives now.
func (a *arrivals) find(at codec.QueueOffset, now instant) run {
	a.forget(at)
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.runs) == 0 {
		a.runs = append(a.runs, run{at + 1, now.steady, now.steady, min(a.skew, now.skew())})
	}
	return a.runs[0]
}

// noteArrivals notes the end of a level's queue.
func (s *ScheduleMessageService) noteArrivals(lv int) {
	s.levels[lv].arrivals.note(s.o.Store.MaxOffset(codec.ScheduleTopic, int32(lv-1)), s.now(), s.o.Levels.Delay(lv))
}

// remaining is how many ms the message at an offset has to wait still; it is negative for one that is late. listed is the
// due time in its queue entry, stored the store time in its record.
func (s *ScheduleMessageService) remaining(lv int, at codec.QueueOffset, listed, stored int64, now instant) int64 {
	configured := s.o.Levels.Delay(s.o.Levels.Clamp(lv)).Milliseconds()
	delay := listed - stored           // as configured when it was stored
	if delay <= 0 || delay%1000 != 0 { // no level has such a delay: the entry is damaged
		delay = configured
	}
	r := s.levels[lv].arrivals.find(at, now)
	left := stored + delay - now.wall
	if step := now.skew() - r.skew; max(step, -step) > stepTolerance {
		left += step
	}
	if most := r.last + delay - now.steady; left > most+stepTolerance {
		left = most
	}
	if delay > configured && left > configured && lv <= s.o.Levels.Max() {
		return 0 // the level was shortened (Java correctDeliverTimestamp)
	}
	return left
}
