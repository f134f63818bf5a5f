package pop

import (
	"fmt"

	"skylark/broker/stats"
	"skylark/codec"
	"skylark/internal/atomicmax"
	"skylark/store"
)

// checkPoint writes down that messages are invisible, and moves the group over them. Called with q.mu.
func (s *Service) checkPoint(resp *Response, q *queue, pick *selection) error {
	ck, set := s.checkPointFor(resp, q, pick), &resp.set
	inMemory := s.acting.Load() || set.Buffer && s.buffered.Load() < int64(set.BufferMax) &&
		resp.req.Invisible > 2*set.BufferHead.Milliseconds()
	if !inMemory {
		s.noteProgress(q)
	}
	d, e := resp.table.lock(brokerQueue{queueKey: q.queueKey}, true), s.openNow(&ck, resp.ReviveQID, inMemory)
	_, err := s.record(d, &ck, e)
	if d.Unlock(); err != nil {
		return err
	}
	w := waiting{next: resp.res.NextOffset}
	if inMemory {
		w.entry = entry{d, e}
	}
	s.later(q, w)
	if !inMemory && q.unnoted && q.noted == ck.StartOffset { // the check point tells of this move
		q.noted = ck.offset(int(ck.Num)-1) + 1
		q.unnoted = q.noted < w.next
	}
	return nil
}

func (s *Service) checkPointFor(resp *Response, q *queue, pick *selection) CheckPoint {
	ck := CheckPoint{BrokerName: s.o.BrokerName, Group: q.group, Invisible: resp.req.Invisible, Num: int8(len(pick.offsets)),
		PopTime: resp.PopTime, QueueID: q.queueID, StartOffset: pick.start, Topic: q.topic, Unpacked: pick.unpacked,
		Diffs: make([]int32, len(pick.offsets))}
	for i, at := range pick.offsets {
		ck.Diffs[i] = int32(at - pick.start)
	}
	return ck
}

// openNow returns the entry of a new check point, whose pop time may be a little ahead; see Pop.
func (s *Service) openNow(ck *CheckPoint, reviveQID int32, inMemory bool) *open {
	e := newOpen(ck, reviveQID, s.steady()+ck.Invisible+min(max(ck.PopTime-s.o.Clock.Millis(), 0), maxSameName))
	if inMemory {
		e.flags, e.phy = e.flags|buffered, s.o.Store.MaxPhyOffset()
	}
	return e
}

// record appends or buffers a check point, and adds its entry. Called with d's lock.
func (s *Service) record(d *deliveries, ck *CheckPoint, e *open) (end codec.PhyOffset, err error) {
	if d.find(e.start, e.popTime, 0) != nil {
		return 0, errSameName
	}
	if !d.t.serving.Load() { // the table of a later term would not learn of it
		return 0, ErrNotServing
	}
	if e.is(buffered) {
		s.keep(entry{d, e})
	} else if put, err := s.putCheckPoint(ck, e.reviveQID); err != nil {
		return 0, err
	} else {
		e.phy, end = put.PhyOffset, put.EndOffset
	}
	d.add(e)
	return end, nil
}

func (s *Service) putCheckPoint(ck *CheckPoint, reviveQID int32) (store.PutResult, error) {
	m, err := s.checkPointRecord(ck, reviveQID)
	if err != nil {
		return store.PutResult{}, err
	}
	return s.putCounted(m, stats.CheckPointWritten, ck.key())
}

// putCounted stores a check point or an ack.
func (s *Service) putCounted(m *codec.Message, e stats.Event, k key) (store.PutResult, error) {
	put, err := s.put(m)
	if err == nil {
		s.count(e, k.group, k.topic)
	}
	return put, err
}

// put stores a message.
func (s *Service) put(m *codec.Message) (store.PutResult, error) {
	put := s.o.Store.Append(m)
	return put, s.appended(m, &put)
}

// appended accounts for the result of an append.
func (s *Service) appended(m *codec.Message, put *store.PutResult) error {
	if put.Status != store.PutOK {
		err := fmt.Errorf("pop: message of topic %s not stored: %v", m.Topic, put.Status)
		if put.Err != nil {
			err = fmt.Errorf("%w: %w", err, put.Err)
		}
		return err
	}
	s.needDurable(put.EndOffset) // before any offset passes over it
	atomicmax.Raise(&s.lastRecord, int64(put.EndOffset))
	s.o.Stored(m, put)
	return nil
}

// needDurable raises LastPut to end.
func (s *Service) needDurable(end codec.PhyOffset) { atomicmax.Raise(&s.lastPut, int64(end)) }
