package protocol

import (
	"strings"

	"skylark/codec"
)

// An address does not identify a broker, since another one may have inherited it. So a server names the broker that its
// request is for, and a broker of another name refuses it with the cause OtherBroker. The name stands in the remark, which
// RocketMQ ignores and no signature covers. It can therefore be added to a request that keeps its client's signature.

const addresseePrefix = "skylarkTo="

// Addressing is the remark that names a broker.
type Addressing string

// To returns the Addressing of a broker name.
func To(broker string) Addressing { return Addressing(addresseePrefix + broker) }

// Apply puts the name into req. It keeps a client's own remark, which only the end of a transaction has.
func (a Addressing) Apply(req *codec.Command) {
	if req.Code != codec.ReqEndTransaction || req.Remark == "" || Addressee(req) != "" {
		req.Remark = string(a)
	}
}

// Addressed returns a shallow copy of req that is for a broker. For "" it returns req.
func Addressed(req *codec.Command, broker string) *codec.Command {
	if broker != "" {
		req = new(*req)
		To(broker).Apply(req)
	}
	return req
}

// Addressee returns the broker name that a server has put into req, or "".
func Addressee(req *codec.Command) string {
	if name, ok := strings.CutPrefix(req.Remark, addresseePrefix); ok {
		return name
	}
	return ""
}
