package proxy_test

import (
	"cmp"
	"fmt"
	"strings"
	"sync/atomic"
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

func TestFirstBrokerThatHasASuperUserDecides(t *testing.T) {
	t.Parallel()
	s := newSystem(t, enforcing)
	s.addAlice()
	s.addEmptyBroker("0", withSetup)
	assert.NoError(t, s.route(s.addProxy(enforcing), setup), "the user is only in a configuration file")

	s = newSystem(t, withSetup)
	s.addEmptyBroker("1", enforcing)
	assert.NoError(t, s.route(s.addProxy(enforcing), setup), "no broker's users are edited")
	s.editUser("1", codec.ReqAuthCreateUser, bob)
	assert.NoError(t, s.route(s.addProxy(enforcing), setup), "another broker's users are edited")
	changed := client.Credentials{AccessKey: setup.AccessKey, SecretKey: "changed"}
	s.editUser("a", codec.ReqAuthUpdateUser, changed)
	s.addEmptyBroker("b", withSetup)
	p := s.addProxy(enforcing)
	assert.NoError(t, s.route(p, changed))
	assert.ErrorContains(t, s.route(p, setup), "UNAUTHORIZED", "the password is changed")
	s.editUser("a", codec.ReqAuthDeleteUser, setup)
	assert.ErrorContains(t, s.route(p, setup), "UNAUTHORIZED", "the user is deleted")
}

func (s *system) createUser(broker string, user client.Credentials, info body.UserInfo) {
	info.Password = user.SecretKey
	_, err := s.direct(broker).ask(codec.ReqAuthCreateUser, &codec.UserRequestHeader{Username: user.AccessKey}, &info)
	require.NoError(s, err)
}

func TestOnlyPoliciesOutweighAnEarlierCopyOfAnEnabledUser(t *testing.T) {
	t.Parallel()
	s := newSystem(t, enforcing)
	s.addAlice()
	s.createUser("a", bob, body.UserInfo{UserType: "Super"})
	s.addEmptyBroker("0", enforcing)
	s.createUser("0", alice, body.UserInfo{UserStatus: "disable"})
	s.createUser("0", bob, body.UserInfo{})
	check := func(when string) {
		p := s.addProxy(enforcing)
		assert.ErrorContains(t, s.route(p, alice), "UNAUTHORIZED", when)
		assert.ErrorContains(t, s.route(p, bob), "no permission", when)
	}
	check("at the proxy")

	s.addEmptyBroker("-", enforcing) // it sorts before 0
	require.NoError(t, s.planJoin("-").Run(t.Context(), nil))
	check("after a join")
}

func TestUserThatNeedsNoPoliciesWaitsForNoLaterBroker(t *testing.T) {
	t.Parallel()
	s := newSystem(t, enforcing)
	s.editUser("a", codec.ReqAuthCreateUser, bob)
	var lookups atomic.Int32
	s.addMaster("b", func(_ *client.Conn, req *codec.Command) *codec.Command {
		if req.Code == codec.ReqAuthGetUser {
			lookups.Add(1)
		}
		return codec.NewResponse(req, codec.RespServiceNotAvailable, "")
	})
	assert.NoError(t, s.route(s.addProxy(enforcing), root))
	assert.Zero(t, lookups.Swap(0), "a super user")
	assert.NoError(t, s.route(s.addProxy(enforcing+" authorizationEnabled=false"), bob))
	assert.Zero(t, lookups.Load(), "the proxy checks no policies")
}

func TestSuperUsersNewPasswordCountsWhileALaterBrokerIsDown(t *testing.T) {
	t.Parallel()
	s := newSystem(t, enforcing)
	s.addEmptyBroker("b", enforcing)
	s.createUser("b", bob, body.UserInfo{UserType: "Super"})
	s.editUser("b", codec.ReqAuthUpdateUser, bob)
	p := s.addProxy(enforcing)
	require.NoError(t, s.route(p, bob))
	s.stopBroker("b")
	changed := client.Credentials{AccessKey: bob.AccessKey, SecretKey: "changed"}
	s.createUser("a", changed, body.UserInfo{UserType: "Super"})
	require.NoError(t, s.route(p, changed))
}

// refusals has the code that a broker refuses with, and counts the queries of topics that it has refused.
type refusals struct{ code, topics atomic.Int32 }

// addRefusingBroker registers a master that lets the broker a of another system serve, until it is given a code to
// refuse with.
func (s *system) addRefusingBroker(name, other string) *refusals {
	r, addr := new(refusals), s.addr(other)
	s.addMaster(name, func(_ *client.Conn, req *codec.Command) *codec.Command {
		resp, err := s.admin.For("a").Call(s.Context(), addr, req.Clone())
		if refusal := int(r.code.Load()); refusal != 0 || err != nil {
			if req.Code == codec.ReqGetTopicConfig {
				r.topics.Add(1)
			}
			return codec.NewResponse(req, cmp.Or(refusal, codec.RespServiceNotAvailable), "not now")
		}
		resp.Opaque = req.Opaque
		return resp
	})
	return r
}

func TestRefusalDropsNoCachedUser(t *testing.T) {
	t.Parallel()
	home := newSystem(t, enforcing)
	home.addAlice()
	for _, code := range []int32{codec.RespSystemBusy, codec.RespSystemError, codec.RespNoPermission} {
		s := newSystem(t, enforcing)
		s.brokers["home"] = home.brokers["a"]
		refusal, p := s.addRefusingBroker("b", "home"), s.addProxy(enforcing)
		require.NoError(t, s.route(p, alice))
		refusal.code.Store(code)
		assert.NoError(t, s.route(p, alice), code)
		assert.ErrorContains(t, s.route(p, bob), "UNAUTHORIZED", code)
	}
}

// addRefusingHolder is addRefusingBroker for the broker b with a FIFO topic, which a has without attributes.
func (s *system) addRefusingHolder(topic string) *refusals {
	home := newSystem(s.T, "")
	home.addTopic("a", topic, "FIFO")
	s.brokers["home"] = home.brokers["a"]
	r := s.addRefusingBroker("b", "home")
	config, addr := &body.TopicConfig{TopicName: topic, ReadQueueNums: 1, WriteQueueNums: 1, Perm: 6,
		TopicFilterType: "SINGLE_TAG"}, s.listed("b").MasterAddr()
	_, err := s.admin.ask(codec.ReqRegisterTopicInNamesrv, &codec.TopicRequestHeader{Topic: topic}, &body.TopicRouteData{
		QueueDatas:  []*body.QueueData{{BrokerName: "b", ReadQueueNums: 1, WriteQueueNums: 1, Perm: 6}},
		BrokerDatas: []*body.BrokerData{{BrokerName: "b", BrokerAddrs: map[int64]string{0: addr}}}})
	require.NoError(s, err)
	require.NoError(s, s.admin.CreateTopic(s.Context(), s.addr("a"), config))
	s.eventually(func() bool { return s.admin.writeQueues(topic) == "a b" })
	return r
}

func TestBusyBrokerKeepsItsTopicsType(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "")
	refusal, c := s.addRefusingHolder("F"), s.addProxy("").Cluster()
	kind, err := c.MessageType(t.Context(), "F")
	require.Equal(t, "FIFO", kind, err)
	refusal.code.Store(codec.RespSystemBusy)
	s.eventually(func() bool {
		reloaded := refusal.topics.Load() >= 2 // the first reload has ended
		c.RefreshTopic("F")
		kind, err = c.MessageType(t.Context(), "F")
		return reloaded || kind != "FIFO"
	})
	require.Equal(t, "FIFO", kind, err)
}

