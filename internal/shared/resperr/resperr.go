// Package resperr is the error type for a refused request that brokers and proxies share.
package resperr

import "skylark/internal/wording"

// Error is a request that was not carried out.
type Error struct {
	Code   int // a codec.Resp constant
	Remark string
	text   error
}

// Error returns the remark.
func (e *Error) Error() string { return e.Remark }

// Wording returns the remark with its message id, or nil.
func (e *Error) Wording() error { return e.text }

// New returns an *Error.
func New(code int, remark string) error { return &Error{code, remark, nil} }

// Newf returns an *Error with a formatted remark.
func Newf(code int, format string, args ...any) error {
	return Wrap(code, wording.Errorf(format, args...))
}

// Wrap returns an *Error with the text and message ids of cause, which errors.Is does not see.
func Wrap(code int, cause error) error { return &Error{code, cause.Error(), cause} }
