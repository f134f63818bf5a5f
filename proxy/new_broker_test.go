package proxy_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/ops"
	"skylark/internal/testkit/grpcclient"
	"skylark/proxy"
)

// In these tests the brokers 0 and 1 are new, and sort before a.

var (
	bob   = client.Credentials{AccessKey: "bob-key", SecretKey: "bob-secret"}
	setup = client.Credentials{AccessKey: "setup", SecretKey: "setup-secret"}
)

const withSetup = enforcing + ` initAuthenticationUser={"username":"setup","password":"setup-secret"}`

func (s *system) listed(name string) *body.BrokerData {
	var info body.ClusterInfo
	resp, err := s.admin.ask(codec.ReqGetBrokerClusterInfo, struct{}{}, nil)
	require.NoError(s, err)
	require.NoError(s, body.Decode(resp.Body, &info))
	return info.BrokerAddrTable[name]
}

func (s *system) addEmptyBroker(name, settings string) {
	s.brokers[name] = s.startBroker(name, settings)
	s.eventually(func() bool { return s.listed(name) != nil })
}

func (s *system) editUser(broker string, code int, user client.Credentials) {
	_, err := s.direct(broker).ask(code, &codec.UserRequestHeader{Username: user.AccessKey},
		&body.UserInfo{Password: user.SecretKey})
	require.NoError(s, err)
}

// route is checked by the proxy alone.
func (s *system) route(p *proxy.Proxy, user client.Credentials) error {
	_, err := s.grpcClient(p, grpcclient.Options{Topic: "T", Credentials: user}).Route(s.Context())
	return err
}

func (s *system) planJoin(name string) *ops.Plan {
	c := ops.NewClient(client.NewDialer(waitLimit), waitLimit)
	s.Cleanup(func() { _ = c.Close() })
	plan, err := ops.NewSession(ops.Target{Client: c, NameServers: []string{s.namesrv}, User: root}).JoinBroker(s.Context(),
		&ops.JoinArgs{BrokerArgs: ops.BrokerArgs{Name: name}, Grace: "0s"})
	require.NoError(s, err)
	return plan
}

func TestEditsAtANewBrokerHideNoOtherUser(t *testing.T) {
	t.Parallel()
	s := newSystem(t, enforcing)
	s.addAlice()
	s.addEmptyBroker("0", enforcing)
	p := s.addProxy(enforcing)
	s.editUser("0", codec.ReqAuthCreateUser, bob)
	assert.NoError(t, s.route(p, alice), "another user is created")
	s.editUser("0", codec.ReqAuthDeleteUser, bob)
	assert.NoError(t, s.route(p, alice), "another user is deleted")
	s.editUser("0", codec.ReqAuthCreateUser, alice)
	assert.NoError(t, s.route(p, alice), "join has not copied the policies yet")
	require.NoError(t, s.planJoin("0").Run(t.Context(), nil))
	assert.NoError(t, s.route(p, alice))
}

func TestConfiguredUserOfANewBrokerUndoesNoChange(t *testing.T) {
	t.Parallel()
	s := newSystem(t, enforcing)
	s.addAlice()
	s.addEmptyBroker("0", withSetup)
	p := s.addProxy(enforcing)
	assert.ErrorContains(t, s.route(p, setup), "UNAUTHORIZED", "the cluster has no such user")

	s = newSystem(t, withSetup)
	s.addEmptyBroker("1", enforcing)
	assert.NoError(t, s.route(s.addProxy(enforcing), setup), "no broker's users are edited")
	changed := client.Credentials{AccessKey: setup.AccessKey, SecretKey: "changed"}
	s.editUser("a", codec.ReqAuthUpdateUser, changed)
	s.addEmptyBroker("0", withSetup)
	s.editUser("0", codec.ReqAuthCreateUser, bob)
	p = s.addProxy(enforcing)
	assert.NoError(t, s.route(p, changed))
	assert.ErrorContains(t, s.route(p, setup), "UNAUTHORIZED", "the password is changed")
	s.editUser("a", codec.ReqAuthDeleteUser, setup)
	assert.ErrorContains(t, s.route(p, setup), "UNAUTHORIZED", "the user is deleted")
}

