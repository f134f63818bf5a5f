package contract

import (
	"slices"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/protocol"
)

// change is a routine change. It begins with a group that has finished all messages, and leaves some to finishChange.
type change struct {
	name  string
	begin func(*cell)
}

var changes = []change{
	{"filter", (*cell).changeFilter},
	{"visitor", (*cell).admitVisitor},
	{"scope", (*cell).changeScope},
	{"fewer-queues", (*cell).removeQueues},
	{"reset", (*cell).replay},
	{"made-again", (*cell).makeTopicAgain},
	{"mode", (*cell).changeMode},
	{"late-topic", (*cell).makeTopicLate},
}

func (c *cell) goThrough(list []change) {
	for _, ch := range list {
		c.beginChange(ch)
		c.finishChange()
	}
}

func (c *cell) beginChange(ch change) {
	c.t.Log("change:", ch.name)
	ch.begin(c)
}

// finishChange consumes what is left. Then it widens the filter or adds the queues again.
func (c *cell) finishChange() {
	c.drain()
	if c.registered {
		c.leave(c.sys.client, "member")
		c.registered = false
	}
	if c.filter != "*" || c.removedQueues > 0 {
		if c.filter = "*"; c.removedQueues > 0 {
			c.removedQueues = 0
			c.createTopic()
			if s, ok := c.consumer.(*sdk); ok && c.kind.ordered {
				s.awaitAllQueues()
			}
		}
		c.sendSome()
		c.drain()
	}
	c.listen()
}

// join sends the heartbeat of a member to the brokers of the topic.
func (c *cell) join(via *client.Client, id, filter string, version int64) {
	member := &body.ConsumerData{GroupName: c.group, MessageModel: body.Clustering, ConsumeType: body.ConsumePop,
		ConsumeFromWhere: body.FromLastOffset, SubscriptionDataSet: []*body.SubscriptionData{
			{Topic: c.topic, SubString: filter, ExpressionType: "TAG", SubVersion: version}}}
	if c.pulls {
		member.ConsumeType = body.ConsumePassively
	}
	for _, broker := range c.brokers() {
		require.NoError(c.t, via.Heartbeat(c.t.Context(), c.sys.addr(broker),
			&body.HeartbeatData{ClientID: id, ConsumerDataSet: []*body.ConsumerData{member}}))
	}
}

func (c *cell) leave(via *client.Client, id string) {
	for _, broker := range c.brokers() {
		_, err := via.Do(c.t.Context(), c.sys.addr(broker), protocol.NewRequest(codec.ReqUnregisterClient,
			&codec.UnregisterClientRequestHeader{ClientID: id, ConsumerGroup: c.group}))
		require.NoError(c.t, err)
	}
}

// admitVisitor has a member with a newer filter, which matches nothing, come and go. Messages are sent during and after.
func (c *cell) admitVisitor() {
	if c.registered = c.pulls; c.registered {
		c.consumer.connect()
	}
	via := c.newClient()
	c.join(via, "visitor", "other", 2)
	if !c.pulls { // a pop brings its filter along
		c.filter = "other"
		require.Empty(c.t, c.receive(1))
		c.filter = "*"
	}
	c.sendToEachKey(false)
	c.drain()
	c.leave(via, "visitor")
	c.withNewListener(func() { c.sendToEachKey(false) })
}

// makeTopicLate has a new group, which starts at the end, wait for a topic. Its first read comes after the first messages.
func (c *cell) makeTopicLate() {
	c.use(c.topic + "-late")
	c.startsAtEnd = true
	c.addListeners()
	c.updateGroup()
	c.join(c.sys.client, "member", "*", 1)
	c.withNewListener(func() {
		c.createTopic()
		c.awaitRoute()
		c.consumer.connect()
		c.sendToEachKey(false)
	})
}

// removeQueues takes queues away. Transactions are open in them, if the topic can have any.
func (c *cell) removeQueues() {
	switch c.kind.name {
	case "lite", "static": // a message names its queue
		return
	case "fifo", "keyed", "batch", "priority":
		c.removedQueues = queues / 2
		c.createTopic()
		for key := range queues - c.removedQueues {
			c.messages = append(c.messages, &message{id: len(c.messages), key: key, size: 100, fails: key % 2})
			c.sendRemoting(c.messages[len(c.messages)-1:])
		}
	default:
		c.removeQueuesOfTransactions()
	}
	c.awaitLag()
}

func (c *cell) removeQueuesOfTransactions() {
	halves := make([]*codec.EndTransactionRequestHeader, queues)
	for key := range halves {
		halves[key] = c.sendHalf(key)
	}
	c.removedQueues = queues - 1 - c.rand.IntN(3)
	c.createTopic()
	for _, h := range halves {
		c.do("a", codec.ReqEndTransaction, h, nil)
	}
}

