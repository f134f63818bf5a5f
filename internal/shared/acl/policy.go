// Package acl is the policy engine. It evaluates the policies of ACL 2.0, and translates the files of ACL 1.0 into such
// policies. It has no state and does no I/O.
package acl

import (
	"cmp"
	"errors"
	"net/netip"
	"slices"
	"strings"

	"skylark/codec/body"
	"skylark/internal/shared/reqtable"
	"skylark/internal/wording"
)

// Kind is a kind of resource.
type Kind uint8

// The kinds of resource. No request needs a namespace, but Java accepts entries for one.
const (
	Cluster Kind = iota
	Topic
	Group
	namespace
)

var kindNames = [...]string{"Cluster", "Topic", "Group", "Namespace"}

// String returns Java's name of the kind.
func (k Kind) String() string { return kindNames[k] }

// Action is a set of actions, any one of which permits a request.
type Action = reqtable.Action

// The actions that services check themselves.
const (
	Pub = reqtable.Pub
	Sub = reqtable.Sub
	Get = reqtable.Get
)

// actionNames are in the order of the bits of Action, followed by "All".
var actionNames = []string{"Pub", "Sub", "Create", "Update", "Delete", "Get", "List", "All"}

const (
	customPolicy, defaultPolicy = "Custom", "Default"
	allow, deny                 = "Allow", "Deny"
)

// OneOf returns the name that equals text, ignoring case.
func OneOf(what, text string, names ...string) (string, error) {
	for _, name := range names {
		if strings.EqualFold(name, strings.TrimSpace(text)) {
			return name, nil
		}
	}
	return "", wording.Errorf("the %s is %q, not one of %s", what, text, strings.Join(names, ", "))
}

type rule struct {
	actions Action
	sources []netip.Prefix // empty means any
	allow   bool
}

func (r *rule) matches(action Action, from netip.Addr) bool {
	return r != nil && r.actions&action != 0 &&
		(len(r.sources) == 0 || slices.ContainsFunc(r.sources, func(p netip.Prefix) bool { return p.Contains(from) }))
}

// index holds the rules for one kind of resource. "Topic:*" is the empty prefix.
type index struct {
	literal, prefixed map[string]*rule
	lengths           []int // of the prefixes, ascending
}

type policy struct {
	kinds   [len(kindNames)]index
	all     *rule  // for the resource "*"
	granted Action // by any entry
}

// Rules are the compiled policies of one user. The cost of a decision does not depend on the number of entries.
type Rules struct{ custom, fallback policy }

// Decision is the outcome of Rules.Decide.
type Decision uint8

// The decisions, from the least to the most permissive.
const (
	NoMatch Decision = iota
	Denied
	Allowed       // by a wildcard
	AllowedByName // by an entry with exactly this name
)

// Decide applies the most specific matching entry of the custom policy, or else of the default policy.
func (rs *Rules) Decide(kind Kind, name string, action Action, from netip.Addr) Decision {
	r, literal := rs.custom.find(kind, name, action, from)
	if r == nil {
		r, literal = rs.fallback.find(kind, name, action, from)
	}
	switch {
	case r == nil:
		return NoMatch
	case !r.allow:
		return Denied
	case literal:
		return AllowedByName
	}
	return Allowed
}

// Grants reports whether some entry allows one of the actions.
func (rs *Rules) Grants(action Action) bool {
	return (rs.custom.granted|rs.fallback.granted)&action != 0
}

func (p *policy) find(kind Kind, name string, action Action, from netip.Addr) (r *rule, literal bool) {
	x := &p.kinds[kind]
	if r := x.literal[name]; r.matches(action, from) {
		return r, true
	}
	for _, n := range slices.Backward(x.lengths) {
		if n > len(name) {
			continue
		}
		if r := x.prefixed[name[:n]]; r.matches(action, from) {
			return r, false
		}
	}
	if p.all.matches(action, from) {
		return p.all, false
	}
	return nil, false
}

// Compile indexes policies that Merge or Remove returned.
func Compile(policies []*body.ACLPolicy) *Rules {
	rs := &Rules{}
	for _, p := range policies {
		into := &rs.custom
		if p.PolicyType == defaultPolicy {
			into = &rs.fallback
		}
		for _, e := range p.Entries {
			into.add(e)
		}
	}
	return rs
}

func (p *policy) add(e *body.ACLEntry) {
	r := &rule{allow: e.Decision == allow}
	for _, name := range e.Actions {
		r.actions |= 1 << slices.Index(actionNames, name)
		if name == "All" {
			r.actions = ^Action(0)
		}
	}
	if r.allow {
		p.granted |= r.actions
	}
	for _, text := range e.SourceIPs {
		source, _ := parseSource(text) // Merge has checked it
		r.sources = append(r.sources, source)
	}
	kind, name, ok := strings.Cut(e.Resource, ":")
	if !ok {
		p.all = r
		return
	}
	x := &p.kinds[slices.Index(kindNames[:], kind)]
	if x.literal == nil {
		x.literal, x.prefixed = map[string]*rule{}, map[string]*rule{}
	}
	prefix, ok := strings.CutSuffix(name, "*")
	if !ok {
		x.literal[name] = r
		return
	}
	x.prefixed[prefix] = r
	if i, found := slices.BinarySearch(x.lengths, len(prefix)); !found {
		x.lengths = slices.Insert(x.lengths, i, len(prefix))
	}
}

