package receive

import (
	"fmt"
	"net/netip"

	"skylark/broker/internal/refusal"
	"skylark/broker/pop"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/wording"
	"skylark/store"
)

// maxBatchAcks bounds the messages of one BATCH_ACK_MESSAGE.
const maxBatchAcks = 1 << 16

var errNoTimer = refusal.New(codec.RespSystemError, "there is no POP, timerWheelEnable is false")

// CheckAck validates an ack and parses its receipt, for Ack.
func (svc *Service) CheckAck(h *codec.AckMessageRequestHeader, remote netip.AddrPort) (pop.AckItem, error) {
	topic := codec.LiteQueue(h.Topic, h.LiteTopic)
	if err := svc.checkMessage(topic, h.QueueID, h.Offset, remote); err != nil {
		return pop.AckItem{}, err
	}
	receipt, err := pop.ParseReceipt(h.ExtraInfo)
	if err != nil {
		return pop.AckItem{}, popError(err)
	}
	return pop.AckItem{Receipt: receipt, Topic: topic, Group: h.ConsumerGroup, QueueID: h.QueueID, Offset: h.Offset}, nil
}

// Ack acknowledges messages, with one record for those of the same check point. It sets Err in each item whose receipt is
// late, used or for another message. It returns the log offset that must be durable before the responses, or 0.
func (svc *Service) Ack(items []pop.AckItem) store.PhyOffset {
	end := svc.engine.AckAll(items)
	for i := range items {
		if item := &items[i]; item.Err != nil {
			item.Err = popError(item.Err)
		} else {
			svc.o.Stats.GroupGet(item.Group, item.Topic).Acked(1)
		}
	}
	return end
}

// checkMessage returns an error unless POP is on and the queue has had the message. Unlike in Java, it may have been hidden
// or deleted in flight, since an orderly queue or key waits for its ack. The engine knows whether the receipt is open.
func (svc *Service) checkMessage(topicName string, queueID int32, at codec.QueueOffset, remote netip.AddrPort) error {
	if svc.o.Delivery.Engines().Timer == nil {
		return errNoTimer
	}
	t := svc.o.Topics.Get(topicName)
	if t == nil {
		return refusal.Newf(codec.RespTopicNotExist, "topic[%s] not exist, apply first please! %s", topicName, refusal.FAQ)
	}
	if !svc.hasQueue(topicName, queueID) {
		return refusal.Newf(codec.RespMessageIllegal,
			"queueId[%d] is illegal, topic:[%s] topicConfig.readQueueNums:[%d] consumer:[%s]", queueID, topicName,
			t.Config.ReadQueueNums, remote)
	}
	if hi := svc.o.Store.NextOffset(topicName, queueID); at < 0 || at >= hi {
		return refusal.Newf(codec.RespNoMessage, "offset is illegal, key:%s@%d, commit:%d, store:%d~%d", topicName,
			queueID, at, svc.o.Store.MinOffset(topicName, queueID), hi)
	}
	return nil
}

// hasQueue is also true for a queue that was taken from its topic while messages were in flight.
func (svc *Service) hasQueue(topicName string, id int32) bool {
	return id >= 0 && (id < svc.readableQueues(topicName) || svc.o.Store.HasQueue(topicName, id))
}

// AckBatch acknowledges the messages of several pops. If it refuses some, it still accepts the others, so the returned
// log offset must become durable even if there is an error.
func (svc *Service) AckBatch(req *body.BatchAckMessageRequestBody) (store.PhyOffset, error) {
	if svc.o.Delivery.Engines().Timer == nil {
		return 0, errNoTimer
	}
	total := 0
	for _, a := range req.Acks {
		if a != nil {
			total += a.BitSet.Count()
		}
	}
	if total == 0 || total > maxBatchAcks {
		return 0, refusal.Newf(codec.RespNoMessage, "the request body has %d acks, 1 to %d are allowed", total, maxBatchAcks)
	}
	var end codec.PhyOffset
	var refused []error
	for _, a := range req.Acks {
		if a == nil {
			continue
		}
		e, errs := svc.ackEntry(a, req.BrokerName)
		end = max(end, e)
		refused = append(refused, errs...)
	}
	if len(refused) > 0 {
		return end, refusal.Newf(codec.RespNoMessage, "%d of %d acks refused: %s", len(refused), total,
			wording.Join(refused[:min(len(refused), 3)], "; "))
	}
	return end, nil
}

