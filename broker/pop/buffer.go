package pop

import (
	"slices"

	"skylark/store"
)

// With enablePopBufferMerge (Java PopBufferMergeService) a check point stays in memory for a while; when all its messages
// are acknowledged by then, it is never written. The group's offset waits for it, so that a crash repeats its messages,
// the acknowledged ones too, as with Java.

// keep enters a check point that is in memory only.
func (s *Service) keep(e entry) {
	s.buffered.Add(1)
	s.mu.Lock()
	s.buffer = append(s.buffer, e)
	s.mu.Unlock()
}

// flushBuffer writes the buffered check points whose time has come, or all, with the acks they got.
func (s *Service) flushBuffer(all bool) {
	s.mu.Lock()
	list := s.buffer
	s.buffer = nil
	s.mu.Unlock()
	set, now := s.o.Settings(), s.steady()
	var err error
	list = slices.DeleteFunc(list, func(e entry) bool {
		e.d.Lock()
		defer e.d.Unlock()
		left := e.deadline - now
		if err == nil && !e.done() && e.d.t.serving.Load() &&
			(all || e.invisible-left > set.BufferStay.Milliseconds() || left < set.BufferHead.Milliseconds()) {
			err = s.unbuffer(e, set.BatchAck)
		}
		return e.done() || !e.is(buffered) || !e.d.t.serving.Load()
	})
	if err != nil {
		s.o.Log.Warn("buffered check points are not written yet", "error", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.buffer = append(list, s.buffer...)
	s.buffered.Store(int64(len(s.buffer)))
}

// unbuffer writes a check point and its acks. Called with its queue's lock, which an acting master gives up meanwhile.
func (s *Service) unbuffer(e entry, batch bool) (err error) {
	ck, put := s.checkPointOf(e), store.PutResult{PhyOffset: e.phy}
	if s.acting.Load() {
		e.d.Unlock()
		err = s.putElsewhere(&ck)
		e.d.Lock()
	} else {
		ck.BitMap = 0
		put, err = s.putCheckPoint(&ck, e.reviveQID)
	}
	if err != nil {
		return err
	}
	e.flags, e.phy = e.flags&^buffered|detached, put.PhyOffset
	perRecord := 1
	if batch {
		perRecord = int(e.count)
	}
	for offsets := range slices.Chunk(e.offsets(e.acked&^uint32(ck.BitMap)), perRecord) {
		if _, err := s.putAck(e, offsets, batch, e.reviveTime()); err != nil {
			s.o.Log.Warn("ack not written, the message may come again", "topic", ck.Topic, "group", ck.Group, "error", err)
		}
	}
	return nil
}
