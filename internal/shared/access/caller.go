package access

import (
	"cmp"
	"net/netip"
	"strings"
	"unsafe"

	"skylark/codec"
	"skylark/internal/shared/acl"
	"skylark/internal/shared/resperr"
	"skylark/internal/signature"
)

// Caller is an authenticated sender. It is immutable and holds no rights: each check consults the current accounts, so a
// Caller can stay with a parked request. A nil Caller stands for disabled access control and may do everything.
//
// The checks return a refusal or nil. They keep none of their arguments.
type Caller struct {
	svc    *Service
	name   string
	key    *signature.Key // that signed the request, or nil
	addr   netip.Addr
	exempt bool // the request code needs no authorization

	forwarded bool     // a proxy or a broker has sent the request in its name
	limited   *account // as of the request, and only for its limits
}

// Borrow returns b as a string without copying it, as an argument for a check.
func Borrow(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// BorrowField is cmd.Get with a result that may point into the command.
func BorrowField(cmd *codec.Command, key string) string {
	if f := cmd.Lookup(key); f != nil && !f.Escaped {
		return Borrow(f.Value)
	}
	return cmd.Get(key)
}

// Name returns the user's name, or "" for an anonymous caller.
func (c *Caller) Name() string {
	if c == nil {
		return ""
	}
	return c.name
}

// Signed reports whether the caller has proved its name with a signature, rather than by its address.
func (c *Caller) Signed() bool { return c != nil && c.key != nil }

// account returns nil if the caller is anonymous or its credentials are no longer valid.
func (c *Caller) account() (a *account, super bool) {
	state := c.svc.state.Load()
	a = state.accounts[c.name]
	if state.trusted.Contains(c.addr) || a != nil && a.trusted.Contains(c.addr) {
		return a, true
	}
	if a == nil || a.Disabled || c.key == nil || c.key != a.key && !c.key.Equal(a.key) {
		return nil, false
	}
	return a, a.Super
}

// IsSuper reports whether the caller is a super user.
func (c *Caller) IsSuper() bool {
	if c == nil {
		return true
	}
	_, super := c.account()
	return super
}

func (c *Caller) rights() (a *account, unrestricted bool) {
	if c == nil || c.exempt {
		return nil, true
	}
	a, super := c.account()
	return a, super || a != nil && !c.svc.authorizes
}

// Unrestricted reports whether every check would succeed.
func (c *Caller) Unrestricted() bool {
	_, unrestricted := c.rights()
	return unrestricted
}

// Deny returns the refusal of a resource.
func (c *Caller) Deny(resource, why string) error {
	return resperr.Newf(c.svc.denialCode(), "User:%s has no permission to access %.300s from %s, %s.", c.name, resource,
		c.addr, why)
}

func (c *Caller) check(kind acl.Kind, name string, action acl.Action, need acl.Decision) error {
	a, unrestricted := c.rights()
	if unrestricted {
		return nil
	}
	why := "the credentials are missing or revoked"
	if a != nil {
		switch d := a.rules.Decide(kind, name, action, c.addr); {
		case d >= need, a.admin && action&(acl.Pub|acl.Sub) == 0,
			c.svc.plain && action == acl.Pub && name == codec.TraceTopic:
			return nil
		case d == acl.NoMatch:
			why = "no matched policies"
		case d == acl.Denied:
			why = "the decision is deny"
		default:
			why = "wildcards do not cover this system topic"
		}
	}
	return c.Deny(kind.String()+":"+cmp.Or(name, "*"), why)
}

// Anywhere refuses a caller who has none of the actions on any resource.
func (c *Caller) Anywhere(action acl.Action) error {
	a, unrestricted := c.rights()
	if unrestricted || a != nil && (a.admin || a.rules.Grants(action)) {
		return nil
	}
	return c.Deny("any resource of this request", "no matched policies")
}

// Cluster checks an action on the cluster.
func (c *Caller) Cluster(name string, action acl.Action) error {
	return c.check(acl.Cluster, name, action, acl.Allowed)
}

// Group checks an action on a consumer group. Only wildcards match the empty name.
func (c *Caller) Group(name string, action acl.Action) error {
	return c.check(acl.Group, name, action, acl.Allowed)
}

// Topic checks an action on a topic. Only wildcards match the empty name.
func (c *Caller) Topic(name string, action acl.Action) error {
	if parent, _, ok := codec.SplitLiteQueue(name); ok {
		name = parent
	}
	switch {
	case codec.IsRetryTopic(name):
		return c.retryTopic(name[len(codec.RetryTopicPrefix):], action)
	case !IsInternalTopic(name) || action == acl.Get:
		return c.check(acl.Topic, name, action, acl.Allowed)
	case action == acl.Pub && !c.Unrestricted():
		return c.Deny("Topic:"+name, "only super users may write to this system topic")
	}
	return c.check(acl.Topic, name, action, acl.AllowedByName)
}

// IsInternalTopic reports whether a topic holds the messages, or controls the delivery, of other topics.
func IsInternalTopic(name string) bool {
	switch name {
	case codec.ScheduleTopic, codec.HalfTopic, codec.OpHalfTopic, codec.TransCheckMaxTimeTopic, codec.TimerTopic:
		return true
	}
	return strings.HasPrefix(name, codec.ReviveTopicPrefix) || codec.IsReplicationTopic(name)
}

// retryTopic checks the groups that own a retry topic. %RETRY%a_b belongs to group a_b, and to group a if that consumes
// topic b. It then holds messages of b, so it needs the right to that topic too.
func (c *Caller) retryTopic(suffix string, action acl.Action) error {
	if c.Unrestricted() {
		return nil
	}
	if len(suffix) > maxRetrySuffix {
		return c.Deny("Group:"+suffix, "the name is too long")
	}
	ofGroup := action
	if action == acl.Pub {
		ofGroup = acl.Sub
	}
	popped := func(group, topic string) error {
		if err := c.Group(group, ofGroup); err != nil {
			return err
		}
		return c.Topic(topic, action)
	}
	if group, topic, ok := strings.Cut(suffix, "+"); ok {
		if err := popped(group, topic); err != nil || codec.IsPopRetryTopicV2(codec.RetryTopic(suffix)) {
			return err
		}
	}
	err := c.Group(suffix, ofGroup)
	for i := 0; i < len(suffix) && err == nil; i++ {
		if suffix[i] == '_' && c.svc.o.Consumes(suffix[:i], suffix[i+1:]) {
			err = popped(suffix[:i], suffix[i+1:])
		}
	}
	return err
}

// maxRetrySuffix exceeds every valid name. It bounds the work of retryTopic.
const maxRetrySuffix = 1024

// TopicAndGroup checks an action of a group in a topic. In its own retry topic a group sees only its own messages.
func (c *Caller) TopicAndGroup(topic, group string, action acl.Action) error {
	err := c.Group(group, action)
	owner, isRetry := strings.CutPrefix(topic, codec.RetryTopicPrefix)
	if err != nil || isRetry && owner == group && !codec.IsPopRetryTopicV2(topic) {
		return err
	}
	return c.Topic(topic, action)
}

// Consume checks that a group may consume a topic.
func (c *Caller) Consume(topic, group string) error {
	if c == nil {
		return nil
	}
	return c.TopicAndGroup(topic, group, acl.Sub)
}

// Resume is Consume for a poll that was parked. It records a denial.
func (c *Caller) Resume(topic, group string, remote netip.AddrPort) error {
	err := c.Consume(topic, group)
	if err != nil {
		c.svc.Audit.Denial(c.name, remote, "parked poll", err)
	}
	return err
}
