package access

import (
	"net/netip"
	"slices"
	"strings"

	"skylark/codec"
	"skylark/internal/shared/acl"
	"skylark/internal/shared/backend"
	"skylark/internal/signature"
)

// Principal is the Caller of a gRPC request. It records its denials.
type Principal struct {
	caller Caller
	remote netip.AddrPort
	method string
}

// AuthenticateContent is Authenticate for gRPC. The caller records a failure.
func (s *Service) AuthenticateContent(cred backend.Credentials, from netip.AddrPort) (backend.Principal, error) {
	state, cfg := s.state.Load(), s.o.Config.Auth()
	c := Caller{svc: s, addr: from.Addr().Unmap().WithZone(""), exempt: s.lists(cfg.AuthorizationWhitelist, cred.Method)}
	a, key := state.accounts[cred.User], unknownKey
	if a != nil {
		key = a.key
	}
	if !c.admit(state, a, key.VerifyContent(cred.Content, cred.Signature), s.lists(cfg.AuthenticationWhitelist, cred.Method)) {
		return nil, s.authenticationError(cred.User)
	}
	return &Principal{c, from, cred.Method}, nil
}

// lists reports whether a whitelist of ACL 2.0 names a method.
func (s *Service) lists(whitelist, method string) bool {
	return whitelist != "" && !s.plain && slices.Contains(strings.Fields(strings.ReplaceAll(whitelist, ",", " ")), method)
}

// CallerOf returns the Caller behind a result of AuthenticateContent, or nil if p is nil.
func CallerOf(p backend.Principal) *Caller {
	if p == nil {
		return nil
	}
	return &p.(*Principal).caller
}

// Route implements backend.Principal. As in Java, the right Get suffices only over remoting.
func (p *Principal) Route(topic string) error {
	if p.caller.Topic(topic, acl.Pub) == nil {
		return nil
	}
	return p.Record(p.caller.Topic(topic, acl.Sub))
}

// Publish implements backend.Principal.
func (p *Principal) Publish(topic string) error { return p.Record(p.caller.Topic(topic, acl.Pub)) }

// Consume implements backend.Principal.
func (p *Principal) Consume(topic, group string) error {
	var err error
	if topic == "" {
		err = p.caller.Group(group, acl.Sub)
	} else {
		err = p.caller.Consume(topic, group)
	}
	if err != nil {
		p.caller.NoteAttempt(group, topic, true)
	}
	return p.Record(err)
}

// Record writes a denial to the audit log, unless it is nil, and returns it.
func (p *Principal) Record(denial error) error {
	if denial != nil {
		p.caller.svc.Audit.Denial(p.caller.name, p.remote, p.method, denial)
	}
	return denial
}

// Sign returns cmd as the caller would have sent it over remoting. It may modify cmd.
func (c *Caller) Sign(cmd *codec.Command) *codec.Command {
	if c.Name() == "" {
		return cmd
	}
	if c.key == nil { // known by its address
		cmd.Set(signature.FieldAccessKey, c.name)
		return cmd
	}
	return c.key.Sign(cmd, c.name)
}
