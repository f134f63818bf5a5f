package access

import (
	"strings"
	"sync"

	"skylark/codec"
	"skylark/internal/shared/reqtable"
)

var propertyBuffers = sync.Pool{New: func() any { return new([]byte) }}

// Send checks the topic and the light queues of a message or a batch. The broker overwrites the other properties
// that name a destination.
func (c *Caller) Send(h *codec.SendMessageHeader, body []byte) error {
	if err := c.Topic(Borrow(h.Topic), reqtable.Pub); err != nil || codec.IsRetryTopic(Borrow(h.Topic)) {
		return err // a retry still names the light queues of its original, but is not added to them
	}
	props := h.Properties.Value
	if h.Properties.Escaped {
		buf := propertyBuffers.Get().(*[]byte)
		defer propertyBuffers.Put(buf)
		if props = h.Properties.AppendValue((*buf)[:0]); cap(props) <= 2*codec.MaxPropertiesBytes {
			*buf = props
		}
	}
	err := authorizeLightQueues(c, props)
	if err == nil && (h.Batch || h.SysFlag&codec.SysFlagInnerBatch != 0) {
		_ = codec.EachBatchEntry(body, func(_ int, e codec.BatchEntry) error { // the handler refuses a malformed batch
			err = authorizeLightQueues(c, e.Properties)
			return err
		})
	}
	return err
}

// StripRetry removes the light queues from a send to a retry topic, unless the caller may publish to them all. A RocketMQ
// broker adds a dead letter to them.
func (c *Caller) StripRetry(h *codec.SendMessageHeader, cmd *codec.Command) {
	if props := h.Properties.AppendValue(nil); authorizeLightQueues(c, props) != nil {
		cmd.Set(string(h.Properties.Key), string(codec.RemoveProperty(nil, props, codec.PropInnerMultiDispatch)))
	}
}

// IsRetry reports whether a send has the form of the copy that a consumer makes when its send-back has failed. Any client
// can forge that form, so the rate limits also look for the original.
func IsRetry(h *codec.SendMessageHeader) bool {
	if string(h.ProducerGroup) != codec.InnerProducerGroup || !codec.IsRetryTopic(Borrow(h.Topic)) {
		return false
	}
	_, ok := codec.LookupProperty(h.Properties.AppendValue(nil), codec.PropRetryTopic)
	return ok
}

// authorizeLightQueues checks every occurrence of INNER_MULTI_DISPATCH, whichever of them the store will use.
func authorizeLightQueues(c *Caller, props []byte) error {
	for rest, found := Borrow(props), false; ; {
		if _, rest, found = strings.Cut(rest, codec.PropInnerMultiDispatch+"\x01"); !found {
			return nil
		}
		var names string
		names, rest, _ = strings.Cut(rest, "\x02")
		for name := range strings.SplitSeq(names, codec.LMQDispatchSeparator) {
			if err := c.Topic(name, reqtable.Pub); err != nil {
				return err
			}
		}
	}
}
