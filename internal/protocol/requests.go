package protocol

import (
	"cmp"
	"errors"
	"fmt"

	"skylark/codec"
	"skylark/codec/body"
)

// NewRequest builds a request with the fields of a header struct, which may be nil.
func NewRequest(code int, header any) *codec.Command {
	const usualFields = 12
	req := codec.NewRequest(code)
	if header != nil {
		req.Fields = make([]codec.Field, 0, usualFields)
		codec.EncodeHeader(req, header)
	}
	return req
}

// NewPull builds a pull that carries its subscription, by default all tags. It sets the flags that follow from h.
func NewPull(h codec.PullMessageHeader) *codec.Command {
	h.RequestSource = codec.RequestSourceSDK
	h.SysFlag |= codec.PullFlagSubscription
	if h.SuspendTimeoutMillis > 0 {
		h.SysFlag |= codec.PullFlagSuspend
	}
	if h.Subscription == nil {
		h.Subscription = []byte(body.SubscribeAll)
	}
	if h.ExpressionType == nil {
		h.ExpressionType = []byte(body.ExpressionTag)
	}
	req := codec.NewRequest(codec.ReqPullMessage)
	h.Encode(req)
	return req
}

// FindLeader returns the view of the first controller that knows a leader. If none does, it returns an error and what the
// controllers did report.
func FindLeader(call func(addr string, req *codec.Command) (*codec.Command, error), addrs ...string) (
	view codec.GetMetadataResponseHeader, failed error) {
	for _, addr := range addrs {
		resp, err := call(addr, codec.NewRequest(codec.ReqControllerGetMetadataInfo))
		if err == nil {
			err = codec.DecodeHeader(resp, &view)
		}
		if err == nil && view.ControllerLeaderAddress != "" {
			return view, nil
		}
		failed = errors.Join(failed, cmp.Or(err, fmt.Errorf("the controller %s knows no leader", addr)))
	}
	view.ControllerLeaderAddress = ""
	return view, failed
}