func parseSource(text string) (netip.Prefix, error) {
	p, err := netip.ParsePrefix(text)
	if err != nil {
		addr, err := netip.ParseAddr(text)
		if err != nil {
			return p, wording.Errorf("the source %q is neither an IP address nor a CIDR block", text)
		}
		p = netip.PrefixFrom(addr, addr.BitLen())
	}
	if p.Addr().Is4In6() && p.Bits() >= 96 {
		p = netip.PrefixFrom(p.Addr().Unmap(), p.Bits()-96)
	}
	return p, nil
}

func normalizeResource(text string) (string, error) {
	if text = strings.TrimSpace(text); text == "*" || strings.EqualFold(text, "Any:*") {
		return "*", nil
	}
	kind, name, _ := strings.Cut(text, ":")
	if name == "" || strings.Contains(name[:len(name)-1], "*") {
		return "", wording.Errorf("the resource %q is not of the form *, Type:name or Type:prefix*", text)
	}
	kind, err := OneOf("resource type", kind, kindNames[:]...)
	return kind + ":" + name, err
}

func normalizeEntry(e *body.ACLEntry) (out *body.ACLEntry, err error) {
	if e == nil || len(e.Actions) == 0 {
		return nil, errors.New("a policy entry has no actions")
	}
	out = &body.ACLEntry{Actions: make([]string, len(e.Actions))}
	if out.Resource, err = normalizeResource(e.Resource); err != nil {
		return nil, err
	}
	for i, name := range e.Actions {
		if out.Actions[i], err = OneOf("action", name, actionNames...); err != nil {
			return nil, err
		}
	}
	for _, text := range e.SourceIPs {
		text = strings.Clone(strings.TrimSpace(text))
		if _, err := parseSource(text); err != nil {
			return nil, err
		}
		out.SourceIPs = append(out.SourceIPs, text)
	}
	out.Decision, err = OneOf("decision", e.Decision, allow, deny)
	return out, err
}

func normalizeType(text string) (string, error) {
	return OneOf("policy type", cmp.Or(text, customPolicy), customPolicy, defaultPolicy)
}

// Merge validates added and returns old with its entries. An entry replaces the one with the same policy type and resource.
// The arguments are not modified.
func Merge(old, added []*body.ACLPolicy) ([]*body.ACLPolicy, error) {
	merged := Filter(old, func(string, string) bool { return true })
	for _, p := range added {
		if p == nil || len(p.Entries) == 0 {
			return nil, errors.New("a policy has no entries")
		}
		typ, err := normalizeType(p.PolicyType)
		if err != nil {
			return nil, err
		}
		i := slices.IndexFunc(merged, func(p *body.ACLPolicy) bool { return p.PolicyType == typ })
		if i < 0 {
			i, merged = len(merged), append(merged, &body.ACLPolicy{PolicyType: typ})
		}
		for _, e := range p.Entries {
			if e, err = normalizeEntry(e); err != nil {
				return nil, err
			}
			merged[i].Entries = append(merged[i].Entries, e)
		}
	}
	for _, p := range merged {
		position, unique := make(map[string]int, len(p.Entries)), p.Entries[:0]
		for _, e := range p.Entries {
			if i, ok := position[e.Resource]; ok {
				unique[i] = e
			} else {
				position[e.Resource], unique = len(unique), append(unique, e)
			}
		}
		p.Entries = unique
	}
	return merged, nil
}

// Remove returns policies without the entry for a resource. An empty resource removes all entries of both types.
func Remove(policies []*body.ACLPolicy, policyType, resource string) (rest []*body.ACLPolicy, err error) {
	if policyType, err = normalizeType(policyType); err != nil || resource == "" {
		return nil, err
	}
	if resource, err = normalizeResource(resource); err != nil {
		return nil, err
	}
	return Filter(policies, func(t, r string) bool { return t != policyType || r != resource }), nil
}

// Filter returns new policies with the entries that keep accepts.
func Filter(policies []*body.ACLPolicy, keep func(policyType, resource string) bool) (out []*body.ACLPolicy) {
	for _, p := range policies {
		entries := slices.DeleteFunc(slices.Clone(p.Entries), func(e *body.ACLEntry) bool {
			return !keep(p.PolicyType, e.Resource)
		})
		if len(entries) > 0 {
			out = append(out, &body.ACLPolicy{PolicyType: p.PolicyType, Entries: entries})
		}
	}
	return out
}