func TestBusyBrokerKeepsItsTopicInANamespace(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "")
	refusal, c := s.addRefusingHolder("live%T"), s.addProxy("").Cluster()
	shadowed, err := c.Shadowed(t.Context(), "T", "live%T")
	require.True(t, shadowed, err)
	refusal.code.Store(codec.RespSystemBusy)
	require.NoError(t, s.admin.DeleteTopic(t.Context(), s.addr("a"), "live%T"))
	s.eventually(func() bool {
		_, err := s.admin.ask(codec.ReqDeleteTopicInNamesrv, &codec.TopicRequestHeader{Topic: "live%T"}, nil)
		c.ReloadTopic(t.Context(), "live%T")
		names, _ := c.BrokersOf(t.Context(), "live%T")
		return err == nil && names == nil
	})
	_, err = c.Shadowed(t.Context(), "T", "live%T")
	require.ErrorContains(t, err, "no broker of topic live%T is available")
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
	wrong := s.route(p, client.Credentials{AccessKey: root.AccessKey, SecretKey: "wrong"})
	require.ErrorContains(t, wrong, "UNAUTHORIZED")
	assert.EqualError(t, s.route(p, bob), strings.ReplaceAll(wrong.Error(), root.AccessKey, bob.AccessKey),
		"nobody may learn which users exist")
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
