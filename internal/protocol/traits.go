// Package protocol has what servers and tools must agree on about requests, beyond their encoding: their traits, how they
// are built, and what certain responses mean.
package protocol

import "skylark/codec"

// Trait is a set of properties of a request code.
type Trait uint16

// The traits. The rights that a request needs are in access.ClientNeed.
const (
	Send        Trait = 1 << iota // stores a producer's messages
	Pull                          // reads from a queue offset that the client gives
	Pop                           // uses the state of POP, which a slave has only while it acts as master
	Hides                         // makes the messages that it returns invisible
	MasterOnly                    // no slave serves it
	LongPoll                      // may wait for messages
	Forwarded                     // a former master passes it on to the new one
	QueueOffset                   // reads or names a consumer's position in a queue
	Counted                       // is subject to max.connections, unlike acks, retries and commits, which finish work
)

// Is reports whether a request code has any of the traits.
func Is(code int, t Trait) bool { return traits(code)&t != 0 }

func traits(code int) Trait {
	switch code {
	case codec.ReqSendMessage, codec.ReqSendMessageV2, codec.ReqSendBatchMessage:
		return Send | Forwarded | Counted
	case codec.ReqPullMessage, codec.ReqLitePullMessage:
		return Pull | Forwarded | Counted | LongPoll | QueueOffset
	case codec.ReqPopMessage, codec.ReqPopLiteMessage:
		return Pop | Hides | Forwarded | Counted | LongPoll
	case codec.ReqNotification:
		return Pop | Forwarded | Counted | LongPoll
	case codec.ReqAckMessage, codec.ReqBatchAckMessage, codec.ReqChangeMessageInvisibleTime, codec.ReqPollingInfo:
		return Pop | Forwarded
	case codec.ReqConsumerSendMsgBack, codec.ReqEndTransaction, codec.ReqRecallMessage:
		return MasterOnly | Forwarded
	case codec.ReqResendToPop:
		return MasterOnly
	case codec.ReqQueryConsumerOffset, codec.ReqUpdateConsumerOffset, codec.ReqSearchOffsetByTimestamp,
		codec.ReqGetMaxOffset, codec.ReqGetMinOffset:
		return Forwarded | QueueOffset
	case codec.ReqPeekMessage, codec.ReqLiteSubscriptionCtl, codec.ReqLockBatchMQ, codec.ReqUnlockBatchMQ:
		return Forwarded
	case codec.ReqSendReplyMessage, codec.ReqSendReplyMessageV2, codec.ReqHeartBeat:
		return Counted
	}
	return 0
}
