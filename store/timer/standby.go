package timer

import (
	"errors"
	"math"
	"strconv"
	"time"

	"skylark/codec"
	"skylark/store"
)

// A replica that may become master keeps its wheel current, so that a takeover has nothing to load. It takes
// in the messages that its master's last progress covers, and empties the slots that the master has passed.
// It delivers nothing.
//
// Replicas do not agree on the slot in which a message rolls. So a unit that rolls is dropped only if the
// timer topic has the later copy; otherwise it moves to a later slot.

const (
	// staleProgress is by how much the local checkpoint must be newer than the last progress record to be
	// preferred to it. The masters since then were ones that write no records.
	staleProgress = time.Minute
	// keptProgress is how many earlier statements are kept for the case that the log is cut.
	keptProgress = 64
	// pruneInterval is how often copies that are past their time are forgotten.
	pruneInterval = time.Minute
)

// standby is the state of a service that follows a master. It belongs to the service's goroutine.
type standby struct {
	history []progress // the last one is in force
	records codec.QueueOffset
	topics  map[int32]string // by hash, for the counts
}

// StartStandby is Start for a slave: the service follows the progress in its own log, and delivers nothing
// until Lead.
func (s *TimerMessageStore) StartStandby() error {
	if !s.loaded {
		return errors.New("timer: BUG: StartStandby without Load")
	}
	s.takeCut()
	s.writeTime = s.floor(s.o.Clock.Millis())
	own := progress{lost{until: s.queueOffset, before: s.readTime, oldest: s.wroteMark.seal.oldest},
		s.o.Store.MaxPhyOffset()}
	s.standby = &standby{topics: map[int32]string{}, history: []progress{{}}}
	logged, ok := s.lastProgress()
	if ok {
		s.standby.history = append(s.standby.history, logged)
	}
	if own.until <= s.o.Store.MaxOffset(codec.TimerTopic, 0) && s.wroteMark.phy <= own.end &&
		(!ok || own.before > logged.before+staleProgress.Milliseconds()) {
		s.standby.history = append(s.standby.history, own)
	}
	s.standingBy.Store(true)
	s.stoodBy = true
	s.restartStandby()
	if s.written != (Checkpoint{}) { // a crash must not leave the old checkpoint beside a new log
		s.written.LastTimerQueueOffset, s.written.LastReadTimeMs = int64(s.again.until), s.again.before
		s.wroteMark = mark{phy: own.end, quiet: true, valid: true, seal: s.rebuildSeal(s.again.oldest)}
		if err := s.cf.write(&s.written, s.wroteMark); err != nil {
			return err
		}
		if err := s.cf.Sync(); err != nil {
			return err
		}
	}
	if err := s.discardFiles(); err != nil {
		return err
	}
	s.startLoops()
	return nil
}

// StandingBy reports whether StartStandby was called, and Lead was not.
func (s *TimerMessageStore) StandingBy() bool { return s.standingBy.Load() }

// Lead makes a service that stands by deliver. It does not wait.
func (s *TimerMessageStore) Lead() {
	s.standingBy.Store(false)
	s.Arrived()
}

func (s *TimerMessageStore) takeCut() codec.PhyOffset {
	if s.o.TakeCut == nil {
		return math.MaxInt64
	}
	return s.o.TakeCut()
}

func (b *standby) current() progress { return b.history[len(b.history)-1] }

// restartStandby empties the wheel and begins to fill it by the progress in force.
func (s *TimerMessageStore) restartStandby() {
	p := s.standby.current()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.beginRebuild(p.oldest)
	s.again, s.readTime, s.end, s.copies, s.followed = p.lost, p.before, p.end, nil, nil
	if p.until > 0 || s.written != (Checkpoint{}) {
		s.setDirty()
	}
}

// followMaster is a turn of a service that stands by. It returns false if there is nothing more to do.
func (s *TimerMessageStore) followMaster(now, steady int64) bool {
	s.mu.Lock()
	s.writeTime = s.floor(now)
	s.mu.Unlock()
	more, err := s.standbyTurn(s.o.Live())
	if err == nil {
		return more
	}
	if errors.Is(err, errDamaged) {
		s.restartStandby()
	}
	s.complain(steady, err)
	s.retryAt = steady + retryDelay.Milliseconds()
	return true
}

// standbyTurn follows the master, and ends the standby after Lead. more reports that there is more to take
// in.
func (s *TimerMessageStore) standbyTurn(live Live) (more bool, err error) {
	b, leads := s.standby, !s.standingBy.Load() // read first: the log is final once Lead is called
	if cut := s.takeCut(); cut < b.current().end {
		for len(b.history) > 1 && b.current().end > cut {
			b.history = b.history[:len(b.history)-1]
		}
		b.records = 0
		s.restartStandby()
	} else if cut != math.MaxInt64 {
		b.records = 0
	}
	if n := s.o.Store.MaxOffset(codec.TimerProgressTopic, 0); n != b.records {
		if p, ok := s.lastProgress(); ok {
			b.advance(p, true)
		}
		b.records = n
	}
	s.mu.Lock()
	copied := s.followed
	s.followed = nil
	s.mu.Unlock()
	if copied != nil && copied.end <= s.o.Store.MaxPhyOffset() {
		b.advance(*copied, false)
	}
	if err := s.passSlots(b.current()); err != nil {
		return false, err
	}
	if leads {
		s.endStandby()
		return true, nil
	}
	live.StopEnqueue = false
	return s.enqueue(&live)
}

