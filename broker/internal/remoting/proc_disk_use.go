package remoting

import (
	"encoding/json"
	"slices"

	"skylark/broker/internal/manage"
	"skylark/codec"
	"skylark/internal/shared/insight"
	"skylark/reactor/rpc"
)

// diskUseProcessor serves SKYLARK_GET_TOPIC_USAGE (31030), SKYLARK_LIST_TOPIC_USAGE (31031),
// SKYLARK_PREVIEW_RETENTION (31032).
type diskUseProcessor struct{ manage *manage.Service }

func (p *diskUseProcessor) topic(_ *rpc.Request, h *codec.TopicRequestHeader) response {
	return standardJSON(p.manage.TopicUsage([]string{h.Topic}))
}

func (p *diskUseProcessor) topics(r *rpc.Request) response {
	var names [insight.MaxUsageTopics + 1]string // an array bounds what a body can allocate
	if err := json.Unmarshal(r.Cmd.Body, &names); err != nil {
		return failuref(codec.RespInvalidParameter, "want a JSON list of topics: %v", err)
	}
	return standardJSON(p.manage.TopicUsage(slices.DeleteFunc(names[:], func(name string) bool { return name == "" })))
}
