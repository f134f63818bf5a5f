package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/acl"
	"skylark/internal/shared/insight"
	"skylark/internal/wording"
)

// copyUsers creates the source's users here, with their policies. A user who exists here with another password is left
// alone.
func (svc *Service) copyUsers(ctx context.Context, c *insight.MirrorChange) (*insight.MirrorReport, error) {
	if !svc.o.Access.HasUsers() {
		return nil, invalidf("--copy-users needs authenticationEnabled=true here")
	}
	src, err := svc.sourceOf(c)
	if err != nil {
		return nil, err
	}
	defer src.close()
	var users []insight.User
	if err := inOrder(func() error { return src.locate(ctx) }, func() error {
		return src.readTraits(ctx, svc.o.Clock.Now())
	}, func() error {
		return src.askOptional(ctx, codec.ReqAuthListUser, nil, &users)
	}); err != nil {
		return nil, invalidf("the source does not give its users out: %v", err)
	}
	if src.traits.authorizes && !svc.o.Access.Authorizes() {
		return nil, invalidf("--copy-users needs authorizationEnabled=true here, or the users would have every right")
	}
	report, copied := &insight.MirrorReport{Phrases: wording.Table{}}, map[string]bool{}
	for i := 0; i < len(users) && c.Action == insight.CopyUsers; i++ {
		err := svc.copyUser(ctx, src, &users[i])
		if copied[users[i].Username] = err == nil; ctx.Err() != nil {
			return nil, ctx.Err()
		} else if err != nil {
			report.Warnings = append(report.Warnings, report.Phrases.Sprintf("user %s is not copied: %v", users[i].Username, err))
		}
	}
	report.Warnings = limitWarnings(report.Phrases, report.Warnings)
	return report, svc.noteUsers(c.Name, copied)
}

// noteUsers adds to definition.Users, if this broker has the mirror. A user who was shared once stays so.
func (svc *Service) noteUsers(mirror string, shared map[string]bool) error {
	if len(shared) == 0 || svc.record(mirror) == nil {
		return nil
	}
	return svc.table.redefine(mirror, func(d *definition) {
		for name, was := range d.Users {
			shared[name] = shared[name] || was
		}
		d.Users = shared
	})
}

// readUser completes a user from the source's list, and returns the user's policies.
func (s *source) readUser(ctx context.Context, u *insight.User) (policy body.ACLInfo, err error) {
	subject := "User:" + u.Username
	err = s.askOptional(ctx, codec.ReqAuthGetUser, &codec.UserRequestHeader{Username: u.Username}, u)
	if err == nil && s.traits.authorizes {
		err = s.askOptional(ctx, codec.ReqAuthGetACL, &codec.ACLRequestHeader{Subject: subject}, &policy)
	}
	policy.Subject = subject
	return policy, err
}

func hidesPassword(u *insight.User) bool { return strings.Trim(u.Password, "*") == "" }

func (svc *Service) copyUser(ctx context.Context, src *source, u *insight.User) error {
	access := svc.o.Access
	policy, err := src.readUser(ctx, u)
	own, bad := access.User(nil, u.Username)
	switch {
	case err != nil, bad != nil:
		return cmp.Or(err, bad)
	case hidesPassword(u):
		return errors.New("the source hides the password")
	case own == nil:
		u.ConnectionLimit = nil
		err = access.CreateUser(nil, u)
	case own.Password != u.Password:
		return errors.New("one of that name exists here, with another password")
	}
	if err != nil || len(policy.Policies) == 0 {
		return err
	}
	return access.MergeACL(nil, &policy)
}

// compareUsers finds what has changed since --copy-users, until a promotion begins. Changes are reported rather than copied,
// so that the source can neither grant itself rights here nor lock this site's operator out.
func (r *runner) compareUsers(s *survey) {
	if rec := r.record(); len(rec.Users) == 0 || rec.leaving() {
		r.changedUsers = nil
	} else if s.began.Sub(r.usersComparedAt) >= retryInterval {
		changed, err := r.findChangedUsers(rec.Users)
		if err != nil {
			changed = map[string]any{"accounts": wording.Textf("cannot be compared with the source's: %v", err)}
		}
		r.changedUsers, r.usersComparedAt = changed, s.began
	}
}

func (r *runner) findChangedUsers(known map[string]bool) (map[string]any, error) {
	var users []insight.User
	if err := r.src.askOptional(r.ctx, codec.ReqAuthListUser, nil, &users); err != nil {
		return nil, err
	}
	users = slices.DeleteFunc(users, func(u insight.User) bool { shared, ok := known[u.Username]; return ok && !shared })
	differences, err := collect(r.ctx, users, func(u insight.User) (string, error) { return r.compareUser(&u) })
	if err != nil {
		return nil, err
	}
	changed, added := map[string]any{}, map[string]bool{}
	for _, own := range r.svc.o.Access.Users(nil, "") {
		if known[own.Username] {
			changed[own.Username] = "is deleted at the source, but not here" // unless it is listed
		}
	}
	for i, u := range users {
		if changed[u.Username] = differences[i]; differences[i] == "" && !known[u.Username] {
			added[u.Username] = true
		}
	}
	maps.DeleteFunc(changed, func(_ string, difference any) bool { return difference == "" })
	return changed, r.svc.noteUsers(r.name, added)
}

// compareUser returns "" if a user of the source is the same here.
func (r *runner) compareUser(u *insight.User) (difference string, _ error) {
	policy, err := r.src.readUser(r.ctx, u)
	own, bad := r.svc.o.Access.User(nil, u.Username)
	switch {
	case err != nil, bad != nil:
		return "", cmp.Or(err, bad)
	case own == nil:
		return "exists only at the source; repeat mirror create with --copy-users", nil
	case own.Password != u.Password && !hidesPassword(u):
		return "has another password at the source", nil
	case !strings.EqualFold(own.UserType, cmp.Or(u.UserType, "Normal")),
		!strings.EqualFold(own.UserStatus, cmp.Or(u.UserStatus, "enable")), !maps.Equal(own.Attributes, u.Attributes):
		return "has another type, status or limit at the source", nil
	}
	ownPolicy, err := r.svc.o.Access.ACL(policy.Subject)
	if r.src.traits.authorizes && !slices.Equal(rulesOf(&policy), rulesOf(cmp.Or(ownPolicy, &body.ACLInfo{}))) {
		return "has other policies at the source", err
	}
	return "", err
}

// rulesOf lists policies in a form that depends on neither order nor spelling.
func rulesOf(info *body.ACLInfo) (rules []string) {
	policies, err := acl.Merge(nil, info.Policies)
	if err != nil {
		return []string{err.Error()}
	}
	for _, p := range policies {
		for _, e := range p.Entries {
			rules = append(rules, fmt.Sprintln(p.PolicyType, e.Resource, e.Decision, slices.Sorted(slices.Values(e.Actions)),
				slices.Sorted(slices.Values(e.SourceIPs))))
		}
	}
	slices.Sort(rules)
	return rules
}

// askOptional leaves into as it is for a response without a body.
func (s *source) askOptional(ctx context.Context, code int, header, into any) error {
	data, err := s.do(ctx, code, header)
	if err == nil && len(data) > 0 && body.Decode(data, into) != nil { // the error could quote a password
		return wording.Errorf("the response to %s is malformed", codec.RequestCodeName(code))
	}
	return err
}
