package remoting

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"skylark/broker/consumeradmin"
	"skylark/broker/internal/clients"
	"skylark/broker/internal/cluster"
	"skylark/broker/internal/consume"
	"skylark/broker/internal/manage"
	"skylark/broker/internal/refusal"
	"skylark/broker/statictopic"
	"skylark/codec"
	"skylark/internal/protocol"
	"skylark/internal/shared/insight"
	"skylark/reactor/rpc"
)

// queryProcessor serves QUERY_MESSAGE (12), VIEW_MESSAGE_BY_ID (33), SEARCH_OFFSET_BY_TIMESTAMP (29),
// GET_MAX_OFFSET (30), GET_MIN_OFFSET (31), GET_EARLIEST_MSG_STORETIME (32), QUERY_CONSUME_QUEUE (321). In Java:
// QueryMessageProcessor and AdminBrokerProcessor.
type queryProcessor struct {
	manage  *manage.Service
	consume *consume.Service
	cluster *cluster.Node
	static  staticQueues
	guard   guard
}

func (p *queryProcessor) byKey(r *rpc.Request, h *codec.QueryMessageRequestHeader) response {
	var records [][]byte
	var indexed codec.QueryMessageResponseHeader
	var err error
	switch unique := r.Cmd.Get(codec.ExtUniqueKeyQuery) == "true"; {
	case unique, h.IndexType == "", h.IndexType == codec.IndexKey, h.IndexType == codec.IndexUniqueKey:
		records, indexed.IndexLastUpdateTimestamp, indexed.IndexLastUpdatePhyOffset, err = p.manage.QueryMessages(h, unique)
	case h.IndexType == codec.IndexTag:
		records, err = p.manage.QueryByTag(h)
	default:
		err = refusal.Newf(codec.RespInvalidParameter, "indexType is %.20q, want K, U or T", h.IndexType)
	}
	if err != nil {
		return result(err)
	}
	resp := response{body: slices.Concat(newestThatFit(records)...), header: &indexed}
	if len(records) == 0 {
		resp.code, resp.remark = codec.RespQueryNotFound, "can not find message, maybe time range not correct"
	}
	return resp
}

// newestThatFit returns the end of records that fits a frame, and one at least.
func newestThatFit(records [][]byte) [][]byte {
	size := 0
	for i, record := range slices.Backward(records) {
		if size += len(record); size > codec.MaxRecordsBytes && i+1 < len(records) {
			return records[i+1:]
		}
	}
	return records
}

func (p *queryProcessor) byOffset(r *rpc.Request, h *codec.ViewMessageRequestHeader) response {
	hiddenToo := r.Cmd.Get(protocol.HiddenTooField) != "" && p.guard.caller(r).Unrestricted()
	record, err := p.manage.Message(h.Offset, hiddenToo)
	if err != nil {
		resp := failuref(codec.RespSystemError, "can not find message by the offset, %d", h.Offset)
		if hiddenToo && p.guard.o.Admit.HasExpired(h.Offset) { // a proxy authorizes a send-back
			return resp.with(protocol.CauseField, string(protocol.Expired))
		}
		return resp
	}
	if r.Cmd.Version > codec.Version550 && h.Topic != "" && !belongsTo(record, h.Topic) { // older tools may name any topic
		return failuref(codec.RespNoPermission, "the message at %d is not one of the topic %s", h.Offset, h.Topic)
	}
	return response{body: record}
}

// belongsTo reports whether a topic is a record's own, the one that it waits for, or one of its light queues.
func belongsTo(record []byte, topic string) bool {
	rec, _ := codec.ParseRecord(record, false) // the store has checked it
	realTopic, _ := rec.Property(codec.PropRealTopic)
	light, _ := rec.Property(codec.PropInnerMultiDispatch)
	return string(rec.Topic) == topic || string(realTopic) == topic ||
		codec.IsLMQ(topic) && slices.Contains(strings.Split(string(light), codec.LMQDispatchSeparator), topic)
}

