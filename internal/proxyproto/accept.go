package proxyproto

import (
	"net/netip"
	"sync/atomic"
)

// The headers that the process has seen.
var accepted, local, untrusted, invalid, late atomic.Int64

// Counts yields the number of headers with each result.
func Counts(yield func(result string, n int64) bool) {
	_ = yield("accepted", accepted.Load()) && yield("local", local.Load()) && yield("untrusted", untrusted.Load()) &&
		yield("invalid", invalid.Load()) && yield("late", late.Load())
}

// Accept looks at the first bytes that peer has sent. It returns the client's address and the length of the header, which
// is 0 if there is none. The client is peer unless a header names another. A nil trusts trusts nobody.
func Accept(b []byte, peer netip.AddrPort, trusts func(netip.Addr) bool) (client netip.AddrPort, n int, err error) {
	signature, parse := textSignature, parseText
	if len(b) > 0 && b[0] == binarySignature[0] {
		signature, parse = binarySignature, parseBinary
	}
	switch have := min(len(b), len(signature)); {
	case string(b[:have]) != signature[:have]:
		return peer, 0, nil
	case have < len(signature):
		return peer, 0, ErrIncomplete
	case trusts == nil || !trusts(peer.Addr()):
		untrusted.Add(1)
		return peer, 0, refusef("%v is not in proxyProtocolTrustedNetworks", peer.Addr())
	}
	switch client, n, err = parse(b); {
	case err == ErrIncomplete:
		return peer, 0, err
	case err != nil:
		invalid.Add(1)
		return peer, 0, err
	case !client.IsValid() || client.Addr().IsUnspecified(): // a born host of zeros would mark a record as lost
		local.Add(1)
		return peer, n, nil
	}
	accepted.Add(1)
	return client, n, nil
}

// Late counts a header that did not end in time, and returns the reason for closing its connection.
func Late() error {
	late.Add(1)
	return refusef("it took too long")
}
