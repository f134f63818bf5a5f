package ops

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// User is an account of ACL 2.0, without its password.
type User struct {
	Name     string   `json:"name"`
	Super    bool     `json:"super"`
	Disabled bool     `json:"disabled"`
	Brokers  []string `json:"brokers"`

	Attributes map[string]string `json:"attributes,omitempty"`
}

func lacksAccounts(err error) bool {
	return insight.IsUnsupported(err) ||
		client.IsResponse(err, codec.RespSystemError) && KindOf(err) != Denied // Java's way to say so
}

// askAccounts lists users or policies. A broker without ACL 2.0 has none.
func askAccounts[T any](ctx context.Context, s *Session, code int) ([]Answer[[]T], error) {
	return Gather(ctx, s, s.Readers, func(b Broker) ([]T, error) {
		list, err := Decode[[]T](s.Call(ctx, b, Request(code, nil)))
		if lacksAccounts(err) {
			s.warnf("%v lists no accounts; it needs ACL 2.0, which `skylark secure init` sets up", b)
			return nil, nil
		}
		return list, err
	})
}

// ListUsers lists the users. One that differs between brokers has a row for each variant.
func (s *Session) ListUsers(ctx context.Context, a *ListArgs) (*Page[User], error) {
	answers, err := askAccounts[insight.User](ctx, s, codec.ReqAuthListUser)
	var rows variants[User]
	for _, r := range answers {
		for _, u := range r.Value {
			if a.matches(u.Username) {
				rows.add(r.Broker, User{Name: u.Username, Super: strings.EqualFold(u.UserType, "Super"),
					Disabled: strings.EqualFold(u.UserStatus, "disable"), Attributes: u.Attributes})
			}
		}
	}
	return pageOf(*a, rows.list(func(u *User, brokers []string) { u.Brokers = brokers })), err
}

// UserArgs name a user.
type UserArgs struct {
	User string `json:"user" arg:"USER"`
}

// UserSpec is the wanted state of a user.
type UserSpec struct {
	UserArgs
	Password string `json:"password" help:"the password; - reads it from standard input"`
	Super    *bool  `json:"super" help:"the user may do everything"`
	Disabled *bool  `json:"disabled" help:"the user may do nothing"`

	Attributes map[string]string `json:"attributes" help:"KEY=VALUE for max.send.rate, max.send.bytes or max.connections: a number, unlimited, or empty for the default"`
}

func (a *UserSpec) request(code int) *codec.Command {
	info := &insight.User{UserInfo: body.UserInfo{Username: a.User, Password: a.Password}, Attributes: a.Attributes}
	if a.Super != nil {
		info.UserType = map[bool]string{true: "Super", false: "Normal"}[*a.Super]
	}
	if a.Disabled != nil {
		info.UserStatus = map[bool]string{true: "disable", false: "enable"}[*a.Disabled]
	}
	return BodyRequest(code, &codec.UserRequestHeader{Username: a.User}, info)
}

// AccountHolders selects the brokers that must be told of a change of users or policies: the masters, and Java's
// slaves, which do not copy them.
func (s *Session) AccountHolders(ctx context.Context) ([]Broker, error) {
	if _, err := s.Masters(ctx); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(slices.Clone(s.brokers), func(b Broker) bool {
		if b.ID == codec.MasterID {
			return false
		}
		_, err := s.Call(ctx, b, Request(codec.ReqGetAuditLog, nil))
		return err == nil
	}), nil
}

func (s *Session) changeAccount(ctx context.Context, action string, req *codec.Command) (*Plan, error) {
	holders, err := s.AccountHolders(ctx)
	p := &Plan{}
	for _, b := range holders {
		step := p.addRequest(s, b, action, req)
		send := step.run
		step.run = func(ctx context.Context) (string, error) {
			note, err := send(ctx)
			if insight.IsUnsupported(err) {
				err = errorf("%s keeps no accounts; it needs ACL 2.0, which `skylark secure init` sets up", b.String())
			}
			return note, err
		}
	}
	return p, err
}

// checkUser gives the nearest match for an unknown name. If the users cannot be listed, it leaves the check to the brokers.
func (s *Session) checkUser(ctx context.Context, name string) error {
	page, err := s.ListUsers(ctx, &ListArgs{})
	var names []string
	for _, u := range page.Items {
		names = append(names, u.Name)
	}
	if err != nil || slices.Contains(names, name) {
		return nil
	}
	return unknownName("user", name, names)
}

// CreateUser adds a user.
func (s *Session) CreateUser(ctx context.Context, a *UserSpec) (*Plan, error) {
	if a.Password == "" {
		return nil, Invalidf("the password is missing")
	}
	if err := s.checkLimits(ctx, a); err != nil {
		return nil, err
	}
	return s.changeAccount(ctx, s.textf("create user %s", a.User), a.request(codec.ReqAuthCreateUser))
}

// UpdateUser changes a user's password, type, status or limits.
func (s *Session) UpdateUser(ctx context.Context, a *UserSpec) (*Plan, error) {
	if err := cmp.Or(s.checkUser(ctx, a.User), s.checkLimits(ctx, a)); err != nil {
		return nil, err
	}
	return s.changeAccount(ctx, s.textf("update user %s", a.User), a.request(codec.ReqAuthUpdateUser))
}

// DeleteUser deletes a user with its policies.
func (s *Session) DeleteUser(ctx context.Context, a *UserArgs) (*Plan, error) {
	if err := s.checkUser(ctx, a.User); err != nil {
		return nil, err
	}
	req := Request(codec.ReqAuthDeleteUser, &codec.UserRequestHeader{Username: a.User})
	return destructive(s.changeAccount(ctx, s.textf("delete user %s and its policies", a.User), req))
}
