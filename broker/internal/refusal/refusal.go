// Package refusal is the error type of the broker's services. A refusal has one of RocketMQ's response codes, which each
// protocol maps to its own status, and a remark for the client.
package refusal

import (
	"errors"
	"strings"

	"skylark/broker/group"
	"skylark/broker/offset"
	"skylark/broker/topic"
	"skylark/codec"
	"skylark/internal/shared/resperr"
)

// FAQ is what Java appends to remarks about missing things.
const FAQ = "\nSee https://rocketmq.apache.org/docs/bestPractice/06FAQ for further details."

// ErrWouldBlock is returned to a caller that may not wait. Nothing was done, and the call can be repeated where it may wait.
var ErrWouldBlock = errors.New("broker: the request would have to wait")

// Error is a request that was not carried out.
type Error = resperr.Error

// New returns an *Error.
func New(code int, remark string) error { return resperr.New(code, remark) }

// Newf returns an *Error with a formatted remark.
func Newf(code int, format string, args ...any) error { return resperr.Newf(code, format, args...) }

// Wrap returns an *Error with the text and message ids of cause.
func Wrap(code int, cause error) error { return resperr.Wrap(code, cause) }

// Of returns the code and remark for an error of a service or a state table. For nil it returns success.
func Of(err error) (code int, remark string) {
	if err == nil {
		return codec.RespSuccess, ""
	}
	var refused *Error
	var badHeader *codec.HeaderError
	var badName *codec.NameError
	switch {
	case errors.As(err, &refused):
		return refused.Code, refused.Remark
	case errors.As(err, &badHeader), errors.As(err, &badName), errors.Is(err, topic.ErrInvalid),
		errors.Is(err, group.ErrInvalid), errors.Is(err, offset.ErrInvalid), errors.Is(err, topic.ErrTooMany),
		errors.Is(err, group.ErrTooMany) && !errors.Is(err, group.ErrNotExist):
		return codec.RespInvalidParameter, err.Error()
	case errors.Is(err, topic.ErrSystem):
		return codec.RespInvalidParameter, strings.TrimPrefix(err.Error(), topic.ErrSystem.Error()+": ")
	case errors.Is(err, group.ErrNotExist):
		return codec.RespSubscriptionGroupNotExist, err.Error()
	}
	return codec.RespSystemError, err.Error()
}

// GroupAdvice ends the remark about a group that does not exist: with the limit that kept it from being made, else with FAQ.
func GroupAdvice(err error) any {
	if errors.Is(err, group.ErrTooMany) {
		return err
	}
	return FAQ
}
