package localproxy

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"skylark/broker/internal/produce"
	"skylark/broker/internal/refusal"
	"skylark/broker/transaction"
	"skylark/codec"
	"skylark/internal/latency"
	"skylark/internal/shared/access"
	"skylark/internal/shared/backend"
	"skylark/store"
)

// sender is the reused state of one send.
type sender struct {
	peer    peer
	req     produce.Request
	batch   produce.Batch
	span    latency.Span
	durable chan store.PutStatus
	sent    backend.Sent
	err     error
}

var senders = sync.Pool{New: func() any {
	return &sender{peer: peer{id: nextPeerID()}, durable: make(chan store.PutStatus, 1)}
}}

// Respond implements produce.Responder.
func (s *sender) Respond(_ uint64, resp *codec.SendResponse, _ error) {
	s.sent = backend.Sent{QueueOffset: resp.QueueOffset, PhyOffset: resp.PhyOffset, RecallHandle: string(resp.RecallHandle)}
	if s.err = nil; resp.Code != codec.RespSuccess {
		s.err = refusal.New(resp.Code, cmp.Or(resp.Remark, codec.ResponseCodeName(resp.Code)))
	}
}

var errNoResponse = errors.New("the send has no result")

// Send implements backend.Messages.
func (b *Backend) Send(ctx context.Context, c *backend.Call, broker string, h *codec.SendMessageHeader, payload []byte) (
	backend.Sent, error) {
	s := senders.Get().(*sender)
	s.peer.remote, s.peer.account, s.req, s.err = c.Remote, c.Account, produce.Request{Header: *h, Body: payload}, errNoResponse
	s.req.Sender = access.CallerOf(c.Principal)
	now := s.span.Begin(b.o.Latency, 0, 0, false)
	s.span.Count(latency.Send, codec.ReqSendMessageV2)
	s.batch.Begin(b.o.Produce, produce.Caller{Conn: &s.peer, Responder: s, Span: &s.span, Millis: now, MayWait: true})
	// After Begin, so that a handover waits for this send or the send sees the gate.
	moving, err := b.admit(c, broker, codec.ReqSendMessageV2, &s.req)
	if err == nil {
		err = s.batch.Add(&s.req)
	}
	if s.batch.Finish() > 0 {
		s.span.Enter(latency.Flush)
		outcome := store.PutOK
		if !s.batch.AwaitDurable(func(st store.PutStatus) { s.durable <- st }) {
			outcome = <-s.durable
		}
		s.batch.Complete(outcome)
	}
	s.span.End(c.Remote)
	sent, err := s.sent, cmp.Or(err, s.err)
	if s.req = (produce.Request{}); s.batch.Reset() {
		senders.Put(s)
	}
	if moving {
		return b.gated.Send(ctx, c, broker, h, payload)
	}
	return sent, err
}

// EndTransaction implements backend.Messages.
func (b *Backend) EndTransaction(ctx context.Context, c *backend.Call, broker string,
	h *codec.EndTransactionRequestHeader) error {
	if moving, err := b.admit(c, broker, codec.ReqEndTransaction, h); moving {
		return b.gated.EndTransaction(ctx, c, broker, h)
	} else if err != nil {
		return err
	}
	if h.CommitOrRollback == codec.SysFlagTransactionNone {
		b.o.Delivery.KeepTransactionOpen(h.TranStateTableOffset)
		return nil
	}
	e := transaction.End{Group: []byte(h.ProducerGroup), QueueOffset: h.TranStateTableOffset, PhyOffset: h.CommitLogOffset,
		Commit: h.CommitOrRollback == codec.SysFlagTransactionCommit, FromCheck: h.FromTransactionCheck,
		MsgID: []byte(h.MsgID), TransactionID: []byte(h.TransactionID)}
	return b.awaitStored(b.o.Delivery.EndTransaction(&e, c.Remote))
}

// Recall implements backend.Messages.
func (b *Backend) Recall(ctx context.Context, c *backend.Call, broker string, h *codec.RecallMessageRequestHeader) (
	string, error) {
	if moving, err := b.admit(c, broker, codec.ReqRecallMessage, h); moving {
		return b.gated.Recall(ctx, c, broker, h)
	} else if err != nil {
		return "", err
	}
	id, end, err := b.o.Produce.Recall(h, c.Remote)
	return id, b.awaitStored(end, err)
}