// ackEntry acknowledges the messages of one pop, and returns an error for each that it refuses.
func (svc *Service) ackEntry(a *body.BatchAck, brokerName string) (end codec.PhyOffset, errs []error) {
	topicName := pop.RealTopic(a.Topic, a.ConsumerGroup, a.Retry)
	var offsets []codec.QueueOffset
	for i := range a.BitSet.Len() {
		if a.BitSet.Has(i) {
			offsets = append(offsets, codec.QueueOffset(a.StartOffset)+codec.QueueOffset(i))
		}
	}
	if !svc.hasQueue(topicName, a.QueueID) || brokerName != "" && brokerName != svc.o.Config.Broker().BrokerName {
		err := wording.Wrapf(pop.ErrMismatch, "broker %s has no queue %d of topic %s", brokerName, a.QueueID, topicName)
		for range offsets {
			errs = append(errs, err)
		}
		return 0, errs
	}
	hi := svc.o.Store.NextOffset(topicName, a.QueueID)
	good := offsets[:0]
	for _, at := range offsets {
		if at < 0 || at >= hi {
			errs = append(errs, fmt.Errorf("%w: offset %d is not in [0, %d)", pop.ErrSettled, at, hi))
			continue
		}
		good = append(good, at)
	}
	receipt := pop.Receipt{StartOffset: codec.QueueOffset(a.StartOffset), PopTime: a.PopTime, Invisible: a.InvisibleTime,
		ReviveQID: a.ReviveQueueID, QueueID: a.QueueID, Broker: svc.o.Config.Broker().BrokerName}
	if len(good) == 0 {
		return 0, errs
	}
	end, all := svc.engine.AckBatch(&receipt, topicName, a.ConsumerGroup, good)
	acked := len(good)
	for _, err := range all {
		if err != nil {
			errs, acked = append(errs, err), acked-1
		}
	}
	if acked > 0 {
		svc.o.Stats.GroupGet(a.ConsumerGroup, topicName).Acked(acked)
	}
	return end, errs
}

// ChangeInvisible sets a new invisible time. It returns the parts of the new receipt and the log offset that must be
// durable before the response.
func (svc *Service) ChangeInvisible(h *codec.ChangeInvisibleTimeRequestHeader, remote netip.AddrPort) (
	*codec.ChangeInvisibleTimeResponseHeader, store.PhyOffset, error) {
	topic := codec.LiteQueue(h.Topic, h.LiteTopic)
	if err := svc.checkMessage(topic, h.QueueID, h.Offset, remote); err != nil {
		return nil, 0, err
	}
	if limit := int64(svc.o.Config.Store().TimerMaxDelaySec) * 1000; h.InvisibleTime < 0 || h.InvisibleTime > limit {
		return nil, 0, refusal.Newf(codec.RespInvalidParameter, "invisibleTime is %d ms, 0 to %d (timerMaxDelaySec) are allowed",
			h.InvisibleTime, limit)
	}
	receipt, err := pop.ParseReceipt(h.ExtraInfo)
	answer := codec.ChangeInvisibleTimeResponseHeader{ReviveQID: receipt.ReviveQID}
	var end codec.PhyOffset
	if err == nil {
		change := svc.engine.ChangeInvisible
		if h.Suspend != nil && *h.Suspend {
			change = svc.engine.Suspend
		} else if h.Renewal != nil && *h.Renewal {
			change = svc.engine.Renew
		}
		answer.PopTime, answer.InvisibleTime, end, err = change(&receipt, topic, h.ConsumerGroup, h.QueueID,
			h.Offset, h.InvisibleTime)
	}
	if err != nil {
		return nil, 0, popError(err)
	}
	if !receipt.Orderly() { // as Java counts: the old check point is acknowledged, a new one made
		c := svc.o.Stats.GroupGet(h.ConsumerGroup, h.Topic)
		c.Acked(1)
		c.CheckPoint()
	}
	return &answer, end, nil
}