// The broker b misses a change. Neither the restart of a nor the arrival of 0 may undo it.
func TestWhatOneBrokerStillGrantsStaysRevoked(t *testing.T) {
	t.Parallel()
	deleteAlice := func(s *system) { s.editUser("a", codec.ReqAuthDeleteUser, alice) }
	for name, revoke := range map[string]func(*system){
		"user": deleteAlice,
		"policies": func(s *system) {
			_, err := s.direct("a").ask(codec.ReqAuthDeleteACL, &codec.ACLRequestHeader{Subject: "User:" + alice.AccessKey}, nil)
			require.NoError(s, err)
		},
		"more users than a remembers": func(s *system) {
			deleteAlice(s)
			for i := range 300 {
				s.editUser("a", codec.ReqAuthDeleteUser, client.Credentials{AccessKey: fmt.Sprint("user-", i)})
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			settings := enforcing + " storePathRootDir=" + t.TempDir()
			s := newSystem(t, settings)
			s.addAlice()
			s.addEmptyBroker("b", enforcing)
			require.NoError(t, s.planJoin("b").Run(t.Context(), nil))
			revoke(s)
			s.stopBroker("a")
			s.addEmptyBroker("a", settings)
			s.addEmptyBroker("0", enforcing)
			assert.Regexp(t, "UNAUTHORIZED|no permission", s.route(s.addProxy(enforcing), alice))
			require.NoError(t, s.planJoin("0").Run(t.Context(), nil))
			assert.Regexp(t, "UNAUTHORIZED|no permission", s.route(s.addProxy(enforcing), alice), "after the join")
		})
	}
}

func (s *system) stopBroker(name string) {
	require.NoError(s, s.brokers[name].Close(s.Context()))
	s.eventually(func() bool { return s.listed(name) == nil })
}

func TestNewBrokerDoesNotStandInForOneThatIsDown(t *testing.T) {
	t.Parallel()
	s := newSystem(t, enforcing)
	s.addAlice()
	s.addEmptyBroker("0", enforcing)
	s.addTopic("0", "T", "MIXED")
	p := s.addProxy(enforcing)
	require.NoError(t, s.route(p, alice))
	s.stopBroker("a")
	s.editUser("0", codec.ReqAuthCreateUser, alice)
	assert.NoError(t, s.route(p, alice), "the proxy keeps its copy")
	assert.NoError(t, s.route(p, root))
	assert.ErrorContains(t, s.route(p, bob), "cannot read users", "a may have this user")
}

func TestHungBrokerDelaysNoUser(t *testing.T) {
	t.Parallel()
	s := newSystem(t, enforcing)
	arrived, p := s.addHungBroker("b"), s.addProxy(enforcing)
	s.eventually(func() bool { return p.Cluster().Silent("b") })
	require.NoError(t, s.route(p, root))
	for len(arrived) > 0 {
		require.NotEqual(t, codec.ReqAuthGetUser, (<-arrived).Code)
	}
}

func TestJoinCopiesNoDefaultsFromAnotherNewBroker(t *testing.T) {
	t.Parallel()
	s := newSystem(t, enforcing)
	s.addAlice()
	g := body.NewSubscriptionGroupConfig("G")
	g.ConsumeMessageOrderly, g.Attributes = true, map[string]string{"+order.scope": "key", "+max.receive.rate": "5"}
	require.NoError(t, s.admin.CreateGroup(t.Context(), s.addr("a"), g))
	s.addEmptyBroker("0", enforcing)
	s.addEmptyBroker("1", enforcing)
	s.editUser("1", codec.ReqAuthCreateUser, alice)
	want, err := s.addProxy(enforcing).Cluster().Group(t.Context(), "G") // 0 and 1 make it up
	require.NoError(t, err)
	require.Equal(t, "key", want.Attributes["order.scope"])

	require.NoError(t, s.planJoin("0").Run(t.Context(), nil))
	got, err := s.admin.GroupConfig(t.Context(), s.addr("0"), "G")
	require.NoError(t, err)
	assert.Equal(t, want, got)
	_, err = s.dial(s.addr("0"), client.Options{Credentials: alice}).send("0", "T", "")
	assert.NoError(t, err)
}

