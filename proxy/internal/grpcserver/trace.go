package grpcserver

import (
	"math"
	"strconv"
	"time"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"

	"skylark/codec"
	"skylark/internal/shared/msgtrace"
)

// SDKs write no trace, so this layer writes it for them. The broker's services could not: to them a failure looks like the
// renewal of a lease, and a dead letter or a message with the wrong tag like one that was consumed.

func (s *Server) trace(c *call, broker string, r *msgtrace.Record) {
	r.Client, r.Broker = c.key.id, broker
	r.CostMillis = min(max(r.CostMillis, 0), math.MaxInt32) // Java's tools fail on a whole batch otherwise
	s.traces.add(traceKey{broker, c.Remote.Addr()}, r)
}

func (s *Server) traceSent(c *call, st *sendState, broker string, run []prepared, ok bool) {
	if !st.route.Traced {
		return
	}
	cost := time.Now().UnixMilli() - st.now
	for i := range run {
		m := &run[i]
		r := msgtrace.Record{Kind: msgtrace.Pub, ID: string(m.id), Millis: st.now, CostMillis: cost, Topic: st.topic,
			Group: st.topic, Size: int64(len(m.body)), OK: ok}
		switch m.kind {
		case v2.MessageType_TRANSACTION:
			r.Code = msgtrace.HalfMessage
		case v2.MessageType_DELAY:
			r.Code = msgtrace.DelayedMessage
		}
		s.trace(c, broker, &r)
	}
}

// attemptName is the same for all receipts of one delivery. A retry is a new record, unless the group is orderly.
func (r *receipt) attemptName() string {
	name := strconv.FormatInt(int64(r.phyOffset), 36)
	if r.Orderly() {
		name += "-" + strconv.FormatInt(r.PopTime, 36)
	}
	return name
}

func (s *Server) traceDelivered(c *call, r *receiver, messages []outgoing) {
	now := time.Now().UnixMilli()
	for i := range messages {
		m := &messages[i]
		id, _ := m.Property(codec.PropUniqKey)
		s.trace(c, r.broker, &msgtrace.Record{Kind: msgtrace.SubBefore, ID: string(id), Millis: now,
			Group: r.header.ConsumerGroup, Request: m.receipt.attemptName(), Retries: int64(m.ReconsumeTimes)})
	}
}

// traceOutcome records the end of a delivery whose handle the broker has accepted.
func (s *Server) traceOutcome(c *call, group, id, handle string, ok bool) {
	held, _ := parseReceipt(handle) // the client's own, whose time no renewal has moved
	now := time.Now().UnixMilli()
	r := msgtrace.Record{Kind: msgtrace.SubAfter, ID: id, Millis: now, CostMillis: now - held.PopTime, Group: group,
		Request: held.attemptName(), OK: ok}
	if !ok {
		r.Code = msgtrace.Failed
	}
	s.trace(c, held.Broker, &r)
}

func (s *Server) traceEnd(c *call, broker string, h *codec.EndTransactionRequestHeader) {
	r := msgtrace.Record{Kind: msgtrace.EndTransaction, ID: h.TransactionID, Transaction: h.TransactionID, Topic: h.Topic,
		Group: h.Topic, Millis: time.Now().UnixMilli(), Code: msgtrace.CommittedMessage, FromCheck: h.FromTransactionCheck}
	switch h.CommitOrRollback {
	case codec.SysFlagTransactionCommit:
		r.Outcome = msgtrace.Commit
	case codec.SysFlagTransactionRollback:
		r.Outcome = msgtrace.Rollback
	default:
		return // no broker has checked that there is such a transaction
	}
	s.trace(c, broker, &r)
}
