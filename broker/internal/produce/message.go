package produce

import (
	"fmt"
	"math/rand/v2"
	"strconv"

	"skylark/broker/internal/msgprop"
	"skylark/broker/internal/refusal"
	"skylark/broker/topic"
	"skylark/broker/transaction"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/store"
)

// buildMessage turns the current request into the message to be stored.
func (batch *Batch) buildMessage(t *topic.Topic, dead bool) error {
	svc, h, m := batch.svc, &batch.req.Header, &batch.msg
	if n := len(batch.req.Body); n == 0 || n > batch.cfg.Store.MaxMessageSize {
		return bodySizeError(n, batch.cfg.Store.MaxMessageSize)
	}
	batch.resp.RecallHandle, batch.entries, batch.inner = nil, 0, false
	*m = codec.Message{
		Topic: t.Name, QueueID: h.QueueID, Flag: h.Flag, SysFlag: h.SysFlag &^ codec.SysFlagTransactionMask,
		BornTimestamp: h.BornTimestamp, BornHost: batch.caller.Conn.RemoteAddr(), StoreHost: svc.o.Self.StoreHost(),
		ReconsumeTimes: h.ReconsumeTimes, Body: batch.req.Body,
	}
	if h.QueueID < 0 {
		m.QueueID = anyQueue(t)
	}
	batch.queueID = m.QueueID
	if dead {
		m.QueueID = 0
	}
	if t.Config.TopicFilterType == body.MultiTag {
		m.SysFlag |= codec.SysFlagMultiTags
	}
	s := batch.copyProperties(dead)
	m.Properties = batch.props
	isCopy := dead || codec.IsRetryTopic(t.Name)
	if isCopy && s.innerNum { // from a consumer that cannot unpack an inner batch
		m.Properties, s.innerNum = codec.RemoveProperty(nil, m.Properties, codec.PropInnerNum), false
	}
	m.WaitStoreMsgOK = !s.noWait
	batch.event, batch.dead = s.event(), nil
	if dead {
		batch.dead = svc.deadLetterSeries(t, m.Properties)
	}
	inner := s.isInner(h, t)
	if why := s.illegal(h, t, inner); why != "" {
		return refusal.New(codec.RespMessageIllegal, why)
	}
	if s.priority || s.lite {
		if err := batch.place(&s, t); err != nil {
			return err
		}
	}
	if !h.Batch && !batch.roomForRetry(len(m.Properties), t.Name) {
		return refusal.New(codec.RespMessageIllegal, errNoRoomForRetry.Error())
	}
	if s.replyTo != nil && !isCopy { // retries are sent by consumers
		svc.o.Clients.NoteRequester(s.replyTo, batch.caller.Conn)
	}
	if h.Batch || inner {
		if err := batch.checkEntries(&s, m, t); err != nil || !inner {
			return err
		}
		return batch.markInnerBatch()
	}
	if isCopy {
		return batch.routeCopy(&s, dead)
	}
	return batch.route(&s)
}

// routeCopy is route for a retry or a dead letter that a consumer sends. The consumer has added properties, so the copy
// gives up what it must to fit into a record, at last its delay.
func (batch *Batch) routeCopy(s *propertySummary, dead bool) error {
	m, direct, fits := &batch.msg, batch.msg, false
	if !dead { // else the marks of a transaction or a timer are left over from the original
		if err := batch.route(s); err != nil {
			return err
		}
	}
	if m.Properties, fits = msgprop.Fit(m.Properties); !fits && (dead || m.Topic == codec.ScheduleTopic) {
		*m = direct
		m.Properties, _ = msgprop.Fit(codec.RemoveProperty(nil, m.Properties, msgprop.Delays...))
	}
	return nil
}

var errNoRoomForRetry = fmt.Errorf("the properties leave no room for %s, which a retry needs; the limit is %d bytes",
	codec.PropRetryTopic, codec.MaxPropertiesBytes)

// roomForRetry is false for properties of n bytes that fit into a record, but not with the topic's name in place of the
// broker's informational properties.
func (batch *Batch) roomForRetry(n int, topicName string) bool {
	return n-len(batch.cfg.properties)+len(codec.PropRetryTopic)+len(topicName)+2 <= codec.MaxPropertiesBytes ||
		n > codec.MaxPropertiesBytes || codec.IsRetryTopic(topicName) || codec.IsDLQTopic(topicName)
}

// anyQueue is for a send that names no queue.
func anyQueue(t *topic.Topic) int32 { return rand.Int32N(max(t.Config.WriteQueueNums, 1)) }

// illegal returns why the message is invalid, or "".
func (s *propertySummary) illegal(h *codec.SendMessageHeader, t *topic.Topic, inner bool) string {
	switch {
	case h.SysFlag&codec.SysFlagInnerBatch != 0 && !inner:
		return "an inner batch is not taken: the queue type of topic " + t.Name + " is not BatchCQ"
	case s.innerNum && !inner:
		return "the property " + codec.PropInnerNum + " belongs to inner batches"
	case h.SysFlag&codec.SysFlagTransactionMask == codec.SysFlagTransactionRollback:
		return "the message is marked as rolled back"
	case t.Compaction && !s.keys && !h.Batch:
		return "Required message key is missing"
	}
	return ""
}

