package pop

import (
	"errors"

	"skylark/broker/stats"
	"skylark/codec"
	"skylark/internal/shared/storeerr"
	"skylark/store"
)

// reader is how far a table has read the log.
type reader struct {
	// last is the last record that was read, or -1. lastTime is its store time, which tells whether the log was cut.
	last     codec.PhyOffset
	lastTime int64
	position codec.PhyOffset // no record lies between last and this
	cursors  []cursor
	savedBy  author // if it was loaded
	// ownFrom is where this broker began to append. It has applied its own records from there on.
	ownFrom codec.PhyOffset
	// The table lacks the records before origin. Up to copiesUntil, the timer's copies stand in for those.
	origin, copiesUntil codec.PhyOffset
	// revived has the check points that have reached each revive queue, in order. Some may be settled.
	revived map[int32][]entry
	passed  reviveOffsets
	// timerTime is the time before which all that was due has left the timer and was read.
	timerTime int64
	// read counts all records. unsaved counts those of POP, and the timer's others a little.
	read, unsaved int64
}

var errStopping = errors.New("pop: the service is closed")

// tableFrom returns an empty table that reads the log from origin on.
func (s *Service) tableFrom(origin, copiesUntil codec.PhyOffset) *table {
	t := newTable()
	if origin > 0 {
		t.origin, t.copiesUntil, t.position = origin, copiesUntil, origin
	}
	t.cursors, t.last = s.addCursors(nil, origin)
	t.unsaved = 1
	return t
}

// fitsLog reports whether the log still has the last record that t has read, and all after it.
func (s *Service) fitsLog(t *table) bool {
	if first, _ := s.logBounds(); t.last < first {
		return t.position >= first
	}
	stored, err := s.storeTime(t.last)
	return err != nil || t.last < s.o.Store.MaxPhyOffset() && (t.lastTime == 0 || stored == t.lastTime)
}

// follow applies the records that are new in the log. Called with following.
func (s *Service) follow(t *table) error {
	now, idle := s.o.Clock.Millis(), t.serving.Load() && s.o.TimerIdle()
	_, end := s.logBounds()
	last := t.last
	var r logRecord
	t.cursors, _ = s.addCursors(t.cursors, t.last+1)
	err := s.scan(t.cursors, end, func(c *cursor, e store.QueueEntry) error {
		if e.PhyOffset <= t.last {
			return nil
		}
		if t.read++; t.read%recordsPerTurn == 0 {
			if t.unsaved++; s.revive.stopping() {
				return errStopping
			}
		}
		err := s.readRecord(&r, c, e)
		switch {
		case err != nil && !storeerr.IsGone(err):
			return err
		case err != nil && e.PhyOffset < t.ownFrom:
			t.origin, t.copiesUntil = e.PhyOffset+1, max(t.copiesUntil, s.o.Store.MaxPhyOffset())
		case r.tag != "":
			t.unsaved++
			err = s.apply(t, &r)
		}
		if err != nil {
			s.o.Log.Error("revive record passed over", "topic", c.topic, "queueId", c.id, "offset", int64(c.next), "error", err)
		}
		t.last, t.position = e.PhyOffset, e.PhyOffset+1
		return nil
	})
	if t.last != last || t.lastTime == 0 && t.last >= 0 {
		t.lastTime, _ = s.storeTime(t.last) // 0 is tried again
	}
	if err != nil {
		return err
	}
	if t.position = max(end, t.last+1); idle {
		t.timerTime = now
	}
	if !t.serving.Load() {
		// Settle the check points that the revive offsets have passed. RocketMQ records its returns in no other way.
		for id := range t.revived {
			t.firstRevived(id, s.reviveOffset(id))
		}
	}
	return nil
}

// apply enters one record. The timer's copies change nothing, so it does not matter when and how often they come.
func (s *Service) apply(t *table, r *logRecord) error {
	applied := r.copied || r.PhyOffset >= t.ownFrom && r.isLocal()
	counted := r.reviveAt >= 0 && t.serving.Load()
	if r.copied && r.reviveAt >= 0 && r.isLocal() {
		t.timerTime = max(t.timerTime, r.BornTimestamp)
	}
	switch {
	case r.tag == tagNote && !applied && r.isLocal():
		return s.applyNote(t, r)
	case r.tag == tagNote, applied && !r.copied && r.reviveAt < 0:
		return nil
	case r.tag == tagCheckPoint:
		ck, err := parseCheckPoint(r.Body)
		if err != nil {
			return err
		}
		ck.BrokerName = s.currentName(r, ck.BrokerName)
		if s.applyCheckPoint(t, r, &ck, applied); counted {
			s.count(stats.CheckPointRead, ck.Group, ck.Topic)
		}
	case counted || !applied || t.partial.Load() > 0:
		a, err := parseAck(r.Body)
		if err != nil {
			return err
		}
		if !applied || r.copied && t.partial.Load() > 0 {
			s.applyAck(t, r, &a) // local acks also settle the check points of other brokers
			if name := s.currentName(r, a.BrokerName); name != a.BrokerName {
				a.BrokerName = name
				s.applyAck(t, r, &a)
			}
		}
		if counted {
			s.count(stats.AckRead, a.Group, a.Topic)
		}
	}
	return nil
}

