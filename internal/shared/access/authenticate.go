package access

import (
	"net/netip"
	"slices"

	"skylark/codec"
	"skylark/internal/shared/resperr"
	"skylark/internal/signature"
)

// A broker that forwards a request names its client in these fields. They count only if a super user has signed them.
const (
	fieldForUser = "skylarkForUser"
	fieldForAddr = "skylarkForAddress"
	// fieldForKey is the fingerprint of the password that the client has used. The sender's copy of the user may be old.
	fieldForKey = "skylarkForKey"
)

// unknownKey makes a request of an unknown user take as long as one with a wrong signature.
var unknownKey = signature.NewKey("")

// Authenticate identifies the sender of a request. It returns last, which may be nil, if that is the same caller, and then
// allocates nothing. With an error it returns a caller who may do nothing.
func (s *Service) Authenticate(cmd *codec.Command, from netip.Addr, last *Caller) (*Caller, error) {
	state := s.state.Load()
	c := Caller{svc: s, addr: from.Unmap().WithZone(""), exempt: slices.Contains(s.unauthorizedCodes, cmd.Code)}
	var a *account
	name := cmd.Lookup(signature.FieldAccessKey)
	if name != nil && name.Escaped {
		a = state.accounts[name.Text()]
	} else if name != nil {
		a = state.accounts[string(name.Value)]
	}
	if !c.admit(state, a, a != nil && a.key.Verify(cmd), slices.Contains(s.unsignedCodes, cmd.Code)) {
		if a == nil {
			unknownKey.Verify(cmd)
		}
		return &Caller{svc: s, addr: c.addr}, s.authenticationError(cmd.Get(signature.FieldAccessKey))
	}
	if f := cmd.Lookup(fieldForAddr); f != nil && c.IsSuper() {
		c.addr, _ = netip.ParseAddr(f.Text()) // the zero address matches no source
		c.name, c.key, c.limited, c.forwarded = "", nil, nil, true
		if a := state.accounts[cmd.Get(fieldForUser)]; a != nil {
			c.name, c.limited = a.Name, a
			if used := cmd.Lookup(fieldForKey); used == nil || string(used.Value) == a.key.Fingerprint() ||
				!s.retired.has(a.Name, string(used.Value)) {
				c.key = a.key
			}
		}
	}
	if last != nil && *last == c {
		return last, nil
	}
	return new(c), nil
}

// admit gives c its identity, and reports whether it has passed authentication. a is the account that it claims, or nil.
func (c *Caller) admit(state *snapshot, a *account, signed, whitelisted bool) bool {
	switch {
	case a != nil && signed && !a.Disabled:
		c.name, c.key, c.limited = a.Name, a.key, a
	case a != nil && a.trusted.Contains(c.addr):
		c.name, c.limited = a.Name, a
	case state.trusted.Contains(c.addr):
	case whitelisted:
		c.exempt = c.exempt || !c.svc.authorizes
	default:
		return false
	}
	return true
}

// authenticationError does not reveal whether the user exists.
func (s *Service) authenticationError(name string) error {
	switch {
	case name != "":
		return resperr.Newf(s.denialCode(), "check signature failed for User:%.128s: the secret is wrong, "+
			"or the user is not found or disabled.", name)
	case s.plain:
		return resperr.New(s.denialCode(), "No accessKey is configured")
	}
	return resperr.New(s.denialCode(), "username cannot be null.")
}

// Delegate returns a client's request as this broker forwards it: signed by the broker, on behalf of the client's user and
// address. Without credentials of its own the broker passes the client's signature on.
func (s *Service) Delegate(cmd *codec.Command, from netip.Addr) *codec.Command {
	if !s.enforced || s.inner.AccessKey == "" {
		return cmd
	}
	c, _ := s.Authenticate(cmd, from, nil) // the receiver refuses a caller who was revoked meanwhile
	return s.sign(cmd, c)
}

// sign returns a copy of cmd with this server's signature. It names c as the client, unless c is nil.
func (s *Service) sign(cmd *codec.Command, c *Caller) *codec.Command {
	out := *cmd
	out.Fields = slices.DeleteFunc(slices.Clone(cmd.Fields), func(f codec.Field) bool {
		return string(f.Key) == fieldForUser || string(f.Key) == fieldForAddr || string(f.Key) == fieldForKey
	})
	if c != nil {
		out.Set(fieldForUser, c.name)
		out.Set(fieldForAddr, c.addr.String())
	}
	if c.Signed() {
		out.Set(fieldForKey, c.key.Fingerprint())
	}
	return s.innerKey.Sign(&out, s.inner.AccessKey)
}
