package delivery

import (
	"errors"
	"net/netip"

	"skylark/broker/internal/refusal"
	"skylark/broker/transaction"
	"skylark/codec"
	"skylark/internal/protocol"
	"skylark/store"
)

// EndTransaction commits or rolls back, and returns the log offset that must be durable before the response. With
// e.OnLoop it returns refusal.ErrWouldBlock instead of waiting. remote is for the log.
func (svc *Service) EndTransaction(e *transaction.End, remote netip.AddrPort) (store.PhyOffset, error) {
	put, served, err := svc.Engines().Transactions.End(e)
	switch {
	case !served:
		return 0, refusal.ErrWouldBlock
	case err != nil:
		if svc.o.EndElsewhere != nil && isUnknownHalf(err) {
			if tried, failure := svc.o.EndElsewhere(e); tried {
				return 0, failure
			}
		}
		svc.o.Log.Debug("transaction not ended", "group", string(e.Group), "msgId", string(e.MsgID), "phyOffset",
			int64(e.PhyOffset), "queueOffset", int64(e.QueueOffset), "remote", remote, "error", err)
		return 0, endError(err)
	case put.Status != store.PutOK:
		code, remark := refusal.Of(refusal.Put(&put))
		svc.o.Log.Warn("transaction not ended", "group", string(e.Group), "msgId", string(e.MsgID), "code", code, "remark", remark)
		return 0, refusal.New(code, remark)
	}
	return put.EndOffset, nil
}

func isUnknownHalf(err error) bool {
	return !errors.Is(err, transaction.ErrSettled) && !errors.Is(err, transaction.ErrTooLate) && !errors.Is(err,
		transaction.ErrLoading)
}

// endError gives an error of the transaction engine its response code.
func endError(err error) error {
	switch {
	case errors.Is(err, transaction.ErrTooLate):
		return refusal.New(codec.RespIllegalOperation, err.Error())
	case errors.Is(err, transaction.ErrLoading):
		return refusal.New(codec.RespSystemBusy, err.Error())
	}
	return &refusal.Error{Code: codec.RespSystemError, Remark: err.Error(), Cause: protocol.InvalidTransaction}
}

// KeepTransactionOpen records that the producer of a half message does not know the outcome yet.
func (svc *Service) KeepTransactionOpen(half codec.QueueOffset) {
	svc.Engines().Transactions.Unknown(half)
}

// ResumeTransaction reopens one that was given up, and returns the log offset that must be durable before the response.
// Unlike Java, it accepts no other message, and each only once.
func (svc *Service) ResumeTransaction(msgID string) (store.PhyOffset, error) {
	_, at, err := codec.ParseOffsetMsgID(msgID)
	if err != nil {
		return 0, refusal.New(codec.RespSystemError, "the header field \"msgId\" is no offset message id: "+err.Error())
	}
	put, err := svc.Engines().Transactions.Resume(at)
	switch {
	case err != nil:
		return 0, refusal.Newf(codec.RespSystemError, "Put message back to %s failed: %v", codec.HalfTopic, err)
	case put.Status != store.PutOK:
		return 0, refusal.Put(&put)
	default:
		return put.EndOffset, nil
	}
}
