package broker

import (
	"skylark/codec"
	"skylark/reactor/rpc"
	"skylark/store"
)

// OffsetProcessor serves SEARCH_OFFSET_BY_TIMESTAMP (29), GET_MAX_OFFSET (30), GET_MIN_OFFSET (31) and
// GET_EARLIEST_MSG_STORETIME (32): Java AdminBrokerProcessor. An unknown queue has the offsets 0, as there.
type OffsetProcessor struct{ b *Broker }

// Process implements rpc.Processor.
func (p *OffsetProcessor) Process(r *rpc.Request) {
	st := p.b.store
	switch r.Cmd.Code {
	case codec.ReqSearchOffsetByTimestamp:
		var h codec.SearchOffsetRequestHeader
		if r.Decode(&h, codec.RespInvalidParameter) {
			boundary := store.BoundaryLower
			if h.Upper() {
				boundary = store.BoundaryUpper
			}
			r.ReplyHeader(&codec.OffsetResponseHeader{Offset: st.OffsetByTime(h.Topic, h.QueueID, h.Timestamp,
				boundary)})
		}
	case codec.ReqGetMaxOffset:
		var h codec.GetMaxOffsetRequestHeader
		if r.Decode(&h, codec.RespInvalidParameter) {
			r.ReplyHeader(&codec.OffsetResponseHeader{Offset: st.MaxOffset(h.Topic, h.QueueID)})
		}
	case codec.ReqGetMinOffset:
		var h codec.TopicQueueRequestHeader
		if r.Decode(&h, codec.RespInvalidParameter) {
			r.ReplyHeader(&codec.OffsetResponseHeader{Offset: p.minOffset(h.Topic, h.QueueID)})
		}
	case codec.ReqGetEarliestMsgStoreTime:
		var h codec.TopicQueueRequestHeader
		if r.Decode(&h, codec.RespInvalidParameter) {
			r.ReplyHeader(&codec.GetEarliestMsgStoreTimeResponseHeader{Timestamp: st.EarliestStoreTime(h.Topic,
				h.QueueID)})
		}
	}
}

// minOffset is -1 for a batch queue that never had a message, as in Java's BatchConsumeQueue.
func (p *OffsetProcessor) minOffset(topicName string, queueID int32) codec.QueueOffset {
	if t := p.b.topics.Get(topicName); t != nil && t.BatchCQ && p.b.store.MaxOffset(topicName, queueID) == 0 {
		return -1
	}
	return p.b.store.MinOffset(topicName, queueID)
}
