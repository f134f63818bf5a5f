package admit

import (
	"bytes"
	"strconv"

	"skylark/broker/internal/produce"
	"skylark/broker/internal/refusal"
	"skylark/broker/topic"
	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/rate"
	"skylark/internal/shared/access"
	"skylark/store"
)

// Rates applies the send limits of topics and users. It is a produce.Limiter, and is asked last: only a send that would be
// stored counts.
type Rates struct {
	Clock clock.Clock
	Store *store.MessageStore

	attempts attempts
}

// charge is what a send takes from one bucket. perSecond is 0 without a limit.
type charge struct {
	bucket       *rate.Bucket
	n, perSecond int64
}

// The limits, in the order in which they are asked. The user's come first, so that a flood takes nothing from a
// shared topic.
const (
	userMessages = iota
	userBytes
	topicMessages
	limitKinds
)

// charges fills in list, and reports whether any limit applies.
func charges(list *[limitKinds]charge, t *topic.Topic, req *produce.Request, messages int) bool {
	l, u := req.Sender.Limits()
	if u == nil && t.SendLimit == nil || req.Exempt {
		return false
	}
	if u != nil {
		list[userMessages] = charge{&u.Messages, int64(messages), l.SendRate}
		list[userBytes] = charge{&u.Bytes, int64(len(req.Body) + len(req.Header.Properties.Value)), l.SendBytes}
	}
	if t.SendLimit != nil {
		list[topicMessages] = charge{t.SendLimit.Bucket, int64(messages), t.SendLimit.PerSecond}
	}
	return true
}

// javaEscapeGroup begins the producer group with which Java's brokers pass due messages on.
const javaEscapeGroup = "InnerProducerGroup_"

// isFromBroker reports whether a send is a message that another broker has already accepted.
func isFromBroker(req *produce.Request) bool {
	group := req.Header.ProducerGroup
	inner := string(group) == codec.InnerProducerGroup || bytes.HasPrefix(group, []byte(javaEscapeGroup))
	return inner && req.Sender.MayBeBroker()
}

// Take implements produce.Limiter. SYSTEM_BUSY makes remoting producers try another broker, and gRPC producers back off.
func (r *Rates) Take(t *topic.Topic, req *produce.Request, messages int, millis int64) error {
	if _, u := req.Sender.Limits(); u == nil && t.SendLimit == nil {
		return nil
	}
	if req.Exempt = isFromBroker(req) || r.isRealRetry(req); req.Exempt {
		return nil
	}
	if l := t.SendLimit; l != nil && req.Sender == nil && l.TakeSpare(int64(messages), l.PerSecond, millis) {
		return nil
	}
	var list [limitKinds]charge
	if !charges(&list, t, req, messages) {
		return nil
	}
	// Java's consumer of a static topic drops a refused retry. It may send it to a broker that does not know the topic, so
	// no retry is refused, and the sender's other messages pay for it.
	if access.IsRetry(&req.Header) {
		for _, c := range list {
			if c.perSecond > 0 {
				c.bucket.Charge(c.n, c.perSecond, r.Clock)
			}
		}
		return nil
	}
	for kind := range list {
		c := &list[kind]
		if c.perSecond == 0 || c.bucket.Take(c.n, c.perSecond, r.Clock, millis) {
			continue
		}
		giveBack(list[:kind])
		owner, name, unit, attribute := "user ", req.Sender.Name(), " messages", rate.SendRate
		switch kind {
		case userBytes:
			unit, attribute = " bytes", rate.SendBytes
		case topicMessages:
			owner, name = "topic ", t.Name
		}
		if c.perSecond == 1 {
			unit = unit[:len(unit)-len("s")]
		}
		return refusal.New(codec.RespSystemBusy, rate.Remark+owner+name+" is limited to "+strconv.FormatInt(c.perSecond, 10)+
			unit+" a second on this broker ("+attribute+")")
	}
	return nil
}

// Return implements produce.Limiter.
func (r *Rates) Return(t *topic.Topic, req *produce.Request, messages int) {
	var list [limitKinds]charge
	charges(&list, t, req, messages)
	giveBack(list[:])
}

func giveBack(list []charge) {
	for _, c := range list {
		if c.perSecond > 0 {
			c.bucket.Return(c.n)
		}
	}
}
