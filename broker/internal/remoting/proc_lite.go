package remoting

import (
	"cmp"
	"slices"

	"skylark/broker/conn"
	"skylark/broker/internal/lite"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/protocol"
	"skylark/reactor"
	"skylark/reactor/rpc"
)

// liteProcessor serves LITE_SUBSCRIPTION_CTL (200071) and the requests of tools, 200074 to 200079. In Java:
// LiteSubscriptionCtlProcessor and LiteManagerProcessor.
type liteProcessor struct{ lite *lite.Service }

// parseLitePop reads POP_LITE_MESSAGE (200070) as the ordered pop that it is.
func parseLitePop(r *rpc.Request, out *codec.PopMessageRequestHeader) bool {
	var h codec.PopLiteMessageRequestHeader
	if !parsePoll(r, &h) {
		return false
	}
	if h.ClientID == "" {
		r.ReplyError(codec.RespInvalidParameter, `the header field "clientId" is empty`)
		return false
	}
	*out = codec.PopMessageRequestHeader{LiteClient: h.ClientID, ConsumerGroup: h.ConsumerGroup, Topic: h.Topic,
		MaxMsgNums: h.MaxMsgNum, InvisibleTime: h.InvisibleTime, PollTime: h.PollTime, BornTime: h.BornTime,
		AttemptID: h.AttemptID, OnePerKey: h.OnePerKey, RetryLimit: h.RetryLimit}
	return true
}

func (p liteProcessor) subscribe(r *rpc.Request, q *body.LiteSubscriptionCtlRequestBody) response {
	if len(q.SubscriptionSet) == 0 || slices.Contains(q.SubscriptionSet, nil) {
		return failure(codec.RespIllegalOperation, "subscriptionSet is empty, or has a null")
	}
	var err error
	for _, change := range q.SubscriptionSet {
		err = cmp.Or(err, p.lite.Subscribe(change, r.Conn()))
	}
	return result(err)
}

func (p liteProcessor) parent(_ *rpc.Request, h *codec.TopicRequestHeader) response {
	return jsonResult(p.lite.ParentInfo(h.Topic))
}

func (p liteProcessor) dispatch(_ *rpc.Request, h *codec.GroupRequestHeader) response {
	return result(p.lite.Dispatch(h.Group))
}

// NotifyEvicted sends NOTIFY_UNSUBSCRIBE_LITE (200073) on the connection of the client's heartbeats, or else on via.
func NotifyEvicted(server *rpc.Server, members *conn.ConsumerManager, via reactor.Conn,
	h *codec.NotifyUnsubscribeLiteRequestHeader) {
	if g := members.Get(h.ConsumerGroup); g != nil {
		if c := g.Client(h.ClientID); c != nil {
			via = c.Conn
		}
	}
	if via != nil {
		req := protocol.NewRequest(codec.ReqNotifyUnsubscribeLite, h)
		_ = server.Oneway(via, req) // the client may be gone
	}
}
