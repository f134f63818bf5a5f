package access

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"reflect"
	"slices"

	"go.yaml.in/yaml/v3"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/rate"
	"skylark/internal/shared/acl"
	"skylark/internal/shared/insight"
	"skylark/internal/signature"
	"skylark/internal/textenc"
	"skylark/internal/vfs"
)

// OpenForProxy returns the access control of a proxy in cluster mode. Of o's functions it uses only Denied.
// The accounts of ACL 1.0 come from the proxy's files, and those of ACL 2.0 from Mirror.
func OpenForProxy(o Options) (*Service, error) {
	o.Consumes, o.Changed = func(_, _ string) bool { return false }, func() {}
	s, p := newService(o), o.Config.Proxy()
	s.home = config.ProxyHome()
	s.setMode(p.EnableACL)
	err := s.parseSettings("Proxy")
	if err == nil && p.EnableAclRpcHookForClusterMode && s.inner.AccessKey == "" {
		err = s.readToolsAccount()
	}
	switch signs := s.inner.AccessKey != ""; {
	case err != nil:
		return nil, err
	case signs && !s.enforced:
		return nil, errors.New("every client would get the rights of the proxy's account: set authenticationEnabled and " +
			"authorizationEnabled, or remove innerClientAuthenticationCredentials and enableAclRpcHookForClusterMode")
	case signs && !s.authorizes && !o.Config.Given("authorizationEnabled"):
		return nil, errors.New("every user would get the rights of the proxy's account: set authorizationEnabled to true, " +
			"or to false if the brokers check no policies either")
	case s.plain:
		return s, s.Open()
	}
	return s, nil
}

// readToolsAccount takes the proxy's credentials from conf/tools.yml.
func (s *Service) readToolsAccount() error {
	name := path.Join(s.home, "conf", "tools.yml")
	data, err := vfs.ReadFile(s.o.FS, name)
	if err != nil {
		return fmt.Errorf("enableAclRpcHookForClusterMode: %w", err)
	}
	text, err := textenc.DecodeYAML(string(data))
	if err != nil {
		return fmt.Errorf("enableAclRpcHookForClusterMode: %s: %w", name, err)
	}
	var a acl.PlainAccount
	if yaml.Unmarshal([]byte(text), &a) != nil || a.AccessKey == "" || a.SecretKey == "" { // the error could quote the secret
		return fmt.Errorf("enableAclRpcHookForClusterMode: %s must be YAML with an accessKey and a secretKey", name)
	}
	s.inner, s.innerKey = client.Credentials{AccessKey: a.AccessKey, SecretKey: a.SecretKey}, signature.NewKey(a.SecretKey)
	return nil
}

// Authorizes reports whether policies apply.
func (s *Service) Authorizes() bool { return s.authorizes }

// Mirror replaces the copy of a broker's user. It removes the user if info is nil or if it returns an error.
func (s *Service) Mirror(name string, info *insight.User, policies []*body.ACLPolicy) (err error) {
	u := user{Name: name}
	if info != nil {
		policies = slices.DeleteFunc(policies, func(p *body.ACLPolicy) bool { return p == nil || len(p.Entries) == 0 })
		u.Policies, err = acl.Merge(nil, policies)
		err = errors.Join(err, u.apply(&insight.User{UserInfo: info.UserInfo}))
		if n := info.ConnectionLimit; n != nil { // the brokers apply the other limits
			u.Attributes = map[string]string{rate.Connections: fmt.Sprint(*n)}
		} else if info.Attributes[rate.Connections] == Unlimited {
			u.Attributes = map[string]string{rate.Connections: Unlimited}
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	accounts, valid := s.state.Load().accounts, info != nil && err == nil
	if old := accounts[name]; old == nil && !valid || old != nil && valid && reflect.DeepEqual(old.user, u) {
		return err
	}
	next := &snapshot{accounts: make(map[string]*account, len(accounts)+1)}
	maps.Copy(next.accounts, accounts)
	delete(next.accounts, name)
	if valid {
		next.accounts[name] = newAccount(u)
	}
	s.state.Store(next)
	return err
}

// SignFor returns a request that a proxy has authorized for c, signed by the proxy. With ACL 2.0 it names c, so that a
// Skylark broker checks it again against the current policies. Without credentials it returns cmd.
//
// tokens is as for NewSigner.
func (s *Service) SignFor(c *Caller, cmd *codec.Command, tokens bool) *codec.Command {
	if s.inner.AccessKey == "" {
		return cmd
	}
	if s.plain || c.Name() == "" { // the brokers need not know such a caller
		c = nil
	}
	if tokens {
		cmd = onBehalfOf(c, cmd)
		cmd.Set(signature.FieldAccessKey, s.inner.AccessKey)
		cmd.Set(signature.FieldSignature, s.innerKey.Token())
		return cmd
	}
	return s.sign(cmd, c)
}
