package remoting

import (
	"skylark/broker/internal/retire"
	"skylark/internal/shared/insight"
	"skylark/reactor/rpc"
)

// retireProcessor serves SKYLARK_GET_RETIREMENT (31042), SKYLARK_CHANGE_RETIREMENT (31043), SKYLARK_PASS_MESSAGES (31044).
type retireProcessor struct{ retire *retire.Service }

func (p *retireProcessor) get(*rpc.Request) response { return standardJSON(p.retire.Status(), nil) }

func (p *retireProcessor) change(_ *rpc.Request, h *insight.RetireHeader) response {
	return standardJSON(p.retire.Change(insight.Phase(h.Phase)))
}

func (p *retireProcessor) pass(*rpc.Request) response { return standardJSON(p.retire.Pass()) }
