package produce

import (
	"errors"
	"strconv"
	"time"

	"skylark/broker/internal/refusal"
	"skylark/broker/topic"
	"skylark/codec"
	"skylark/reactor"
)

// Limiter applies rate limits.
type Limiter interface {
	// Take counts a send that arrived at millis, or refuses it.
	Take(t *topic.Topic, req *Request, messages int, millis int64) error
	// Return undoes Take.
	Return(t *topic.Topic, req *Request, messages int)
}

func mayBeLimited(t *topic.Topic, req *Request) bool { return t.SendLimit != nil || req.Sender != nil }

// admit returns the topic of a send, which it creates if necessary. A reply may have an empty body.
func (svc *Service) admit(cfg *settings, req *Request, c *Caller, isReply bool) (t *topic.Topic, err error) {
	if at := cfg.Broker.StartAcceptSendRequestTimeStamp; c.Millis < at {
		return nil, refusal.New(codec.RespSystemError, "broker unable to service, until "+
			time.UnixMilli(at).Format("2006-01-02 15:04:05,000"))
	}
	t = svc.o.Topics.Lookup(req.Header.Topic)
	if !c.MayWait && (t == nil || codec.IsRetryTopic(t.Name)) {
		return nil, refusal.ErrWouldBlock // the topic, its group or a dead letter topic may have to be created
	}
	if t == nil {
		if t, err = svc.createTopic(cfg, req, isReply); err != nil {
			return nil, err
		}
	}
	return t, svc.checkTopic(cfg, &req.Header, t, c.Conn)
}

// createTopic creates an unknown topic from its template, unless the message would be refused anyway.
func (svc *Service) createTopic(cfg *settings, req *Request, isReply bool) (*topic.Topic, error) {
	h := &req.Header
	name := string(h.Topic)
	if err := codec.ValidateTopic(name); err != nil {
		return nil, refusal.Newf(codec.RespInvalidParameter, "%v", err)
	}
	if codec.IsSendForbidden(name) {
		return nil, forbiddenTopicError(name)
	}
	if n := len(req.Body); n == 0 && !isReply || n > cfg.Store.MaxMessageSize {
		return nil, bodySizeError(n, cfg.Store.MaxMessageSize)
	}
	var t *topic.Topic
	var err error
	if codec.IsRetryTopic(name) {
		if _, err = svc.o.Groups.Find(codec.GroupOfRetryTopic(name)); err != nil {
			return nil, unknownGroupError(codec.GroupOfRetryTopic(name))
		}
		t, err = svc.o.Topics.CreateInSendBack(name, 1, codec.PermRead|codec.PermWrite, h.UnitMode, false)
	} else {
		t, err = svc.o.Topics.CreateInSend(topic.CreateRequest{Topic: name, DefaultTopic: string(h.DefaultTopic),
			QueueNums: int(h.DefaultTopicQueueNums), UnitMode: h.UnitMode})
	}
	if err != nil {
		code := codec.RespTopicNotExist
		if !errors.Is(err, topic.ErrNotExist) && !errors.Is(err, topic.ErrTooMany) {
			code = codec.RespSystemError // the file could not be written
		}
		return nil, refusal.Newf(code, "topic[%s] not exist, apply first please! (%v)%s", name, err, refusal.FAQ)
	}
	return t, nil
}

func forbiddenTopicError(name string) error {
	return refusal.Newf(codec.RespNoPermission, "Sending message to topic[%s] is forbidden.", name)
}

// checkTopic is Java's msgCheck. As in Java, it ignores the topic's permission: clients learn of it from the route, and
// their sends are accepted until then.
func (svc *Service) checkTopic(cfg *settings, h *codec.SendMessageHeader, t *topic.Topic, c reactor.Conn) error {
	switch queues := max(t.Config.ReadQueueNums, t.Config.WriteQueueNums); {
	case cfg.Broker.BrokerPermission&codec.PermWrite == 0 && t.Order:
		return refusal.Newf(codec.RespNoPermission, "the broker[%s] sending message is forbidden",
			svc.o.Self.Addr.Text)
	case t.SendForbidden:
		return forbiddenTopicError(t.Name)
	case h.QueueID >= queues:
		return refusal.Newf(codec.RespInvalidParameter, "request queueId[%d] is illegal, %s queues: %d, producer: %s",
			h.QueueID, t.Name, queues,
			c.RemoteAddr())
	case h.Batch && len(t.Name) > codec.MaxTopicLength:
		return refusal.Newf(codec.RespMessageIllegal, "message topic length too long %d", len(t.Name))
	case h.Batch && codec.IsRetryTopic(t.Name):
		return refusal.New(codec.RespMessageIllegal, "batch request does not support retry group "+t.Name)
	case svc.o.Writable != nil:
		return svc.o.Writable(t.Name)
	}
	return nil
}

// retryOrDeadLetter routes a message that a consumer sends to its retry topic itself. It becomes a dead letter after too
// many attempts, or if the group holds queue locks and a retry would break the order.
func (svc *Service) retryOrDeadLetter(h *codec.SendMessageHeader, t *topic.Topic) (to *topic.Topic, dead bool, err error) {
	g, err := svc.o.Groups.Find(codec.GroupOfRetryTopic(t.Name))
	if err != nil {
		return nil, false, unknownGroupError(codec.GroupOfRetryTopic(t.Name))
	}
	limit := g.Config.RetryMaxTimes
	if h.HasMax {
		limit = h.MaxReconsumeTimes
	}
	if h.ReconsumeTimes <= limit && !orderlyGivesUp(h) && !svc.o.Locks.AnyHeld(g.Name) {
		return t, false, nil
	}
	dlq, err := svc.o.Topics.CreateInSendBack(codec.DLQTopic(g.Name), 1, codec.PermRead|codec.PermWrite, false,
		false)
	if err != nil {
		return nil, false, refusal.Newf(codec.RespSystemError, "topic[%s] not exist: %v", codec.DLQTopic(g.Name), err)
	}
	return dlq, true, nil
}

// orderlyGivesUp knows the last send of Java 4's orderly consumer. Others raise the count after they have chosen the level.
func orderlyGivesUp(h *codec.SendMessageHeader) bool {
	if !h.HasMax || h.ReconsumeTimes != h.MaxReconsumeTimes {
		return false
	}
	level, _ := codec.LookupProperty(h.Properties.AppendValue(nil), codec.PropDelayTimeLevel)
	return string(level) == strconv.Itoa(3+int(h.ReconsumeTimes))
}

// isDeadLetterOf reports whether a consumer has read a message from the given dead letter topic.
func isDeadLetterOf(properties []byte, dlq string) bool {
	from, _ := codec.LookupProperty(properties, codec.PropRetryTopic)
	return string(from) == dlq
}

func unknownGroupError(name string) error {
	return refusal.Newf(codec.RespSubscriptionGroupNotExist, "subscription group not exist, %s %s", name, refusal.FAQ)
}

func bodySizeError(size, limit int) error {
	if size == 0 {
		return refusal.New(codec.RespMessageIllegal, "the message has no body")
	}
	return refusal.Newf(codec.RespMessageIllegal, "the message is illegal, maybe msg body or properties length not matched. "+
		"msg body length limit %dB, msg properties length limit 32KB. (the message body has %d bytes)", limit, size)
}
