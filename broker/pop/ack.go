package pop

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"

	"skylark/broker/pop/internal/keyorder"
	"skylark/broker/stats"
	"skylark/codec"
)

// check judges a receipt by itself.
func (s *Service) check(r *Receipt, topic string, queueID int32, at codec.QueueOffset) error {
	switch {
	case r.QueueID != queueID || r.Offset != at:
		return fmt.Errorf("%w: it is for queue %d offset %d, not for queue %d offset %d", ErrMismatch, r.QueueID, r.Offset,
			queueID, at)
	case r.Flag != FlagOf(topic):
		return fmt.Errorf("%w: topic %s", ErrMismatch, topic)
	case r.Broker != s.o.BrokerName && r.Broker != "":
		return fmt.Errorf("%w: it is of broker %s", ErrMismatch, r.Broker)
	}
	return s.checkReviveQueue(r.ReviveQID)
}

// maxEarlierReviveQueues is the reviveQueueNum that an earlier run may have had. The messages of higher queues cannot be
// acknowledged, and come again.
const maxEarlierReviveQueues = 64

func (s *Service) checkReviveQueue(id int32) error {
	if id < 0 || int(id) >= max(s.o.ReviveQueues, maxEarlierReviveQueues) && id != codec.PopOrderReviveQueue {
		return fmt.Errorf("%w: there is no revive queue %d", ErrMismatch, id)
	}
	return nil
}

// Ack acknowledges a message. end is what has to be durable before it is answered, 0 = nothing.
func (s *Service) Ack(r *Receipt, topic, group string, queueID int32, at codec.QueueOffset) (end codec.PhyOffset,
	err error) {
	if err := s.check(r, topic, queueID, at); err != nil {
		return 0, err
	}
	end, errs := s.ack(r, topic, group, []codec.QueueOffset{at}, false)
	return end, errs[0]
}

// AckItem is one message that is to be acknowledged, and what became of it.
type AckItem struct {
	Receipt Receipt
	Topic   string
	Group   string
	QueueID int32
	Offset  codec.QueueOffset
	Err     error
}

// sameCheckPoint tells that two messages came by one pop of one queue, as far as their receipts say.
func (i *AckItem) sameCheckPoint(o *AckItem) bool {
	r, q := &i.Receipt, &o.Receipt
	return i.QueueID == o.QueueID && r.StartOffset == q.StartOffset && r.PopTime == q.PopTime &&
		r.Invisible == q.Invisible && r.ReviveQID == q.ReviveQID && i.Topic == o.Topic && i.Group == o.Group
}

// AckAll acknowledges messages and sets Err of each. Those of one check point that stand together take one record. end is
// what has to be durable before they are answered, 0 = nothing.
func (s *Service) AckAll(items []AckItem) (end codec.PhyOffset) {
	var offsets []codec.QueueOffset
	for i := 0; i < len(items); {
		first := &items[i]
		if first.Err = s.check(&first.Receipt, first.Topic, first.QueueID, first.Offset); first.Err != nil {
			i++
			continue
		}
		offsets = append(offsets[:0], first.Offset)
		for j := i + 1; j < len(items) && items[j].sameCheckPoint(first) &&
			s.check(&items[j].Receipt, first.Topic, first.QueueID, items[j].Offset) == nil; j++ {
			offsets = append(offsets, items[j].Offset)
		}
		e, errs := s.ack(&first.Receipt, first.Topic, first.Group, offsets, len(offsets) > 1)
		for j, err := range errs {
			items[i+j].Err = err
		}
		end, i = max(end, e), i+len(offsets)
	}
	return end
}

// AckBatch acknowledges messages of one check point; errs has what became of each.
func (s *Service) AckBatch(r *Receipt, topic, group string, offsets []codec.QueueOffset) (end codec.PhyOffset,
	errs []error) {
	if err := s.checkReviveQueue(r.ReviveQID); err != nil {
		return 0, slices.Repeat([]error{err}, len(offsets))
	}
	return s.ack(r, topic, group, offsets, true)
}

// ack writes one record for all messages that may be acknowledged.
func (s *Service) ack(r *Receipt, topic, group string, offsets []codec.QueueOffset, batch bool) (end codec.PhyOffset,
	errs []error) {
	k := queueKey{topic, group, r.QueueID}
	t, err := s.serving()
	if err == nil && r.Orderly() {
		return s.ackOrderly(r, k, offsets)
	}
	var e entry
	if err == nil {
		e, err = s.lockReceipt(t, r, k)
	}
	if errs = slices.Repeat([]error{err}, len(offsets)); err != nil {
		return 0, errs
	}
	defer e.d.Unlock()
	var messages uint32
	for i, at := range offsets {
		var bit uint32
		bit, errs[i] = e.claim(at, messages)
		messages |= bit
	}
	if messages == 0 {
		return 0, errs
	}
	if bits.OnesCount32(messages) != len(offsets) {
		offsets = e.offsets(messages)
	}
	if end, err = s.putAck(e, offsets, batch, e.reviveTime()); err == nil {
		e.d.settle(e.open, messages)
	}
	if s.o.Settings().Log {
		s.trace("acknowledged", k, "receipt", r.String(), "messages", len(offsets), "error", err)
	}
	for i := range errs {
		errs[i] = cmp.Or(errs[i], err)
	}
	return end, errs
}

