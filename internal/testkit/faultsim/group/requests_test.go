package group

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"skylark/broker/pop"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/protocol"
)

const producerGroup = "producers"

// request makes a command. Header and content may be nil.
func request(code int, header, content any) *codec.Command {
	req := protocol.NewRequest(code, header)
	if content != nil {
		req.Body = sure(body.Encode(content))
	}
	return req
}

// sure is for what can fail only by a mistake in this package.
func sure[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func putTopic(name string, queues int) *codec.Command {
	return request(codec.ReqUpdateAndCreateTopic, &codec.CreateTopicRequestHeader{Topic: name, Perm: 6,
		DefaultTopic: codec.AutoCreateTopicKey, ReadQueueNums: int32(queues), WriteQueueNums: int32(queues),
		TopicFilterType: "SINGLE_TAG"}, nil)
}

func deleteTopic(name string) *codec.Command {
	return request(codec.ReqDeleteTopicInBroker, &codec.TopicRequestHeader{Topic: name}, nil)
}

func putGroup(name string, retries int) *codec.Command {
	g := body.NewSubscriptionGroupConfig(name)
	g.RetryMaxTimes = int32(retries)
	return request(codec.ReqUpdateAndCreateSubscriptionGroup, nil, g)
}

func deleteGroup(name string) *codec.Command {
	return request(codec.ReqDeleteSubscriptionGroup,
		&codec.DeleteSubscriptionGroupRequestHeader{GroupName: name, CleanOffset: true}, nil)
}

func putMode(group, topic string, shared int) *codec.Command {
	return request(codec.ReqSetMessageRequestMode, nil,
		&body.SetMessageRequestModeRequestBody{ConsumerGroup: group,
			Topic: topic, Mode: "POP", PopShareQueueNum: int32(shared)})
}

func putUser(code int, name, password string) *codec.Command {
	return request(code, &codec.UserRequestHeader{Username: name},
		&body.UserInfo{Password: password, UserType: "Super"})
}

func deleteUser(name string) *codec.Command {
	return request(codec.ReqAuthDeleteUser, &codec.UserRequestHeader{Username: name}, nil)
}

// putPolicy lets a user read a topic from one address.
func putPolicy(user, topic, source string) *codec.Command {
	entry := &body.ACLEntry{Resource: "Topic:" + topic, Actions: []string{"Sub"}, SourceIPs: []string{source},
		Decision: "Allow"}
	return request(codec.ReqAuthCreateACL, nil,
		&body.ACLInfo{Subject: "User:" + user, Policies: []*body.ACLPolicy{{Entries: []*body.ACLEntry{entry}}}})
}

func deletePolicy(user, topic string) *codec.Command {
	return request(codec.ReqAuthDeleteACL,
		&codec.ACLRequestHeader{Subject: "User:" + user, Resource: "Topic:" + topic}, nil)
}

// slot is a place in a queue.
type slot struct {
	topic   string
	queueID int32
	offset  codec.QueueOffset
}

func commit(group string, at slot) *codec.Command {
	return request(codec.ReqUpdateConsumerOffset, &codec.UpdateConsumerOffsetRequestHeader{ConsumerGroup: group,
		Topic: at.topic, QueueID: at.queueID, CommitOffset: at.offset}, nil)
}

func queryOffset(group string, in slot) *codec.Command {
	return request(codec.ReqQueryConsumerOffset,
		&codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: group, Topic: in.topic, QueueID: in.queueID}, nil)
}

func reset(group string, to slot) *codec.Command {
	return request(codec.ReqInvokeBrokerToResetOffset,
		&codec.ResetOffsetRequestHeader{Group: group, Topic: to.topic,
			QueueID: to.queueID, Offset: &to.offset, Timestamp: -1, IsForce: true}, nil)
}

func pull(group string, from slot) *codec.Command {
	req := codec.NewRequest(codec.ReqPullMessage)
	h := codec.PullMessageHeader{ConsumerGroup: []byte(group), Topic: []byte(from.topic), QueueID: from.queueID,
		QueueOffset: from.offset, MaxMsgNums: 32, SysFlag: codec.PullFlagSubscription, Subscription: []byte("*"),
		RequestSource: codec.RequestSourceSDK}
	h.Encode(req)
	return req
}

func sendBack(group string, at codec.PhyOffset) *codec.Command {
	return request(codec.ReqConsumerSendMsgBack,
		&codec.ConsumerSendMsgBackRequestHeader{Offset: at, Group: group, DelayLevel: 1}, nil)
}

// lockQueue is a request to lock or, with its code, to unlock a queue.
func lockQueue(code int, group, clientID string, queue slot) *codec.Command {
	return request(code, nil, &body.LockBatchRequestBody{ClientID: clientID, ConsumerGroup: group,
		MQSet: []body.MessageQueue{{BrokerName: brokerName, Topic: queue.topic, QueueID: queue.queueID}}})
}

