package remoting

import (
	"errors"
	"log/slog"
	"sync"

	"skylark/broker/internal/delivery"
	"skylark/broker/internal/durable"
	"skylark/broker/internal/refusal"
	"skylark/broker/transaction"
	"skylark/codec"
	"skylark/reactor/rpc"
)

// transactionProcessor serves END_TRANSACTION (37), RESUME_CHECK_HALF_MESSAGE (323). In Java: EndTransactionProcessor.
type transactionProcessor struct {
	delivery *delivery.Service
	durable  *durable.Waiter
	log      *slog.Logger
	guard    guard
}

var endHeaders = sync.Pool{New: func() any { return new(codec.EndTransactionHeader) }}

// parseEnd returns a *codec.EndTransactionHeader.
func parseEnd(r *rpc.Request) (any, bool) {
	h := endHeaders.Get().(*codec.EndTransactionHeader)
	if err := h.Decode(r.Cmd); err != nil {
		r.ReplyError(codec.RespInvalidParameter, err.Error())
		return nil, false
	}
	return h, true
}

func (p *transactionProcessor) end(r *rpc.Request, args any) bool {
	h := args.(*codec.EndTransactionHeader)
	defer func() {
		*h = codec.EndTransactionHeader{}
		endHeaders.Put(h)
	}()
	if r.OnLoop() && !p.guard.caller(r).Unrestricted() {
		return false // the half message has not been checked yet
	}
	commit := h.CommitOrRollback == codec.SysFlagTransactionCommit
	if !commit && h.CommitOrRollback != codec.SysFlagTransactionRollback { // no response, as in Java
		p.delivery.KeepTransactionOpen(h.TranStateTableOffset)
		p.log.Debug("transaction stays open", "group", string(h.ProducerGroup), "msgId", string(h.MsgID), "state",
			h.CommitOrRollback, "fromCheck", h.FromTransactionCheck, "remote", r.Conn().RemoteAddr(), "remark", r.Cmd.Remark)
		return true
	}
	e := transaction.End{Group: h.ProducerGroup, QueueOffset: h.TranStateTableOffset, PhyOffset: h.CommitLogOffset,
		Commit: commit, FromCheck: h.FromTransactionCheck, Oneway: r.Cmd.IsOneway(), OnLoop: r.OnLoop(),
		MsgID: h.MsgID, TransactionID: h.TransactionID}
	switch end, err := p.delivery.EndTransaction(&e, r.Conn().RemoteAddr()); {
	case errors.Is(err, refusal.ErrWouldBlock):
		return false
	case err == nil && p.durable.Required(): // also for a oneway request, to trigger the flush
		whenConfirmed(r, p.durable, end, response{}).send(r)
	default:
		result(err).send(r)
	}
	return true
}

func (p *transactionProcessor) resume(r *rpc.Request, h *codec.ResumeCheckHalfMessageRequestHeader) response {
	end, err := p.delivery.ResumeTransaction(h.MsgID)
	return whenConfirmed(r, p.durable, end, result(err))
}
