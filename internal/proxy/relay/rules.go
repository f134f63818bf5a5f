package relay

import (
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/acl"
	"skylark/internal/reqtable"
)

// rule says how the requests of one code are relayed.
type rule struct {
	action acl.Action
	// parse returns a pointer to the typed header or body.
	parse func(*codec.Command) (any, error)
	// inBody tells that parse reads the body.
	inBody bool
	// waitField, for a long poll, is the header field with its time limit.
	waitField string
	// serve runs in the intake queue and sees to it that the request is finished.
	serve func(*session, *request)
}

func (r *rule) isPoll() bool { return r.waitField != "" }

func withHeader[H any](action acl.Action, serve func(*session, *request)) *rule {
	return &rule{action: action, serve: serve, parse: func(cmd *codec.Command) (any, error) {
		var h any = new(H)
		if fast, ok := h.(interface{ Decode(*codec.Command) error }); ok {
			return h, fast.Decode(cmd)
		}
		return h, codec.DecodeHeader(cmd, h)
	}}
}

func withBody[B any](serve func(*session, *request)) *rule {
	return &rule{action: acl.Sub, serve: serve, inBody: true, parse: func(cmd *codec.Command) (any, error) {
		b := new(B)
		return b, body.Decode(cmd.Body, b)
	}}
}

func forwarded[H any](action acl.Action) *rule { return withHeader[H](action, (*session).forward) }

func polling[H any](waitField string) *rule {
	r := forwarded[H](acl.Sub)
	r.waitField = waitField
	return r
}

// rules has no administrative or replication requests: brokers may trust the proxy's address or certificate.
var rules = map[int]*rule{
	codec.ReqGetRouteInfoByTopic: withHeader[codec.GetRouteInfoRequestHeader](acl.Pub|acl.Sub|acl.Get, (*session).route),

	codec.ReqSendMessage:        withHeader[codec.SendMessageHeader](acl.Pub, (*session).send),
	codec.ReqSendMessageV2:      withHeader[codec.SendMessageHeader](acl.Pub, (*session).send),
	codec.ReqSendBatchMessage:   withHeader[codec.SendMessageHeader](acl.Pub, (*session).send),
	codec.ReqSendReplyMessage:   forwarded[codec.SendMessageHeader](acl.Pub),
	codec.ReqSendReplyMessageV2: forwarded[codec.SendMessageHeader](acl.Pub),
	codec.ReqRecallMessage:      forwarded[codec.RecallMessageRequestHeader](acl.Pub),
	codec.ReqEndTransaction:     forwarded[codec.EndTransactionRequestHeader](acl.Pub),

	codec.ReqPullMessage:     polling[codec.PullMessageHeader]("suspendTimeoutMillis"),
	codec.ReqLitePullMessage: polling[codec.PullMessageHeader]("suspendTimeoutMillis"),
	codec.ReqPopMessage:      polling[codec.PopMessageRequestHeader]("pollTime"),
	codec.ReqNotification:    polling[codec.NotificationRequestHeader]("pollTime"),

	codec.ReqPeekMessage:                forwarded[codec.PeekMessageRequestHeader](acl.Sub),
	codec.ReqPollingInfo:                forwarded[codec.PollingInfoRequestHeader](acl.Sub),
	codec.ReqAckMessage:                 forwarded[codec.AckMessageRequestHeader](acl.Sub),
	codec.ReqChangeMessageInvisibleTime: forwarded[codec.ChangeInvisibleTimeRequestHeader](acl.Sub),
	codec.ReqConsumerSendMsgBack:        forwarded[codec.ConsumerSendMsgBackRequestHeader](acl.Sub),
	codec.ReqUpdateConsumerOffset:       forwarded[codec.UpdateConsumerOffsetRequestHeader](acl.Sub | reqtable.Update),
	codec.ReqQueryConsumerOffset:        forwarded[codec.QueryConsumerOffsetRequestHeader](acl.Sub | acl.Get),
	codec.ReqQueryMessage:               forwarded[codec.QueryMessageRequestHeader](acl.Sub | acl.Get),
	codec.ReqSearchOffsetByTimestamp:    forwarded[codec.SearchOffsetRequestHeader](acl.Get),
	codec.ReqGetMaxOffset:               forwarded[codec.GetMaxOffsetRequestHeader](acl.Get),
	codec.ReqGetMinOffset:               forwarded[codec.TopicQueueRequestHeader](acl.Get),
	codec.ReqGetEarliestMsgStoreTime:    forwarded[codec.TopicQueueRequestHeader](acl.Get),
	codec.ReqBatchAckMessage:            withBody[body.BatchAckMessageRequestBody]((*session).forward),
	codec.ReqLockBatchMQ:                withBody[body.LockBatchRequestBody]((*session).forward),
	codec.ReqUnlockBatchMQ:              withBody[body.LockBatchRequestBody]((*session).forward),

	codec.ReqHeartBeat:                 withBody[body.HeartbeatData]((*session).heartbeat),
	codec.ReqUnregisterClient:          withHeader[codec.UnregisterClientRequestHeader](acl.Sub, (*session).unregister),
	codec.ReqCheckClientConfig:         withBody[body.CheckClientRequestBody]((*session).askAny),
	codec.ReqQueryAssignment:           withBody[body.QueryAssignmentRequestBody]((*session).askAny),
	codec.ReqGetConsumerConnectionList: withHeader[codec.ConsumerGroupRequestHeader](acl.Get, (*session).askAny),
	codec.ReqGetConsumerListByGroup:    withHeader[codec.ConsumerGroupRequestHeader](acl.Sub|acl.Get, (*session).members),
}
