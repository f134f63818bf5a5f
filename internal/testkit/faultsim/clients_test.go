package faultsim

import (
	"fmt"
	"maps"
	"strconv"
	"strings"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/broker/pop"
	"skylark/client"
	"skylark/codec"
)

const (
	queues       = 2
	longestDelay = 20 * time.Second
	pullGroup    = "pull"
)

var (
	topics = []string{"orders", "eu_orders"}
	// popGroups are chosen so that both have the retry topic %RETRY%shop_eu_orders.
	popGroups  = map[string]string{"orders": "shop_eu", "eu_orders": "shop"}
	retryTopic = codec.RetryTopic(pullGroup)
	delays     = []time.Duration{time.Second, 5 * time.Second, longestDelay}
)

// insist repeats an administrative request after the faults have ended.
func (w *world) insist(code int, header any) {
	if !succeeded(w.call(request(code, header))) {
		w.cure()
		answer := w.call(request(code, header))
		require.True(w.t, succeeded(answer), "%v", answer)
	}
}

func (w *world) createTopic(topic string) {
	w.insist(codec.ReqUpdateAndCreateTopic, &codec.CreateTopicRequestHeader{Topic: topic,
		DefaultTopic:  codec.AutoCreateTopicKey,
		Attributes:    w.topicAttributes(),
		ReadQueueNums: queues, WriteQueueNums: queues, Perm: 6, TopicFilterType: "SINGLE_TAG"})
}

func (w *world) recreateTopic() {
	topic := pick(w, topics)
	w.note("delete and create %s", topic)
	w.insist(codec.ReqDeleteTopicInBroker, &codec.TopicRequestHeader{Topic: topic})
	for _, m := range w.messages {
		m.deleted = m.deleted || m.topic == topic
	}
	maps.DeleteFunc(w.slots, func(at slot, o occupant) bool { return o.deleted || at.topic == topic })
	delete(w.purgedTo, topic)
	w.createTopic(topic)
}

func (w *world) sendSome() {
	for range 1 + w.rnd.IntN(4) {
		w.send()
	}
}

func (w *world) send() {
	m := &message{id: len(w.messages), kind: pick(w, []string{"plain", "plain", "plain", "delay", "timer", "half"}),
		topic: pick(w, topics), sentAt: time.Now(), starts: w.starts, storedFrom: w.clock.Millis(), storedBy: w.latestWall}
	m.body = fmt.Sprintf("%0*d%s", idDigits, m.id, strings.Repeat("x", w.rnd.IntN(pick(w, []int{100, 1000, 9000}))))
	w.messages = append(w.messages, m)
	props := map[string]string{codec.PropUniqKey: fmt.Sprintf("%032X", m.id), "WAIT": "true"}
	if w.archive == compacted {
		props[codec.PropKeys] = m.key()
	}
	switch level := w.rnd.IntN(len(delays)); m.kind {
	case "delay":
		m.delay, props[codec.PropDelayTimeLevel] = delays[level], strconv.Itoa(level+1)
	case "timer":
		m.dueMillis = w.clock.Millis() + 2*delays[level].Milliseconds()
		props["TIMER_DELIVER_MS"] = strconv.FormatInt(m.dueMillis, 10)
	case "half":
		props["TRAN_MSG"], props["PGROUP"] = "true", "producers"
		m.transaction = &codec.EndTransactionRequestHeader{Topic: m.topic, ProducerGroup: "producers"}
	}
	req := codec.NewRequest(codec.ReqSendMessageV2)
	header := codec.SendMessageHeader{ProducerGroup: []byte("producers"), Topic: []byte(m.topic), QueueID: w.rnd.Int32N(queues),
		DefaultTopic: []byte(codec.AutoCreateTopicKey), BornTimestamp: w.clock.Millis(),
		Properties: codec.Field{Value: codec.EncodeProperties(props)}}
	header.Encode(req)
	req.Body = []byte(m.body)
	synctest.Wait()
	failedBefore := w.logFailed.Load()
	answer := w.call(req)
	if m.acknowledged = succeeded(answer); !m.acknowledged {
		w.note("%v refused", m)
		require.True(w.t, w.ailing(), "refused without a fault: %v", answer)
		return
	}
	require.False(w.t, failedBefore, "acknowledged after a failed sync: %v", m)
	var h codec.SendMessageResponseHeader
	require.NoError(w.t, codec.DecodeHeader(answer, &h))
	_, phyOffset, err := codec.ParseOffsetMsgID(h.MsgID)
	require.NoError(w.t, err)
	w.note("%v: queue %d offset %d, log %d", m, h.QueueID, h.QueueOffset, phyOffset)
	if tx := m.transaction; tx != nil {
		tx.TranStateTableOffset, tx.CommitLogOffset = h.QueueOffset, phyOffset
		tx.MsgID, tx.TransactionID = h.TransactionID, h.TransactionID
	} else if m.kind == "plain" {
		w.occupy(slot{m.topic, h.QueueID, h.QueueOffset}, m, phyOffset)
	}
}

