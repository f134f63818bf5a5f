package delivery

import (
	"skylark/broker/schedule"
	"skylark/broker/stats"
	"skylark/broker/topic"
	"skylark/codec"
	"skylark/store"
	"skylark/store/timer"
)

// countDelayed counts a delivered message as written to its topic and read from the schedule topic.
func (svc *Service) countDelayed(d schedule.Delivery) {
	if t := svc.o.Topics.Get(d.Topic); t != nil {
		t.Put.Count(d.QueueID, 1, d.SizeBytes, 0)
		svc.o.Stats.CountPut(1, t.System)
	}
	if svc.o.Config.Store().EnableScheduleMessageStats {
		queueID := int32(d.Level - 1)
		svc.o.Stats.QueueGet(codec.ScheduleConsumerGroup, codec.ScheduleTopic, queueID, 1, d.SizeBytes)
		svc.o.Stats.GroupGet(codec.ScheduleConsumerGroup, codec.ScheduleTopic).Count(queueID, 1, d.SizeBytes,
			d.LateMillis)
	}
}

// countTimed counts a message that came out of the timer for the topic it went to (Java TimerMessageStore.doPut).
func (svc *Service) countTimed(d timer.Delivery) {
	svc.timer.noteActivity()
	if t := svc.o.Topics.Get(d.Topic); t != nil {
		t.Put.Series().Observe(stats.TimerDequeued, 0)
		t.Put.Count(d.QueueID, 1, d.SizeBytes, 0)
		svc.o.Stats.CountPut(1, t.System)
	}
}

func (svc *Service) countEnqueued(topic string, delayMillis int64) {
	svc.timer.noteActivity()
	if t := svc.o.Topics.Get(topic); t != nil {
		t.Put.Series().Observe(stats.TimerEnqueued, delayMillis/1000)
	}
}

func (svc *Service) countEnded(topic string, committed bool, bornMillis int64) {
	if t := svc.o.Topics.Get(topic); t != nil && committed {
		t.Put.Series().Observe(stats.Committed, (svc.o.Clock.Millis()-bornMillis)/1000)
	} else if t != nil {
		t.Put.Series().Observe(stats.RolledBack, 0)
	}
}

// countTransaction counts a record that the transaction engine appended.
func (svc *Service) countTransaction(m *codec.Message, put *store.PutResult) {
	if t := svc.o.Topics.Get(m.Topic); t != nil {
		svc.CountPut(t, m, put, 0)
	}
}

// CountPut counts a stored message for the topic it was stored under: a delayed one for the schedule topic
// now, for its own when it is delivered (Java SendMessageProcessor.handlePutMessageResult).
func (svc *Service) CountPut(t *topic.Topic, m *codec.Message, put *store.PutResult, latencyMillis int64) {
	svc.CountStored(t, HoldingTopic(m), m.QueueID, put, latencyMillis)
}

// HoldingTopic returns the system topic in which m waits, or "" if m is stored in its own topic.
func HoldingTopic(m *codec.Message) string {
	if codec.IsWaitingTopic(m.Topic) {
		return m.Topic
	}
	return ""
}

// CountStored is CountPut for a caller that no longer has the message.
func (svc *Service) CountStored(t *topic.Topic, holdingTopic string, queueID int32, put *store.PutResult,
	latencyMillis int64) {
	size := int(put.EndOffset - put.PhyOffset)
	switch holdingTopic {
	case "":
	case codec.HalfTopic:
		t = svc.o.Topics.Get(holdingTopic)
	default:
		t = svc.o.Topics.Get(holdingTopic)
		svc.o.Stats.QueuePut(holdingTopic, queueID, put.Count, size)
	}
	t.Put.Count(queueID, put.Count, size, max(latencyMillis, 0))
	svc.o.Stats.CountPut(put.Count, t.System)
}
