package remoting

import (
	"encoding/json"

	"skylark/broker/internal/durable"
	"skylark/broker/internal/manage"
	"skylark/codec"
	"skylark/internal/shared/access"
	"skylark/internal/shared/insight"
	"skylark/reactor/rpc"
)

// insightProcessor serves SKYLARK_LIST_GROUPS (31006), SKYLARK_INSPECT_GROUP (31007), SKYLARK_LIST_PENDING (31008),
// SKYLARK_GET_AUDIT_LOG (31009), SKYLARK_RESEND_TO_POP (31010).
type insightProcessor struct {
	manage  *manage.Service
	audit   *access.Audit
	durable *durable.Waiter
}

// standardJSON is jsonResult for bodies that no Java program reads.
func standardJSON(v any, err error) response {
	if err != nil {
		return result(err)
	}
	return bodyResult(json.Marshal(v))
}

func (p *insightProcessor) groups(*rpc.Request) response {
	return standardJSON(p.manage.GroupSummaries(), nil)
}

func (p *insightProcessor) group(_ *rpc.Request, h *insight.GroupHeader) response {
	return standardJSON(p.manage.InspectGroup(h))
}

func (p *insightProcessor) pending(_ *rpc.Request, h *insight.PendingHeader) response {
	return standardJSON(p.manage.Pending(h))
}

func (p *insightProcessor) auditLog(*rpc.Request) response {
	return standardJSON(p.audit.Recent(), nil)
}

func (p *insightProcessor) resend(r *rpc.Request, h *codec.ConsumerSendMsgBackRequestHeader) response {
	end, err := p.manage.ResendToPop(h.Group, h.Offset)
	if err != nil {
		return result(err)
	}
	return whenConfirmed(r, p.durable, end, response{})
}