func (w *world) undecided() *message {
	for _, m := range w.messages {
		if m.transaction != nil && m.transaction.CommitOrRollback == codec.SysFlagTransactionNone {
			return m
		}
	}
	return nil
}

// decide ends a transaction at the producer, which tells the broker or waits to be asked.
func (w *world) decide() {
	m := w.undecided()
	if m == nil {
		return
	}
	m.transaction.CommitOrRollback = codec.SysFlagTransactionRollback
	if m.acknowledged && w.rnd.IntN(4) > 0 {
		m.transaction.CommitOrRollback = codec.SysFlagTransactionCommit
	}
	w.note("%v is decided: %v", m, m.visible())
	if m.acknowledged && w.rnd.IntN(2) == 0 {
		w.call(request(codec.ReqEndTransaction, m.transaction))
	}
}

func (w *world) asked(_ *client.Conn, req *codec.Command) *codec.Command {
	if req.Code == codec.ReqCheckTransactionState && len(w.checks) < cap(w.checks) {
		w.checks <- req.Clone()
	}
	return nil
}

// answerChecks keeps the producer registered and answers the broker's questions.
func (w *world) answerChecks() {
	heartbeat := codec.NewRequest(codec.ReqHeartBeat)
	heartbeat.Body = []byte(`{"clientID":"c","producerDataSet":[{"groupName":"producers"}],"consumerDataSet":[]}`)
	w.call(heartbeat)
	for len(w.checks) > 0 {
		req := <-w.checks
		var h codec.CheckTransactionStateRequestHeader
		require.NoError(w.t, codec.DecodeHeader(req, &h))
		rec, err := codec.ParseRecord(req.Body, false)
		require.NoError(w.t, err)
		end := *w.find(rec.Body).transaction
		if end.CommitOrRollback == codec.SysFlagTransactionNone {
			continue
		}
		end.TranStateTableOffset, end.CommitLogOffset, end.FromTransactionCheck = h.TranStateTableOffset, h.CommitLogOffset, true
		end.MsgID, end.TransactionID = h.MsgID, h.TransactionID
		w.call(request(codec.ReqEndTransaction, &end))
	}
}

// eachRecord calls f with the messages of an answer.
func (w *world) eachRecord(topic string, answer *codec.Command, f func(m *message, rec *codec.Record)) {
	for b := answer.Body; len(b) > 0; {
		rec, err := codec.ParseRecord(b, false)
		require.NoError(w.t, err, "a consumer cannot parse what it got")
		if m := w.arrived(topic, &rec); m != nil {
			f(m, &rec)
		}
		b = b[rec.TotalSize:]
	}
}

// pullAll reads every queue from its start, and misses nothing that was there before and has not expired.
func (w *world) pullAll() {
	synctest.Wait()
	seen := make(map[slot]bool)
	for _, topic := range append([]string{retryTopic}, topics...) {
		for queueID := range int32(queues) {
			w.pull(slot{topic, queueID, 0}, seen)
		}
	}
	for at, o := range w.slots {
		if !seen[at] && !o.excused && !o.mayBePurged && w.mustStay(at, o) && !w.ailing() {
			w.t.Fatalf("lost: %v, which was at %v", o.message, at)
		}
	}
}

