package access

import (
	"slices"

	"skylark/codec"
	"skylark/internal/signature"
)

// Signer is SignFor for one connection of a proxy. It is not safe for concurrent use.
//
// Where both ends have shown cluster certificates, TLS protects the request, so the proxy sends its account's token in place
// of a signature and neither end hashes the body again. The broker still looks both accounts up for each request.
type Signer struct {
	svc    *Service
	tokens bool
	caller *Caller
	own    []codec.Field // what is added for caller
	fields []codec.Field
}

// NewSigner returns a Signer. tokens means that the peer is a member of the cluster, and knows them.
func (s *Service) NewSigner(tokens bool) Signer { return Signer{svc: s, tokens: tokens} }

// maxKeptFields bounds the scratch space of a Signer.
const maxKeptFields = 64

// Append appends the frame of a request that the proxy has authorized for c.
func (g *Signer) Append(dst []byte, c *Caller, cmd codec.Command) []byte {
	if g.svc.inner.AccessKey == "" {
		return cmd.AppendTo(dst)
	}
	if g.own == nil || g.caller != c {
		g.caller, g.own = c, g.svc.SignFor(c, new(codec.Command), true).Fields
	}
	cmd.Fields = append(slices.DeleteFunc(append(g.fields, cmd.Fields...), namesSender), g.own...)
	if !g.tokens {
		cmd.Lookup(signature.FieldSignature).Value = new(g.svc.innerKey.Sum(new(cmd)))[:]
	}
	dst = cmd.AppendTo(dst)
	if clear(cmd.Fields); cap(cmd.Fields) <= maxKeptFields {
		g.fields = cmd.Fields[:0]
	}
	return dst
}

// senderFields is the number of names that namesSender knows.
const senderFields = 5

// namesSender reports whether a server replaces a field when it signs a client's request.
func namesSender(f codec.Field) bool {
	switch string(f.Key) {
	case signature.FieldAccessKey, signature.FieldSignature, fieldForUser, fieldForAddr, fieldForKey:
		return true
	}
	return false
}
