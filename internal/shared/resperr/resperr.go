// Package resperr is the error type for a refused request that brokers and proxies share.
package resperr

import (
	"errors"
	"fmt"

	"skylark/codec"
	"skylark/internal/protocol"
	"skylark/internal/wording"
)

// Error is a request that was not carried out.
type Error struct {
	Code   int // a codec.Resp constant
	Remark string
	Cause  protocol.Cause
	text   error
}

// Error returns the remark.
func (e *Error) Error() string { return e.Remark }

// Wording returns the remark with its message id, or nil.
func (e *Error) Wording() error { return e.text }

// New returns an *Error.
func New(code int, remark string) error { return &Error{Code: code, Remark: remark} }

// Newf returns an *Error with a formatted remark.
func Newf(code int, format string, args ...any) error {
	return Wrap(code, wording.Errorf(format, args...))
}

// Wrap returns an *Error with the text and message ids of cause, which errors.Is does not see.
func Wrap(code int, cause error) error { return &Error{Code: code, Remark: cause.Error(), text: cause} }

// Expired returns the refusal of a send-back whose message has left the log.
func Expired(at codec.PhyOffset) error {
	return &Error{Code: codec.RespSystemError, Cause: protocol.Expired, Remark: fmt.Sprintf(protocol.SendBackRemark, at)}
}

// Unreadable returns the refusal of a send-back whose message may still exist.
func Unreadable(at codec.PhyOffset, why string) error {
	return &Error{Code: codec.RespSystemError, Cause: protocol.Unreadable,
		Remark: fmt.Sprintf(protocol.SendBackRemark+" (%s)", at, why)}
}

// CauseOf returns the Cause of an *Error, and "" for any other error.
func CauseOf(err error) protocol.Cause {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Cause
	}
	return ""
}
