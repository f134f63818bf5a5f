package remoting

import (
	"skylark/broker/group"
	"skylark/broker/internal/manage"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/reactor/rpc"
)

// groupProcessor serves UPDATE_AND_CREATE_SUBSCRIPTIONGROUP (200), UPDATE_AND_CREATE_SUBSCRIPTIONGROUP_LIST (225),
// DELETE_SUBSCRIPTIONGROUP (207), GET_SUBSCRIPTIONGROUP_CONFIG (352), GET_ALL_SUBSCRIPTIONGROUP_CONFIG (201),
// UPDATE_AND_GET_GROUP_FORBIDDEN (353), CLONE_GROUP_OFFSET (314), QUERY_TOPICS_BY_CONSUMER (343),
// QUERY_SUBSCRIPTION_BY_CONSUMER (345),
// DELETE_SUBSCRIPTION_GROUP_LIST (5003). In Java: AdminBrokerProcessor.
type groupProcessor struct {
	manage *manage.Service
	table  *group.Manager
}

func (p *groupProcessor) update(_ *rpc.Request, c *body.SubscriptionGroupConfig) response {
	return result(p.manage.UpdateGroups(c))
}

func (p *groupProcessor) updateList(_ *rpc.Request, l *body.SubscriptionGroupList) response {
	return result(p.manage.UpdateGroups(l.GroupConfigList...))
}

func (p *groupProcessor) delete(_ *rpc.Request, h *codec.DeleteSubscriptionGroupRequestHeader) response {
	return result(p.manage.DeleteGroup(h.GroupName, h.RemovesOffsets()))
}

func (p *groupProcessor) deleteList(_ *rpc.Request, l *body.DeleteSubscriptionGroupListRequestBody) response {
	return result(p.manage.DeleteGroups(l.GroupNameList, l.CleanOffset))
}

func (p *groupProcessor) get(_ *rpc.Request, h *codec.GroupRequestHeader) response {
	return jsonResult(p.manage.Group(h.Group))
}

func (p *groupProcessor) all(r *rpc.Request) response {
	return tableOrChanges(r, p.table.Wrapper, p.table.Changes)
}

func (p *groupProcessor) access(_ *rpc.Request, h *codec.UpdateGroupForbiddenRequestHeader) response {
	return jsonResult(p.manage.GroupAccess(h.Group, h.Topic, h.Readable))
}

// accessIn returns the adapter of a request that is a change only if it has a new value.
func (p *groupProcessor) accessIn(o *Options) func(*rpc.Request, *codec.UpdateGroupForbiddenRequestHeader) response {
	change := administers(o, p.access)
	return func(r *rpc.Request, h *codec.UpdateGroupForbiddenRequestHeader) response {
		if h.Readable == nil {
			return p.access(r, h)
		}
		return change(r, h)
	}
}

func (p *groupProcessor) cloneOffsets(_ *rpc.Request, h *codec.CloneGroupOffsetRequestHeader) response {
	return result(p.manage.CopyOffsets(h))
}

func (p *groupProcessor) topics(_ *rpc.Request, h *codec.GroupRequestHeader) response {
	return jsonBody(p.manage.TopicsOf(h.Group))
}

func (p *groupProcessor) subscription(_ *rpc.Request, h *codec.QuerySubscriptionByConsumerRequestHeader) response {
	return jsonBody(&body.QuerySubscriptionResponseBody{Group: h.Group, Topic: h.Topic,
		SubscriptionData: p.manage.Subscription(h.Group, h.Topic)})
}
