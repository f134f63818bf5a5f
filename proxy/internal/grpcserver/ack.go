package grpcserver

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"time"
	"unicode/utf8"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/protobuf/proto"

	"skylark/codec"
	"skylark/internal/protocol"
	"skylark/internal/shared/backend"
	"skylark/internal/shared/resperr"
)

var errExpired = refuse(v2.Code_INVALID_RECEIPT_HANDLE, "receipt_handle is expired")

// claim resolves a client's receipt, which renewals may have replaced. The caller passes the outcome of its request to the
// lease's finish. An ordered receipt is valid until its message is delivered again, whichever proxy has renewed it.
func (s *Server) claim(c *call, topic, group, handle string) (d delivery, l *lease, err error) {
	d = delivery{topic: topic, group: group}
	if d.receipt, err = parseReceipt(handle); err != nil {
		return d, nil, err
	}
	if l = s.suspendLease(c, &d); !d.Orderly() && d.visibleAt() <= time.Now().UnixMilli() {
		err = errExpired
	}
	return d, l, err
}

func (d *delivery) ackHeader() codec.AckMessageRequestHeader {
	return codec.AckMessageRequestHeader{ConsumerGroup: d.group, Topic: d.storedTopic(), QueueID: d.QueueID,
		ExtraInfo: d.String(), Offset: d.Offset, LiteTopic: d.liteTopic}
}

// ackEntry is an entry of an AckMessageRequest.
type ackEntry struct {
	fields [2][]byte // message id and receipt handle
	lease  *lease
}

// decodeAck reads an AckMessageRequest.
func decodeAck(data []byte) (namespace, topic, group string, entries []ackEntry, err error) {
	var names [2][2][]byte // of the group and the topic
	malformed := false
	for r := (fieldReader{rest: data, malformed: &malformed}); len(entries) <= maxEntries && r.next(); {
		if r.number <= 2 {
			r.pair(&names[r.number-1])
		} else if r.number == 3 && r.data != nil {
			var e ackEntry
			r.pair(&e.fields)
			entries, malformed = append(entries, e), malformed || !utf8.Valid(e.fields[0]) || !utf8.Valid(e.fields[1])
		}
	}
	if malformed || len(entries) == 0 || len(entries) > maxEntries {
		err = refuse(v2.Code_BAD_REQUEST, "want an AckMessageRequest with 1 to %d entries", maxEntries)
	}
	return cmp.Or(string(names[1][0]), string(names[0][0])), string(names[1][1]), string(names[0][1]), entries, err
}

func (s *Server) ackMessage(c *call) error {
	data, err := c.read(maxRequestBytes, v2.Code_PAYLOAD_TOO_LARGE)
	if err != nil {
		return err
	}
	namespace, topic, group, entries, malformed := decodeAck(data)
	marked := len(entries) > 0 && bytes.HasPrefix(entries[0].fields[1], []byte(namespaceMark))
	n := namesOfHandle(marked, namespace, topic, group)
	if err = cmp.Or(c.mayConsume(n.topic, n.group), malformed); err != nil {
		return err
	}
	var overall *v2.Status
	buf, traced := newOutput(), s.o.Backend.Traced(n.topic)
	for i, err := range s.ackEntries(c, n.topic, n.group, entries) {
		e, err := &entries[i], receiptError(err)
		if e.lease.finish(err); traced && err == nil {
			s.traceOutcome(c, n.group, string(e.fields[0]), string(e.fields[1]), true)
		}
		outcome := statusOf(err)
		out, start := beginNested(*buf, 2)
		*buf = endNested(appendStatus(appendBytes(appendBytes(out, 1, e.fields[0]), 2, e.fields[1]), 3, outcome), start)
		overall = combine(overall, outcome)
	}
	*buf = appendStatus(*buf, 1, overall)
	return c.sendEncoded(buf)
}