func (s *Service) queueOf(k key, broker string) brokerQueue {
	if broker == s.o.BrokerName {
		broker = ""
	}
	return brokerQueue{k.queueKey, broker}
}

// deadline converts the end of a period to the steady clock. If it began in the future, it begins now.
func (s *Service) deadline(began, millis int64) int64 {
	return s.steady() + millis - max(s.o.Clock.Millis()-began, 0)
}

func (s *Service) applyCheckPoint(t *table, r *logRecord, ck *CheckPoint, applied bool) {
	if s.outdated(ck, r.PhyOffset) {
		return
	}
	// What an acting master sends may have left its own timer.
	isNew := !applied || !s.own(ck) && !r.isLocal() || r.copied && r.PhyOffset < t.copiesUntil && s.mayPrecede(ck, t.origin)
	d := t.lock(s.queueOf(ck.key(), ck.BrokerName), isNew)
	if d == nil {
		return
	}
	defer d.Unlock()
	e := newOpen(ck, r.reviveQID, s.deadline(ck.PopTime, ck.Invisible))
	switch twin := d.twin(e); {
	case twin != nil && (applied || !r.isLocal()):
		e = twin
	case !isNew:
		return
	default:
		if twin != nil { // a saved table may be ahead of its position; the acks follow again
			d.settle(twin, twin.all())
		}
		if e.phy = r.PhyOffset; r.copied || !r.isLocal() {
			e.flags |= acksInTimer
		}
		if d.broker != "" {
			e.deadline = max(e.deadline, s.steady()+remoteAckWait.Milliseconds())
		}
		d.add(e)
	}
	if r.reviveAt < 0 || e.reviveAt >= 0 {
		return
	}
	d.settle(e, s.returnedBefore[checkPointAt{r.reviveQID, r.reviveAt}])
	if e.reviveAt, e.reviveQID = r.reviveAt, r.reviveQID; !t.serving.Load() && r.reviveAt <= s.reviveOffset(r.reviveQID) {
		d.settle(e, e.all())
	} else {
		t.noteRevived(entry{d, e})
	}
}

func (t *table) noteRevived(e entry) {
	t.revived[e.reviveQID] = append(t.revived[e.reviveQID], e)
}

// mayPrecede reports whether a check point may have been written before p. It is younger than its messages.
func (s *Service) mayPrecede(ck *CheckPoint, p codec.PhyOffset) bool {
	e := s.o.Store.QueueEntries(ck.Topic, ck.QueueID, ck.offset(0), 1)
	return !s.own(ck) || len(e) == 0 || e[0].PhyOffset < p
}

func (s *Service) applyAck(t *table, r *logRecord, a *ackRecord) {
	d := t.lock(s.queueOf(a.key(), a.BrokerName), false)
	if d == nil {
		return
	}
	defer d.Unlock()
	e := d.find(a.StartOffset, a.PopTime, r.due)
	if e == nil || r.copied && !(e.is(acksInTimer) && r.due >= e.reviveTime()-checkPointAhead) {
		return
	}
	if r.tag == tagAck && a.Offset == uncounted {
		e.flags |= suspended
	} else if r.tag == tagAck {
		d.settle(e, e.bit(a.Offset))
	}
	for _, at := range a.Offsets {
		d.settle(e, e.bit(at))
	}
}

// firstRevived settles the check points of a revive queue up to an offset, and returns the first open one.
func (t *table) firstRevived(id int32, passed codec.QueueOffset) (e entry, ok bool) {
	list := t.revived[id]
	for ; len(list) > 0; list[0], list = (entry{}), list[1:] {
		e = list[0]
		if e.d.Lock(); e.reviveAt <= passed {
			e.d.settle(e.open, e.all())
		}
		ok = !e.done()
		if e.d.Unlock(); ok {
			t.revived[id] = list
			return e, true
		}
	}
	delete(t.revived, id)
	return e, false
}

// dropDeleted removes the deliveries of topics that were deleted. Called with d's lock.
func (s *Service) dropDeleted(d *deliveries) {
	if end := s.o.DeletedBefore(d.topic); d.broker == "" && end != d.deletedBefore {
		d.deletedBefore = end
		d.dropBefore(end)
	}
}

// outdated reports whether the topic of a check point was deleted after the record at p was stored.
func (s *Service) outdated(ck *CheckPoint, p codec.PhyOffset) bool {
	return p < s.o.DeletedBefore(ck.Topic) && s.own(ck)
}
