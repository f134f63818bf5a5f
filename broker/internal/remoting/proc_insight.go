package remoting

import (
	"encoding/json"

	"skylark/broker/internal/durable"
	"skylark/broker/internal/manage"
	"skylark/codec"
	"skylark/internal/shared/access"
	"skylark/internal/shared/insight"
	"skylark/internal/shared/reqtable"
	"skylark/reactor/rpc"
)

// insightProcessor serves SKYLARK_LIST_GROUPS (31006), SKYLARK_INSPECT_GROUP (31007), SKYLARK_LIST_PENDING (31008),
// SKYLARK_GET_AUDIT_LOG (31009), SKYLARK_RESEND_TO_POP (31010), SKYLARK_GET_ACTIVITY (31051).
type insightProcessor struct {
	manage  *manage.Service
	guard   guard
	audit   *access.Audit
	durable *durable.Waiter
}

// standardJSON is jsonResult for bodies that no Java program reads.
func standardJSON(v any, err error) response {
	if err != nil {
		return result(err)
	}
	resp := bodyResult(json.Marshal(v))
	if report, ok := v.(*insight.MirrorReport); ok && report != nil {
		resp.texts = report.Phrases
	}
	return resp
}

func (p *insightProcessor) groups(r *rpc.Request) response {
	list := p.manage.GroupSummaries()
	if r.Cmd.Lookup(insight.WithReaders) != nil {
		for i := range list {
			list[i].Pulled = p.manage.PulledQueues(list[i].Name)
		}
	}
	return standardJSON(list, nil)
}

func (p *insightProcessor) group(r *rpc.Request, h *insight.GroupHeader) response {
	if h.Members == nil || !*h.Members {
		return standardJSON(p.manage.InspectGroup(h))
	}
	o := p.guard.o
	check := insight.MemberCheck{Checked: true, Denials: o.Clients.Denials(h.Group, o.Access.Attempts(h.Group))}
	if p.guard.caller(r).Cluster(o.Config.Broker().BrokerClusterName, reqtable.Get) != nil { // as for the audit log
		for i := range check.Denials {
			check.Denials[i].User = ""
		}
	}
	reply := r.Defer()
	o.InFlight.Add()
	o.Clients.SharedIDs(h.Group, func(ids map[string][]string) {
		defer o.InFlight.Done()
		check.SharedIDs = ids
		standardJSON(check, nil).sendDeferred(reply)
	})
	return deferred
}

func (p *insightProcessor) pending(_ *rpc.Request, h *insight.PendingHeader) response {
	list, cut, err := p.manage.Pending(h)
	if cut {
		return standardJSON(list, err).with(insight.SearchCut, "true")
	}
	return standardJSON(list, err)
}

func (p *insightProcessor) activity(_ *rpc.Request, h *insight.ActivityHeader) response {
	return standardJSON(p.manage.Activity(h), nil)
}

// authorizeActivity has the cases of manage.Service.Activity, in the same order.
func (g guard) authorizeActivity(c *access.Caller, row *reqtable.Row, h *insight.ActivityHeader) error {
	switch {
	case h.Topic != "":
		return c.Topic(h.Topic, row.Action)
	case h.Group != "":
		return c.Group(h.Group, row.Action)
	case h.AllTopics:
		return c.Topic("", reqtable.List)
	}
	return g.authorizeCluster(c, row)
}

func (p *insightProcessor) auditLog(*rpc.Request) response {
	return standardJSON(p.audit.Recent(), nil).worded(p.audit.Phrases())
}

func (p *insightProcessor) resend(r *rpc.Request, h *codec.ConsumerSendMsgBackRequestHeader) response {
	end, err := p.manage.ResendToPop(h.Group, h.Offset)
	if err != nil {
		return result(err)
	}
	return whenConfirmed(r, p.durable, end, response{})
}
