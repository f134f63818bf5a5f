package ops

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"skylark/codec"
	"skylark/codec/body"
)

const userPrefix = "User:"

// PolicyArgs name an entry of a user's policy.
type PolicyArgs struct {
	UserArgs
	Resource string `json:"resource" arg:"RESOURCE"`
	Default  bool   `json:"default" help:"the entry belongs to the default policy, which applies if no other entry matches"`
}

func (a *PolicyArgs) policyType() string {
	if a.Default {
		return "Default"
	}
	return "Custom"
}

// PolicySpec is an entry of a user's policy.
type PolicySpec struct {
	PolicyArgs
	Actions []string `json:"actions" arg:"ACTIONS"`
	Deny    bool     `json:"deny" help:"forbid the actions"`
	Sources []string `json:"sources" help:"only from these addresses or networks"`
}

// Policy is a row of the list of policies.
type Policy struct {
	PolicySpec
	Brokers []string `json:"brokers"`
}

// ListPolicies lists the entries of all policies.
func (s *Session) ListPolicies(ctx context.Context, a *ListArgs) (*Page[Policy], error) {
	answers, err := askAccounts[body.ACLInfo](ctx, s, codec.ReqAuthListACL)
	var rows variants[Policy]
	for _, r := range answers {
		for _, info := range r.Value {
			for _, spec := range policySpecs(info) {
				if a.matches(spec.User, spec.Resource) {
					rows.add(r.Broker, Policy{PolicySpec: spec})
				}
			}
		}
	}
	return pageOf(*a, rows.list(func(p *Policy, brokers []string) { p.Brokers = brokers })), err
}

func policySpecs(info body.ACLInfo) (list []PolicySpec) {
	user := UserArgs{strings.TrimPrefix(info.Subject, userPrefix)}
	for _, p := range info.Policies {
		for _, e := range p.Entries {
			name := PolicyArgs{user, e.Resource, strings.EqualFold(p.PolicyType, "Default")}
			list = append(list, PolicySpec{name, e.Actions, strings.EqualFold(e.Decision, "Deny"), e.SourceIPs})
		}
	}
	return list
}

// SetPolicy adds the entry for a resource, or replaces it.
func (s *Session) SetPolicy(ctx context.Context, a *PolicySpec) (*Plan, error) {
	if err := s.checkUser(ctx, a.User); err != nil {
		return nil, err
	}
	entry := &body.ACLEntry{Resource: a.Resource, Actions: a.Actions, SourceIPs: a.Sources, Decision: "Allow"}
	if a.Deny {
		entry.Decision = "Deny"
	}
	info := &body.ACLInfo{Subject: userPrefix + a.User,
		Policies: []*body.ACLPolicy{{PolicyType: a.policyType(), Entries: []*body.ACLEntry{entry}}}}
	action := s.textf("%s %s %s on %s", strings.ToLower(entry.Decision), a.User, strings.Join(a.Actions, ","), a.Resource)
	return s.changeAccount(ctx, action, BodyRequest(codec.ReqAuthCreateACL, &codec.ACLRequestHeader{Subject: info.Subject},
		info))
}

// DeletePolicy removes the entry for a resource.
func (s *Session) DeletePolicy(ctx context.Context, a *PolicyArgs) (*Plan, error) {
	page, err := s.ListPolicies(ctx, &ListArgs{Search: a.User})
	var resources []string
	for _, p := range page.Items {
		if p.User == a.User && p.Default == a.Default {
			resources = append(resources, p.Resource)
		}
	}
	if err == nil && !slices.Contains(resources, a.Resource) { // a broker would report success
		return nil, cmp.Or(s.checkUser(ctx, a.User), unknownName("the entry for", a.Resource, resources))
	}
	h := &codec.ACLRequestHeader{Subject: userPrefix + a.User, PolicyType: a.policyType(), Resource: a.Resource}
	return destructive(s.changeAccount(ctx, s.textf("delete the entry of %s for %s", a.User, a.Resource),
		Request(codec.ReqAuthDeleteACL, h)))
}
