package produce

import (
	"errors"
	"fmt"
	"strconv"
	"sync/atomic"

	"skylark/broker/internal/refusal"
	"skylark/broker/reply"
	"skylark/broker/stats"
	"skylark/broker/topic"
	"skylark/codec"
	"skylark/reactor"
	"skylark/store"
)

// ReplyResult is the outcome of a reply.
type ReplyResult struct {
	QueueID int32
	// Stored reports whether Put describes a durable copy.
	Stored bool
	Put    store.PutResult
	// PushError says why the requester did not get the reply. It is empty on success.
	PushError string
}

// Reply stores a reply, if storeReplyMessageEnable is set, and pushes it to the requester. Unless it returns an error, it
// calls done once both have finished. It may wait for the disk, but not for the requester.
func (svc *Service) Reply(req *Request, c reactor.Conn, done func(*ReplyResult)) error {
	h, caller := &req.Header, Caller{Conn: c, Millis: svc.o.Clock.Millis(), MayWait: true}
	t, err := svc.admit(svc.settings(), req, &caller, true)
	if err == nil && mayBeLimited(t, req) {
		err = svc.o.Limiter.Take(t, req, 1, caller.Millis)
	}
	if err != nil {
		return err
	}
	w := &pendingReply{svc: svc, respond: done, ReplyResult: ReplyResult{QueueID: h.QueueID}}
	if h.QueueID < 0 {
		w.QueueID = anyQueue(t)
	}
	w.left.Store(2)
	svc.o.InFlight.Add()
	msg := &reply.Reply{Header: h, Properties: h.Properties.AppendValue(nil), Body: req.Body, From: c.RemoteAddr()}
	svc.storeReply(msg, t, w, caller.Millis)
	svc.o.Replies.Push(msg, func(remark string) {
		w.PushError = remark
		w.done()
	})
	return nil
}

// pendingReply waits for the requester and for the disk.
type pendingReply struct {
	ReplyResult
	svc     *Service
	respond func(*ReplyResult)
	left    atomic.Int32
}

func (w *pendingReply) done() {
	if w.left.Add(-1) == 0 {
		defer w.svc.o.InFlight.Done()
		w.respond(&w.ReplyResult)
	}
}

// storeReply appends the reply and calls w.done when it is durable. A failure is only logged, because the requester gets
// the reply anyway.
func (svc *Service) storeReply(msg *reply.Reply, t *topic.Topic, w *pendingReply, began int64) {
	if !svc.o.Config.Broker().StoreReplyMessageEnable {
		w.done()
		return
	}
	m, err := svc.replyMessage(msg, t, w.QueueID)
	if err == nil {
		if w.Put = svc.o.Store.Append(m); w.Put.Status != store.PutOK {
			err = refusal.Put(&w.Put)
		}
	}
	if err != nil {
		svc.o.Log.Warn("reply not stored", "topic", t.Name, "remote", msg.From, "error", err)
		w.done()
		return
	}
	t.Put.Series().Observe(stats.SentNormal, int64(w.Put.EndOffset-w.Put.PhyOffset))
	svc.o.Delivery.CountPut(t, m, &w.Put, w.Put.StoreTimestamp-began)
	flushed := func(status store.PutStatus) {
		w.Stored = status != store.ServiceNotAvailable
		w.done()
	}
	if !m.WaitStoreMsgOK || !svc.o.Durable.Required() || svc.o.Durable.Await(w.Put.EndOffset, flushed) {
		flushed(store.PutOK)
	}
}

// replyMessage builds the stored copy, with unchanged properties. A delay applies only to this copy.
func (svc *Service) replyMessage(msg *reply.Reply, t *topic.Topic, queueID int32) (*codec.Message, error) {
	h, props := msg.Header, msg.Properties
	m := &codec.Message{Topic: t.Name, QueueID: queueID, Flag: h.Flag, SysFlag: h.SysFlag & replySysFlags,
		BornTimestamp: h.BornTimestamp, BornHost: msg.From, StoreHost: svc.o.Self.StoreHost(),
		ReconsumeTimes: h.ReconsumeTimes, Body: msg.Body, Properties: props}
	var s propertySummary
	for name, value := range codec.EachProperty(props) {
		s.note(name, value)
	}
	m.WaitStoreMsgOK = !s.noWait
	if why := s.illegal(h, t, false); why != "" {
		return nil, errors.New(why)
	}
	level := 0
	if s.delay != nil {
		var err error
		if level, err = strconv.Atoi(string(s.delay)); err != nil {
			return nil, fmt.Errorf("the property DELAY has the value %q, which is no number", s.delay)
		}
	}
	switch {
	case level > 0:
		svc.o.Delivery.Engines().Schedule.Rewrite(m, level)
	case s.timer && !s.timerOut:
		if status, err := svc.o.Delivery.RewriteTimed(m); status != store.PutOK {
			return nil, fmt.Errorf("%v: %w", status, err)
		}
	}
	return m, nil
}

// replySysFlags are the flags that tell how to read the body.
const replySysFlags = codec.SysFlagCompressed | codec.SysFlagCompressionMask
