package consume

import (
	"net/netip"
	"slices"
	"strings"

	"skylark/broker/internal/refusal"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// Assign returns the queues of a client. A broadcasting consumer gets all, and others get their share. If there is no
// route, the group is offline or the strategy is unknown, the result has no list and the client keeps its queues.
func (svc *Service) Assign(q *body.QueryAssignmentRequestBody) (*body.QueryAssignmentResponseBody, error) {
	if q.Topic == "" || q.ConsumerGroup == "" {
		return nil, refusal.New(codec.RespInvalidParameter, "topic or consumerGroup is missing in the request body")
	}
	if err := svc.o.Self.CheckTables(); err != nil { // the request mode is unknown
		return nil, err
	}
	var answer body.QueryAssignmentResponseBody
	mode, share := svc.RequestMode(q.Topic, q.ConsumerGroup)
	queues, err := svc.assignable(q.Topic, mode)
	if err != nil { // the client keeps what it has
		svc.o.Log.Debug("assignment without route", "topic", q.Topic, "error", err)
		return &answer, nil
	}
	if q.MessageModel != body.Broadcasting && svc.o.Config.Broker().ServerLoadBalancerEnable {
		cg := svc.o.Consumers.Get(q.ConsumerGroup)
		if cg == nil || q.StrategyName != body.StrategyAveragely &&
			q.StrategyName != body.StrategyAveragelyByCircle {
			svc.o.Log.Warn("no assignment", "group", q.ConsumerGroup, "online", cg != nil, "topic", q.Topic, "strategy",
				q.StrategyName)
			return &answer, nil
		}
		if mode == body.ModePop {
			queues = allocatePop(queues, cg.IDs(), q.ClientID, q.StrategyName, share)
		} else {
			queues = allocate(queues, cg.IDs(), q.ClientID, q.StrategyName)
		}
	}
	list := make([]*body.MessageQueueAssignment, 0, len(queues))
	for i := range queues {
		list = append(list, &body.MessageQueueAssignment{MessageQueue: &queues[i], Mode: mode})
	}
	answer.MessageQueueAssignments = &list
	return &answer, nil
}

// assignable returns the readable queues of a topic. A light queue has no route and lives on this broker.
func (svc *Service) assignable(topicName string, mode body.MessageRequestMode) ([]body.MessageQueue, error) {
	if codec.IsLMQ(topicName) {
		return []body.MessageQueue{svc.o.Self.Queue(topicName, 0)}, nil
	}
	route, err := svc.o.Route(topicName)
	if err != nil {
		return nil, err
	}
	if len(route.TopicQueueMappingByBroker) > 0 && mode != body.ModePop {
		return logicalQueues(route, topicName), nil
	}
	return readQueues(route, topicName), nil
}

// logicalQueues are the queues of a static topic as pulls name them. Java assigns the physical ones, so some of
// these are never read.
func logicalQueues(route *body.TopicRouteData, topicName string) (out []body.MessageQueue) {
	for _, info := range route.TopicQueueMappingByBroker {
		for id := int32(len(out)); id < min(info.TotalQueues, maxLogicalQueues); id++ {
			out = append(out, insight.LogicalQueue(topicName, info.Scope, id))
		}
	}
	return out
}

// maxLogicalQueues bounds what a route can make the broker allocate.
const maxLogicalQueues = 1 << 16

// readQueues are the queues of a topic that can be read, sorted as clients sort them.
func readQueues(route *body.TopicRouteData, topicName string) (out []body.MessageQueue) {
	for _, q := range route.QueueDatas {
		if q.Perm&codec.PermRead == 0 {
			continue
		}
		for id := range q.ReadQueueNums {
			out = append(out, body.MessageQueue{BrokerName: q.BrokerName, QueueID: id, Topic: topicName})
		}
	}
	slices.SortFunc(out, func(a, b body.MessageQueue) int {
		if c := strings.Compare(a.BrokerName, b.BrokerName); c != 0 {
			return c
		}
		return int(a.QueueID) - int(b.QueueID)
	})
	return out
}

// allocate gives a client its share (Java AllocateMessageQueueAveragely and …ByCircle). ids are sorted.
func allocate(queues []body.MessageQueue, ids []string, clientID, strategy string) (out []body.MessageQueue) {
	at := slices.Index(ids, clientID)
	if at < 0 || len(queues) == 0 {
		return nil
	}
	if strategy == body.StrategyAveragelyByCircle {
		for i := at; i < len(queues); i += len(ids) {
			out = append(out, queues[i])
		}
		return out
	}
	rest := len(queues) % len(ids)
	share := len(queues) / len(ids)
	start := at*share + min(at, rest)
	if at < rest {
		share++
	}
	return queues[start : start+share]
}

// allocatePop returns the share of a POP client (Java allocate4Pop): any queue of each broker, or its own queues and
// those of the next share members.
func allocatePop(queues []body.MessageQueue, ids []string, clientID, strategy string, share int) (out []body.MessageQueue) {
	if share <= 0 || share >= len(ids)-1 {
		for _, q := range queues {
			q.QueueID = -1
			if !slices.Contains(out, q) {
				out = append(out, q)
			}
		}
		return out
	}
	at := slices.Index(ids, clientID)
	if at < 0 || len(queues) == 0 {
		return nil
	}
	if len(ids) > len(queues) {
		return []body.MessageQueue{queues[at%len(queues)]}
	}
	for i := range share + 1 {
		for _, q := range allocate(queues, ids, ids[(at+i)%len(ids)], strategy) {
			if !slices.Contains(out, q) {
				out = append(out, q)
			}
		}
	}
	return out
}

// RequestMode returns whether a group pulls or pops a topic, and how many members share a queue.
func (svc *Service) RequestMode(topicName, groupName string) (mode body.MessageRequestMode, share int) {
	if m := svc.o.Modes.Get(topicName, groupName); m != nil {
		return m.Mode, int(m.PopShareQueueNum)
	}
	c := svc.o.Config.Broker()
	if codec.IsRetryTopic(topicName) {
		return body.ModePull, 0
	}
	return body.MessageRequestMode(c.DefaultMessageRequestMode), c.DefaultPopShareQueueNum
}

// SetRequestMode sets whether a group pulls or pops a topic.
func (svc *Service) SetRequestMode(mode *body.SetMessageRequestModeRequestBody, remote netip.AddrPort) error {
	switch {
	case codec.IsRetryTopic(mode.Topic):
		return refusal.New(codec.RespNoPermission, "retry topic is not allowed to set mode")
	case svc.o.Topics.Get(mode.Topic) == nil:
		return refusal.Newf(codec.RespTopicNotExist, "topic[%s] not exist", mode.Topic)
	}
	if _, err := svc.o.Groups.Find(mode.ConsumerGroup); err != nil {
		return refusal.New(codec.RespSubscriptionGroupNotExist, "subscription group does not exist")
	}
	if err := svc.o.Modes.Set(mode); err != nil {
		return err
	}
	svc.o.Cluster.PushModes()
	svc.o.Log.Info("message request mode set", "topic", mode.Topic, "group", mode.ConsumerGroup, "mode", string(mode.Mode),
		"popShareQueueNum", mode.PopShareQueueNum, "remote", remote)
	return nil
}

// RequestModes returns all modes that were set.
func (svc *Service) RequestModes() *body.MessageRequestModeSerializeWrapper {
	w := svc.o.Modes.Wrapper()
	return &w
}
