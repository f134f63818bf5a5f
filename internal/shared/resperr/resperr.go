// Package resperr is the error type for a refused request that brokers and proxies share.
package resperr

import "fmt"

// Error is a request that was not carried out.
type Error struct {
	Code   int // a codec.Resp constant
	Remark string
}

// Error returns the remark.
func (e *Error) Error() string { return e.Remark }

// New returns an *Error.
func New(code int, remark string) error { return &Error{code, remark} }

// Newf returns an *Error with a formatted remark.
func Newf(code int, format string, args ...any) error {
	return &Error{code, fmt.Sprintf(format, args...)}
}
