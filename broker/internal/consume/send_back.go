package consume

import (
	"errors"
	"iter"
	"math"
	"math/rand/v2"
	"slices"
	"strings"

	"skylark/broker/group"
	"skylark/broker/internal/msgprop"
	"skylark/broker/internal/refusal"
	"skylark/broker/pop"
	"skylark/broker/topic"
	"skylark/codec"
	"skylark/internal/innerbatch"
	"skylark/internal/protocol"
	"skylark/internal/shared/resperr"
	"skylark/store"
)

// retryDelayLevel is the level of the first retry when the client leaves it to the broker.
const retryDelayLevel = 3

// SendBack copies a message to the group's retry topic with a delay, or to its dead letter topic after too many attempts.
// It returns the log offset that must be durable before the response, or 0 if nothing was stored. owner is for the
// statistics.
func (svc *Service) SendBack(h *codec.ConsumerSendMsgBackRequestHeader, owner string) (store.PhyOffset, error) {
	g, err := svc.o.Groups.Find(h.Group)
	if err != nil {
		return 0, refusal.Newf(codec.RespSubscriptionGroupNotExist, "subscription group not exist, %s %s",
			h.Group, refusal.FAQ)
	}
	if svc.o.Config.Broker().BrokerPermission&codec.PermWrite == 0 {
		return 0, refusal.Newf(codec.RespNoPermission, "the broker[%s] sending message is forbidden",
			svc.o.Self.Addr.Text)
	}
	failed, err := svc.findFailed(h)
	if failed == nil {
		return 0, err
	}
	var last store.PhyOffset
	for rec := range failed {
		end, err := svc.copyFailed(h, g, &rec, owner)
		if err != nil {
			return 0, err
		}
		last = max(last, end)
	}
	return last, nil
}

// findFailed returns the messages that a send-back means. Its offset alone may mean another message by now, if it is from
// a part of the log that a failover has cut off, or from the source of a mirror.
func (svc *Service) findFailed(h *codec.ConsumerSendMsgBackRequestHeader) (iter.Seq[codec.Record], error) {
	leftLog := h.Offset < svc.o.Store.MinPhyOffset() // first, because the archives are searched only for such a record
	raw, _, err := svc.o.Store.FindRecord(h.Offset)
	var rec codec.Record
	if err == nil {
		rec, err = codec.ParseRecord(raw, true)
	}
	if err == nil && codec.IsReplicationTopic(string(rec.Topic)) {
		err = store.ErrNotFound
	}
	if err == nil && rec.IsInnerBatch() && h.QueueOffset != nil {
		var ok bool
		if rec, ok = innerbatch.Entry(&rec, *h.QueueOffset); !ok {
			return nil, refusal.Newf(codec.RespMessageIllegal, "the batch at %d has no queue offset %d", h.Offset, *h.QueueOffset)
		}
	}
	failed, mirrors := slices.Values([]codec.Record{rec}), svc.o.Refers != nil && svc.o.Refers()
	if err == nil && h.OriginMsgID != "" {
		if named := innerbatch.Named(&rec, h.OriginMsgID); named != nil {
			failed = named
		} else if mirrors || isGeneratedID(h.OriginMsgID) {
			err = errors.New("the message there has another id")
		}
	}
	switch {
	case err == nil && svc.o.Store.Hidden(&rec):
		return nil, nil // after an error, the client would send a copy itself
	case err == nil:
		return failed, nil
	case mirrors:
		err = errors.New("it is one of the mirror's source")
	case errors.Is(err, store.ErrNotFound) && leftLog:
		return nil, resperr.Expired(h.Offset)
	}
	return nil, resperr.Unreadable(h.Offset, err.Error())
}

// HasExpired reports whether a send-back of a log offset would be refused as expired. It may wait for the disk.
func (svc *Service) HasExpired(at store.PhyOffset) bool {
	_, err := svc.findFailed(&codec.ConsumerSendMsgBackRequestHeader{Offset: at})
	return resperr.CauseOf(err) == protocol.Expired
}

// isGeneratedID reports whether an id has the form that clients and brokers give theirs. RocketMQ ignores the id of a
// send-back, so programs also put other text there.
func isGeneratedID(id string) bool {
	return len(id) >= codec.MessageIDChars && strings.Trim(id, "0123456789ABCDEFabcdef") == ""
}

