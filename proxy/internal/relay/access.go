package relay

import (
	"cmp"
	"slices"
	"strings"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/access"
	"skylark/internal/shared/acl"
)

func (s *session) authenticate(r *request) (err error) {
	if !s.cluster.Access.Enforced() {
		return nil
	}
	var denied error
	reachesBroker := r.cmd.Code != codec.ReqGetRouteInfoByTopic
	err = s.cluster.Authenticate(s.ctx, r.cmd.Get(codec.ExtAccessKey), reachesBroker, func() error {
		r.caller, denied = s.cluster.Access.Authenticate(r.cmd, s.conn.RemoteAddr().Addr(), false, nil)
		return denied
	})
	return cmp.Or(s.audit(r, denied), err)
}

// authorize checks the names in a request.
func (s *session) authorize(r *request) (err error) {
	if r.caller.Unrestricted() {
		return nil
	}
	if err := r.caller.Request(r.cmd.Code, r.args, r.cmd.Body); err != nil {
		if h, ok := r.args.(*codec.GetRouteInfoRequestHeader); ok {
			s.noteNoRoute(r, h.Topic, true)
		}
		return s.audit(r, err)
	}
	if h := r.retry(); h != nil {
		r.caller.StripRetry(h, r.cmd)
	}
	// A broker's JSON parser may find names that ours skips, so the proxy signs only what it has checked.
	if r.rule.inBody && s.cluster.Access.Credentials().AccessKey != "" {
		r.cmd.Body, err = body.Encode(r.args)
	}
	return err
}

// maxDeniedRoutes bounds session.deniedRoutes.
const maxDeniedRoutes = 32

// noteNoRoute is told of a route that is denied or missing. A new group's consumer that is denied its topics gets no route
// at all, so it sends no heartbeat that would name them with the group.
func (s *session) noteNoRoute(r *request, topic string, denied bool) {
	s.mu.Lock()
	if denied && !codec.IsRetryTopic(topic) && codec.ValidateTopic(topic) == nil && len(s.deniedRoutes) < maxDeniedRoutes &&
		!slices.Contains(s.deniedRoutes, topic) {
		s.deniedRoutes = append(s.deniedRoutes, strings.Clone(topic))
	}
	topics := s.deniedRoutes
	s.mu.Unlock()
	if group, isRetry := strings.CutPrefix(topic, codec.RetryTopicPrefix); isRetry && s.registrant.Load() == nil {
		for _, topic := range topics {
			r.caller.NoteAttempt(group, topic, true)
		}
	}
}

// keepsSignature reports whether a request reaches the brokers with the client's signature. The proxy may have no rights.
func (s *session) keepsSignature(r *request) bool {
	return s.cluster.Access.Credentials().AccessKey == "" && r.cmd.Get(codec.ExtAccessKey) != ""
}

// retry returns the header of a send to a retry topic, or nil.
func (r *request) retry() *codec.SendMessageHeader {
	if h, ok := r.args.(*codec.SendMessageHeader); ok && codec.IsRetryTopic(access.Borrow(h.Topic)) {
		return h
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