func granted(answer *codec.Command) bool {
	var locked body.LockBatchResponseBody
	return decoded(answer, &locked) && len(locked.LockOKMQSet) > 0
}

func producerHeartbeat() *codec.Command {
	return request(codec.ReqHeartBeat, nil,
		&body.HeartbeatData{ClientID: "producer",
			ProducerDataSet: []*body.ProducerData{{GroupName: producerGroup}}})
}

// popper is a group that pops from a topic.
type popper struct {
	group, topic string
	invisible    time.Duration
	orderly      bool
}

func (p popper) pop(count int, alter ...func(*codec.PopMessageRequestHeader)) *codec.Command {
	h := &codec.PopMessageRequestHeader{ConsumerGroup: p.group, Topic: p.topic,
		QueueID: -1, MaxMsgNums: int32(count), InvisibleTime: p.invisible.Milliseconds(), Order: p.orderly,
		BornTime: time.Now().UnixMilli()}
	for _, f := range alter {
		f(h)
	}
	return request(codec.ReqPopMessage, h, nil)
}

func (p popper) ack(receipt pop.Receipt) *codec.Command {
	return request(codec.ReqAckMessage, &codec.AckMessageRequestHeader{ConsumerGroup: p.group,
		Topic: pop.RealTopic(p.topic, p.group, strconv.Itoa(receipt.Flag)), QueueID: receipt.QueueID,
		ExtraInfo: receipt.String(), Offset: receipt.Offset}, nil)
}

// delivery is a message as a consumer got it.
type delivery struct {
	body, key string
	at        slot
	phyOffset codec.PhyOffset
	receipt   pop.Receipt // if it was popped
}

// deliveries returns the messages in the answer to a pull or a pop.
func (r *rig) deliveries(answer *codec.Command) (all []delivery) {
	if !succeeded(answer) {
		return nil
	}
	var h codec.PopMessageResponseHeader
	popped := codec.DecodeHeader(answer, &h) == nil
	if err := client.EachRecord(answer.Body, func(rec *codec.Record) error {
		d := delivery{body: string(rec.Body), at: slot{string(rec.Topic), rec.QueueID, rec.QueueOffset},
			phyOffset: rec.PhyOffset}
		key, _ := rec.Property(codec.PropKeys)
		if d.key = string(key); popped {
			d.receipt = receiptOf(rec, &h)
		}
		all = append(all, d)
		return nil
	}); err != nil {
		r.failf("unreadable: a consumer cannot parse what it got: %v", err)
	}
	return all
}

// receiptOf makes a receipt as clients do.
func receiptOf(rec *codec.Record, h *codec.PopMessageResponseHeader) pop.Receipt {
	text, _ := rec.Property(codec.PropPopCK)
	if receipt, err := pop.ParseReceipt(string(text)); err == nil {
		return receipt
	}
	receipt := pop.Receipt{PopTime: h.PopTime, Invisible: h.InvisibleTime, ReviveQID: h.ReviveQID,
		Broker: brokerName, QueueID: rec.QueueID, Offset: rec.QueueOffset}
	for entry := range strings.SplitSeq(h.StartOffsetInfo, ";") {
		_, _ = fmt.Sscanf(entry, fmt.Sprintf("0 %d %%d", rec.QueueID), &receipt.StartOffset) // one of them matches
	}
	return receipt
}

// skipsTo returns the offset after purged or expired messages that the answer to a pull names, or 0.
func skipsTo(answer *codec.Command) codec.QueueOffset {
	var h codec.PullMessageResponseHeader
	if answer != nil && (answer.Code == codec.RespPullRetryImmediately || answer.Code == codec.RespPullOffsetMoved) {
		sure(0, codec.DecodeHeader(answer, &h))
	}
	return h.NextBeginOffset
}

// readQueue pulls a queue from the given place to its end.
func (r *rig) readQueue(m *machine, group string, from slot) (all []delivery) {
	for {
		answer := r.pullListed(r.observer, m, pull(group, from))
		got := r.deliveries(answer)
		if next := skipsTo(answer); next > from.offset {
			from.offset = next
			continue
		}
		if len(got) == 0 {
			if !foundNothing(answer) {
				r.note("a pull from %v at %v: %s", from, m, outcome(answer))
			}
			return all
		}
		all, from.offset = append(all, got...), got[len(got)-1].at.offset+1
	}
}

// pullListed repeats a pull that a master refuses until it has listed the tier, as a consumer does, which keeps its offset.
func (r *rig) pullListed(s *session, m *machine, req *codec.Command) (answer *codec.Command) {
	within(2*listTime+max(time.Until(r.relistedAt), 0), func() bool {
		answer = s.callAt(m, req.Clone())
		return answer == nil || !r.has(tiered) || !strings.HasPrefix(answer.Remark, "store: ")
	})
	return answer
}

