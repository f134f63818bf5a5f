package grpcserver

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"slices"
	"strings"
	"sync"
	"time"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/protobuf/proto"

	"skylark/codec"
	"skylark/internal/shared/backend"
)

const (
	// maxEntries bounds the messages of a send and the receipts of an ack.
	maxEntries = 1 << 14
	// minSendLimitBytes is the size up to which a send is decoded, whatever maxMessageSize is.
	minSendLimitBytes = 32 << 20
	// maxBatchBytes bounds the records of one batch for a broker, and recordOverheadBytes is what it adds to each.
	maxBatchBytes, recordOverheadBytes = 1 << 20, 384
)

// sendState is the reused memory of one send.
type sendState struct {
	topic     string
	asked     [2]string // the namespace and the name in the request
	stored    []byte    // topic
	route     *backend.Topic
	now       int64
	room      int // for uncompressed bodies
	malformed bool
	current   incoming
	messages  []prepared
	props     []byte
	batch     []byte
	header    codec.SendMessageHeader
}

// prepared is a valid message in the form that brokers take.
type prepared struct {
	id, group, body, props []byte
	born                   int64
	sysFlag                int32
	kind                   v2.MessageType
}

var (
	sendStates   = sync.Pool{New: func() any { return new(sendState) }}
	defaultTopic = []byte(codec.AutoCreateTopicKey)
)

func (st *sendState) release() {
	if cap(st.props)+cap(st.batch) <= maxKeptBytes {
		clear(st.messages)
		st.current.decode(fieldReader{})
		*st = sendState{asked: st.asked, stored: st.stored, current: st.current, messages: st.messages[:0], props: st.props[:0],
			batch: st.batch}
		sendStates.Put(st)
	}
}

// sendMessage validates all messages before it stores any. It stores none after one that failed, to keep their order.
func (s *Server) sendMessage(c *call) error {
	data, err := s.readSend(c)
	if err != nil {
		return err
	}
	st := sendStates.Get().(*sendState)
	defer st.release()
	if err := s.prepareAll(c, st, data); err != nil {
		return err
	}
	var overall *v2.Status
	resp, turn := newOutput(), s.turn(st.topic)
	for rest := st.messages; len(rest) > 0; {
		run := rest[:s.batchLength(rest)]
		broker, queueID, ok := writeQueue(st.route, run[0].group, turn)
		if !ok {
			return refuse(v2.Code_FORBIDDEN, "no writable queue in topic %s", st.topic)
		}
		var sent backend.Sent
		if err == nil {
			sent, err = s.store(c, st, broker, queueID, run)
			s.traceSent(c, st, broker, run, err == nil)
		}
		outcome := statusOf(err)
		for i := range run {
			*resp = appendSendResult(*resp, &run[i], outcome, sent, transactionID{broker: broker, marked: st.topic != st.asked[1]})
			sent.QueueOffset++
		}
		rest, overall = rest[len(run):], combine(overall, outcome)
	}
	*resp = appendStatus(*resp, 1, overall)
	return c.sendEncoded(resp)
}

// appendSendResult appends an entry of a SendMessageResponse. id lacks its offsets.
func appendSendResult(dst []byte, m *prepared, outcome *v2.Status, sent backend.Sent, id transactionID) []byte {
	const fieldStatus, fieldID, fieldTransactionID, fieldOffset, fieldRecallHandle = 1, 2, 3, 4, 5
	dst, start := beginNested(dst, 2)
	dst = appendBytes(appendStatus(dst, fieldStatus, outcome), fieldID, m.id)
	if outcome == statusOK {
		dst = appendBytes(appendInt(dst, fieldOffset, int64(sent.QueueOffset)), fieldRecallHandle, sent.RecallHandle)
		if m.kind == v2.MessageType_TRANSACTION {
			id.queueOffset, id.phyOffset = sent.QueueOffset, sent.PhyOffset
			dst = appendBytes(dst, fieldTransactionID, id.String())
		}
	}
	return endNested(dst, start)
}

