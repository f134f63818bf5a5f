package ops

import (
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"strings"

	"skylark/client"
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
	case !slices.ContainsFunc(verdicts, func(r Answer[bool]) bool { return !r.Value }):
		return Open, err
	case slices.ContainsFunc(verdicts, func(r Answer[bool]) bool { return r.Value }):
		return PartlyProtected, nil
	}
	return Protected, nil
}

// ErrWrongPassword says that the brokers do not vouch for a user.
var ErrWrongPassword = errors.New("the user name or the password is wrong")

// Verify checks s.User. A broker vouches for the user only if it also refuses a wrong password: it may have no ACL, or trust
// this host's address. Java can remember a verdict for each connection, so both clients must be new.
func (s *Session) Verify(ctx context.Context, second *client.Client) error {
	verdicts, err := s.tryUser(ctx, s.Brokers, s.User)
	if err != nil {
		return err
	}
	control := NewSession(Target{Client: second})
	for _, r := range verdicts {
		if !r.Value {
			continue
		}
		wrong, err := control.tryUser(ctx, Only(r.Broker), client.Credentials{AccessKey: s.User.AccessKey, SecretKey: rand.Text()})
		if err == nil && !wrong[0].Value {
			return nil
		}
	}
	return ErrWrongPassword
}

// tryUser asks which brokers authenticate a user, whatever its rights are. There is at least one answer.
func (s *Session) tryUser(ctx context.Context, pick Selector, user client.Credentials) ([]Answer[bool], error) {
	as := NewSession(Target{Client: s.Client, User: user})
	verdicts, err := Gather(ctx, s, pick, func(b Broker) (bool, error) {
		_, err := as.RuntimeInfo(ctx, b)
		resp, ok := errors.AsType[*client.ResponseError](err)
		if !ok || KindOf(err) != Denied {
			return err == nil, err
		}
		return user.AccessKey != "" && strings.HasPrefix(resp.Remark, userPrefix+user.AccessKey+" has no permission to "), nil
	})
	if err == nil && len(verdicts) == 0 {
		err = errNoBroker
	}
	return verdicts, err
}