// ackEntries sets the lease of each entry and returns their outcomes.
func (s *Server) ackEntries(c *call, topic, group string, entries []ackEntry) []error {
	acks, errs := make([]codec.AckMessageRequestHeader, len(entries)), make([]error, len(entries))
	start, broker := 0, "" // of the valid entries that go to one broker together
	flush := func(end int) {
		if start < end {
			s.o.Backend.Ack(c.ctx, &c.Call, broker, acks[start:end], errs[start:end])
		}
		start = end
	}
	for i, e := range entries {
		var d delivery
		if d, entries[i].lease, errs[i] = s.claim(c, topic, group, string(e.fields[1])); errs[i] != nil {
			flush(i)
			start++
			continue
		}
		if d.Broker != broker {
			flush(i)
		}
		acks[i], broker = d.ackHeader(), d.Broker
	}
	flush(len(entries))
	return errs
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
	n, refused := c.namesOfReceipt(req.ReceiptHandle, req.Topic, req.Group)
	if err = cmp.Or(refused, err); err == nil {
		d, l, err = s.claim(c, n.topic, n.group, req.ReceiptHandle)
	}
	if err == nil {
		err = s.changeInvisible(c.ctx, &c.Call, &d, change{invisible: invisible, suspend: req.Suspend})
	}
	if l.finish(err); err != nil { // SDKs adopt the response's handle even after an error
		return &v2.ChangeInvisibleDurationResponse{Status: statusOf(err), ReceiptHandle: req.ReceiptHandle}, nil
	}
	if l != nil && !req.GetSuspend() && s.o.Backend.Traced(n.topic) { // a simple consumer may only want more time
		s.traceOutcome(c, n.group, req.MessageId, req.ReceiptHandle, false)
	}
	return &v2.ChangeInvisibleDurationResponse{Status: statusOK, ReceiptHandle: d.String()}, nil
}

// change has fields of codec.ChangeInvisibleTimeRequestHeader.
type change struct {
	invisible        int64
	suspend, renewal *bool
}

// changeInvisible replaces the receipt in d.
func (s *Server) changeInvisible(ctx context.Context, origin *backend.Call, d *delivery, to change) error {
	h, err := s.o.Backend.ChangeInvisible(ctx, origin, d.Broker, &codec.ChangeInvisibleTimeRequestHeader{ConsumerGroup: d.group,
		Topic: d.storedTopic(), QueueID: d.QueueID, ExtraInfo: d.String(), Offset: d.Offset, InvisibleTime: to.invisible,
		LiteTopic: d.liteTopic, Suspend: to.suspend, Renewal: to.renewal})
	if err == nil {
		d.StartOffset, d.PopTime, d.Invisible, d.ReviveQID = d.Offset, h.PopTime, h.InvisibleTime, h.ReviveQID
	}
	return receiptError(err)
}

func (s *Server) forwardToDeadLetters(c *call, req *v2.ForwardMessageToDeadLetterQueueRequest) (proto.Message, error) {
	n, err := c.namesOfReceipt(req.ReceiptHandle, req.Topic, req.Group)
	if err != nil {
		return nil, err
	}
	d, l, err := s.claim(c, n.topic, n.group, req.ReceiptHandle)
	if err == nil || errors.Is(err, errExpired) { // as in Java; SDKs repeat the request until it succeeds
		err = s.deadLetter(c, &d, req.MessageId)
	}
	// Nothing is left to copy. Unlike an ack, a release loses nothing if the broker can still deliver the message.
	if resperr.CauseOf(err) == protocol.Expired {
		s.release(&c.Call, &d, 0, failed)
		err = nil
	}
	if l.finish(err); err == nil && s.o.Backend.Traced(n.topic) {
		s.traceOutcome(c, n.group, req.MessageId, req.ReceiptHandle, false)
	}
	return &v2.ForwardMessageToDeadLetterQueueResponse{Status: statusOK}, err
}

// deadLetter stores a dead letter, and then acknowledges the message.
func (s *Server) deadLetter(c *call, d *delivery, messageID string) error {
	if d.phyOffset < 0 {
		return refuse(v2.Code_INVALID_RECEIPT_HANDLE, "receipt_handle has no commit log offset")
	}
	h := &codec.ConsumerSendMsgBackRequestHeader{Offset: d.phyOffset, Group: d.group, DelayLevel: -1, OriginMsgID: messageID,
		OriginTopic: d.storedTopic(), MaxReconsumeTimes: new(int32)}
	if d.liteTopic == "" && !codec.IsLMQ(d.topic) {
		h.QueueOffset = &d.Offset
	}
	if d.topic != codec.DLQTopic(d.group) { // else it is one already
		if err := s.o.Backend.SendBack(c.ctx, &c.Call, d.Broker, h); err != nil {
			return err
		}
	}
	if err := s.ack(c, d); err != nil { // an error would make the client store another copy
		s.o.Log.Debug("dead letter not acknowledged", "topic", d.topic, "group", d.group, "msgId", messageID, "error", err)
	}
	return nil
}