func (s *Server) readSend(c *call) ([]byte, error) {
	select {
	case c.conn.arriving <- struct{}{}:
	case <-c.ctx.Done():
		return nil, c.ctx.Err()
	}
	defer func() { <-c.conn.arriving }()
	return c.read(max(minSendLimitBytes, s.maxMessageBytes()+maxRequestBytes), v2.Code_MESSAGE_BODY_TOO_LARGE)
}

// prepareAll decodes and validates a SendMessageRequest.
func (s *Server) prepareAll(c *call, st *sendState, data []byte) (err error) {
	st.now, st.room = time.Now().UnixMilli(), codec.MaxDecompressedBytes
	for r := (fieldReader{rest: data, malformed: &st.malformed}); err == nil && r.next(); {
		if r.number == 1 && r.data != nil {
			st.current.decode(r.nested())
			err = s.prepare(c, st)
		}
	}
	switch {
	case st.malformed:
		return refuse(v2.Code_BAD_REQUEST, "the request is no %sSendMessageRequest", protoPackage)
	case err != nil:
		return err
	case len(st.messages) == 0:
		return refuse(v2.Code_MESSAGE_CORRUPTED, "no message to send: messages is empty")
	}
	st.route, err = s.o.Backend.Topic(c.ctx, st.topic, true)
	for i := 0; i < len(st.messages) && err == nil; i++ {
		err = s.checkType(st.topic, st.route, st.messages[i].kind)
	}
	return err
}

// prepare adds st.current to st.messages.
func (s *Server) prepare(c *call, st *sendState) (err error) {
	m := &st.current
	switch other := string(m.topic[1]) != st.asked[1] || string(m.topic[0]) != st.asked[0]; {
	case len(st.messages) == 0:
		err = s.setTopic(c, st, other)
	case other:
		err = refuse(v2.Code_MESSAGE_CORRUPTED, "the topic of message %d differs from the first", len(st.messages))
	case len(st.messages) == maxEntries:
		err = refuse(v2.Code_PAYLOAD_TOO_LARGE, "too many messages, max is %d", maxEntries)
	}
	if err = cmp.Or(err, m.check(s.cfg, s.maxMessageBytes(), st.now), c.mayDispatch(m)); err != nil {
		return err
	}
	start := len(st.props)
	st.props = m.appendProperties(st.props, st.stored)
	if delay := millis(m.delivery.millis() - st.now); delay > 0 && s.cfg.UseDelayLevel {
		level := 1 + slices.IndexFunc(s.delayLevels, func(d time.Duration) bool { return d > delay })
		st.props = appendNumberProperty(st.props, codec.PropDelayTimeLevel, int64(cmp.Or(level, len(s.delayLevels))))
	}
	p := prepared{id: m.id, group: m.group, body: m.body, props: st.props[start:], born: st.now,
		kind: messageType(m.transactional, m.delivery.set, len(m.group) > 0, m.prioritized, len(m.lite) > 0)}
	if len(p.group) == 0 {
		p.group = m.lite // a lite topic stays on one broker
	}
	if len(p.props) > codec.MaxPropertiesBytes {
		return refuse(v2.Code_MESSAGE_PROPERTIES_TOO_LARGE, "user_properties and system_properties have %d bytes, max is %d",
			len(p.props), codec.MaxPropertiesBytes)
	}
	if m.born.set && m.born.valid() {
		p.born = m.born.millis()
	}
	if m.gzip {
		p.body, p.sysFlag, err = s.storedBody(m.body, &st.room)
	}
	if m.transactional {
		p.sysFlag |= codec.SysFlagTransactionPrepared
	}
	st.messages = append(st.messages, p)
	return err
}

