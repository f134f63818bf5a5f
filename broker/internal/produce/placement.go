package produce

import (
	"strconv"

	"skylark/broker/internal/refusal"
	"skylark/broker/topic"
	"skylark/codec"
)

// place applies the priority or the lite topic of a message. It builds new properties, since s points into the old ones.
func (batch *Batch) place(s *propertySummary, t *topic.Topic) error {
	m, held := &batch.msg, s.delayed() || s.timer || s.transaction
	if codec.IsRetryTopic(t.Name) || codec.IsDLQTopic(t.Name) {
		return nil
	}
	text, _ := m.Property(codec.PropPriority)
	if priority, err := strconv.ParseUint(string(text), 10, 31); err == nil {
		if _, fifo := m.Property(codec.PropShardingKey); fifo || held {
			m.Properties = codec.RemoveProperty(nil, m.Properties, codec.PropPriority)
		} else if id := min(int32(priority), max(t.Config.WriteQueueNums-1, 0)); batch.static == nil ||
			batch.static.ByHead[id] != nil { // no logical queue ends in the other queues of a static topic
			m.QueueID, batch.queueID = id, id
		}
	}
	name, ok := m.Property(codec.PropLiteTopic)
	if !ok || !t.IsLite() {
		return nil
	}
	if held || batch.req.Header.Batch {
		return refusal.New(codec.RespMessageIllegal, "a message of a lite topic cannot be delayed, transactional or batched")
	}
	if t.BatchCQ {
		return refusal.New(codec.RespMessageIllegal, "a topic with queue.type=BatchCQ cannot have lite topics")
	}
	queue, err := batch.svc.o.Lite.Admit(t.Name, string(name))
	props := codec.RemoveProperty(make([]byte, 0, len(m.Properties)+len(queue)+64), m.Properties, codec.PropInnerMultiDispatch)
	m.Properties = codec.AppendProperty(props, codec.PropInnerMultiDispatch, queue)
	return err
}
