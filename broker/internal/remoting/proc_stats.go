package remoting

import (
	"skylark/broker/internal/local"
	"skylark/broker/internal/manage"
	"skylark/broker/offset"
	"skylark/broker/slave"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/tablesync"
	"skylark/internal/textenc"
	"skylark/reactor/rpc"
)

// statsProcessor serves GET_CONSUME_STATS (208), QUERY_CONSUME_TIME_SPAN (303), QUERY_CORRECTION_OFFSET (308),
// GET_BROKER_CONSUME_STATS (317), VIEW_BROKER_STATS_DATA (315), GET_BROKER_RUNTIME_INFO (28),
// GET_ALL_CONSUMER_OFFSET (43). In Java: AdminBrokerProcessor.
type statsProcessor struct {
	manage  *manage.Service
	offsets *offset.Manager
	self    *local.State
	guard   guard
}

type consumeStatsArgs struct {
	header codec.GetConsumeStatsRequestHeader
	topics []string // from header.TopicList
}

func parseConsumeStats(r *rpc.Request, a *consumeStatsArgs) bool {
	ok := parseHeader(r, &a.header)
	a.topics = textenc.SplitList(a.header.TopicList, ";")
	return ok
}

func (p *statsProcessor) progress(_ *rpc.Request, a *consumeStatsArgs) response {
	return jsonBody(p.manage.ConsumeStats(a.header.ConsumerGroup, a.header.Topic, a.topics))
}

func (p *statsProcessor) timeSpan(_ *rpc.Request, h *codec.QueryConsumeTimeSpanRequestHeader) response {
	spans, err := p.manage.TimeSpan(h.Topic, h.Group)
	if err != nil {
		return failuref(codec.RespTopicNotExist, "topic[%s] not exist", h.Topic)
	}
	return jsonBody(spans)
}

func (p *statsProcessor) correction(_ *rpc.Request, h *codec.QueryCorrectionOffsetRequestHeader) response {
	return jsonBody(p.manage.CorrectionOffsets(h.Topic, h.FilterGroups, h.CompareGroup))
}

func (p *statsProcessor) allProgress(_ *rpc.Request, h *codec.GetBrokerConsumeStatsRequestHeader) response {
	return jsonBody(p.manage.BrokerConsumeStats(p.self.RouteAddr(), h.IsOrder))
}

func (p *statsProcessor) statistic(_ *rpc.Request, h *codec.ViewBrokerStatsDataRequestHeader) response {
	return jsonResult(p.manage.Statistic(h.StatsName, h.StatsKey))
}

func (p *statsProcessor) runtimeInfo(r *rpc.Request) response {
	return vouchFor(p.guard.caller(r), jsonBody(&body.KVTable{Table: p.manage.RuntimeInfo()}))
}

// allOffsets omits the body for a slave whose mark shows that it has the current offsets.
func (p *statsProcessor) allOffsets(r *rpc.Request) response {
	has := r.Cmd.Get(slave.FieldMark)
	if has == "" || r.Cmd.Lookup(tablesync.FieldAfter) != nil {
		return tableOrChanges(r, p.offsets.Wrapper, p.offsets.Changes)
	}
	mark := p.offsets.Mark() // before the table is read
	if has == mark {
		return response{}.with(slave.FieldMark, mark)
	}
	return jsonBody(p.offsets.Wrapper()).with(slave.FieldMark, mark)
}
