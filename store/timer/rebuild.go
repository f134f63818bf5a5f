package timer

import (
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"math"
	"syscall"

	"skylark/codec"
)

// The wheel and the TimerLog are an index of the timer topic. When they are damaged, the service empties the wheel and takes
// the topic in again, leaving out what the checkpoint says was delivered.

// errDamaged says that the wheel or the TimerLog cannot be trusted.
var errDamaged = errors.New("timer: the wheel or the timer log is damaged")

func badSector(err error) bool { return errors.Is(err, syscall.EIO) }

// walkSlot visits the units of the slot of time t, from the one at last back to, but without, the one at stop.
func (s *TimerMessageStore) walkSlot(r *reader, t, last, stop int64, visit func(pos int64, u unit)) error {
	for pos := last; pos > stop; {
		u, err := r.back(pos)
		if err != nil {
			return fmt.Errorf("%w: %w", errDamaged, err)
		}
		if s.floor(u.due) != t || u.prev >= pos {
			return fmt.Errorf("%w: the unit at %d does not belong to slot %d", errDamaged, pos, t)
		}
		visit(pos, u)
		pos = u.prev
	}
	return nil
}

// verify reads the units of every slot, computes the slots' checksums and compares their sum with the seal.
func (s *TimerMessageStore) verify() (err error) {
	var r reader
	r.use(s.log)
	dirty := maps.Clone(s.wheel.dirty)
	s.wheel.each(func(t int64, sl slot) {
		if err != nil {
			return
		}
		read := slot{last: sl.last, magic: sl.magic}
		err = s.walkSlot(&r, t, sl.last, none, func(pos int64, u unit) {
			read.first = pos
			read.add(&u)
		})
		s.wheel.put(t, read)
	})
	s.wheel.dirty = dirty
	if sl := s.wroteMark.seal; err == nil && sl.present && sl.digest != s.sealWheel().digest {
		return fmt.Errorf("%w: the units do not match the checkpoint", errDamaged)
	}
	return err
}

// rebuildAtStart discards the files' content and begins a rebuild. A nil cause means that nothing is damaged: there is no
// checkpoint yet, or it is a master's.
func (s *TimerMessageStore) rebuildAtStart(cause error) error {
	if cause != nil {
		s.logRebuild(cause)
	}
	s.mu.Lock()
	s.beginRebuild(s.wroteMark.seal.oldest)
	s.wroteMark.seal = s.rebuildSeal(s.again.oldest)
	beyond := s.written.LastTimerQueueOffset > int64(s.again.until)
	s.written.LastTimerQueueOffset = int64(s.again.until)
	s.mu.Unlock()
	if cause != nil || beyond { // a crash must not leave the old checkpoint beside a new log or new messages
		err := s.cf.write(&s.written, s.wroteMark)
		if err == nil {
			err = s.cf.Sync()
		}
		if err != nil {
			s.o.Log.Error("timer checkpoint not written", "error", err)
		}
	}
	return s.discardFiles()
}

// discardFiles removes the log, and the wheel's file if the disk cannot read it. Otherwise a flush empties its slots.
func (s *TimerMessageStore) discardFiles() error {
	if s.wheel.unreadable != nil {
		if err := s.o.FS.Remove(s.wf.name); err != nil {
			return fmt.Errorf("timer: %w", err)
		}
	}
	return s.log.reset()
}

// rebuild begins a rebuild while the service runs. The new units follow the old ones in the TimerLog.
func (s *TimerMessageStore) rebuild(cause error) {
	s.logRebuild(cause)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.beginRebuild(s.sealWheel().oldest)
	s.settled()
}

// rebuildAfterCut begins a rebuild if a cut of the log has removed a message that was taken in, since another one may get
// its offset.
func (s *TimerMessageStore) rebuildAfterCut() {
	cut := s.takeCut()
	if cut == math.MaxInt64 {
		return
	} else if first := s.o.Store.MinOffset(codec.TimerTopic, 0); s.queueOffset == first ||
		s.queueOffset < first && cut > s.o.Store.MinPhyOffset() {
		return
	}
	if last := s.o.Store.QueueEntries(codec.TimerTopic, 0, s.queueOffset-1, 1); len(last) > 0 && last[0].PhyOffset < cut {
		return
	}
	s.rebuild(fmt.Errorf("timer: the log was cut at %d", cut))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.again.oldest = min(s.again.oldest, cut)
	s.setDirty()
}