// route redirects half, delayed and timed messages to their system topics.
func (batch *Batch) route(s *propertySummary) error {
	svc, h, m := batch.svc, &batch.req.Header, &batch.msg
	level := 0
	if s.delay != nil {
		var err error
		if level, err = strconv.Atoi(string(s.delay)); err != nil {
			return refusal.Newf(codec.RespMessageIllegal, "the property DELAY has the value %q, which is no number", s.delay)
		}
	}
	if s.transaction && !(h.ReconsumeTimes > 0 && level > 0) { // clients below 4.6.1 leave the mark on retries
		return batch.routeHalf(s)
	}
	switch {
	case level > 0:
		svc.o.Delivery.Engines().Schedule.Rewrite(m, level)
		batch.props = m.Properties
		batch.resp.TransactionID, _ = codec.LookupProperty(m.Properties, codec.PropUniqKey)
	case s.timer && !s.timerOut:
		return batch.routeTimed()
	}
	return nil
}

// routeHalf makes a half message. Its delay or delivery time applies when it is committed.
func (batch *Batch) routeHalf(s *propertySummary) error {
	svc, m := batch.svc, &batch.msg
	switch {
	case batch.cfg.Broker.RejectTransactionMessage:
		return refusal.Newf(codec.RespNoPermission, "the broker[%s] sending transaction message is forbidden",
			svc.o.Self.Addr.Text)
	case svc.o.Delivery.Engines().Transactions.Full():
		return refusal.Newf(codec.RespSystemBusy, "%d transactions are open, that is the limit", transaction.MaxOpen)
	case s.timer && !s.timerOut:
		probe := *m // what the timer would refuse at the commit is refused now
		if status, err := svc.o.Delivery.RewriteTimed(&probe); status != store.PutOK {
			return refusal.Put(&store.PutResult{Status: status, Err: err})
		}
	}
	transaction.Rewrite(m)
	batch.props = m.Properties
	batch.resp.TransactionID, _ = codec.LookupProperty(m.Properties, codec.PropUniqKey)
	return nil
}

// routeTimed redirects a message with a delivery time, and gives it a recall handle.
func (batch *Batch) routeTimed() error {
	m := &batch.msg
	realTopic := m.Topic
	if status, err := batch.svc.o.Delivery.RewriteTimed(m); status != store.PutOK {
		return refusal.Put(&store.PutResult{Status: status, Err: err})
	}
	if m.Topic != codec.TimerTopic {
		return nil // it is already due
	}
	batch.props = m.Properties
	batch.resp.TransactionID, _ = codec.LookupProperty(m.Properties, codec.PropUniqKey)
	if out, ok := codec.LookupProperty(m.Properties, codec.PropTimerOutMs); ok && !codec.IsRetryTopic(realTopic) {
		batch.resp.RecallHandle = recallHandle(realTopic, batch.cfg.Broker.BrokerName, out, batch.resp.TransactionID)
	}
	return nil
}

// checkEntries validates a client's batch and each of its entries.
func (batch *Batch) checkEntries(s *propertySummary, m *codec.Message, t *topic.Topic) error {
	h := propertySummary{}
	err := codec.EachBatchEntry(m.Body, func(i int, e codec.BatchEntry) error {
		batch.entries++
		for name, value := range codec.EachProperty(e.Properties) {
			h.note(name, value)
		}
		if h.delayed() || h.timer || h.transaction {
			return fmt.Errorf("entry %d: a message of a batch can be neither delayed nor transactional", i)
		}
		if h.lite && t.IsLite() {
			return fmt.Errorf("entry %d: a message of a batch cannot have a lite topic", i)
		}
		if !batch.roomForRetry(len(e.Properties)+len(m.Properties), m.Topic) {
			return fmt.Errorf("entry %d: %w", i, errNoRoomForRetry)
		}
		return nil
	})
	if err == nil && (s.delayed() || s.timer || s.transaction) {
		err = fmt.Errorf("a batch can be neither delayed nor transactional")
	}
	if err != nil {
		return refusal.New(codec.RespMessageIllegal, err.Error())
	}
	return nil
}

// isInner reports whether a client's batch is stored as one record, which consumers unpack. That needs a topic with
// queue.type=BatchCQ and a batch with its own id, as 5.x clients send it.
func (s *propertySummary) isInner(h *codec.SendMessageHeader, t *topic.Topic) bool {
	return t.BatchCQ && (h.Batch && s.uniqKey != nil || h.SysFlag&codec.SysFlagInnerBatch != 0)
}

// markInnerBatch marks the message, whose entries have been checked, as an inner batch.
func (batch *Batch) markInnerBatch() error {
	m, n := &batch.msg, batch.entries
	if n < 1 || n > store.MaxInnerMessages {
		return refusal.Newf(codec.RespMessageIllegal, "an inner batch of %d messages, at most %d", n, store.MaxInnerMessages)
	}
	m.SysFlag |= codec.SysFlagNeedUnwrap | codec.SysFlagInnerBatch
	if _, ok := codec.LookupProperty(m.Properties, codec.PropInnerNum); ok {
		m.Properties = codec.RemoveProperty(nil, m.Properties, codec.PropInnerNum)
	}
	m.Properties = codec.AppendProperty(m.Properties, codec.PropInnerNum, strconv.Itoa(n))
	batch.props = m.Properties
	batch.resp.TransactionID, _ = codec.LookupProperty(m.Properties, codec.PropUniqKey)
	batch.inner = true
	return nil
}
