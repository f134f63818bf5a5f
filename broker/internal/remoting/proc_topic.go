package remoting

import (
	"encoding/json"
	"slices"

	"skylark/broker/internal/cluster"
	"skylark/broker/internal/consume"
	"skylark/broker/internal/manage"
	"skylark/broker/internal/mirror"
	"skylark/broker/internal/refusal"
	"skylark/broker/internal/static"
	"skylark/broker/slave"
	"skylark/broker/statictopic"
	"skylark/broker/topic"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/codec/fastjson"
	"skylark/internal/shared/insight"
	"skylark/internal/shared/reqtable"
	"skylark/internal/shared/tablesync"
	"skylark/internal/tablelog"
	"skylark/reactor/rpc"
)

// topicProcessor serves UPDATE_AND_CREATE_TOPIC (17), UPDATE_AND_CREATE_TOPIC_LIST (18), DELETE_TOPIC_IN_BROKER_LIST (5002),
// UPDATE_AND_CREATE_STATIC_TOPIC (513), DELETE_TOPIC_IN_BROKER (215), GET_TOPIC_CONFIG (351), GET_TOPIC_STATS_INFO (202),
// QUERY_TOPIC_CONSUME_BY_WHO (300), GET_SYSTEM_TOPIC_LIST_FROM_BROKER (305), GET_ALL_TOPIC_CONFIG (21),
// SKYLARK_PURGE_TOPIC (31021), SKYLARK_PREVIEW_LOSS (31022), SKYLARK_LIST_READERS (31052).
// In Java: AdminBrokerProcessor.
type topicProcessor struct {
	manage  *manage.Service
	table   *topic.Manager
	queues  *static.Service
	node    *cluster.Node
	statics *statictopic.Manager
	mirrors *mirror.Service
	consume *consume.Service
	guard   guard
}

// topicConfig is the topic of a request, without attributes.
func topicConfig(h *codec.CreateTopicRequestHeader) (body.TopicConfig, error) {
	c := body.TopicConfig{TopicName: h.Topic, ReadQueueNums: h.ReadQueueNums, WriteQueueNums: h.WriteQueueNums,
		Perm: h.Perm, Order: h.Order}
	if err := c.TopicFilterType.UnmarshalText([]byte(h.TopicFilterType)); err != nil || c.TopicFilterType == "" {
		return c, refusal.Newf(codec.RespInvalidParameter, "topicFilterType is %q, not %s or %s", h.TopicFilterType,
			body.SingleTag, body.MultiTag)
	}
	if h.TopicSysFlag != nil {
		c.TopicSysFlag = *h.TopicSysFlag
	}
	return c, nil
}

func (p *topicProcessor) update(r *rpc.Request, h *codec.CreateTopicRequestHeader) response {
	c, err := topicConfig(h)
	if err != nil {
		return result(err)
	}
	writable := c.Perm&codec.PermWrite != 0
	if err = p.manage.UpdateTopic(c, h.Attributes); err == nil && (writable || fromMirror(r)) {
		err = p.mirrors.Fence(!writable, c.TopicName)
	}
	return result(err)
}

func (p *topicProcessor) updateList(_ *rpc.Request, q *body.CreateTopicListRequestBody) response {
	return result(p.manage.UpdateTopics(q.TopicConfigList))
}

type staticTopicArgs struct {
	header  codec.CreateTopicRequestHeader
	mapping body.TopicQueueMappingDetail
}

func parseStaticTopic(r *rpc.Request, a *staticTopicArgs) bool {
	return parseHeader(r, &a.header) && parseBody(r, &a.mapping)
}

func (p *topicProcessor) updateStatic(_ *rpc.Request, a *staticTopicArgs) response {
	c, err := topicConfig(&a.header)
	if err != nil {
		return result(err)
	}
	return result(p.manage.UpdateStaticTopic(c, &a.mapping, a.header.Force))
}

func (p *topicProcessor) delete(_ *rpc.Request, h *codec.TopicRequestHeader) response {
	return result(p.manage.DeleteTopic(h.Topic))
}

func (p *topicProcessor) deleteList(_ *rpc.Request, l *body.DeleteTopicListRequestBody) response {
	return result(p.manage.DeleteTopic(l.TopicList...))
}

func (p *topicProcessor) purge(_ *rpc.Request, h *insight.PurgeHeader) response {
	return result(p.manage.PurgeTopic(h))
}

func (p *topicProcessor) get(_ *rpc.Request, h *codec.TopicRequestHeader) response {
	t, err := p.manage.Topic(h.Topic)
	if err != nil {
		return result(err)
	}
	if t.MappingDetail != nil && h.Logical != nil && *h.Logical {
		return jsonBody(t)
	}
	return jsonBody(&t.TopicConfig)
}