type kind string

const (
	plain   kind = "plain"
	batch   kind = "batch"
	delayed kind = "delayed"
	timed   kind = "timer"
	half    kind = "half"
)

// outgoing is a message that can be sent, also more than once.
type outgoing struct {
	id      int64
	kind    kind
	topic   string
	queueID int32
	body    string
	key     string
	due     time.Time // no consumer may get it earlier
	shard   string    // its sharding key, if any
}

// newMessage makes a message with a body of its own. A delayed one has the first level.
func (r *rig) newMessage(k kind, topic string, queueID int32) *outgoing {
	m := &outgoing{id: r.lastMessage.Add(1), kind: k, topic: topic, queueID: queueID}
	m.body = fmt.Sprint(k, "-", m.id)
	switch k {
	case delayed:
		m.due = time.Now().Add(time.Second - time.Millisecond)
	case timed:
		m.due = time.Now().Add(time.Duration(1+m.id%4) * time.Second)
	}
	return m
}

func (m *outgoing) properties() []byte {
	props := map[string]string{codec.PropUniqKey: fmt.Sprintf("%032X", m.id), "WAIT": "true"}
	if m.key != "" {
		props[codec.PropKeys] = m.key
	}
	if m.shard != "" {
		props[codec.PropShardingKey] = m.shard
	}
	switch m.kind {
	case delayed:
		props[codec.PropDelayTimeLevel] = "1"
	case timed: // a timer may fire up to its precision early
		props["TIMER_DELIVER_MS"] = fmt.Sprint(m.due.Add(time.Second).UnixMilli() + 1)
	case half:
		props["TRAN_MSG"], props["PGROUP"] = "true", producerGroup
	}
	return codec.EncodeProperties(props)
}

func (m *outgoing) header() *codec.SendMessageHeader {
	return &codec.SendMessageHeader{ProducerGroup: []byte(producerGroup), Topic: []byte(m.topic),
		QueueID: m.queueID, Properties: codec.Field{Value: m.properties()}}
}

func (m *outgoing) request() *codec.Command {
	h, content := m.header(), []byte(m.body)
	if h.Batch = m.body == ""; h.Batch { // only a batch can carry an empty body
		content = sure(codec.AppendBatchEntry(nil, codec.BatchEntry{Properties: m.properties()}))
	}
	return client.NewSend(h, content)
}

// sendBatch sends messages of one queue in one request, which may have a unique key of its own.
func sendBatch(messages []*outgoing, ownKey bool) *codec.Command {
	var data []byte
	for _, m := range messages {
		data = sure(codec.AppendBatchEntry(data,
			codec.BatchEntry{Body: []byte(m.body), Properties: m.properties()}))
	}
	h, props := messages[0].header(), map[string]string{"WAIT": "true"}
	if ownKey {
		props[codec.PropUniqKey] = fmt.Sprintf("B%031X", messages[0].id)
	}
	h.Batch, h.Properties = true, codec.Field{Value: codec.EncodeProperties(props)}
	return client.NewSend(h, data)
}

// stored returns where the answer to a send says that its first message is.
func stored(answer *codec.Command) (h codec.SendMessageResponseHeader, at codec.PhyOffset) {
	sure(0, codec.DecodeHeader(answer, &h))
	id, _, _ := strings.Cut(h.MsgID, ",")
	_, at, err := codec.ParseOffsetMsgID(id)
	return h, sure(at, err)
}

// endTransaction decides the half message whose send got this answer.
func endTransaction(topic string, answer *codec.Command, decision int32) *codec.Command {
	h, at := stored(answer)
	return request(codec.ReqEndTransaction, &codec.EndTransactionRequestHeader{
		Topic: topic, ProducerGroup: producerGroup, TranStateTableOffset: h.QueueOffset, CommitLogOffset: at,
		MsgID: h.TransactionID, TransactionID: h.TransactionID, CommitOrRollback: decision}, nil)
}

// answerChecks answers the questions about transactions that have come, with the decision for each body.
func (s *session) answerChecks(to *machine, decide func(body string) int32) {
	for len(s.checks) > 0 {
		req := <-s.checks
		var h codec.CheckTransactionStateRequestHeader
		sure(0, codec.DecodeHeader(req, &h))
		rec := sure(codec.ParseRecord(req.Body, false))
		decision := decide(string(rec.Body))
		s.note("is asked about %s, and says %d", rec.Body, decision)
		s.oneway(to, request(codec.ReqEndTransaction, &codec.EndTransactionRequestHeader{
			Topic: string(rec.Topic), ProducerGroup: producerGroup, CommitOrRollback: decision,
			TranStateTableOffset: h.TranStateTableOffset, CommitLogOffset: h.CommitLogOffset,
			MsgID: h.MsgID, TransactionID: h.TransactionID, FromTransactionCheck: true}, nil))
	}
}