// setTopic resolves and checks the topic of st.current. changed says that it differs from that of the last send.
func (s *Server) setTopic(c *call, st *sendState, changed bool) error {
	for i := 0; changed && i < len(st.asked); i++ {
		text := st.current.topic[i]
		st.asked[i] = string(text[:min(len(text), codec.MaxRetryTopicLength+1)])
	}
	n, err := s.resolveIn(c, st.asked[0], st.asked[1], "")
	if err != nil {
		return err
	}
	st.topic, st.stored = n.topic, append(st.stored[:0], n.topic...)
	return c.mayPublish(st.topic)
}

// mayDispatch checks the light queues that a message asks to be copied to.
func (c *call) mayDispatch(m *incoming) error {
	for _, p := range m.user {
		if c.Principal == nil || string(p[0]) != codec.PropInnerMultiDispatch {
			continue
		}
		for name := range strings.SplitSeq(string(p[1]), codec.LMQDispatchSeparator) {
			if err := c.Principal.Publish(name); err != nil {
				return denied(err)
			}
		}
	}
	return nil
}

// batchLength returns how many of the first messages a broker can store as one batch, and at least 1.
// A batch goes to one queue, so it holds one message group: each group keeps its order only in its own queue.
func (s *Server) batchLength(messages []prepared) int {
	size := 0
	for i := range messages {
		m := &messages[i]
		size += len(m.body) + len(m.props) + recordOverheadBytes
		if size > maxBatchBytes || exceeds(size, s.maxMessageBytes()) || m.sysFlag != 0 || m.kind == v2.MessageType_DELAY ||
			m.kind == v2.MessageType_LITE || m.kind == v2.MessageType_PRIORITY || !bytes.Equal(m.group, messages[0].group) {
			return max(i, 1)
		}
	}
	return len(messages)
}

func (s *Server) store(c *call, st *sendState, broker string, queueID int32, run []prepared) (backend.Sent, error) {
	first, topic := &run[0], st.stored
	if first.kind == v2.MessageType_TRANSACTION {
		s.expectCheckBack(c, st.topic)
	}
	// With a real template as its default topic, a send by an old route would bring a deleted topic back, without its type.
	st.header = codec.SendMessageHeader{ProducerGroup: topic, Topic: topic, DefaultTopic: topic,
		DefaultTopicQueueNums: 4, QueueID: queueID, SysFlag: first.sysFlag, BornTimestamp: first.born, Batch: len(run) > 1}
	if len(run) == 1 {
		st.header.Properties.Value = first.props
		return s.o.Backend.Send(c.ctx, &c.Call, broker, &st.header, first.body)
	}
	st.batch = st.batch[:0]
	for i := range run { // the sizes have been checked
		st.batch, _ = codec.AppendBatchEntry(st.batch, codec.BatchEntry{Body: run[i].body, Properties: run[i].props})
	}
	return s.o.Backend.Send(c.ctx, &c.Call, broker, &st.header, st.batch)
}

func (s *Server) recallMessage(c *call, req *v2.RecallMessageRequest) (proto.Message, error) {
	name, err := s.published(c, req.Topic)
	if err != nil {
		return nil, err
	}
	t, err := s.o.Backend.Topic(c.ctx, name, false)
	if err == nil {
		err = s.checkType(name, t, v2.MessageType_DELAY)
	}
	if err != nil {
		return nil, err
	}
	text, err := base64.RawURLEncoding.DecodeString(strings.TrimRight(req.RecallHandle, "="))
	parts := strings.SplitN(string(text), " ", 4) // version, topic and broker; the broker checks the rest
	if err != nil || len(parts) < 4 {
		return nil, refuse(v2.Code_BAD_REQUEST, "recall_handle %.100q is invalid", req.RecallHandle)
	}
	id, err := s.o.Backend.Recall(c.ctx, &c.Call, parts[2],
		&codec.RecallMessageRequestHeader{ProducerGroup: name, Topic: name, RecallHandle: req.RecallHandle})
	return &v2.RecallMessageResponse{Status: statusOK, MessageId: id}, err
}
