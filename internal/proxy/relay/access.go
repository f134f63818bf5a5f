package relay

import (
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/access"
	"skylark/internal/acl"
)

func (s *session) authenticate(r *request) (err error) {
	if !s.cluster.Access.Enforced() {
		return nil
	}
	if err := s.cluster.PrepareUser(s.ctx, r.cmd.Get(codec.ExtAccessKey)); err != nil {
		return err
	}
	r.caller, err = s.cluster.Access.Authenticate(r.cmd, s.conn.RemoteAddr().Addr(), nil)
	return s.audit(r, err)
}

// authorize checks the names in a request.
func (s *session) authorize(r *request) (err error) {
	if r.caller.Unrestricted() {
		return nil
	}
	if err := checkNames(r); err != nil {
		return s.audit(r, err)
	}
	// A broker's JSON parser may find names that ours skips, so the proxy signs only what it has checked.
	if r.rule.inBody && s.cluster.Access.Credentials().AccessKey != "" {
		r.cmd.Body, err = body.Encode(r.args)
	}
	return err
}

func checkNames(r *request) error {
	c, action := r.caller, r.rule.action
	targets, known := access.ClientTargets(r.args)
	switch a := r.args.(type) {
	case *codec.SendMessageHeader:
		return c.Send(a, r.cmd.Body)
	case *codec.PullMessageHeader:
		return c.Consume(string(a.Topic), string(a.ConsumerGroup))
	case *codec.GetRouteInfoRequestHeader:
		if a.Topic == codec.AutoCreateTopicKey { // every producer asks for it
			return nil
		}
		return c.Topic(a.Topic, action)
	case *codec.ConsumerSendMsgBackRequestHeader:
		return c.Group(a.Group, action)
	case *codec.EndTransactionRequestHeader: // see authorizeRecord
		return nil
	case *body.LockBatchRequestBody:
		targets, known = []access.Target{access.OfGroup(a.ConsumerGroup)}, true
		for _, q := range a.MQSet {
			targets = append(targets, access.OfBoth(q.Topic, a.ConsumerGroup))
		}
	}
	if !known {
		return c.Deny(codec.RequestCodeName(r.cmd.Code), "the request names no known resource")
	}
	for _, t := range targets {
		if err := t.Check(c, action); err != nil {
			return err
		}
	}
	return nil
}

// authorizeRecord checks a request that names a message by its log offset.
func (s *session) authorizeRecord(r *request, broker string) error {
	switch h := r.args.(type) {
	case *codec.ConsumerSendMsgBackRequestHeader:
		return s.audit(r, s.cluster.AuthorizeSendBack(s.ctx, r.caller, broker, h))
	case *codec.EndTransactionRequestHeader:
		return s.audit(r, s.cluster.AuthorizeEnd(s.ctx, r.caller, broker, h))
	}
	return nil
}

// mayCheck reports whether the client may see the half message of a check-back. Anybody can join a producer group.
func (s *session) mayCheck(check *codec.Command) bool {
	if !s.cluster.Access.Enforced() {
		return true
	}
	rec, err := codec.ParseRecord(check.Body, false)
	registrant := s.registrant.Load()
	return err == nil && registrant != nil && registrant.Topic(string(rec.Topic), acl.Pub) == nil
}

// audit records err, unless it is nil, and returns it.
func (s *session) audit(r *request, err error) error {
	if err != nil {
		s.cluster.Access.Audit.Denial(r.cmd.Get(codec.ExtAccessKey), s.conn.RemoteAddr(), codec.RequestCodeName(r.cmd.Code), err)
	}
	return err
}