// advance puts p in force if it says something new. Only a record may move the time back, as a master's
// clock can.
func (b *standby) advance(p progress, record bool) {
	now := b.current()
	evacuated := p.before == now.before && p.oldest > now.oldest
	if p.until < now.until || p.until == now.until && p.before <= now.before && !evacuated ||
		!record && p.before < now.before {
		return
	}
	if len(b.history) > keptProgress {
		b.history = append(b.history[:1], b.history[2:]...)
	}
	b.history = append(b.history, p)
}

// endStandby hands the wheel to the ordinary work.
func (s *TimerMessageStore) endStandby() {
	first := s.readTime
	if s.again.before == 0 {
		first = s.firstSlot(s.writeTime)
	}
	lo := s.o.Store.MinOffset(codec.TimerTopic, 0)
	if s.again.until < lo { // only a record shows that the master had not come to them either
		if p, ok := s.lastProgress(); ok && p.until < lo {
			s.logExpired(p.until, lo)
		}
	}
	s.standby, s.catchUp = nil, s.o.Store.MaxOffset(codec.TimerTopic, 0)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.readTime, s.delivers, s.queueOffset = first, true, max(s.queueOffset, lo)
}

// passSlots empties the slots that the master has passed.
func (s *TimerMessageStore) passSlots(p progress) error {
	for {
		s.mu.Lock()
		t := s.wheel.next(s.readTime, p.before)
		sl, ok := s.wheel.get(t)
		if t >= p.before || !ok {
			if s.rewound = s.rebuilding(); s.again != p.lost {
				s.setDirty()
			}
			s.again, s.readTime, s.end = p.lost, p.before, max(s.end, p.end)
			s.mu.Unlock()
			s.pruneCopies(p.before)
			return nil
		}
		s.units.use(s.log)
		s.mu.Unlock()
		if err := s.passSlot(t, sl, p); err != nil {
			return err
		}
	}
}

// passSlot empties one slot, and moves the messages that the master has not rolled yet.
func (s *TimerMessageStore) passSlot(t int64, sl slot, p progress) error {
	var rolling []unit
	var sum uint64
	counts := map[int32]int64{}
	err := s.walkSlot(&s.units, t, sl.last, none, func(_ int64, u unit) {
		if sum += u.checksum(); u.rolls() {
			rolling = append(rolling, u)
		}
		switch {
		case s.deleted(s.standby.topics[u.hash], u.phy):
		case u.deletes():
			counts[u.hash]++
		default:
			counts[u.hash]--
		}
	})
	if err == nil && sum != sl.sum {
		err = errDamaged
	}
	for i := len(rolling) - 1; i >= 0 && err == nil; i-- {
		err = s.keepRolling(&rolling[i], p)
	}
	if err != nil {
		return errors.Join(errDamaged, err) // some units may have moved, so the slot cannot be passed again
	}
	now := s.o.Clock.Millis()
	s.mu.Lock()
	defer s.mu.Unlock()
	for hash, n := range counts {
		s.metrics.add(s.standby.topics[hash], n, now)
	}
	s.wheel.clear(t)
	s.readTime = t + s.precision
	return nil
}

// keepRolling gives a message a later slot, unless it was delivered or its later copy is known.
func (s *TimerMessageStore) keepRolling(u *unit, p progress) error {
	rec, err := s.wheelRecord(u.phy)
	if errors.Is(err, errGone) {
		return nil
	}
	if err != nil {
		return err
	}
	w := wishOf(rec.Properties)
	out, _ := strconv.ParseInt(string(w.out), 10, 64) // plan has checked it
	if out < p.before || s.copies.replaces(&rec) {
		return nil
	}
	if !s.room(s.log.end) {
		if err := s.newFile(); err != nil {
			return err
		}
	}
	s.mu.Lock()
	s.writeTime = max(s.writeTime, p.before) // so that the new slot is not passed yet
	s.mu.Unlock()
	s.batch = s.batch[:0]
	clear(s.overlay)
	b := batch{at: s.log.end, from: s.queueOffset}
	if s.planUnit(&b, w, store.QueueEntry{PhyOffset: u.phy, Size: u.size}, out); b.collides {
		return errDamaged
	}
	return s.write(&b)
}

// noteStandby records what passSlot needs to know of a message that is taken in.
func (s *TimerMessageStore) noteStandby(at codec.QueueOffset, rec *codec.Record, w wish, out int64) {
	if s.standby != nil {
		s.standby.topics[codec.JavaHashBytes(w.topic)] = s.name(w.topic)
	}
	if (s.standby != nil || at < s.catchUp && s.stoodBy) && rollTimes(rec) > 0 {
		if s.copies == nil {
			s.copies = rolls{}
		}
		s.copies.note(rec, out)
		s.replacedUntil.Store(max(s.replacedUntil.Load(), s.writeTime+s.window, s.readTime+s.window))
	}
}

func (s *TimerMessageStore) pruneCopies(before int64) {
	if before-s.pruned < pruneInterval.Milliseconds() {
		return
	}
	s.pruned = before
	for key, r := range s.copies {
		if r.out < before {
			delete(s.copies, key)
		}
	}
}
