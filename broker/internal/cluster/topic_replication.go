package cluster

import (
	"cmp"
	"slices"

	"skylark/codec"
	"skylark/codec/body"
)

// PushTopics puts the changes of the tables into the log, and has the slaves that poll copy the topics.
func (node *Node) PushTopics(wait bool) { node.push(codec.ReqUpdateAndCreateTopicList, wait) }

// PushGroups has them copy the subscription groups too.
func (node *Node) PushGroups(wait bool) {
	node.push(codec.ReqUpdateAndCreateSubscriptionGroupList, wait)
}

// PushModes has them copy the request modes too, and waits.
func (node *Node) PushModes() { node.push(codec.ReqSetMessageRequestMode, true) }

// push takes the code of the request that changes the table.
func (node *Node) push(code int, wait bool) {
	if node.o.Self.IsSlave() {
		return
	}
	if err := node.o.State.Sync(); err != nil {
		node.o.Log.Warn("a change of tables is not in the log yet", "error", err)
	}
	node.polling.Push(node.followers.pollers(), code, wait)
}

// TopicsCopied takes what came with the master's table; see slave.Options.
func (node *Node) TopicsCopied(version body.DataVersion, deletions map[string]codec.PhyOffset) (deleted bool, err error) {
	node.topicsAsOf.Store(version.Timestamp)
	return node.o.Services.FollowDeletions(deletions)
}

// CatchUpTopics completes a slave's topic table from its master and from its log.
func (node *Node) CatchUpTopics() {
	node.polling.RefreshTopics(node.o.Registrar.Context())
	node.o.State.CatchUp()
	node.adoptTopics()
}

// AdoptTopic adds the queues of one topic that the log has and the table lacks.
func (node *Node) AdoptTopic(name string) {
	if c, ok := node.topicFromLog(name); ok {
		node.adopt(c)
	}
}

// adoptTopics adds the topics and queues that the log has and the table has not.
func (node *Node) adoptTopics() {
	// With state records, added queues are in the log before clients learn of them. Only a send that meets a topic while
	// another creates it can come before the record.
	recorded := node.o.State.Logging() && node.o.State.Status().Complete
	var list []body.TopicConfig
	for name := range node.o.Store.UnsortedTopics() {
		if recorded && node.o.Tables.Topics.Get(name) != nil {
			continue
		}
		if c, ok := node.topicFromLog(name); ok {
			list = append(list, c)
		}
	}
	slices.SortFunc(list, func(a, b body.TopicConfig) int { return cmp.Compare(a.TopicName, b.TopicName) })
	node.adopt(list...)
}

func (node *Node) adopt(list ...body.TopicConfig) {
	if len(list) == 0 {
		return
	}
	if err := node.o.Tables.Topics.Update(list...); err != nil {
		node.o.Log.Error("topics of the log that the table lacks are not made", "topics", len(list), "error", err)
		return
	}
	node.o.Log.Warn("topics were made of what is in the log: the master had not told them yet", "topics", len(list), "first",
		list[0].TopicName)
}

// topicFromLog returns a configuration that covers the topic's queues, if the table lacks some. Only messages that are newer
// than the table count: older ones belong to a topic or queue that was removed on purpose. It may wait for the disk.
func (node *Node) topicFromLog(name string) (c body.TopicConfig, missing bool) {
	if node.o.Tables.Topics.IsSystem(name) || codec.IsLMQ(name) || codec.ValidateTopic(name) != nil {
		return c, false
	}
	c = body.TopicConfig{TopicName: name, Perm: codec.PermRead | codec.PermWrite, TopicFilterType: body.SingleTag}
	var queues int32
	if t := node.o.Tables.Topics.Get(name); t != nil {
		c = t.Config
	} else if !codec.IsRetryTopic(name) && !codec.IsDLQTopic(name) {
		queues = int32(node.o.Config.Broker().DefaultTopicQueueNums)
	}
	asOf := node.topicsAsOf.Load()
	if node.link.is(loggingMaster) || node.o.State.Logging() && node.o.State.Status().Complete {
		asOf = node.o.Tables.Topics.DataVersion().Timestamp
	}
	for _, id := range node.o.Store.Queues(name) {
		if id >= max(c.ReadQueueNums, c.WriteQueueNums) && node.sentSince(name, id, asOf) {
			queues, missing = max(queues, id+1), true
		}
	}
	c.ReadQueueNums, c.WriteQueueNums = queues, queues
	return c, missing
}

// maxDeliveriesRead bounds the search of sentSince. A queue with more counts as in use.
const maxDeliveriesRead = 1 << 14

// sentSince reports whether a queue has a message that was sent at or after a time in ms. One that has waited for its delay
// or its transaction counts by its birth, because RocketMQ delivers those into deleted topics too.
func (node *Node) sentSince(topic string, id int32, millis int64) bool {
	st := node.o.Store
	var buf []byte
	for at, read := st.MaxOffset(topic, id)-1, 0; at >= 0 && st.StoreTimeOf(topic, id, at) >= millis; at, read = at-1, read+1 {
		entries := st.QueueEntries(topic, id, at, 1)
		if len(entries) == 0 || read == maxDeliveriesRead || codec.IsRetryTopic(topic) || codec.IsDLQTopic(topic) {
			return true
		}
		buf, _ = st.ReadRecord(entries[0].PhyOffset, buf)
		rec, err := codec.ParseRecord(buf, false)
		if _, waited := rec.Property(codec.PropRealTopic); err != nil || !waited || rec.BornTimestamp >= millis {
			return true
		}
	}
	return false
}
