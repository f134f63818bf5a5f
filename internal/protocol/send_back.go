package protocol

import (
	"errors"
	"fmt"

	"skylark/codec"
)

// ErrExpired is the cause of a refused send-back whose message has left the log. No repetition helps then.
var ErrExpired = errors.New("the message has expired")

// expiredRemark is RocketMQ's text. The cause travels in the remark, since proxies and former masters also relay the
// responses of RocketMQ's brokers and of earlier releases.
const expiredRemark = "look message by offset failed, %d"

// SendBackRemark encodes why the message of a send-back could not be read.
func SendBackRemark(at codec.PhyOffset, cause error) string {
	if errors.Is(cause, ErrExpired) {
		return fmt.Sprintf(expiredRemark, at)
	}
	return fmt.Sprintf(expiredRemark+" (%v)", at, cause)
}

// SendBackCause decodes the remark of a refused send-back.
func SendBackCause(remark string) error {
	var at codec.PhyOffset
	if _, err := fmt.Sscanf(remark, expiredRemark, &at); err == nil && remark == SendBackRemark(at, ErrExpired) {
		return ErrExpired
	}
	return errors.New(remark)
}