func (w *world) pull(at slot, seen map[slot]bool) {
	for {
		req := codec.NewRequest(codec.ReqPullMessage)
		header := codec.PullMessageHeader{ConsumerGroup: []byte(pullGroup), Topic: []byte(at.topic), QueueID: at.queueID,
			QueueOffset: at.offset, MaxMsgNums: 32, SysFlag: codec.PullFlagSubscription, Subscription: []byte("*"),
			RequestSource: codec.RequestSourceSDK}
		header.Encode(req)
		var h codec.PullMessageResponseHeader
		answer := w.call(req)
		if answer == nil || codec.DecodeHeader(answer, &h) != nil || h.NextBeginOffset <= at.offset {
			return
		}
		w.eachRecord(at.topic, answer, func(m *message, rec *codec.Record) {
			at.offset, m.pulled = rec.QueueOffset, true
			if at.topic == retryTopic {
				m.sentBackAt = time.Time{}
			}
			seen[at] = true
			w.occupy(at, m, rec.PhyOffset)
		})
		at.offset = h.NextBeginOffset
	}
}

// sendBack has the pull group fail the newest message that it knows of.
func (w *world) sendBack() {
	var newest occupant
	for at, o := range w.slots {
		if at.topic != retryTopic && o.phyOffset >= newest.phyOffset {
			newest = o
		}
	}
	if newest.message != nil && succeeded(w.call(request(codec.ReqConsumerSendMsgBack,
		&codec.ConsumerSendMsgBackRequestHeader{Offset: newest.phyOffset, Group: pullGroup, DelayLevel: 1 + w.rnd.Int32N(3)}))) {
		w.note("%v sent back", newest.message)
		newest.sentBackAt = time.Now()
	}
}

func (w *world) popSome() { w.pop(pick(w, topics), 0.6) }

// popAll pops until nothing comes, and acknowledges a share of the messages.
func (w *world) popAll(share float64) {
	for _, topic := range topics {
		for empty := 0; empty < 3; {
			if w.pop(topic, share) == 0 {
				empty++
			}
		}
	}
}

func (w *world) pop(topic string, share float64) (count int) {
	group := popGroups[topic]
	answer := w.call(request(codec.ReqPopMessage, &codec.PopMessageRequestHeader{ConsumerGroup: group, Topic: topic,
		QueueID: -1, MaxMsgNums: 8, InvisibleTime: pick(w, delays[1:]).Milliseconds(), BornTime: w.clock.Millis()}))
	if !succeeded(answer) {
		return 0
	}
	var h codec.PopMessageResponseHeader
	require.NoError(w.t, codec.DecodeHeader(answer, &h))
	w.eachRecord(topic, answer, func(m *message, rec *codec.Record) {
		count, m.popped = count+1, true
		receipt, ack := receiptOf(rec, &h), w.rnd.Float64() < share
		if w.note("%v popped as %q, acknowledged: %v", m, receipt, ack); ack {
			m.popAcknowledged = true
			w.call(request(codec.ReqAckMessage, &codec.AckMessageRequestHeader{ConsumerGroup: group,
				Topic:   pop.RealTopic(topic, group, strconv.Itoa(receipt.Flag)),
				QueueID: receipt.QueueID, ExtraInfo: receipt.String(), Offset: receipt.Offset}))
		}
	})
	return count
}

// receiptOf makes a receipt as clients do.
func receiptOf(rec *codec.Record, h *codec.PopMessageResponseHeader) pop.Receipt {
	text, _ := rec.Property(codec.PropPopCK)
	if receipt, err := pop.ParseReceipt(string(text)); err == nil {
		return receipt
	}
	receipt := pop.Receipt{PopTime: h.PopTime, Invisible: h.InvisibleTime, ReviveQID: h.ReviveQID, Broker: "b",
		QueueID: rec.QueueID, Offset: rec.QueueOffset}
	for entry := range strings.SplitSeq(h.StartOffsetInfo, ";") {
		_, _ = fmt.Sscanf(entry, fmt.Sprintf("0 %d %%d", rec.QueueID), &receipt.StartOffset) // one of them matches
	}
	return receipt
}
