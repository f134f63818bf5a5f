package timer

import (
	"errors"
	"fmt"
	"maps"
	"sort"
	"strconv"

	"skylark/codec"
)

// Backlog is a snapshot of which messages of the timer topic still wait. It is derived from the topic and the checkpoint,
// so a service that is loaded but not started, as on a slave, has one too.
type Backlog struct {
	s    *TimerMessageStore
	done lost
}

// Backlog takes a snapshot. It must not be called while Start runs.
func (s *TimerMessageStore) Backlog() Backlog {
	s.mu.Lock()
	defer s.mu.Unlock()
	done := lost{until: s.takenIn(), before: s.readTime}
	switch {
	case !s.started:
	case s.rebuilding():
		done = s.again
	case done.until < s.again.until: // paused, and the master is further
		done.until = s.again.until
	case !s.delivers && done.until == s.again.until: // the master may have evacuated a part of a slot
		done.oldest = max(s.sealWheel().oldest, s.again.oldest)
	case s.evacuation.end > 0: // the replicas must learn of each file, or the copies from the next would fill their disks
		done.oldest = min(s.sealWheel().oldest, s.wroteMark.seal.oldest)
	default:
		done.oldest = s.sealWheel().oldest
	}
	return Backlog{s, done}
}

// Waits reports whether the message at an offset of the timer topic, with the given TIMER_OUT_MS, is undelivered.
func (b Backlog) Waits(at codec.QueueOffset, outMillis int64) bool {
	return at >= b.done.until || outMillis >= b.done.before
}

// Scan reads the timer topic from an offset on, as far as its records lie before end, and tells visit whether each still
// waits. It skips a start of the topic in which nothing waits. If visit returns false, next is the offset of that record.
// Only one Scan of a service may run at a time.
func (b Backlog) Scan(from codec.QueueOffset, end codec.PhyOffset,
	visit func(rec *codec.Record, outMillis int64, waits bool) bool) (next codec.QueueOffset, err error) {
	s := b.s
	from = max(from, s.o.Store.MinOffset(codec.TimerTopic, 0))
	from += codec.QueueOffset(sort.Search(int(max(b.done.until-from, 0)), func(i int) bool {
		e := s.o.Store.QueueEntries(codec.TimerTopic, 0, from+codec.QueueOffset(i), 1)
		return len(e) == 0 || e[0].PhyOffset <= 0 || e[0].PhyOffset >= b.done.oldest
	}))
	maps.DeleteFunc(s.scannedRolls, func(_ uint64, r roll) bool { return r.out < b.done.before })
	return s.scan(from, end, func(at codec.QueueOffset, rec *codec.Record, out int64) bool {
		waits := b.Waits(at, out) && (at >= b.done.until || rec.PhyOffset >= b.done.oldest && !s.scannedRolls.replaces(rec))
		if waits {
			s.scannedRolls.note(rec, out)
		}
		return visit(rec, out, waits)
	})
}

// scan visits the intact records of the timer topic from an offset to its present end, as far as they lie before end.
func (s *TimerMessageStore) scan(at codec.QueueOffset, end codec.PhyOffset,
	visit func(at codec.QueueOffset, rec *codec.Record, out int64) bool) (next codec.QueueOffset, err error) {
	var buf []byte
	var rec codec.Record
	for last := s.o.Store.MaxOffset(codec.TimerTopic, 0); at < last; {
		entries := s.o.Store.QueueEntries(codec.TimerTopic, 0, at, enqueueBatch)
		if len(entries) == 0 {
			return at, fmt.Errorf("timer: offset %d of the timer topic cannot be read", at)
		}
		for _, e := range entries {
			if e.PhyOffset >= end {
				return at, nil
			}
			if rec, err = s.readRecord(e.PhyOffset, &buf); err != nil && !errors.Is(err, errGone) {
				return at, err
			}
			if err == nil {
				value, _ := rec.Property(codec.PropTimerOutMs)
				if out, err := strconv.ParseInt(string(value), 10, 64); err == nil && !visit(at, &rec, out) {
					return at, nil
				}
			}
			at++
		}
	}
	return at, nil
}