func TestDefaultGroupServesOnlyUntilItsBrokerIsBack(t *testing.T) {
	t.Parallel()
	settings := "storePathRootDir=" + t.TempDir()
	s := newSystem(t, settings)
	g := body.NewSubscriptionGroupConfig("G")
	g.ConsumeMessageOrderly, g.RetryMaxTimes = true, 99
	require.NoError(t, s.admin.CreateGroup(t.Context(), s.addr("a"), g))
	s.stopBroker("a")
	s.addEmptyBroker("0", "")
	c := s.addProxy("").Cluster()
	_, err := c.Group(t.Context(), "G")
	require.NoError(t, err)
	s.addEmptyBroker("a", settings)
	_, err = c.Addr(t.Context(), "unknown") // has the proxy list the brokers again
	require.ErrorContains(t, err, "know no broker")
	g, err = c.Group(t.Context(), "G")
	require.NoError(t, err)
	require.EqualValues(t, 99, g.RetryMaxTimes)
}

// A send or mqadmin updateTopic creates the topic without attributes.
func TestPlainTopicOfANewBrokerHidesNoType(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "")
	s.setQueues(1, "a")
	s.addEmptyBroker("0", "")
	var plain body.TopicConfig
	plain.SetDefaults()
	plain.TopicName, plain.ReadQueueNums, plain.WriteQueueNums = "F", 1, 1
	require.NoError(t, s.admin.CreateTopic(t.Context(), s.addr("0"), &plain))
	s.eventually(func() bool { return s.admin.writeQueues("F") == "0 a" })
	kind, err := s.addProxy("").Cluster().MessageType(t.Context(), "F")
	require.NoError(t, err)
	require.Equal(t, "FIFO", kind)
}

func TestNamespaceKeepsItsTopicWhileOneOfItsBrokersIsDown(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "")
	for _, name := range []string{"0", "b"} {
		s.addEmptyBroker(name, "")
		s.addTopic(name, "live%T", "MIXED")
	}
	c := s.addProxy("").Cluster()
	shadowed, err := c.Shadowed(t.Context(), "T", "live%T")
	require.True(t, shadowed, err)
	s.stopBroker("b")
	s.stopBroker("0")
	s.addEmptyBroker("0", "") // without its disk
	s.eventually(func() bool { addr, _ := c.Addr(t.Context(), "0"); return addr == s.addr("0") })
	c.ReloadTopic(t.Context(), "live%T")
	_, err = c.Shadowed(t.Context(), "T", "live%T")
	require.ErrorContains(t, err, "no broker of topic live%T is available")
}

// Join creates a topic unreadable, and opens it after it has copied the request modes.
func TestBrokerThatIsNotOpenYetAssignsNoQueues(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "")
	_, err := s.direct("a").ask(codec.ReqSetMessageRequestMode, struct{}{},
		&body.SetMessageRequestModeRequestBody{ConsumerGroup: "G", Topic: "T", Mode: body.ModePop})
	require.NoError(t, err)
	s.addEmptyBroker("0", "")
	require.NoError(t, s.admin.CreateTopic(t.Context(), s.addr("0"),
		&body.TopicConfig{TopicName: "T", ReadQueueNums: 1, WriteQueueNums: 1, TopicFilterType: "SINGLE_TAG"}))
	p := s.addProxy("")
	s.eventually(func() bool {
		p.Cluster().ReloadTopic(t.Context(), "T")
		names, _ := p.Cluster().BrokersOf(t.Context(), "T")
		return len(names) == 2
	})
	c := s.dial(p.RemotingAddr(), client.Options{})
	require.NoError(t, c.join("c"))
	for range 50 { // the first answer counts
		resp, err := c.ask(codec.ReqQueryAssignment, struct{}{}, &body.QueryAssignmentRequestBody{ClientID: "c",
			ConsumerGroup: "G", Topic: "T", MessageModel: body.Clustering, StrategyName: body.StrategyAveragely})
		require.NoError(t, err)
		require.Contains(t, string(resp.Body), `"POP"`)
	}
}
