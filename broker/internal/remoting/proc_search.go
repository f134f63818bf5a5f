package remoting

import (
	"skylark/broker/internal/manage"
	"skylark/internal/budget"
	"skylark/internal/shared/insight"
	"skylark/reactor/rpc"
)

// searchProcessor serves SKYLARK_SEARCH_MESSAGES (31050).
type searchProcessor struct{ manage *manage.Service }

func (p *searchProcessor) scan(r *rpc.Request, h *insight.SearchHeader) response {
	slice, err := p.manage.Search(h, budget.Of(r.Conn()))
	if err != nil {
		return result(err)
	}
	return response{header: &slice.Scanned, body: slice.Records}
}
