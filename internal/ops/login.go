package ops

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"strings"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/shared/insight"
)

// Protection says how many of the answering brokers refuse anonymous requests.
type Protection int

// None, some and all.
const (
	Open Protection = iota
	PartlyProtected
	Protected
)

// Protection probes the brokers. It fails if none answers.
func (s *Session) Protection(ctx context.Context) (Protection, error) {
	verdicts, err := s.tryUser(ctx, s.Brokers, client.Credentials{})
	switch {
	case !slices.ContainsFunc(verdicts, func(r Answer[verdict]) bool { return r.Value == refused }):
		return Open, err
	case slices.ContainsFunc(verdicts, func(r Answer[verdict]) bool { return r.Value != refused }):
		return PartlyProtected, nil
	}
	return Protected, nil
}

// ErrWrongPassword says that the brokers do not vouch for a user.
var ErrWrongPassword = errors.New("the user name or the password is wrong")

// verdict is what a broker makes of credentials, whatever rights they have.
type verdict int

const (
	refused  verdict = iota
	admitted         // perhaps because it has no ACL, or trusts this host's address
	verified         // a Skylark broker has checked the signature
)

// Verify checks s.User. A broker that merely admits the user must also refuse a wrong password. Java can remember a
// verdict for each connection, so both clients must be new.
func (s *Session) Verify(ctx context.Context, second *client.Client) error {
	verdicts, err := s.tryUser(ctx, s.Brokers, s.User)
	control := NewSession(Target{Client: second})
	for _, r := range verdicts {
		switch r.Value {
		case verified:
			return nil
		case admitted:
			guess := client.Credentials{AccessKey: s.User.AccessKey, SecretKey: rand.Text()}
			if wrong, err := control.tryUser(ctx, Only(r.Broker), guess); err == nil && wrong[0].Value == refused {
				return nil
			}
		}
	}
	return cmp.Or(err, ErrWrongPassword)
}

// tryUser returns at least one verdict.
func (s *Session) tryUser(ctx context.Context, pick Selector, user client.Credentials) ([]Answer[verdict], error) {
	as, name := NewSession(Target{Client: s.Client, User: user}), user.AccessKey
	verdicts, err := Gather(ctx, s, pick, func(b Broker) (verdict, error) {
		switch resp, err := as.Call(ctx, b, Request(codec.ReqGetBrokerRuntimeInfo, nil)); {
		case err != nil && KindOf(err) != Denied:
			return refused, err
		case name != "" && resp.Get(insight.FieldVerifiedUser) == name:
			return verified, nil
		case err == nil, name != "" && strings.HasPrefix(resp.Remark, userPrefix+name+" has no permission to "):
			return admitted, nil
		}
		return refused, nil
	})
	if err == nil && len(verdicts) == 0 {
		err = errNoBroker
	}
	return verdicts, err
}