// sendHalf begins a transaction, and returns the request that commits it.
func (c *cell) sendHalf(key int) *codec.EndTransactionRequestHeader {
	m := &message{id: len(c.messages), key: key, size: 100, fails: c.rand.IntN(2)}
	c.messages = append(c.messages, m)
	h := codec.SendMessageHeader{ProducerGroup: []byte("p"), Topic: []byte(c.topic), QueueID: c.placeOf(key).id,
		SysFlag: codec.SysFlagTransactionPrepared}
	h.Properties.Value = append(c.properties(m), "TRAN_MSG\x01true\x02PGROUP\x01p\x02"...)
	sent, err := c.sys.client.Send(c.t.Context(), c.sys.addr("a"), &h, m.body())
	require.NoError(c.t, err)
	_, at, err := codec.ParseOffsetMsgID(sent.MsgIDs[0])
	require.NoError(c.t, err)
	return &codec.EndTransactionRequestHeader{Topic: c.topic, ProducerGroup: "p", CommitLogOffset: at,
		TranStateTableOffset: sent.QueueOffset, CommitOrRollback: codec.SysFlagTransactionCommit}
}

// replay moves the group back over messages that it has acknowledged.
func (c *cell) replay() {
	c.sendToEachKey(false) // so that all lite topics exist
	c.drain()
	ends, first := map[place]codec.QueueOffset{}, len(c.messages)
	for _, at := range c.pulledQueues() {
		end := c.do(at.broker, codec.ReqGetMaxOffset, &codec.GetMaxOffsetRequestHeader{Topic: at.topic, QueueID: at.id}, nil)
		var h codec.OffsetResponseHeader
		require.NoError(c.t, codec.DecodeHeader(end, &h))
		ends[at] = h.Offset
	}
	c.sendToEachKey(false)
	c.drain()
	c.rewindListeners(ends, first)
	c.resetTo(c.group, ends)
	for _, m := range c.messages[first:] {
		m.acked = false
	}
	c.mayBeMoved = true
	c.awaitLag()
}

func (c *cell) resetTo(group string, offsets map[place]codec.QueueOffset) {
	for at, offset := range offsets {
		at.id /= int32(len(c.brokers())) // a reset names the physical queue
		c.do(at.broker, codec.ReqInvokeBrokerToResetOffset,
			&codec.ResetOffsetRequestHeader{Group: group, Topic: at.topic, QueueID: at.id, Offset: &offset}, nil)
	}
}

// makeTopicAgain deletes the topic under its consumer.
func (c *cell) makeTopicAgain() {
	before := c.progress("a")
	c.recreated, c.mayBeMoved = true, true
	for _, broker := range c.brokers() {
		c.do(broker, codec.ReqDeleteTopicInBroker, &codec.TopicRequestHeader{Topic: c.topic}, nil)
	}
	c.createTopic()
	c.awaitRoute()
	c.send(slices.Repeat([]int{100}, 8*keys), func(i int) int { return i % keys })
	for _, q := range before {
		if c.pulls && q.Topic == c.topic && c.kind.name != "static" && c.kind.name != "lite" {
			c.commitThroughProxy(q.ID, q.Committed)
		}
	}
}

// commitThroughProxy commits an offset of the deleted topic one-way, as a member does that has sent no heartbeat yet.
func (c *cell) commitThroughProxy(queueID int32, old codec.QueueOffset) {
	addr := c.sys.proxy.RemotingAddr()
	commit := protocol.NewRequest(codec.ReqUpdateConsumerOffset,
		&codec.UpdateConsumerOffsetRequestHeader{ConsumerGroup: c.group, Topic: c.topic, QueueID: queueID, CommitOffset: old})
	query := protocol.NewRequest(codec.ReqQueryConsumerOffset,
		&codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: c.group, Topic: c.topic, QueueID: queueID})
	commit.Set(codec.ExtBrokerName, "a")
	query.Set(codec.ExtBrokerName, "a")
	require.NoError(c.t, c.sys.client.Oneway(c.t.Context(), addr, commit))
	resp, err := c.sys.client.Do(c.t.Context(), addr, query)
	require.NoError(c.t, err)
	require.Equal(c.t, "0", resp.Get("offset"))
}

// sendToEachKey sends messages that never fail.
func (c *cell) sendToEachKey(unwanted bool) {
	for key := range keys {
		c.messages = append(c.messages, &message{id: len(c.messages), key: key, size: 100, unwanted: unwanted})
	}
	c.consumer.send(c.messages[len(c.messages)-keys:])
}

// changeFilter narrows the filter.
func (c *cell) changeFilter() {
	if c.kind.name == "lite" || c.kind.name == "batch" && c.pulls { // the broker does not filter those
		return
	}
	c.swapFilters()
	c.filter = (&message{}).tag()
	c.sendSome()
	c.sendToEachKey(true)
	for range 8 { // so that one follows in each queue, also where the proxy picks it
		c.sendToEachKey(false)
	}
}

// changeScope changes between the orders by key and by queue while messages are open.
func (c *cell) changeScope() {
	for i := 0; i < 2 && c.kind.name == "keyed"; i++ {
		c.sendToEachKey(false)
		c.sendToEachKey(false)
		c.awaitLag()
		c.held = append(c.held, c.receive(1))
		c.work(c.receive(8))
		c.byKey = !c.byKey
		c.updateGroup()
		if c.work(c.receive(32)); i == 0 {
			c.drain()
		}
	}
}

// changeMode has a group that pulls pop, and the others pull, with a backlog.
func (c *cell) changeMode() {
	c.sendSome()
	if c.pulls, c.hasPopped = !c.pulls, !c.pulls; c.pulls {
		c.consumer = newPuller(c)
	} else {
		c.consumer = newPopper(c)
	}
	c.consumer.connect()
}
