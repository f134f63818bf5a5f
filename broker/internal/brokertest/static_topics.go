package brokertest

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
)

// StaticCluster has the topic T with two logical queues. The tests use queue 1.
type StaticCluster struct {
	t     *testing.T
	Conf  string
	epoch int64
	items []body.LogicQueueMappingItem
	zero  *Instance // the leader of queue 0, if any
	A, B  *Instance
	// ReleaseFirst makes moves as Skylark's mqadmin does. Java's tells the next leader first, and the former one only once.
	ReleaseFirst bool
}

func NewStaticCluster(t *testing.T, conf string) *StaticCluster {
	t.Parallel()
	conf += "forwardTimeout=30000\nnamesrvAddr=" + StartNameServer(t) + "\n"
	c := StaticClusterOf(t, StartReplica(t, conf), StartReplica(t, conf+"brokerName=broker-b\n"))
	c.Conf = conf
	return c
}

func StaticClusterOf(t *testing.T, a, b *Instance) *StaticCluster {
	c := &StaticCluster{t: t, A: a, B: b, items: []body.LogicQueueMappingItem{{BrokerName: "broker-a", EndOffset: -1}}}
	c.tell(c.A, c.items)
	c.tell(c.B, nil)
	for _, b := range []*Instance{c.A, c.B} {
		b.CreateGroup("G", nil)
		b.Registrar.RegisterAll()
	}
	return c
}

func (c *StaticCluster) tell(b *Instance, items []body.LogicQueueMappingItem) {
	c.t.Helper()
	req := StaticRequest(c.t, "T", c.epoch, 0, func(h *codec.CreateTopicRequestHeader, d *body.TopicQueueMappingDetail) {
		if d.BrokerName, d.TotalQueues = b.Options.Config.Broker().BrokerName, 2; items != nil {
			queues := max(4, int32(c.epoch)+2) // each move takes a new one
			d.HostedQueues[1], h.ReadQueueNums, h.WriteQueueNums = items, queues, queues
		}
		if b == c.zero {
			d.HostedQueues[0] = []body.LogicQueueMappingItem{{BrokerName: d.BrokerName, EndOffset: -1}}
		}
	})
	Permitted(c.t, b.Do(req))
}

// LeadBoth gives queue 0 to the broker that queue 1 has moved to. Until then, it looks like that of a broker that is down.
func (c *StaticCluster) LeadBoth(leader *Instance) {
	c.zero = leader
	c.tell(leader, c.items)
}

// BeginMove and Place are the steps of mqadmin remappingStaticTopic.
func (c *StaticCluster) BeginMove(from, to *Instance) {
	c.epoch++
	c.items = append(c.items, body.LogicQueueMappingItem{Gen: int32(c.epoch), QueueID: int32(c.epoch) + 1,
		BrokerName: to.Options.Config.Broker().BrokerName, LogicOffset: -1, EndOffset: -1})
	if !c.ReleaseFirst {
		c.tell(to, c.items)
	}
	c.tell(from, c.items)
}

func (c *StaticCluster) Place(leader *Instance, at int64) {
	c.items[len(c.items)-1].LogicOffset = at
	c.tell(leader, c.items)
	if c.ReleaseFirst {
		c.tell(map[*Instance]*Instance{c.A: c.B, c.B: c.A}[leader], c.items)
	}
}

// Placed is false between BeginMove and Place.
func (c *StaticCluster) Placed() bool { return c.items[len(c.items)-1].LogicOffset >= 0 }

// ForgetFirstSegment leaves that one out of later moves, as mqadmin does once the leader has dropped it.
func (c *StaticCluster) ForgetFirstSegment() { c.items = c.items[1:] }

// Send returns the logical offset, once the message can be read.
func (c *StaticCluster) Send(leader *Instance, text string) string {
	c.t.Helper()
	physical := c.items[len(c.items)-1].QueueID
	before := leader.Store().MaxOffset("T", physical)
	answer := leader.MustSend("T", 1, "", text)
	require.Equal(c.t, "1", answer.Get("queueId"))
	leader.WaitQueue("T", int(physical), int(before)+1)
	return answer.Get("queueOffset")
}

// Read pulls to the end as a client does, and returns "offset:body" of each message.
func (c *StaticCluster) Read(leader *Instance, at codec.QueueOffset) (got []string) {
	c.t.Helper()
	for {
		answer, h := leader.Pull("T", 1, at)
		if answer.Code == codec.RespPullNotFound {
			require.Equal(c.t, at, h.NextBeginOffset)
			return got
		}
		require.Contains(c.t, []int{codec.RespSuccess, codec.RespPullRetryImmediately}, answer.Code, answer.Remark)
		require.Greater(c.t, h.NextBeginOffset, at)
		for _, rec := range Records(c.t, answer.Body) {
			got = append(got, fmt.Sprintf("%d:%s", int64(rec.QueueOffset)+*h.OffsetDelta, rec.Body))
		}
		at = h.NextBeginOffset
	}
}

// StaticRequest is what mqadmin updateStaticTopic sends.
func StaticRequest(t *testing.T, topicName string, epoch int64, queues int32,
	alter func(h *codec.CreateTopicRequestHeader, d *body.TopicQueueMappingDetail)) *codec.Command {
	d := &body.TopicQueueMappingDetail{TopicQueueMappingInfo: body.TopicQueueMappingInfo{BrokerName: "broker-a",
		Epoch: epoch, Scope: codec.MetadataScopeGlobal, Topic: topicName, TotalQueues: queues},
		HostedQueues: map[int32][]body.LogicQueueMappingItem{}}
	for id := range queues {
		d.HostedQueues[id] = []body.LogicQueueMappingItem{{BrokerName: "broker-a", QueueID: id, EndOffset: -1,
			TimeOfEnd: -1, TimeOfStart: -1}}
	}
	h := &codec.CreateTopicRequestHeader{Topic: topicName, DefaultTopic: codec.AutoCreateTopicKey, ReadQueueNums: queues,
		WriteQueueNums: queues, Perm: 6, TopicFilterType: "SINGLE_TAG"}
	if alter != nil {
		alter(h, d)
	}
	data, err := body.Encode(d)
	require.NoError(t, err)
	return Request(codec.ReqUpdateAndCreateStaticTopic, h, data)
}
