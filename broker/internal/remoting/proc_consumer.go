package remoting

import (
	"skylark/broker/internal/consume"
	"skylark/broker/internal/durable"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/reactor/rpc"
)

// consumerProcessor serves CONSUMER_SEND_MSG_BACK (36), UPDATE_CONSUMER_OFFSET (15), QUERY_CONSUMER_OFFSET (14),
// QUERY_ASSIGNMENT (400), SET_MESSAGE_REQUEST_MODE (401), GET_ALL_MESSAGE_REQUEST_MODE (402). In Java:
// ConsumerManageProcessor, QueryAssignmentProcessor and consumerSendMsgBack.
type consumerProcessor struct {
	consume *consume.Service
	durable *durable.Waiter
}

func (p *consumerProcessor) sendBack(r *rpc.Request, h *codec.ConsumerSendMsgBackRequestHeader) response {
	if r.Cmd.Version < codec.Version349 {
		h.MaxReconsumeTimes = nil
	}
	end, err := p.consume.SendBack(h, r.Cmd.Get("Owner"))
	if err != nil || end == 0 {
		return result(err)
	}
	return whenDurable(r, p.durable, end, storedLocally)
}

func (p *consumerProcessor) commit(r *rpc.Request, h *codec.UpdateConsumerOffsetRequestHeader) response {
	return result(p.consume.CommitOffset(h, r.Conn().RemoteAddr()))
}

func (p *consumerProcessor) offset(_ *rpc.Request, h *codec.QueryConsumerOffsetRequestHeader) response {
	at, err := p.consume.QueryOffset(h)
	return headerResult(&codec.OffsetResponseHeader{Offset: at}, err)
}

func (p *consumerProcessor) assign(_ *rpc.Request, q *body.QueryAssignmentRequestBody) response {
	return jsonResult(p.consume.Assign(q))
}

func (p *consumerProcessor) setMode(r *rpc.Request, q *body.SetMessageRequestModeRequestBody) response {
	return result(p.consume.SetRequestMode(q, r.Conn().RemoteAddr()))
}

func (p *consumerProcessor) modes(*rpc.Request) response {
	return jsonBody(p.consume.RequestModes())
}
