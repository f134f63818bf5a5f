package refusal

import (
	"errors"

	"skylark/codec"
	"skylark/internal/wording"
	"skylark/store"
)

const serviceNotAvailableRemark = "service not available now. It may be caused by one of the following reasons: " +
	"the broker's disk is full, messages are put to the slave, message store has been shut down, etc."

// PutCode returns the response code for the status of an append.
func PutCode(s store.PutStatus) int {
	switch s {
	case store.PutOK:
		return codec.RespSuccess
	case store.FlushDiskTimeout:
		return codec.RespFlushDiskTimeout
	case store.FlushSlaveTimeout:
		return codec.RespFlushSlaveTimeout
	case store.SlaveNotAvailable:
		return codec.RespSlaveNotAvailable
	case store.ServiceNotAvailable:
		return codec.RespServiceNotAvailable
	case store.MessageIllegal, store.PropertiesSizeExceeded, store.WheelTimerMsgIllegal:
		return codec.RespMessageIllegal
	case store.OSPageCacheBusy:
		return codec.RespSystemBusy
	default:
		return codec.RespSystemError
	}
}

// Put returns the refusal of a failed append. The remark is Java's text followed by the cause.
func Put(put *store.PutResult) error {
	code, remark := PutCode(put.Status), ""
	switch put.Status {
	case store.ServiceNotAvailable:
		remark = serviceNotAvailableRemark
	case store.OSPageCacheBusy:
		remark = "[PC_SYNCHRONIZED]broker busy, start flow control for a while"
	case store.CreateMappedFileFailed:
		remark = "create mapped file failed, server is busy or broken."
		if errors.Is(put.Err, store.ErrDiskFull) { // a retry elsewhere helps, as with any full disk
			code, remark = codec.RespServiceNotAvailable, serviceNotAvailableRemark
		}
	case store.MessageIllegal, store.PropertiesSizeExceeded:
		remark = "the message is illegal, maybe msg body or properties length not matched."
	case store.WheelTimerMsgIllegal:
		remark = "timer message illegal, the delay time should not be bigger than the max delay timerMaxDelaySec, or " +
			"if set del msg, the delay time should be bigger than the current time"
	case store.WheelTimerFlowControl:
		remark = "timer message is under flow control, too many messages are due at the same time"
	case store.WheelTimerNotEnable:
		remark = "accurate timer message is not enabled on this broker"
	case store.LmqConsumeQueueNumExceeded:
		code = codec.RespLMQQuotaExceeded
		remark = "[LMQ_CONSUME_QUEUE_NUM_EXCEEDED]broker config enableLmq and enableMultiDispatch, lmq consumeQueue num " +
			"exceed maxLmqConsumeQueueNum config num, default limit 2w."
	case store.InSyncReplicasNotEnough:
		remark = "in-sync replicas not enough"
	default:
		remark = "UNKNOWN_ERROR"
	}
	if put.Err != nil {
		return Newf(code, remark+"%s", wording.Textf(" (%v)", put.Err))
	}
	return Newf(code, remark+"%s", "")
}
