//go:build interop && linux

package failover

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/admin"
	"skylark/client"
	"skylark/codec"
)

var (
	administrator = client.Credentials{AccessKey: "administrator", SecretKey: "administrator-secret"}
	// application is created on the first master only.
	application = client.Credentials{AccessKey: "application", SecretKey: "application-secret"}
)

// secure turns on TLS, mutual TLS and access control in the settings of s.
func (c *cluster) secure(s *server) {
	maps.Copy(s.props, c.authority.Settings(c.t, "tls.server"))
	maps.Copy(s.props, c.authority.Settings(c.t, "tls.cluster"))
	maps.Copy(s.props, map[string]string{"tls.server.mode": "enforcing", "tls.test.mode.enable": "false",
		"tls.cluster.mode": "require"})
	if s.role == "broker" || s.role == "proxy" {
		name, secret := administrator.AccessKey, administrator.SecretKey
		s.props["authenticationEnabled"], s.props["authorizationEnabled"] = "true", "true"
		if s.role == "broker" {
			s.props["initAuthenticationUser"] = fmt.Sprintf(`{"username":%q,"password":%q}`, name, secret)
		}
		s.props["innerClientAuthenticationCredentials"] = fmt.Sprintf(`{"accessKey":%q,"secretKey":%q}`, name, secret)
	}
}

// addApplication creates the user of the load on the master, and waits until the slaves know its rights.
func (c *cluster) addApplication() {
	name := application.AccessKey
	call := func(s *server, code int, body string) (*codec.Command, error) {
		req := codec.NewRequest(code)
		req.Set("username", name)
		req.Set("subject", "User:"+name)
		req.Body = []byte(body)
		return c.Client.Do(c.ctx, s.addr(), req)
	}
	_, err := call(c.master(), codec.ReqAuthCreateUser,
		fmt.Sprintf(`{"username":%q,"password":%q,"userType":"Normal"}`, name, application.SecretKey))
	require.NoError(c.t, err)
	_, err = call(c.master(), codec.ReqAuthCreateACL, `{"subject":"User:`+name+`","policies":[{"entries":[
		{"resource":"Topic:`+topic+`","actions":["Pub","Sub","Get"],"decision":"Allow"},
		{"resource":"Group:G-*","actions":["Sub"],"decision":"Allow"}]}]}`)
	require.NoError(c.t, err)
	for _, s := range c.slaves() {
		c.AwaitWithin(readyTimeout, fmt.Sprintf("%s has the policy", s), func() bool {
			answer, err := call(s, codec.ReqAuthGetACL, "")
			return err == nil && json.Valid(answer.Body)
		})
	}
}

// TestSecureFailover moves the role of master by failures and by a handover, with every protection on.
func TestSecureFailover(t *testing.T) {
	skipIfMissing(t)
	c := newCluster(t, ours, shape{controllers: 3, brokers: 2, secure: true})
	c.addApplication()
	s := startSession(t, c, rand.New(rand.NewPCG(*flagSeed, 0)))
	round := func(name string) {
		s.round(&faults[slices.IndexFunc(faults, func(f fault) bool { return f.name == name })])
	}
	round("kill master")
	require.NoError(t, admin.Run(c.ctx, &admin.Options{Broker: brokerName, Namesrv: []string{c.namesrv.addr()}, To: -1,
		Wait: 10 * time.Second, Client: c.Client, Say: t.Logf}))
	c.AwaitWithin(readyTimeout, "the group is whole", func() bool { return c.whole(len(c.brokers)) })
	round("kill master, controller")
	c.requireRefusal(c.master(), codec.ReqGetBrokerConfig)
}

// TestRollingMutualTLS turns mutual TLS on under load, one server at a time.
func TestRollingMutualTLS(t *testing.T) {
	skipIfMissing(t)
	c := newCluster(t, ours, shape{controllers: 3, brokers: 2})
	require.NoError(t, c.Client.Close())
	c.Client = client.New(client.Options{TLS: c.authority.Issue(t).Client()})
	c.ns = client.NewNameServers(c.Client, []string{c.namesrv.addr()})
	r, epoch := newRecord(), c.epoch()
	l := startLoad(c, r)
	t.Cleanup(l.stop)
	for _, s := range c.brokers { // each would otherwise wait half a minute for the clients
		s.props["stopDrainMillis"] = "0"
		_, err := c.ask(s.addr(), codec.ReqUpdateBrokerConfig, "stopDrainMillis=0")
		require.NoError(t, err)
	}
	for _, mode := range []string{"accept", "connect", "require"} {
		for _, s := range slices.Concat(c.controllers, c.brokers, []*server{c.namesrv}) {
			maps.Copy(s.props, c.authority.Settings(t, "tls.cluster"))
			s.props["tls.cluster.mode"] = mode
			r.fault()
			require.NoError(t, s.p.Stop())
			require.NoError(t, s.start())
			sent := len(r.since(ours, 0))
			c.AwaitWithin(healTimeout, fmt.Sprintf("the group works with %s in mode %s", s, mode), func() bool {
				return len(r.since(ours, sent)) > 100 && c.whole(len(c.brokers))
			})
		}
	}
	l.pause()
	f, err := check(c, r, c.epoch()-epoch+1, goGroup)
	require.NoError(t, err)
	require.Empty(t, f.wrong)
	t.Logf("acknowledged %d, lost %d", f.acked, f.lost)
	c.requireRefusal(c.namesrv, codec.ReqRegisterBroker)
	c.requireRefusal(c.controllers[0], codec.ReqControllerElectMaster)
}

// requireRefusal sends a request with neither a certificate nor credentials.
func (c *cluster) requireRefusal(s *server, code int) {
	anonymous := client.New(client.Options{TLS: &tls.Config{InsecureSkipVerify: true}})
	defer anonymous.Close()
	_, err := anonymous.Do(c.ctx, s.addr(), codec.NewRequest(code))
	require.True(c.t, client.IsResponse(err, codec.RespNoPermission), "%s: %v", s, err)
}
