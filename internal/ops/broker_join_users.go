package ops

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/protocol"
	"skylark/internal/shared/insight"
)

// accounts are the users and policies of one broker, by user.
type accounts struct {
	from        Broker
	users       map[string]insight.User
	policies    map[string]body.ACLInfo // by subject
	keepsLimits bool
}

const keyAuthentication = "authenticationEnabled"

func (s *Session) accountsOf(ctx context.Context, b Broker) (*accounts, error) {
	resp, err := s.Call(ctx, b, Request(codec.ReqAuthListUser, nil))
	users, err := Decode[[]insight.User](resp, err)
	if err != nil {
		return nil, err
	}
	a := &accounts{b, map[string]insight.User{}, map[string]body.ACLInfo{}, resp.Get(insight.FieldUserAttributes) != ""}
	for _, u := range users {
		a.users[u.Username] = u
	}
	policies, err := Decode[[]body.ACLInfo](s.Call(ctx, b, Request(codec.ReqAuthListACL, nil)))
	for _, p := range policies {
		a.policies[p.Subject] = p
	}
	return a, err
}

func (run *joining) planAccounts(ctx context.Context) error {
	var all []*accounts
	for _, h := range run.others {
		for _, key := range []string{keyAuthentication, "authorizationEnabled", "aclEnable"} {
			if h.settings[key] == "true" && run.own.settings[key] != "true" {
				return Invalidf("%s has %s=true and %s does not, so the topics would be unprotected there", h.Name, key, run.Name)
			}
		}
		if h.settings["aclEnable"] == "true" {
			run.s.warnf("accounts of ACL 1.0 are not copied; give each replica of %s the cluster's plain_acl.yml", run.Name)
		}
		a, err := run.s.accountsOf(ctx, h.Broker)
		if h.settings[keyAuthentication] != "true" && lacksAccounts(err) {
			continue
		} else if err != nil {
			return err
		}
		all = append(all, a)
	}
	models, err := run.userModels(ctx, all)
	if len(models) == 0 {
		return err
	}
	holders, err := run.s.AccountHolders(ctx)
	for _, b := range slices.DeleteFunc(holders, func(b Broker) bool { return b.Name != run.Name }) {
		own, err := run.s.accountsOf(ctx, b)
		if err != nil {
			return err
		}
		for _, name := range sortedKeys(models) {
			if err := run.planUser(ctx, name, models[name], own); err != nil {
				return err
			}
		}
	}
	return err
}

// userModels returns the broker to copy each user from.
func (run *joining) userModels(ctx context.Context, all []*accounts) (map[string]*accounts, error) {
	users, models := map[string]insight.User{}, map[string]*accounts{}
	for _, a := range all {
		maps.Copy(users, a.users)
	}
	for _, name := range sortedKeys(users) {
		model, err := run.decides(ctx, name, all)
		if err != nil {
			return nil, err
		}
		used, exists := model.users[name]
		if !exists {
			run.s.warnf("user %s is left out: it may have been deleted, since %s lacks it", name, model.from.Name)
			continue
		}
		models[name] = model
		for _, a := range all {
			if u, ok := a.users[name]; ok && u.UserInfo != used.UserInfo {
				run.s.warnf("user %s is as on %s; on %s it differs", name, model.from.Name, a.from.Name)
			}
		}
	}
	return models, nil
}

// decides returns the broker that a proxy would take a user from, or believe that the user is deleted.
func (run *joining) decides(ctx context.Context, name string, all []*accounts) (first *accounts, _ error) {
	for _, a := range all {
		if len(all) == 1 || len(a.policies[userPrefix+name].Policies) > 0 {
			return a, nil
		}
		resp, err := run.s.Call(ctx, a.from, Request(codec.ReqAuthGetUser, &codec.UserRequestHeader{Username: name}))
		if err != nil || resp.Lookup(protocol.UneditedField) == nil {
			return cmp.Or(first, a), err
		}
		if _, ok := a.users[name]; ok && first == nil {
			first = a
		}
	}
	return first, nil
}

// planUser adds the policies in one request, so that nothing is allowed before its exceptions are known.
func (run *joining) planUser(ctx context.Context, name string, model, own *accounts) error {
	u, h := model.users[name], &codec.UserRequestHeader{Username: name}
	if old, exists := own.users[name]; !exists {
		if u.Password == "" {
			one, err := Decode[insight.User](run.s.Call(ctx, model.from, Request(codec.ReqAuthGetUser, h)))
			if u.Password = one.Password; err != nil {
				return err
			}
		}
		if u.Password == "" {
			return kindError{errorf("%v does not tell the password of %s; join as a super user, or create the user on %s",
				model.from, name, run.Name), Denied}
		}
		run.plan.addRequest(run.s, own.from, run.s.textf("create user %s", name),
			BodyRequest(codec.ReqAuthCreateUser, h, &u))
	} else if old.UserInfo != u.UserInfo {
		run.s.warnf("user %s stays as it is on %s; on %s it differs", name, run.Name, model.from.Name)
		if u.Password != "" && old.Password != u.Password { // it may be somebody else, who must not get the policies
			return nil
		}
	} else if len(old.Attributes) == 0 && len(u.Attributes) > 0 && own.keepsLimits {
		limits := UserSpec{UserArgs: UserArgs{name}, Attributes: u.Attributes}
		run.plan.addRequest(run.s, own.from, run.s.textf("set the limits of %s", name),
			limits.request(codec.ReqAuthUpdateUser))
	}
	if len(u.Attributes) > 0 && !own.keepsLimits {
		run.s.warnf("%s ignores the limits of users", run.Name)
	}
	if p := model.policies[userPrefix+name]; len(p.Policies) > 0 && len(own.policies[p.Subject].Policies) == 0 {
		run.plan.addRequest(run.s, own.from, run.s.textf("set the policies of %s", name),
			BodyRequest(codec.ReqAuthCreateACL, &codec.ACLRequestHeader{Subject: p.Subject}, &p))
	}
	return nil
}