func (s *TimerMessageStore) logRebuild(cause error) {
	s.o.Log.Error("the timer wheel is made anew from the timer topic", "wheel", s.wf.name, "log", s.logDir(), "cause", cause)
}

// beginRebuild empties the wheel, which had no message before oldest, and rewinds the timer topic. The caller holds mu.
func (s *TimerMessageStore) beginRebuild(oldest codec.PhyOffset) {
	s.catchUp = s.o.Store.MaxOffset(codec.TimerTopic, 0)
	if !s.rebuilding() {
		s.again = lost{until: min(s.takenIn(), s.catchUp), before: s.readTime, oldest: oldest}
	}
	s.wheel.each(func(t int64, _ slot) { s.wheel.clear(t) })
	for topic, m := range s.metrics.TimingCount {
		s.metrics.TimingCount[topic] = Metric{TimeStamp: m.TimeStamp}
	}
	s.queueOffset = s.o.Store.MinOffset(codec.TimerTopic, 0)
	s.late, s.cur, s.slotOpen, s.known, s.rolled = nil, nil, false, nil, nil
	clear(s.begun)
	s.rewound = true
}

// rebuilding reports whether the wheel lacks messages that it once had. The caller holds mu.
func (s *TimerMessageStore) rebuilding() bool { return s.rewound && s.takenIn() < s.again.until }

// takenIn is the offset before which every message of the timer topic is in the wheel or delivered. The caller holds mu.
func (s *TimerMessageStore) takenIn() codec.QueueOffset {
	if len(s.late) > 0 {
		return s.late[0].queueOffset
	}
	return s.queueOffset
}

// hasRolled reports whether the timer topic has a later copy of the message at an offset that is taken in a second time.
// The first message that may have rolled causes one search of the rest of the topic.
func (s *TimerMessageStore) hasRolled(at codec.QueueOffset, rec *codec.Record, out int64) (bool, error) {
	if at >= s.catchUp {
		s.rolled = nil
		return false, nil
	}
	if s.rolled != nil {
		return s.rolled.replaces(rec), nil
	}
	if out-rec.StoreTimestamp < s.window/2 {
		return false, nil
	}
	found := rolls{}
	_, err := s.scan(at+1, math.MaxInt64, func(_ codec.QueueOffset, later *codec.Record, out int64) bool {
		found.note(later, out)
		return true
	})
	if err != nil {
		return false, err
	}
	s.rolled = found
	s.mu.Lock()
	defer s.mu.Unlock()
	s.end = max(s.end, s.o.Store.MaxPhyOffset()) // the later copies must be durable before the checkpoint skips this one
	return found.replaces(rec), nil
}

// maxRolls bounds a table of rolls, about 50 bytes an entry. A message beyond it counts once for each of its copies.
const maxRolls = 1 << 21

// rolls holds the latest known copy of messages that have rolled.
type rolls map[uint64]roll

type roll struct {
	times int
	out   int64
}

var rollSeed = maphash.MakeSeed()

// rollKey hashes what all copies of a message have in common.
func rollKey(rec *codec.Record) uint64 {
	var h maphash.Hash
	h.SetSeed(rollSeed)
	maphash.WriteComparable(&h, rec.BornTimestamp)
	maphash.WriteComparable(&h, rec.BodyCRC)
	for _, name := range [...]string{codec.PropUniqKey, codec.PropRealTopic, codec.PropRealQueueID, codec.PropTimerOutMs,
		codec.PropTimerDelUniqKey} {
		value, _ := rec.Property(name)
		maphash.WriteComparable(&h, maphash.Bytes(rollSeed, value))
	}
	return h.Sum64()
}

func (r rolls) note(rec *codec.Record, out int64) {
	if times := rollTimes(rec); times > 0 && len(r) < maxRolls {
		key := rollKey(rec)
		r[key] = roll{max(times, r[key].times), out}
	}
}

// replaces reports whether a later copy of rec is known.
func (r rolls) replaces(rec *codec.Record) bool {
	return len(r) > 0 && r[rollKey(rec)].times > rollTimes(rec)
}