func (p *queryProcessor) searchOffset(r *rpc.Request, h *codec.SearchOffsetRequestHeader) response {
	clients.NoteSearch(r.Conn(), h.Topic, h.QueueID)
	answer := p.answering(r, h.Topic, h.QueueID)
	if resp, ok := p.static.serve(r, &h.TopicHeader, h.Topic, h.QueueID, func(q *statictopic.Queue) response {
		return answer(p.static.SearchOffset(q, h.Timestamp, h.Upper()))
	}); ok {
		return resp
	}
	return answer(p.manage.SearchOffset(codec.LiteQueue(h.Topic, h.LiteTopic), h.QueueID, h.Timestamp, h.Upper()))
}

// answering returns offsetResult for an offset at which the client may begin to pull.
func (p *queryProcessor) answering(r *rpc.Request, topic string, id int32) func(codec.QueueOffset, error) response {
	peer := peerOf(r)
	return func(at codec.QueueOffset, err error) response {
		p.consume.NoteAnswer(peer, topic, id, at)
		return offsetResult(at, err)
	}
}

var errBehindMaster = refusal.New(codec.RespServiceNotAvailable,
	"this broker is a slave that has not caught up with its master; repeat the command")

func (p *queryProcessor) maxOffset(r *rpc.Request, h *codec.GetMaxOffsetRequestHeader) response {
	if r.Cmd.Lookup(insight.Appended) != nil {
		if !p.cluster.CatchUpWithMaster() { // a drain takes the answer for proof that no message has come
			return result(errBehindMaster)
		}
		return offsetResult(p.manage.NextOffset(h.Topic, h.QueueID), nil)
	}
	answer, c, id := p.answering(r, h.Topic, h.QueueID), peerOf(r), h.QueueID
	if resp, ok := p.static.serve(r, &h.TopicHeader, h.Topic, h.QueueID, func(q *statictopic.Queue) response {
		end, err := p.static.MaxOffset(q)
		if err == nil {
			p.consume.NoteEnd(c, q.Topic, id, end)
		}
		return answer(end, err)
	}); ok {
		return resp
	}
	end := p.manage.MaxOffset(h.Topic, h.QueueID)
	p.consume.NoteEnd(c, h.Topic, h.QueueID, end)
	return answer(end, nil)
}

func (p *queryProcessor) minOffset(r *rpc.Request, h *codec.TopicQueueRequestHeader) response {
	clients.NoteFirstOffset(r.Conn(), h.Topic, h.QueueID)
	p.consume.NoteSeek(peerOf(r), h.Topic, h.QueueID)
	if resp, ok := p.static.serve(r, &h.TopicHeader, h.Topic, h.QueueID, func(q *statictopic.Queue) response {
		return offsetResult(p.static.MinOffset(q))
	}); ok {
		return resp
	}
	return offsetResult(p.manage.MinOffset(h.Topic, h.QueueID), nil)
}

func (p *queryProcessor) earliestTime(r *rpc.Request, h *codec.TopicQueueRequestHeader) response {
	if resp, ok := p.static.serve(r, &h.TopicHeader, h.Topic, h.QueueID, func(q *statictopic.Queue) response {
		at, err := p.static.EarliestStoreTime(q)
		return headerResult(&codec.GetEarliestMsgStoreTimeResponseHeader{Timestamp: at}, err)
	}); ok {
		return resp
	}
	at := p.manage.EarliestStoreTime(h.Topic, h.QueueID)
	return response{header: &codec.GetEarliestMsgStoreTimeResponseHeader{Timestamp: at}}
}

func (p *queryProcessor) consumeQueue(_ *rpc.Request, h *codec.QueryConsumeQueueRequestHeader) response {
	entries, err := p.manage.ConsumeQueue(h)
	if errors.Is(err, consumeradmin.ErrNoQueue) {
		return failuref(codec.RespSystemError, "%d@%s is not exist!", h.QueueID, h.Topic)
	}
	resp := jsonResult(entries, err)
	if resp.code == codec.RespSuccess && len(entries.QueueData) == 0 {
		resp.remark = fmt.Sprintf("Index %d of %d@%s is not exist!", h.Index, h.QueueID, h.Topic)
	}
	return resp
}
