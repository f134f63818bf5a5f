package manage

import (
	"context"
	"slices"
	"time"

	"skylark/broker/internal/refusal"
	"skylark/broker/internal/tasks"
	"skylark/codec"
	"skylark/store"
)

// MinOffset returns the first offset of a queue. As in Java it is 0 for an unknown queue, but -1 for an empty batch
// queue.
func (svc *Service) MinOffset(topicName string, queueID int32) codec.QueueOffset {
	if t := svc.o.Topics.Get(topicName); t != nil && t.BatchCQ && svc.o.Store.MaxOffset(topicName, queueID) == 0 {
		return -1
	}
	return svc.o.Store.MinOffset(topicName, queueID)
}

// MaxOffset returns the end of a queue.
func (svc *Service) MaxOffset(topic string, queueID int32) codec.QueueOffset {
	return svc.o.Store.MaxOffset(topic, queueID)
}

// NextOffset is MaxOffset with the messages that cannot be consumed yet.
func (svc *Service) NextOffset(topic string, queueID int32) codec.QueueOffset {
	return svc.o.Store.NextOffset(topic, queueID)
}

// SearchOffset returns the offset of the first message at or after a time, or with upper the last one at or before it.
func (svc *Service) SearchOffset(topic string, queueID int32, timestamp int64, upper bool) (codec.QueueOffset, error) {
	boundary := store.BoundaryLower
	if upper {
		boundary = store.BoundaryUpper
	}
	return svc.o.Store.SearchByTime(topic, queueID, timestamp, boundary)
}

// EarliestStoreTime returns when the first message of a queue was stored, in ms.
func (svc *Service) EarliestStoreTime(topic string, queueID int32) int64 {
	return svc.o.Store.EarliestStoreTime(topic, queueID)
}

// QueryMessages returns the records that have a key, and how far the index reaches.
func (svc *Service) QueryMessages(h *codec.QueryMessageRequestHeader, uniqueKey bool) (
	records [][]byte, indexedMillis int64, indexedOffset store.PhyOffset, err error) {
	maxNum := int(h.MaxNum)
	if uniqueKey {
		maxNum = svc.o.Config.Store().DefaultQueryMaxNum
	}
	records, indexedMillis, indexedOffset = svc.o.Store.QueryByKey(h.Topic, h.Key, maxNum, h.BeginTimestamp, h.EndTimestamp)
	if !uniqueKey || len(records) == 0 {
		records, err = svc.o.Store.QueryArchived(records, h.Topic, h.Key, maxNum, h.BeginTimestamp, h.EndTimestamp)
	}
	if err != nil && len(records) > 0 {
		svc.o.Log.Warn("a query by key may lack older messages", "topic", h.Topic, "error", err)
		err = nil
	}
	return slices.DeleteFunc(records, svc.waitedForDeletedTopic), indexedMillis, indexedOffset, err
}

// waitedForDeletedTopic reports whether a record is a delayed, timer or half message whose topic was deleted since.
func (svc *Service) waitedForDeletedTopic(raw []byte) bool {
	rec, err := codec.ParseRecord(raw, false)
	if in := string(rec.Topic); codec.IsWaitingTopic(in) || in == codec.TransCheckMaxTimeTopic {
		topic, _ := rec.Property(codec.PropRealTopic)
		return err == nil && rec.PhyOffset < svc.o.Store.DeletedBefore(string(topic))
	}
	return false
}

// Message returns the record at a log offset, unless it is a state record, or hidden and hiddenToo is not set.
func (svc *Service) Message(at store.PhyOffset, hiddenToo bool) ([]byte, error) {
	raw, _, err := svc.o.Store.AwaitRecord(at)
	rec, bad := codec.ParseRecord(raw, false)
	if bad == nil && (codec.IsReplicationTopic(string(rec.Topic)) || !hiddenToo && svc.o.Store.Hidden(&rec)) {
		return nil, store.ErrNotFound
	}
	return raw, err
}

// CleanExpiredQueues deletes the queues whose messages have all expired, and returns their number.
func (svc *Service) CleanExpiredQueues() int { return svc.o.Store.CleanExpiredConsumeQueues() }

// DeleteExpiredFiles starts to delete expired log files in the background.
func (svc *Service) DeleteExpiredFiles() { svc.o.Store.DeleteExpiredFiles() }

// SetReadAhead turns reading ahead in the log on or off.
func (svc *Service) SetReadAhead(on bool) { svc.o.Store.SetReadAhead(on) }

// dispatchWait bounds how long QueuedRecord waits for a new record to reach its queue.
const dispatchWait = 3 * time.Second

// QueuedRecord returns the record at a log offset if its queue points to it. Bytes within a message body can look like a
// record of any topic, and only the queue tells them apart.
func (svc *Service) QueuedRecord(at store.PhyOffset) (rec codec.Record, ok bool) {
	raw, archived, err := svc.o.Store.FindRecord(at) // retries are authorized on the workers that serve sends
	if err == nil {
		rec, err = codec.ParseRecord(raw, false)
	}
	if err != nil || archived {
		return rec, err == nil
	}
	if svc.o.Store.DispatchedWhere() <= at {
		svc.o.Store.Dispatch()
		tasks.AwaitDispatch(context.Background(), svc.o.Clock, dispatchWait, svc.o.Store, at+1)
	}
	entries := svc.o.Store.QueueEntries(string(rec.Topic), rec.QueueID, rec.QueueOffset, 1)
	return rec, len(entries) == 1 && entries[0].PhyOffset == at
}

// ResendToPop gives a dead letter back to its group, which pops. It returns the log offset that must become durable.
func (svc *Service) ResendToPop(group string, at store.PhyOffset) (store.PhyOffset, error) {
	rec, ok := svc.QueuedRecord(at)
	if !ok || string(rec.Topic) != codec.DLQTopic(group) || svc.o.Store.Hidden(&rec) {
		return 0, refusal.Newf(codec.RespInvalidParameter, "no dead letter of group %s is at log offset %d", group, at)
	}
	origin, _ := rec.Property(codec.PropRetryTopic)
	topic := codec.NormalTopicOf(string(origin), group)
	if len(svc.o.Offsets.Offsets(group, topic)) == 0 {
		return 0, refusal.Newf(codec.RespTopicNotExist, "group %s does not consume the dead letter's topic %q", group, topic)
	}
	if at < svc.o.Store.DeletedBefore(topic) {
		return 0, refusal.Newf(codec.RespTopicNotExist, "topic %s was deleted after this dead letter", topic)
	}
	err := svc.o.Pop.Resend(&rec, topic, group)
	return svc.o.Pop.LastPut(), err
}
