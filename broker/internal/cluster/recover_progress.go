package cluster

import (
	"context"
	"strings"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/tablesync"
	"skylark/store/timer"
)

// halfOffsets is the key of the transactions' progress among the consumer offsets.
const halfOffsets = codec.HalfTopic + codec.TopicGroupSeparator + codec.TransGroup

func (node *Node) reviveTopic() string {
	return codec.ReviveTopic(node.o.Config.Broker().BrokerClusterName)
}

// reviveOffsets is the key of POP's progress among the consumer offsets.
func (node *Node) reviveOffsets() string {
	return node.reviveTopic() + codec.TopicGroupSeparator + codec.ReviveGroup
}

// isProgress reports whether a consumer offset in a state record is the progress of transactions or of POP.
func (node *Node) isProgress(key string) bool {
	return strings.HasPrefix(key, halfOffsets+codec.TopicGroupSeparator) ||
		strings.HasPrefix(key, node.reviveOffsets()+codec.TopicGroupSeparator)
}

// queueEnds has the offset of the next message by topic and queue.
type queueEnds map[string]map[int32]codec.QueueOffset

// waitingEnds returns the ends of the queues that the progress of a slave is about.
func (node *Node) waitingEnds() queueEnds {
	ends := queueEnds{}
	for _, topic := range []string{codec.ScheduleTopic, codec.TimerTopic, codec.HalfTopic, node.reviveTopic()} {
		ends[topic] = map[int32]codec.QueueOffset{}
		for _, id := range node.o.Store.Queues(topic) {
			ends[topic][id] = node.o.Store.NextOffset(topic, id)
		}
	}
	return ends
}

// recoverProgress copies consumer offsets and the progress of delays, timers, transactions and POP from a slave (Java
// syncMetadataReverse). It is the only way in which a master learns that progress. A slave passes over the messages before
// its log without handling them, so none of its progress counts while a message waits there. Nor does it count beyond
// startEnds: the slave's log may have been longer, and an isolated master gives those offsets to new messages.
func (node *Node) recoverProgress(ctx context.Context, addr string) error {
	c, engines := node.o.Registrar.GroupClient(), node.o.Services.Delivery.Engines()
	w, err := tablesync.FetchOffsets(ctx, c, addr)
	if err != nil {
		return err
	}
	half := min(w.OffsetTable[halfOffsets][0], node.startEnds[codec.HalfTopic][0])
	revived := w.OffsetTable[node.reviveOffsets()]
	delete(w.OffsetTable, halfOffsets)
	delete(w.OffsetTable, node.reviveOffsets())
	if n := node.o.Tables.Offsets.TakeBack(w); n > 0 {
		node.o.Log.Warn("consumer offsets taken back from a slave", "remote", addr, "queues", n)
	}
	delays, err := node.fetchDelays(ctx, addr)
	if err != nil {
		return err
	}
	var cp timer.Checkpoint
	if engines.Timer != nil {
		answer, err := c.Do(ctx, addr, codec.NewRequest(codec.ReqGetTimerCheckPoint))
		if err == nil {
			cp, err = timer.DecodeCheckpoint(answer.Body)
		}
		if err != nil {
			return err
		}
		cp.LastTimerQueueOffset = min(cp.LastTimerQueueOffset, int64(node.startEnds[codec.TimerTopic][0]))
	}
	its, err := node.logRange(ctx, addr) // after the progress, because the slave may delete files at any time
	if err != nil {
		return err
	}
	if its.Min > node.o.Store.MinPhyOffset() && node.o.Services.NeedsLog(its.Min) {
		node.o.Log.Warn("messages may wait before a slave's log, so its progress is not taken and deliveries may be repeated",
			"remote", addr, "phyOffset", its.Min)
		return nil
	}
	if half > 0 {
		if err := node.advance(codec.TransGroup, codec.HalfTopic, 0, half); err != nil {
			return err
		}
	}
	for id, at := range revived {
		if at = min(at, node.startEnds[node.reviveTopic()][id]-1); at < 0 { // it names the last record, not the next
			continue
		}
		if err := node.advance(codec.ReviveGroup, node.reviveTopic(), id, at); err != nil {
			return err
		}
	}
	if err := engines.Schedule.Follow(delays); err != nil {
		return err
	}
	if engines.Timer == nil || cp.DataVersion.Compare(engines.Timer.Checkpoint().DataVersion) < 0 {
		return nil
	}
	return engines.Timer.Follow(cp)
}

// fetchDelays returns a slave's delay offsets, limited to startEnds.
func (node *Node) fetchDelays(ctx context.Context, addr string) ([]byte, error) {
	answer, err := node.o.Registrar.GroupClient().Do(ctx, addr, codec.NewRequest(codec.ReqGetAllDelayOffset))
	if err != nil {
		return nil, err
	}
	var w body.DelayOffsetSerializeWrapper
	if err := body.Decode(answer.Body, &w); err != nil {
		return nil, err
	}
	for level, at := range w.OffsetTable {
		w.OffsetTable[level] = min(at, node.startEnds[codec.ScheduleTopic][level-1])
	}
	return body.Encode(&w)
}

// advance commits an offset unless the group is that far already.
func (node *Node) advance(group, topic string, id int32, at codec.QueueOffset) error {
	if own, ok := node.o.Tables.Offsets.Query(group, topic, id); ok && at <= own {
		return nil
	}
	return node.o.Tables.Offsets.Commit(node.o.Self.StoreHost(), group, topic, id, at)
}
