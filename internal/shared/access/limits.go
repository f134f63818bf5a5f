package access

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"skylark/internal/nearest"
	"skylark/internal/rate"
	"skylark/internal/wording"
)

// Unlimited, as the value of a user's attribute, lifts the broker's default.
const Unlimited = "unlimited"

var userAttributes = []string{rate.Connections, rate.SendBytes, rate.SendRate}

// Limits are those of one user. 0 means none.
type Limits struct{ SendRate, SendBytes, Connections int64 }

// byDefault stands in an account's Limits for an attribute that it lacks.
const byDefault = -1

// Usage is what a user has taken. It outlasts changes of the account.
type Usage struct {
	Messages, Bytes                 rate.Bucket
	Connections, RefusedConnections atomic.Int64
}

// MergeAttributes returns a user's attributes after changes, in which an empty value removes its key.
func MergeAttributes(old, changes map[string]string) (map[string]string, error) {
	merged := map[string]string{}
	maps.Copy(merged, old)
	for _, key := range slices.Sorted(maps.Keys(changes)) {
		value := changes[key]
		switch n, err := rate.Parse(key, value); {
		case !slices.Contains(userAttributes, key):
			return nil, wording.Errorf("attribute %.100q is not one of %v%s", key, userAttributes,
				nearest.HintText(key, userAttributes))
		case value == "":
			delete(merged, key)
		case value == Unlimited:
			merged[strings.Clone(key)] = Unlimited
		case err != nil:
			return nil, wording.Errorf("attribute %s is %.100q: %w, or %s", key, value, err, Unlimited)
		default:
			merged[strings.Clone(key)] = fmt.Sprint(n)
		}
	}
	if len(merged) == 0 {
		return nil, nil
	}
	return merged, nil
}

func (u *user) ownLimits() Limits {
	of := func(attribute string) int64 {
		if _, own := u.Attributes[attribute]; !own && !u.Super {
			return byDefault
		}
		return rate.Of(u.Attributes, attribute)
	}
	return Limits{of(rate.SendRate), of(rate.SendBytes), of(rate.Connections)}
}

// limitsOf returns the limits that hold for an account. The servers' own has none, since they replicate with it.
func (s *Service) limitsOf(a *account) Limits {
	if a.admin || a.Name == s.inner.AccessKey {
		return Limits{}
	}
	or := func(own, otherwise int64) int64 {
		if own == byDefault {
			return otherwise
		}
		return own
	}
	c, l := s.o.Config.Own(), &a.limits
	return Limits{or(l.SendRate, c.UserMaxSendRate), or(l.SendBytes, c.UserMaxSendBytes),
		or(l.Connections, c.UserMaxConnections)}
}

func (s *Service) usageOf(a *account) *Usage {
	u := a.usage.Load()
	if u == nil {
		found, _ := s.usages.LoadOrStore(a.Name, &Usage{})
		u = found.(*Usage)
		a.usage.Store(u)
	}
	return u
}

// forgetUsages drops the usage of users who no longer exist.
func (s *Service) forgetUsages() {
	for name := range s.usages.Range {
		if s.state.Load().accounts[name.(string)] == nil {
			s.usages.Delete(name)
		}
	}
}

// Limits returns the caller's limits. The Usage is nil if there are none.
func (c *Caller) Limits() (Limits, *Usage) {
	if c == nil || c.limited == nil {
		return Limits{}, nil
	}
	l := c.svc.limitsOf(c.limited)
	if l == (Limits{}) {
		return l, nil
	}
	return l, c.svc.usageOf(c.limited)
}

// MayBeBroker reports whether the caller has an account that brokers could use among themselves.
func (c *Caller) MayBeBroker() bool {
	return c.IsSuper() || c.limited != nil && (c.limited.admin || c.name == c.svc.inner.AccessKey)
}

// EachLimited visits the users who have a limit, by name.
func (s *Service) EachLimited(visit func(name string, l Limits, u *Usage)) {
	accounts := s.state.Load().accounts
	for _, name := range slices.Sorted(maps.Keys(accounts)) {
		if l := s.limitsOf(accounts[name]); l != (Limits{}) {
			visit(name, l, s.usageOf(accounts[name]))
		}
	}
}