// copyFailed is SendBack for one message.
func (svc *Service) copyFailed(h *codec.ConsumerSendMsgBackRequestHeader, g *group.Group, rec *codec.Record,
	owner string) (store.PhyOffset, error) {
	dead, from := isDead(h, g, rec), originTopic(h, rec)
	if !dead && g.Config.RetryQueueNums <= 0 || dead && from == codec.DLQTopic(g.Name) {
		return 0, nil // the group wants no retries, or has the dead letter already
	}
	// Only a proxy names the queue offset. Its request is a repetition, or comes after another consumer's ack.
	if dead && h.QueueOffset != nil && g.Config.ConsumeMessageOrderly &&
		svc.o.Pop.FinishedInOrder(pop.GroupQueue{Topic: string(rec.Topic), Group: g.Name, QueueID: rec.QueueID}, rec.QueueOffset) {
		return 0, nil
	}
	key := sendBackKey{g.Name, rec.PhyOffset, rec.QueueOffset, rec.IsInnerBatch(), dead}
	earlier, repeated := svc.earlierCopy(key)
	if err := svc.o.Durable.Stranded(); err != nil {
		return 0, err
	}
	if repeated {
		svc.rememberCopy(key, earlier)
		return earlier.end, nil
	}
	m, t, err := svc.retryMessage(h, g, rec, dead)
	if err != nil {
		return 0, err
	}
	put, alive := svc.o.Delivery.Forward(m, string(rec.Topic), rec.PhyOffset)
	if !alive {
		return 0, nil // its topic was deleted
	}
	if put.Status != store.PutOK {
		return 0, refusal.Newf(codec.RespSystemError, "%v: %v", put.Status, refusal.Put(&put))
	}
	svc.rememberCopy(key, storedCopy{at: put.PhyOffset, end: put.EndOffset, storeTime: put.StoreTimestamp})
	svc.o.Delivery.CountPut(t, m, &put, 0)
	svc.o.Stats.SendBack(g.Name, from, owner, dead)
	if dead {
		svc.o.Log.Info("message is dead", "group", g.Name, "topic", from, "queueOffset", rec.QueueOffset,
			"phyOffset", int64(rec.PhyOffset), "reconsumeTimes", rec.ReconsumeTimes)
	}
	return put.EndOffset, nil
}

// originTopic is the topic under which a group's retry or dead letter of a record is known. The retry of one of its own
// dead letters names the dead letter topic, so that its last failure makes no copy. A tool that resends a dead letter sets
// no limit, and the message returns under its first topic.
func originTopic(h *codec.ConsumerSendMsgBackRequestHeader, rec *codec.Record) string {
	read := codec.NormalTopicOf(string(rec.Topic), h.Group)
	resent := h.MaxReconsumeTimes != nil && *h.MaxReconsumeTimes == math.MaxInt32 && h.DelayLevel >= 0
	if from, ok := rec.Property(codec.PropRetryTopic); ok && (resent || read != codec.DLQTopic(h.Group)) {
		return string(from)
	}
	return read
}

// isDead reports whether a message has had its last attempt, or its client asks for the dead letters.
func isDead(h *codec.ConsumerSendMsgBackRequestHeader, g *group.Group, rec *codec.Record) bool {
	limit := g.Config.RetryMaxTimes
	if h.MaxReconsumeTimes != nil {
		limit = *h.MaxReconsumeTimes
	}
	return msgprop.Failures(rec) >= limit || h.DelayLevel < 0
}

// retryMessage builds the copy and returns the topic in which it will end up.
func (svc *Service) retryMessage(h *codec.ConsumerSendMsgBackRequestHeader, g *group.Group, rec *codec.Record,
	dead bool) (m *codec.Message, t *topic.Topic, err error) {
	level := int(h.DelayLevel)
	name, queues := codec.RetryTopic(g.Name), int(g.Config.RetryQueueNums)
	if dead {
		name, queues = codec.DLQTopic(g.Name), 1
	}
	t, err = svc.o.Topics.CreateInSendBack(name, queues, codec.PermRead|codec.PermWrite, h.UnitMode && !dead, false)
	if err != nil {
		return nil, nil, refusal.Newf(codec.RespSystemError, "topic[%s] not exist: %v", name, err)
	}
	if t.Config.Perm&codec.PermWrite == 0 && !dead {
		return nil, nil, refusal.Newf(codec.RespNoPermission, "the topic[%s] sending message is forbidden", name)
	}
	m = rec.Message()
	props := make([]byte, 0, len(rec.Properties)+256)
	props = codec.RemoveProperty(props, rec.Properties, codec.PropDelayTimeLevel, codec.PropRealTopic,
		codec.PropRealQueueID, msgprop.OriginGroup, codec.PropOriginStored, codec.PropRetryTopic)
	props = codec.AppendProperty(props, codec.PropRetryTopic, originTopic(h, rec))
	// A dead letter that a tool resends begins a new life.
	if read := string(rec.Topic); !dead && (!codec.IsDLQTopic(read) || read == originTopic(h, rec)) {
		props = msgprop.StampOrigin(props, rec, svc.o.Store.Horizon(read))
	}
	if _, ok := rec.Property(codec.PropOriginMessageID); !ok {
		props = codec.AppendProperty(props, codec.PropOriginMessageID, codec.AppendOffsetMsgID(nil, rec.StoreHost, rec.PhyOffset))
	}
	var fits bool
	if m.Properties, fits = msgprop.Fit(props); !fits {
		m.Properties = rec.Properties // the consumer gets it under the name of the retry topic
	}
	// The topic keeps the queues that it was made with, whatever the group says now.
	m.Topic, m.QueueID = t.Name, rand.Int32N(max(min(int32(queues), t.Config.ReadQueueNums, t.Config.WriteQueueNums), 1))
	m.ReconsumeTimes = msgprop.Failures(rec) + 1
	m.StoreHost = svc.o.Self.StoreHost()
	m.PreparedTransactionOffset = 0
	if !dead {
		if level == 0 {
			level = retryDelayLevel + int(msgprop.Failures(rec))
		}
		delayed := *m
		svc.o.Delivery.Engines().Schedule.Rewrite(&delayed, level)
		if delayed.Properties, fits = msgprop.Fit(delayed.Properties); fits { // else it is retried without a delay
			*m = delayed
		}
	}
	return m, t, nil
}
