package relay

import (
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/reqbody"
)

// rule says how the requests of one code are relayed. Package access says who may make them.
type rule struct {
	// parse returns a pointer to the typed header or body.
	parse func(*codec.Command) (any, error)
	// inBody tells that parse reads the body.
	inBody bool
	// waitField, for a long poll, is the header field with its time limit.
	waitField string
	// direct lets the event loop relay the request in place of serve. It names no record that must be read first.
	direct bool
	// serve runs in the intake queue and sees to it that the request is finished.
	serve func(*session, *request)
}

func (r *rule) isPoll() bool { return r.waitField != "" }

func withHeader[H any](serve func(*session, *request)) *rule {
	return &rule{serve: serve, parse: func(cmd *codec.Command) (any, error) {
		var h any = new(H)
		if fast, ok := h.(interface{ Decode(*codec.Command) error }); ok {
			return h, fast.Decode(cmd)
		}
		return h, codec.DecodeHeader(cmd, h)
	}}
}

func withBody[B any](serve func(*session, *request)) *rule {
	return &rule{serve: serve, inBody: true, parse: func(cmd *codec.Command) (any, error) {
		b := new(B)
		return b, reqbody.Decode(cmd.Body, b)
	}}
}

func direct[H any](serve func(*session, *request)) *rule {
	r := withHeader[H](serve)
	r.direct = true
	return r
}

func forwarded[H any]() *rule { return direct[H]((*session).forward) }

func polling[H any](waitField string) *rule {
	r := forwarded[H]()
	r.waitField = waitField
	return r
}

// rules has no administrative or replication requests: brokers may trust the proxy's address or certificate.
var rules = map[int]*rule{
	codec.ReqGetRouteInfoByTopic: withHeader[codec.GetRouteInfoRequestHeader]((*session).route),

	codec.ReqSendMessage:        direct[codec.SendMessageHeader]((*session).send),
	codec.ReqSendMessageV2:      direct[codec.SendMessageHeader]((*session).send),
	codec.ReqSendBatchMessage:   direct[codec.SendMessageHeader]((*session).send),
	codec.ReqSendReplyMessage:   forwarded[codec.SendMessageHeader](),
	codec.ReqSendReplyMessageV2: forwarded[codec.SendMessageHeader](),
	codec.ReqRecallMessage:      forwarded[codec.RecallMessageRequestHeader](),
	codec.ReqEndTransaction:     withHeader[codec.EndTransactionRequestHeader]((*session).forward),

	codec.ReqPullMessage:     polling[codec.PullMessageHeader]("suspendTimeoutMillis"),
	codec.ReqLitePullMessage: polling[codec.PullMessageHeader]("suspendTimeoutMillis"),
	codec.ReqPopMessage:      polling[codec.PopMessageRequestHeader]("pollTime"),
	codec.ReqNotification:    polling[codec.NotificationRequestHeader]("pollTime"),

	codec.ReqPeekMessage:                forwarded[codec.PeekMessageRequestHeader](),
	codec.ReqPollingInfo:                forwarded[codec.PollingInfoRequestHeader](),
	codec.ReqAckMessage:                 forwarded[codec.AckMessageRequestHeader](),
	codec.ReqChangeMessageInvisibleTime: forwarded[codec.ChangeInvisibleTimeRequestHeader](),
	codec.ReqConsumerSendMsgBack:        withHeader[codec.ConsumerSendMsgBackRequestHeader]((*session).forward),
	codec.ReqUpdateConsumerOffset:       forwarded[codec.UpdateConsumerOffsetRequestHeader](),
	codec.ReqQueryConsumerOffset:        forwarded[codec.QueryConsumerOffsetRequestHeader](),
	codec.ReqQueryMessage:               forwarded[codec.QueryMessageRequestHeader](),
	codec.ReqSearchOffsetByTimestamp:    forwarded[codec.SearchOffsetRequestHeader](),
	codec.ReqGetMaxOffset:               withHeader[codec.GetMaxOffsetRequestHeader]((*session).forward),
	codec.ReqGetMinOffset:               withHeader[codec.TopicQueueRequestHeader]((*session).forward),
	codec.ReqGetEarliestMsgStoreTime:    forwarded[codec.TopicQueueRequestHeader](),
	codec.ReqBatchAckMessage:            withBody[body.BatchAckMessageRequestBody]((*session).forward),
	codec.ReqLockBatchMQ:                withBody[body.LockBatchRequestBody]((*session).forward),
	codec.ReqUnlockBatchMQ:              withBody[body.LockBatchRequestBody]((*session).forward),

	codec.ReqHeartBeat:                 withBody[body.HeartbeatData]((*session).heartbeat),
	codec.ReqUnregisterClient:          withHeader[codec.UnregisterClientRequestHeader]((*session).unregister),
	codec.ReqCheckClientConfig:         withBody[body.CheckClientRequestBody]((*session).askAny),
	codec.ReqQueryAssignment:           withBody[body.QueryAssignmentRequestBody]((*session).askAny),
	codec.ReqGetConsumerConnectionList: withHeader[codec.ConsumerGroupRequestHeader]((*session).askAny),
	codec.ReqGetConsumerListByGroup:    withHeader[codec.ConsumerGroupRequestHeader]((*session).members),
}
