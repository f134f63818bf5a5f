package ops

import (
	"context"
	"maps"
	"slices"

	"skylark/codec"
	"skylark/internal/shared/access"
	"skylark/internal/shared/insight"
)

// UserLimits is a user's entry in a manifest. It has no password, so the user must exist.
type UserLimits struct {
	Name       string            `json:"user" yaml:"name" arg:"USER"`
	Brokers    []string          `json:"brokers,omitempty" yaml:"brokers,omitempty,flow"`
	Attributes map[string]string `json:"attributes,omitempty" yaml:"attributes,omitempty"`
}

// limitTable has the attributes of each user of a broker.
type limitTable = map[string]map[string]string

// limitTable returns an error of kind Invalid for a broker that would ignore limits.
func (s *Session) limitTable(ctx context.Context, b Broker) (limitTable, error) {
	resp, err := s.Call(ctx, b, Request(codec.ReqAuthListUser, nil))
	if lacksAccounts(err) || err == nil && resp.Get(insight.FieldUserAttributes) == "" {
		return nil, Invalidf("%v keeps no limits of users; that takes ACL 2.0 and a current Skylark", b)
	}
	users, err := Decode[[]insight.User](resp, err)
	table := limitTable{}
	for _, u := range users {
		table[u.Username] = u.Attributes
	}
	return table, err
}

// checkLimits refuses wrong limits, and those that a master would ignore.
func (s *Session) checkLimits(ctx context.Context, a *UserSpec) error {
	if len(a.Attributes) == 0 {
		return nil
	}
	if _, err := access.MergeAttributes(nil, a.Attributes); err != nil {
		return Invalidf("user %q: %w", a.User, err)
	}
	masters, err := s.Masters(ctx)
	for _, b := range masters {
		if _, err := s.limitTable(ctx, b); err != nil && KindOf(err) == Invalid {
			return err
		}
	}
	return err
}

// exportLimits adds the users of a broker who have limits of their own.
func (s *Session) exportLimits(ctx context.Context, b Broker, users *variants[UserLimits]) {
	table, err := s.limitTable(ctx, b)
	if err != nil && KindOf(err) != Invalid {
		s.warnf("the limits of users are left out: %v", err)
	}
	for name, attributes := range table {
		if len(attributes) > 0 {
			users.add(b, UserLimits{Name: name, Attributes: attributes})
		}
	}
}

func (run *application) planLimits(ctx context.Context, b Broker, spec *UserLimits) (err error) {
	current := run.current[b]
	if current.users == nil {
		if current.users, err = run.s.limitTable(ctx, b); err != nil {
			return err
		}
		run.current[b] = current
	}
	old, exists := current.users[spec.Name]
	if !exists {
		return unknownName("user", spec.Name, slices.Collect(maps.Keys(current.users)))
	}
	wanted, err := access.MergeAttributes(old, spec.Attributes)
	if err != nil {
		return Invalidf("user %q: %w", spec.Name, err)
	}
	if !maps.Equal(old, wanted) {
		change := UserSpec{UserArgs: UserArgs{spec.Name}, Attributes: spec.Attributes}
		action := run.s.textf("update user %s: %s", spec.Name, attributeText(attributeChanges(old, spec.Attributes)))
		run.plan.addRequest(run.s, b, action, change.request(codec.ReqAuthUpdateUser))
	}
	return nil
}