// lockReceipt returns the check point of a receipt that is still valid, with its queue locked.
func (s *Service) lockReceipt(t *table, r *Receipt, k queueKey) (e entry, err error) {
	if e.d = t.lock(brokerQueue{queueKey: k}, false); e.d != nil {
		e.open = e.d.find(r.StartOffset, r.PopTime, r.PopTime+r.Invisible)
	}
	switch {
	case e.open == nil && s.o.Clock.Millis() < r.PopTime+r.Invisible:
		err = ErrSettled
	case e.open != nil && (e.invisible != r.Invisible || e.reviveQID != r.ReviveQID):
		err = fmt.Errorf("%w: it was given for %d ms in revive queue %d", ErrMismatch, e.invisible, e.reviveQID)
	case e.open == nil, e.is(expired), s.steady() >= e.deadline:
		err = ErrLate
	}
	if err != nil && e.d != nil {
		e.d.Unlock()
	}
	return e, err
}

// claim returns the bit of a message that is neither acknowledged nor among those claimed.
func (e *open) claim(at codec.QueueOffset, claimed uint32) (uint32, error) {
	switch bit := e.bit(at); {
	case bit == 0:
		return 0, fmt.Errorf("%w: offset %d was not popped with it", ErrMismatch, at)
	case (e.acked|claimed)&bit != 0:
		return 0, ErrSettled
	default:
		return bit, nil
	}
}

// putAck writes the ack record of some messages, unless their check point is buffered. Called with its queue's lock.
func (s *Service) putAck(e entry, offsets []codec.QueueOffset, batch bool, due int64) (end codec.PhyOffset, err error) {
	if e.is(buffered) {
		return 0, nil
	}
	a := ackRecord{Offset: offsets[0], BrokerName: cmp.Or(e.d.broker, s.o.BrokerName), Group: e.d.group, PopTime: e.popTime,
		QueueID: e.d.queueID, StartOffset: e.start, Topic: e.d.topic}
	if batch || len(offsets) > 1 {
		a.Offsets = offsets
	}
	m, err := s.ackRecord(&a, e.reviveQID, due)
	if err != nil {
		return 0, err
	}
	if s.acting.Load() {
		return 0, s.ackAway(a.key().name(), m)
	}
	m.WaitStoreMsgOK = offsets[0] != uncounted // that is stored without replicas too
	put, err := s.putCounted(m, stats.AckWritten, a.key())
	return put.EndOffset, err
}

// ChangeInvisible gives a message another time to become visible, from now on. The receipt is used up; the answer has
// the times of the new one.
func (s *Service) ChangeInvisible(r *Receipt, topic, group string, queueID int32, at codec.QueueOffset,
	invisible int64) (popTime, newInvisible int64, end codec.PhyOffset, err error) {
	return s.change(r, queueKey{topic, group, queueID}, at, invisible, keyorder.Delay)
}

// Suspend is ChangeInvisible after which the next delivery does not count as a retry.
func (s *Service) Suspend(r *Receipt, topic, group string, queueID int32, at codec.QueueOffset,
	invisible int64) (popTime, newInvisible int64, end codec.PhyOffset, err error) {
	return s.change(r, queueKey{topic, group, queueID}, at, invisible, keyorder.Suspend)
}

// Renew is ChangeInvisible, but is refused after that or Suspend. They do not use up the receipt of an ordered message.
func (s *Service) Renew(r *Receipt, topic, group string, queueID int32, at codec.QueueOffset,
	invisible int64) (popTime, newInvisible int64, end codec.PhyOffset, err error) {
	return s.change(r, queueKey{topic, group, queueID}, at, invisible, keyorder.Renew)
}

func (s *Service) change(r *Receipt, k queueKey, at codec.QueueOffset, invisible int64, op keyorder.Op,
) (popTime, newInvisible int64, end codec.PhyOffset, err error) {
	if err := s.check(r, k.topic, k.queueID, at); err != nil {
		return 0, 0, 0, err
	}
	t, err := s.serving()
	if err != nil {
		return 0, 0, 0, err
	}
	if r.Orderly() {
		visible, end, err := s.changeOrderly(r, k, at, invisible, op)
		if err != nil {
			return 0, 0, 0, err
		}
		return r.PopTime, max(visible-r.PopTime, 0), end, nil
	}
	q, acting := s.queue(k), s.acting.Load()
	if acting {
		q.mu.Lock()
		defer q.mu.Unlock()
	}
	old, err := s.lockReceipt(t, r, k)
	if err != nil {
		return 0, 0, 0, err
	}
	defer old.d.Unlock()
	bit, err := old.claim(at, 0)
	if err != nil || acting && !old.is(buffered) {
		return 0, 0, 0, cmp.Or(err, ErrElsewhere)
	}
	// Each receipt of a message has a time of its own, also when it is changed several times in a millisecond: records of
	// check points and acks find each other by it.
	ck := CheckPoint{BrokerName: s.o.BrokerName, Group: k.group, Diffs: []int32{0}, Invisible: invisible, Num: 1,
		QueueID: k.queueID, StartOffset: at, Topic: k.topic, Unpacked: old.is(unpacked), Suspend: new(op == keyorder.Suspend),
		PopTime: max(s.o.Clock.Millis(), r.PopTime+1)}
	for old.d.find(at, ck.PopTime, 0) != nil {
		ck.PopTime++
	}
	e := s.openNow(&ck, r.ReviveQID, acting)
	if end, err = s.record(old.d, &ck, e); err != nil {
		return 0, 0, 0, err
	}
	if acting { // the group's offset must not pass the message before this check point is safe too
		q.wait = slices.Insert(q.wait, 0, waiting{entry: entry{old.d, e}})
		s.activate(q)
	}
	acked, err := s.putAck(old, []codec.QueueOffset{at}, false, old.reviveTime())
	if err != nil {
		s.o.Log.Warn("old receipt not ended, the message may come twice", "topic", k.topic, "group", k.group, "error", err)
	} else {
		old.d.settle(old.open, bit)
	}
	s.trace("invisible time changed", k, "receipt", r.String(), "popTime", ck.PopTime, "invisible", invisible, "error", err)
	return ck.PopTime, invisible, max(end, acked), err
}