func (p *topicProcessor) stats(_ *rpc.Request, h *codec.TopicRequestHeader) response {
	return jsonResult(p.manage.TopicStats(h.Topic))
}

func (p *topicProcessor) groups(r *rpc.Request, h *codec.TopicRequestHeader) response {
	if r.Cmd.Lookup(insight.Owed) != nil {
		caller := p.guard.caller(r)
		return jsonBody(&insight.OwedGroups{Owed: slices.DeleteFunc(p.queues.OwedGroups(h.Topic),
			func(g string) bool { return caller.Group(g, reqtable.Get) != nil })})
	}
	groups := p.manage.GroupsOf(h.Topic)
	if r.Cmd.Lookup(insight.WithReaders) == nil {
		return jsonBody(&body.GroupList{GroupList: groups})
	}
	pulling, unsubscribed := p.manage.PossibleReadersOf(h.Topic)
	caller := p.guard.caller(r) // its right to the topic does not reveal groups that may have nothing to do with it
	shown := slices.DeleteFunc(unsubscribed, func(g string) bool { return caller.Group(g, reqtable.Get) != nil })
	groups = slices.Compact(slices.Sorted(slices.Values(slices.Concat(groups, pulling, shown))))
	resp := jsonBody(&body.GroupList{GroupList: groups})
	if len(shown) < len(unsubscribed) {
		return resp.with(insight.HiddenReaders, "true")
	}
	return resp
}

// readers shows client ids only to a caller who may list the group's connections.
func (p *topicProcessor) readers(r *rpc.Request, h *insight.ReadersHeader) response {
	caller := p.guard.caller(r)
	if h.Early {
		hides := func(e insight.Reader) bool {
			return h.Topic != "" && e.Topic != h.Topic || caller.Group(e.Group, reqtable.Get) != nil
		}
		return standardJSON(insight.Readers{Former: slices.DeleteFunc(p.consume.FormerReaders(), hides),
			Early: slices.DeleteFunc(p.consume.EarlyReaders(), func(e insight.EarlyReader) bool { return hides(e.Reader) })}, nil)
	}
	all, hidden := p.consume.ListReaders(h.Topic, h.Owed), map[string]bool{}
	for i, reader := range all.List {
		if _, checked := hidden[reader.Group]; !checked {
			hidden[reader.Group] = caller.Group(reader.Group, reqtable.Get) != nil
		}
		if reader.Client != "" && hidden[reader.Group] {
			all.List[i].Client = insight.OtherClients
		}
	}
	shown := slices.DeleteFunc(all.Doubtful, func(group string) bool { return caller.Group(group, reqtable.Get) != nil })
	all.Doubtful, all.Gap = shown, all.Gap || len(shown) < len(all.Doubtful)
	return standardJSON(all, nil)
}

func (p *topicProcessor) system(*rpc.Request) response {
	return jsonBody(&body.TopicList{TopicList: p.table.SystemNames()})
}

// allTopicsArgs names the replica group of a Skylark slave, which also gets the deletions and is told of later changes.
type allTopicsArgs struct {
	replicaOf string
	deletions bool // it wants those without being told of changes
}

func parseAllTopics(r *rpc.Request, a *allTopicsArgs) bool {
	a.replicaOf, a.deletions = r.Cmd.Get(slave.FieldReplicaOf), r.Cmd.Get(slave.FieldDeletions) != ""
	return true
}

func (p *topicProcessor) all(r *rpc.Request, a *allTopicsArgs) response {
	if r.Cmd.Get(slave.FieldMappings) != "" {
		var w body.TopicConfigAndMappingSerializeWrapper
		w.TopicQueueMappingDetailMap, w.MappingDataVersion = p.statics.Details()
		return jsonBody(&w)
	}
	if r.Cmd.Version >= codec.Version550 && a.replicaOf == "" { // its parser cannot skip the unquoted keys of static topics
		return bodyResult(fastjson.MarshalStandard(p.manage.Topics()))
	}
	if a.replicaOf == p.node.GroupName() {
		p.node.AddFollower(r.Conn()) // before the table is read, so that it misses no change
	} else if !a.deletions {
		return tableOrChanges(r, p.manage.Topics, p.table.Changes)
	}
	resp := tableOrChanges(r, p.manage.Topics, p.table.Changes)
	deletions, err := json.Marshal(p.manage.Deletions())
	return resp.with(slave.FieldDeletions, string(deletions)).with(slave.FieldMappings, p.statics.Version()).unless(err)
}

// tableOrChanges answers with a page of changes if the request asks for one, and else with the whole table.
func tableOrChanges[W, V any](r *rpc.Request, whole func() W, changes func(mark string) tablelog.Page[V]) response {
	mark := r.Cmd.Get(tablesync.FieldAfter)
	if mark == "" {
		return jsonBody(whole())
	}
	return jsonBody(changes(mark)).with(tablesync.FieldAfter, mark)
}
