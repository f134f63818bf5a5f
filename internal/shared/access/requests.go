package access

import (
	"skylark/codec"
	"skylark/internal/shared/reqtable"
)

// Need is the access that a request needs.
type Need struct {
	Resource reqtable.Resource
	Action   reqtable.Action
}

// ClientNeed returns the need of a request of producers or consumers, on brokers and proxies. It is zero for other codes.
func ClientNeed(code int) Need {
	const topic, group, pub, sub, get = reqtable.Topic, reqtable.Group, reqtable.Pub, reqtable.Sub, reqtable.Get
	switch code {
	case codec.ReqSendMessage, codec.ReqSendMessageV2, codec.ReqSendBatchMessage, codec.ReqSendReplyMessage,
		codec.ReqSendReplyMessageV2, codec.ReqRecallMessage, codec.ReqEndTransaction:
		return Need{topic, pub}
	case codec.ReqPullMessage, codec.ReqLitePullMessage, codec.ReqPeekMessage, codec.ReqPopMessage, codec.ReqPopLiteMessage,
		codec.ReqNotification, codec.ReqPollingInfo, codec.ReqAckMessage, codec.ReqBatchAckMessage,
		codec.ReqChangeMessageInvisibleTime, codec.ReqLiteSubscriptionCtl, codec.ReqQueryAssignment, codec.ReqHeartBeat,
		codec.ReqCheckClientConfig, codec.ReqLockBatchMQ, codec.ReqUnlockBatchMQ:
		return Need{topic | group, sub}
	case codec.ReqUpdateConsumerOffset:
		return Need{topic | group, sub | reqtable.Update}
	case codec.ReqQueryConsumerOffset:
		return Need{topic | group, sub | get}
	case codec.ReqConsumerSendMsgBack, codec.ReqUnregisterClient:
		return Need{group, sub}
	case codec.ReqGetConsumerListByGroup:
		return Need{group, sub | get}
	case codec.ReqGetConsumerConnectionList:
		return Need{group, get}
	case codec.ReqQueryMessage:
		return Need{topic, sub | get}
	case codec.ReqSearchOffsetByTimestamp, codec.ReqGetMaxOffset, codec.ReqGetMinOffset, codec.ReqGetEarliestMsgStoreTime:
		return Need{topic, get}
	case codec.ReqGetRouteInfoByTopic:
		return Need{topic, pub | sub | get}
	}
	return Need{}
}

// Request checks the names in a request of producers or consumers. args is its header or parsed body; payload is the body
// of a send. A record that the request names by its log offset is left to the caller.
func (c *Caller) Request(code int, args any, payload []byte) error {
	err := c.checkRequest(code, args, payload)
	if err != nil {
		c.noteDenied(args)
	}
	return err
}

func (c *Caller) checkRequest(code int, args any, payload []byte) error {
	action := ClientNeed(code).Action
	switch a := args.(type) {
	case *codec.SendMessageHeader:
		return c.Send(a, payload)
	case *codec.PullMessageHeader:
		return c.Consume(Borrow(a.Topic), Borrow(a.ConsumerGroup))
	case *codec.GetRouteInfoRequestHeader:
		if a.Topic == codec.AutoCreateTopicKey { // every producer asks for it
			return nil
		}
		return c.Topic(a.Topic, action)
	case *codec.EndTransactionRequestHeader, *codec.EndTransactionHeader:
		return nil
	}
	if t := clientTarget(args); t.Kinds != 0 {
		return t.Check(c, action)
	}
	targets, known := clientTargets(args)
	if !known {
		return c.DenyUnknown(code)
	}
	return c.CheckAll(targets, action)
}

// DenyUnknown refuses a request whose arguments no rule knows.
func (c *Caller) DenyUnknown(code int) error {
	return c.Deny(codec.RequestCodeName(code), "the request names no known resource")
}

// CheckAll checks an action on each target.
func (c *Caller) CheckAll(targets []Target, action reqtable.Action) error {
	for _, t := range targets {
		if err := t.Check(c, action); err != nil {
			return err
		}
	}
	return nil
}
