package grpcserver

import (
	"cmp"
	"context"
	"errors"
	"time"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/protobuf/proto"

	"skylark/codec"
	"skylark/internal/proxy/backend"
)

var errExpired = refuse(v2.Code_INVALID_RECEIPT_HANDLE, "receipt_handle is expired")

// claim resolves a client's receipt, which renewals may have replaced. The caller passes the outcome of its request to the
// lease's finish.
func (s *Server) claim(c *call, topic, group, handle string) (d delivery, l *lease, err error) {
	d = delivery{topic: topic, group: group}
	if d.receipt, err = parseReceipt(handle); err != nil {
		return d, nil, err
	}
	if l = s.suspendLease(c, &d); d.visibleAt() <= time.Now().UnixMilli() {
		err = errExpired
	}
	return d, l, err
}

func (d *delivery) ackHeader() codec.AckMessageRequestHeader {
	return codec.AckMessageRequestHeader{ConsumerGroup: d.group, Topic: d.storedTopic(), QueueID: d.QueueID,
		ExtraInfo: d.String(), Offset: d.Offset}
}

func (s *Server) ackMessage(c *call, req *v2.AckMessageRequest) (proto.Message, error) {
	if err := c.mayConsume(req.Topic.GetName(), req.Group.GetName()); err != nil {
		return nil, err
	}
	n := len(req.Entries)
	if n == 0 || n > maxEntries {
		return nil, refuse(v2.Code_BAD_REQUEST, "the request has %d entries, want 1 to %d", n, maxEntries)
	}
	acks, errs, leases := make([]codec.AckMessageRequestHeader, n), make([]error, n), make([]*lease, n)
	start, broker := 0, "" // of the valid entries that go to one broker together
	flush := func(end int) {
		if start < end {
			s.o.Backend.Ack(c.ctx, &c.Call, broker, acks[start:end], errs[start:end])
		}
		start = end
	}
	for i, e := range req.Entries {
		var d delivery
		if d, leases[i], errs[i] = s.claim(c, req.Topic.Name, req.Group.Name, e.ReceiptHandle); errs[i] != nil {
			flush(i)
			start++
			continue
		}
		if d.Broker != broker {
			flush(i)
		}
		acks[i], broker = d.ackHeader(), d.Broker
	}
	flush(n)
	resp, results := &v2.AckMessageResponse{Entries: make([]*v2.AckMessageResultEntry, n)}, make([]v2.AckMessageResultEntry, n)
	for i, e := range req.Entries {
		r, err := &results[i], receiptError(errs[i])
		leases[i].finish(err)
		r.MessageId, r.ReceiptHandle, r.Status, resp.Entries[i] = e.MessageId, e.ReceiptHandle, statusOf(err), r
	}
	resp.Status = overall(resp.Entries)
	return resp, nil
}

func (s *Server) ack(c *call, d *delivery) error {
	errs := []error{nil}
	s.o.Backend.Ack(c.ctx, &c.Call, d.Broker, []codec.AckMessageRequestHeader{d.ackHeader()}, errs)
	return receiptError(errs[0])
}

func (s *Server) changeInvisibleDuration(c *call, req *v2.ChangeInvisibleDurationRequest) (proto.Message, error) {
	invisible, err := s.invisibleMillis(req.InvisibleDuration, 0)
	var d delivery
	var l *lease
	if err = cmp.Or(c.mayConsume(req.Topic.GetName(), req.Group.GetName()), err); err == nil {
		d, l, err = s.claim(c, req.Topic.Name, req.Group.Name, req.ReceiptHandle)
	}
	if err == nil {
		err = s.changeInvisible(c.ctx, &c.Call, &d, invisible)
	}
	if l.finish(err); err != nil { // SDKs adopt the response's handle even after an error
		return &v2.ChangeInvisibleDurationResponse{Status: statusOf(err), ReceiptHandle: req.ReceiptHandle}, nil
	}
	return &v2.ChangeInvisibleDurationResponse{Status: statusOK, ReceiptHandle: d.String()}, nil
}

// changeInvisible replaces the receipt in d.
func (s *Server) changeInvisible(ctx context.Context, origin *backend.Call, d *delivery, invisible int64) error {
	h, err := s.o.Backend.ChangeInvisible(ctx, origin, d.Broker, &codec.ChangeInvisibleTimeRequestHeader{ConsumerGroup: d.group,
		Topic: d.storedTopic(), QueueID: d.QueueID, ExtraInfo: d.String(), Offset: d.Offset, InvisibleTime: invisible})
	if err == nil {
		d.StartOffset, d.PopTime, d.Invisible, d.ReviveQID = d.Offset, h.PopTime, h.InvisibleTime, h.ReviveQID
	}
	return receiptError(err)
}

func (s *Server) forwardToDeadLetters(c *call, req *v2.ForwardMessageToDeadLetterQueueRequest) (proto.Message, error) {
	if err := c.mayConsume(req.Topic.GetName(), req.Group.GetName()); err != nil {
		return nil, err
	}
	d, l, err := s.claim(c, req.Topic.Name, req.Group.Name, req.ReceiptHandle)
	if err == nil || errors.Is(err, errExpired) { // as in Java; SDKs repeat the request until it succeeds
		err = s.deadLetter(c, &d, req.MessageId)
	}
	l.finish(err)
	return &v2.ForwardMessageToDeadLetterQueueResponse{Status: statusOK}, err
}

// deadLetter stores a dead letter, and then acknowledges the message.
func (s *Server) deadLetter(c *call, d *delivery, messageID string) error {
	if d.phyOffset < 0 {
		return refuse(v2.Code_INVALID_RECEIPT_HANDLE, "receipt_handle has no commit log offset")
	}
	if err := s.o.Backend.SendBack(c.ctx, &c.Call, d.Broker, &codec.ConsumerSendMsgBackRequestHeader{Offset: d.phyOffset,
		Group: d.group, DelayLevel: -1, OriginMsgID: messageID, OriginTopic: d.storedTopic(),
		MaxReconsumeTimes: new(int32)}); err != nil {
		return err
	}
	if err := s.ack(c, d); err != nil { // an error would make the client store another copy
		s.o.Log.Debug("dead letter not acknowledged", "topic", d.topic, "group", d.group, "msgId", messageID, "error", err)
	}
	return nil
}
