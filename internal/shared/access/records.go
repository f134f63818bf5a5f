package access

import (
	"fmt"
	"strings"

	"skylark/codec"
	"skylark/internal/shared/reqtable"
)

// MayUse reports whether the caller has a right to a record that it has named by its log offset. group, if not empty, is the
// group that gets the message. Only for a retry topic, whose name groups may share, ownRetry is asked whether it is group's.
func (c *Caller) MayUse(rec *codec.Record, group string, action reqtable.Action, ownRetry func() bool) bool {
	topic := string(rec.Topic)
	if IsInternalTopic(topic) {
		if c.Topic(topic, reqtable.Sub) == nil {
			return true
		}
		// A message that is not due or not committed may be looked at, but not consumed.
		real, ok := rec.Property(codec.PropRealTopic)
		return ok && action != reqtable.Sub && !IsInternalTopic(string(real)) && c.Topic(string(real), action) == nil
	}
	if c.Topic(topic, action) == nil {
		return true
	}
	if codec.IsRetryTopic(topic) {
		return group != "" && ownRetry() && OfReceipt(topic, group).Check(c, action) == nil
	}
	queues, _ := rec.Property(codec.PropInnerMultiDispatch)
	for name := range strings.SplitSeq(string(queues), codec.LMQDispatchSeparator) {
		if codec.IsLMQ(name) && c.Topic(name, action) == nil {
			return true
		}
	}
	return false
}

// MayEnd reports whether a record is the half message at a queue offset, and the caller may commit it or roll it back.
func (c *Caller) MayEnd(rec *codec.Record, queueOffset codec.QueueOffset) bool {
	topic, _ := rec.Property(codec.PropRealTopic)
	return string(rec.Topic) == codec.HalfTopic && rec.QueueOffset == queueOffset && c.Topic(string(topic), reqtable.Pub) == nil
}

// DenyRecord refuses a log offset without revealing what is there. kind is "message" or "half message".
func (c *Caller) DenyRecord(at codec.PhyOffset, kind string) error {
	return c.Deny(fmt.Sprintf("log offset %d", at), "no "+kind+" of a permitted topic is there")
}
