package contract

import (
	"fmt"
	"strings"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
)

// kind is a kind of topic.
type kind struct {
	name       string
	attributes string
	ordered    bool
}

var kinds = []kind{
	{"normal", "+message.type=NORMAL", false},
	{"fifo", "+message.type=FIFO", true},
	{"priority", "+message.type=PRIORITY", false},
	{"lite", "+message.type=LITE", true},
	{"batch", "+message.type=NORMAL,+queue.type=BatchCQ", false},
	{"compacted", "+message.type=NORMAL,+cleanup.policy=COMPACTION", false},
	{"static", "", false},
	{"keyed", "+message.type=FIFO", true},
}

const (
	queues = 8
	// keys is the number of message groups or lite topics. Some message groups share a queue.
	keys       = 12
	maxRetries = 2
)

// place is a queue as a consumer names it.
type place struct {
	broker, topic string
	id            int32
}

func (c *cell) brokers() []string {
	if c.kind.name == "static" {
		return []string{"a", "b"}
	}
	return []string{"a"}
}

// placeOf returns the queue of a key. The logical queues of a static topic alternate between the brokers.
func (c *cell) placeOf(key int) place {
	id := key % queues
	return place{c.brokers()[id%len(c.brokers())], c.topic, int32(id)}
}

func keyName(key int) string { return fmt.Sprint("k", key) }

// pulledQueues lists what a pull consumer reads.
func (c *cell) pulledQueues() (list []place) {
	for key := range keys {
		if c.kind.name == "lite" {
			list = append(list, place{"a", codec.LiteQueue(c.topic, keyName(key)), 0})
		} else if key < queues-c.removedQueues {
			list = append(list, c.placeOf(key))
		}
	}
	return list
}

func (c *cell) createTopic() {
	for _, broker := range c.brokers() {
		n := int32(queues/len(c.brokers()) - c.removedQueues)
		h := &codec.CreateTopicRequestHeader{Topic: c.topic, DefaultTopic: codec.AutoCreateTopicKey, ReadQueueNums: n,
			WriteQueueNums: n, Perm: codec.PermRead | codec.PermWrite, TopicFilterType: "SINGLE_TAG", Attributes: c.kind.attributes}
		if c.kind.name != "static" {
			c.do(broker, codec.ReqUpdateAndCreateTopic, h, nil)
			continue
		}
		d := &body.TopicQueueMappingDetail{HostedQueues: map[int32][]body.LogicQueueMappingItem{},
			TopicQueueMappingInfo: body.TopicQueueMappingInfo{BrokerName: broker, Epoch: 1, Scope: codec.MetadataScopeGlobal,
				Topic: c.topic, TotalQueues: queues}}
		for key := range queues {
			if p := c.placeOf(key); p.broker == broker {
				d.HostedQueues[p.id] = []body.LogicQueueMappingItem{{BrokerName: broker, QueueID: p.id / 2, EndOffset: -1,
					TimeOfEnd: -1, TimeOfStart: -1}}
			}
		}
		c.do(broker, codec.ReqUpdateAndCreateStaticTopic, h, d)
	}
}

func (c *cell) awaitRoute() {
	await(c.t, "the number of brokers in the route", len(c.brokers()), func() int {
		return strings.Count(c.route(), "readQueueNums")
	})
}

// route returns the name server's answer.
func (c *cell) route() string {
	req := codec.NewRequest(codec.ReqGetRouteInfoByTopic)
	req.Set("topic", c.topic)
	resp, err := c.sys.client.Call(c.t.Context(), c.sys.namesrv, req)
	require.NoError(c.t, err)
	return string(resp.Body)
}

// updateGroup creates the group, or changes its number of retry queues.
func (c *cell) updateGroup() {
	g := body.NewSubscriptionGroupConfig(c.group)
	g.ConsumeMessageOrderly, g.RetryMaxTimes, g.RetryQueueNums = c.kind.ordered, maxRetries, 1+c.rand.Int32N(4)
	if c.kind.name == "lite" {
		g.Attributes = map[string]string{"+lite.bind.topic": c.topic}
	} else if c.byKey {
		g.Attributes = map[string]string{"+order.scope": "key"}
	} else {
		g.Attributes = map[string]string{"+order.scope": "queue"}
	}
	for _, broker := range []string{"a", "b"} { // a proxy reads it from any
		c.do(broker, codec.ReqUpdateAndCreateSubscriptionGroup, struct{}{}, g)
	}
}

// sendRemoting sends messages one by one, or to a batch topic as inner batches.
func (c *cell) sendRemoting(list []*message) {
	for len(list) > 0 {
		m, n := list[0], 1
		at, data, props := c.placeOf(m.key), m.body(), c.properties(m)
		h := &codec.SendMessageHeader{Topic: []byte(c.topic), QueueID: at.id}
		if c.kind.name == "batch" && m.size < 1<<20 {
			h.Batch, data, props = true, nil, codec.AppendProperty(nil, codec.PropUniqKey, "batch"+m.name())
			most := 1 + c.rand.IntN(5)
			for n = 0; n < min(most, len(list)) && list[n].size < 1<<20; n++ {
				data, _ = codec.AppendBatchEntry(data, codec.BatchEntry{Body: list[n].body(), Properties: c.properties(list[n])})
			}
		}
		h.Properties.Value = props
		_, err := c.sys.client.Send(c.t.Context(), c.sys.addr(at.broker), h, data)
		require.NoError(c.t, err)
		list = list[n:]
	}
}

func (c *cell) properties(m *message) []byte {
	props := codec.AppendProperty(codec.AppendProperty(nil, codec.PropUniqKey, m.name()), codec.PropKeys, m.name())
	switch props = codec.AppendProperty(props, codec.PropTags, m.tag()); c.kind.name {
	case "fifo", "keyed":
		return codec.AppendProperty(props, codec.PropShardingKey, keyName(m.key))
	case "lite":
		return codec.AppendProperty(props, codec.PropLiteTopic, keyName(m.key))
	case "priority":
		return codec.AppendProperty(props, codec.PropPriority, fmt.Sprint(m.priority()))
	}
	return props
}
