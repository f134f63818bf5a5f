package access

import (
	"cmp"
	"errors"
	"maps"
	"strings"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/acl"
	"skylark/internal/shared/insight"
	"skylark/internal/shared/resperr"
	"skylark/internal/signature"
	"skylark/internal/wording"
)

const subjectPrefix = "User:"

// maxTextBytes bounds a new name, password or resource. Longer ones in a stored table stay valid.
const maxTextBytes = 1024

func checkLength(what, text string) error {
	if len(text) > maxTextBytes {
		return wording.Errorf("the %s has %d bytes, at most %d", what, len(text), maxTextBytes)
	}
	return nil
}

// These have Java's texts, which scripts look for.
var (
	errBlankName  = resperr.New(codec.RespInvalidParameter, "The username is blank")
	errUserExists = resperr.New(codec.RespNoPermission, "The user is existed")
	errNoUser     = resperr.New(codec.RespNoPermission, "The user is not exist")
	errNoSubject  = resperr.New(codec.RespNoPermission, "The subject is not exist.")
	errNeedsSuper = resperr.New(codec.RespNoPermission, "The super user can only be update by super user")
)

// edit changes one user. change gets a zero user if there is none, and deletes the user by leaving a zero one.
func (s *Service) edit(c *Caller, name string, change func(u *user) error) error {
	if strings.TrimSpace(name) == "" {
		return errBlankName
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	next := *s.state.Load()
	var u user
	if a := next.accounts[name]; a != nil {
		u = a.user
	}
	if u.Super && !c.IsSuper() {
		return errNeedsSuper
	}
	if err := change(&u); err != nil {
		return resperr.Newf(codec.RespNoPermission, "%v", err) // Java's code for invalid users and policies
	}
	if u.Super && !c.IsSuper() {
		return errNeedsSuper
	}
	next.noteEdit(name, &u)
	next.accounts = maps.Clone(next.accounts)
	if u.Name == "" {
		delete(next.accounts, name)
	} else {
		next.accounts[name] = newAccount(u)
	}
	if !s.o.IsSlave() { // a slave keeps its own changes until the master's version changes
		next.version = max(next.version+1, s.o.Clock.Millis(), firstEditedVersion)
	} else if next.version < firstEditedVersion-1 { // after a promotion it must be ahead of new replicas
		next.version++
	}
	if err := s.prepareKey(&next); err != nil {
		return err
	}
	defer s.o.Changed()
	return s.commit(&next)
}

func (u *user) info() *body.UserInfo {
	info := &body.UserInfo{Username: u.Name, UserType: "Normal", UserStatus: "enable"}
	if u.Super {
		info.UserType = "Super"
	}
	if u.Disabled {
		info.UserStatus = "disable"
	}
	return info
}

// apply sets the fields that info has.
func (u *user) apply(info *insight.User) error {
	old := u.info()
	typ, errType := acl.OneOf("user type", cmp.Or(info.UserType, old.UserType), "Normal", "Super")
	status, errStatus := acl.OneOf("user status", cmp.Or(info.UserStatus, old.UserStatus), "enable", "disable")
	u.Super, u.Disabled = typ == "Super", status == "disable"
	if strings.TrimSpace(info.Password) != "" {
		u.Password = strings.Clone(info.Password)
	}
	if u.Password == "" {
		return errors.New("password can not be blank")
	}
	var errAttributes error
	u.Attributes, errAttributes = MergeAttributes(u.Attributes, info.Attributes)
	return errors.Join(errType, errStatus, errAttributes, checkLength("password", info.Password))
}

// CreateUser adds a user. A replica accepts a user that it already has in the same form, because mqadmin writes to each
// member of a group.
func (s *Service) CreateUser(c *Caller, info *insight.User) error {
	return s.edit(c, info.Username, func(u *user) error {
		created := user{Name: info.Username}
		switch err := errors.Join(checkLength("username", info.Username), created.apply(info)); {
		case err != nil:
			return err
		case u.Name == "":
			*u = created
		case !s.o.IsSlave() && (s.o.Replicated == nil || !s.o.Replicated()), *u.info() != *created.info(),
			created.Attributes != nil && !maps.Equal(u.Attributes, created.Attributes),
			!signature.NewKey(u.Password).Equal(signature.NewKey(created.Password)):
			return errUserExists
		}
		return nil
	})
}

// UpdateUser changes the password, type, status or limits of a user.
func (s *Service) UpdateUser(c *Caller, info *insight.User) error {
	return s.edit(c, info.Username, func(u *user) error {
		if u.Name == "" {
			return errNoUser
		}
		if u.Name == s.inner.AccessKey && len(info.Attributes) > 0 {
			return errors.New("the brokers replicate with this account, so it cannot have limits")
		}
		return u.apply(info)
	})
}

// DeleteUser removes a user, who need not exist, with all policies.
func (s *Service) DeleteUser(c *Caller, name string) error {
	return s.edit(c, name, func(u *user) error {
		*u = user{}
		return nil
	})
}

// infoFor includes the password only for super users, who need it for mqadmin copyUser and for Java's proxy.
func (u *user) infoFor(c *Caller) *insight.User {
	info := &insight.User{UserInfo: *u.info(), Attributes: u.Attributes}
	if c.IsSuper() {
		info.Password = u.Password
	}
	return info
}

// User returns a user, or nil if there is none.
func (s *Service) User(c *Caller, name string) (*insight.User, error) {
	if strings.TrimSpace(name) == "" {
		return nil, errBlankName
	}
	if a := s.state.Load().accounts[name]; a != nil {
		info := a.infoFor(c)
		if n := s.limitsOf(a).Connections; n > 0 {
			info.ConnectionLimit = &n
		}
		return info, nil
	}
	return nil, nil
}

// Users returns the users whose names contain filter.
func (s *Service) Users(c *Caller, filter string) (list []*insight.User) {
	for _, u := range s.state.Load().sorted() {
		if strings.Contains(u.Name, filter) {
			list = append(list, u.infoFor(c))
		}
	}
	return list
}

func parseSubject(subject string) (name string, err error) {
	kind, name, _ := strings.Cut(subject, ":")
	if !strings.EqualFold(kind, "User") || name == "" {
		return "", resperr.Newf(codec.RespNoPermission, "the subject %q is not of the form User:name", subject)
	}
	return name, nil
}

func (s *Service) editPolicies(c *Caller, subject string, change func([]*body.ACLPolicy) ([]*body.ACLPolicy, error)) error {
	name, err := parseSubject(subject)
	if err != nil {
		return err
	}
	return s.edit(c, name, func(u *user) (err error) {
		if u.Name == "" {
			return errNoSubject
		}
		u.Policies, err = change(u.Policies)
		return err
	})
}

// MergeACL adds entries to the policies of a user.
func (s *Service) MergeACL(c *Caller, info *body.ACLInfo) error {
	return s.editPolicies(c, info.Subject, func(old []*body.ACLPolicy) ([]*body.ACLPolicy, error) {
		if len(info.Policies) == 0 {
			return nil, errors.New("the request has no policies")
		}
		added, err := acl.Merge(nil, info.Policies)
		for _, p := range added {
			for _, e := range p.Entries {
				err = cmp.Or(err, checkLength("resource", e.Resource))
			}
		}
		if err != nil {
			return nil, err
		}
		return acl.Merge(old, info.Policies)
	})
}

// DeleteACL removes one entry of a user, or all if no resource is named.
func (s *Service) DeleteACL(c *Caller, h *codec.ACLRequestHeader) error {
	return s.editPolicies(c, h.Subject, func(old []*body.ACLPolicy) ([]*body.ACLPolicy, error) {
		return acl.Remove(old, h.PolicyType, h.Resource)
	})
}

// ACL returns the policies of a user, or nil if the user has none.
func (s *Service) ACL(subject string) (*body.ACLInfo, error) {
	name, err := parseSubject(subject)
	switch a := s.state.Load().accounts[name]; {
	case a == nil:
		return nil, cmp.Or(err, errNoSubject)
	case len(a.Policies) == 0:
		return nil, nil
	default:
		return &body.ACLInfo{Subject: subjectPrefix + name, Policies: a.Policies}, nil
	}
}

// ACLs returns the entries whose subjects and resources contain the filters.
func (s *Service) ACLs(subjectFilter, resourceFilter string) (list []*body.ACLInfo) {
	for _, u := range s.state.Load().sorted() {
		policies := acl.Filter(u.Policies, func(_, resource string) bool { return strings.Contains(resource, resourceFilter) })
		if len(policies) > 0 && strings.Contains(subjectPrefix+u.Name, subjectFilter) {
			list = append(list, &body.ACLInfo{Subject: subjectPrefix + u.Name, Policies: policies})
		}
	}
	return list
}
