package proxy_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/ops"
	"skylark/internal/shared/insight"
	"skylark/internal/testkit/grpcclient"
)

// diagnose returns a line for each finding.
func (s *system) diagnose(user client.Credentials, group string) string {
	c := ops.NewClient(nil, waitLimit)
	defer func() { _ = c.Close() }()
	d, err := ops.NewSession(ops.Target{Client: c, NameServers: []string{s.namesrv}, User: user}).
		DiagnoseGroup(s.Context(), &ops.DiagnoseArgs{GroupArgs: ops.GroupArgs{Group: group}, Window: "1ms"})
	if err != nil {
		return err.Error()
	}
	var lines []string
	for _, f := range d.Findings {
		lines = append(lines, strings.TrimSpace(string(f.Cause)+" "+f.Detail))
	}
	return strings.Join(lines, "\n")
}

func subscriber(group string) *body.HeartbeatData {
	return &body.HeartbeatData{ClientID: "one", ProducerDataSet: []*body.ProducerData{{GroupName: codec.InnerProducerGroup}},
		ConsumerDataSet: []*body.ConsumerData{{GroupName: group, ConsumeType: body.ConsumePassively,
			MessageModel: body.Clustering, SubscriptionDataSet: []*body.SubscriptionData{{Topic: "T", SubString: "tag"}}}}}
}

// consumerOf reports the time of its start, or never answers if that is "".
func consumerOf(user client.Credentials, started string) client.Options {
	return client.Options{Credentials: user, Handler: func(_ *client.Conn, req *codec.Command) *codec.Command {
		if started == "" {
			return nil
		}
		resp := codec.NewResponse(req, codec.RespSuccess, "")
		resp.Body, _ = body.Encode(&body.ConsumerRunningInfo{
			Properties: map[string]string{body.RunningConsumerStartTimestamp: started},
			MQTable:    map[body.MessageQueue]*body.ProcessQueueInfo{{Topic: "T", BrokerName: "a"}: {}}})
		return resp
	}}
}

func TestDiagnosisTellsAClientThatMovesFromTwoWithOneID(t *testing.T) {
	t.Parallel()
	s := newSystem(t, enforcing)
	s.addAlice()
	first, second := s.addProxy(enforcing).RemotingAddr(), s.addProxy(enforcing).RemotingAddr()
	connect := func(addr, started string) {
		require.NoError(t, s.dial(addr, consumerOf(alice, started)).Heartbeat(t.Context(), addr, subscriber("G")))
	}
	connect(first, "1000")
	connect(second, "1000")
	require.Equal(t, "healthy", s.diagnose(root, "G"))
	connect(first, "") // its host is gone
	connect(second, "1000")
	require.Equal(t, "healthy", s.diagnose(root, "G"))
	connect(second, "2000")
	require.Regexp(t, `^shared-client-id one is connected from [\d.:]+, [\d.:]+$`, s.diagnose(root, "G"))
}

func (s *system) addUser(broker, name string, grants ...string) client.Credentials {
	_, err := s.direct(broker).ask(codec.ReqAuthCreateUser, &codec.UserRequestHeader{Username: name},
		&body.UserInfo{Password: name + "-secret"})
	require.NoError(s, err)
	for _, grant := range grants {
		s.setRight(broker, name, grant+" Allow")
	}
	return client.Credentials{AccessKey: name, SecretKey: name + "-secret"}
}

// setRight takes "resource action decision".
func (s *system) setRight(broker, user, entry string) {
	f := strings.Fields(entry)
	_, err := s.direct(broker).ask(codec.ReqAuthCreateACL, struct{}{}, &body.ACLInfo{Subject: "User:" + user,
		Policies: []*body.ACLPolicy{{Entries: []*body.ACLEntry{{Resource: f[0], Actions: f[1:2], Decision: f[2]}}}}})
	require.NoError(s, err)
}

func TestDiagnosisNamesARevokedRightAtOnce(t *testing.T) {
	t.Parallel()
	for _, via := range []string{"broker", "remoting", "gRPC"} {
		t.Run(via, func(t *testing.T) {
			t.Parallel()
			s := newSystem(t, enforcing)
			shop, addr := s.addUser("a", "shop", "Topic:T Sub", "Group:G Sub"), s.addr("a")
			if via == "remoting" {
				addr = s.addProxy(enforcing).RemotingAddr()
			}
			if via == "gRPC" {
				c := s.grpcClient(s.addProxy(enforcing), grpcclient.Options{Topic: "T", Group: "G", Credentials: shop})
				_, err := c.Announce(t.Context())
				require.NoError(t, err)
				require.NoError(t, c.Heartbeat(t.Context()))
			} else {
				require.NoError(t, s.dial(addr, consumerOf(shop, "1")).Heartbeat(t.Context(), addr, subscriber("G")))
			}
			for _, stranger := range []client.Credentials{{}, {AccessKey: "shop", SecretKey: "wrong"}, s.addUser("a", "other")} {
				c := s.dial(s.addr("a"), client.Options{Credentials: stranger})
				require.Error(t, c.Heartbeat(t.Context(), c.addr, subscriber("G")))
			}
			require.Equal(t, "healthy", s.diagnose(root, "G"))
			for _, resource := range []string{"Topic:T", "Group:G"} {
				s.setRight("a", "shop", resource+" Sub Deny")
				require.Equal(t, "access-denied user shop lacks the right Sub to "+resource+" on a", s.diagnose(root, "G"))
				s.setRight("a", "shop", resource+" Sub Allow")
				require.Equal(t, "healthy", s.diagnose(root, "G"))
			}
			_, err := s.direct("a").ask(codec.ReqAuthDeleteUser, &codec.UserRequestHeader{Username: "shop"}, nil)
			require.NoError(t, err)
			require.Equal(t, "access-denied user shop is not accepted on a", s.diagnose(root, "G"))
			viewer := s.addUser("a", "viewer", "Group:G Get", "Topic:T Get")
			require.Equal(t, "access-denied a consumer's user is not accepted on a", s.diagnose(viewer, "G"))
		})
	}
}

func TestDiagnosisNamesARightThatWasNeverGranted(t *testing.T) {
	t.Parallel()
	s := newSystem(t, enforcing)
	p, shop := s.addProxy(enforcing), s.addUser("a", "shop", "Topic:T Sub")
	viewer := s.addUser("a", "viewer", "Group:* Get")
	direct := s.dial(s.addr("a"), client.Options{Credentials: shop})
	proxied := s.dial(p.RemotingAddr(), client.Options{Credentials: shop})
	require.Error(t, direct.Heartbeat(t.Context(), direct.addr, subscriber("G")))
	require.Error(t, proxied.Heartbeat(t.Context(), proxied.addr, subscriber("heartbeat")))
	_, err := proxied.ask(codec.ReqGetRouteInfoByTopic, &codec.GetRouteInfoRequestHeader{Topic: "%RETRY%route"}, nil)
	require.Error(t, err)
	_, err = s.grpcClient(p, grpcclient.Options{Topic: "T", Group: "grpc", Credentials: shop}).Announce(t.Context())
	require.Error(t, err)
	for _, group := range []string{"G", "heartbeat", "route", "grpc"} { // only the first exists
		s.eventually(func() bool { return strings.HasPrefix(s.diagnose(root, group), "access-denied") })
		lack := " lacks the right Sub to Group:" + group + " on a\nno-consumer"
		require.Equal(t, "access-denied user shop"+lack, s.diagnose(root, group))
		require.Equal(t, "access-denied a consumer's user"+lack, s.diagnose(viewer, group))
	}
	s.setRight("a", "shop", "Group:* Sub Allow")
	require.Equal(t, "no-consumer", s.diagnose(root, "G"))
	require.Contains(t, s.diagnose(root, "route"), "does not exist")
}

// A new group's client gets no route at all without the right to its topic, and so never names both in one request.
func TestDiagnosisNamesTheTopicWhoseRouteANewGroupIsDenied(t *testing.T) {
	t.Parallel()
	s := newSystem(t, enforcing)
	c := s.dial(s.addProxy(enforcing).RemotingAddr(), client.Options{Credentials: s.addUser("a", "shop", "Group:G Sub")})
	for _, topic := range []string{"T", "%RETRY%other", "%RETRY%G"} {
		_, err := c.ask(codec.ReqGetRouteInfoByTopic, &codec.GetRouteInfoRequestHeader{Topic: topic}, nil)
		require.Error(t, err)
	}
	require.EventuallyWithT(t, func(t *assert.CollectT) {
		require.Equal(t, "access-denied user shop lacks the right Sub to Topic:T on a\nno-consumer", s.diagnose(root, "G"))
	}, waitLimit, tick)
}

func TestDiagnosisNamesTheBrokerThatDeniesAGroup(t *testing.T) {
	t.Parallel()
	s := newSystem(t, enforcing)
	s.brokers["b"] = s.startBroker("b", enforcing)
	s.addTopic("b", "Other", "MIXED")
	shop := s.addUser("a", "shop", "Topic:T Sub", "Group:G Sub")
	s.addUser("b", "shop", "Group:G Sub")
	c := s.dial(s.addr("a"), consumerOf(shop, "1"))
	require.NoError(t, c.Heartbeat(t.Context(), s.addr("a"), subscriber("G")))
	require.Error(t, c.Heartbeat(t.Context(), s.addr("b"), subscriber("G")))
	_, err := s.dial(s.addr("b"), client.Options{Credentials: s.addUser("b", "other")}).
		Pull(t.Context(), s.addr("b"), client.PullRequest{Group: "G", Topic: "Other"})
	require.Error(t, err)
	require.Equal(t, "healthy", s.diagnose(root, "G"), "b has nothing for the group")
	s.addTopic("b", "T", "MIXED")
	require.Equal(t, "access-denied user shop lacks the right Sub to Topic:T on b", s.diagnose(root, "G"))
}

// awaitDenial waits until the broker has heard that a group is kept from a topic.
func (s *system) awaitDenial(group, topic string) {
	s.eventually(func() bool {
		resp, err := s.direct("a").ask(codec.ReqInspectGroup, &insight.GroupHeader{Group: group, Members: new(true)}, nil)
		return err == nil && strings.Contains(string(resp.Body), `"topics":["`+topic+`"]`)
	})
}

func TestGroupThatAProxyDeniesAtItsStartMissesNothing(t *testing.T) {
	t.Parallel()
	s := newSystem(t, enforcing+" initPopOffsetByCheckMsgInMem=false")
	p, shop := s.addProxy(enforcing), s.addUser("a", "shop", "Group:route Sub")
	c := s.dial(p.RemotingAddr(), client.Options{Credentials: shop})
	send := func() {
		_, err := s.direct("a").send("a", "T", "")
		require.NoError(t, err)
	}
	send()
	for _, topic := range []string{"T", "%RETRY%route"} {
		_, err := c.ask(codec.ReqGetRouteInfoByTopic, &codec.GetRouteInfoRequestHeader{Topic: topic}, nil)
		require.Error(t, err)
	}
	_, err := s.grpcClient(p, grpcclient.Options{Topic: "T", Group: "grpc", Credentials: shop}).Announce(t.Context())
	require.Error(t, err)
	groups := []string{"h1", "h2", "h3", "h4"} // with the two above, more than a proxy relays at a time
	for _, group := range groups {
		require.Error(t, c.Heartbeat(t.Context(), c.addr, subscriber(group)))
	}
	broadcaster := subscriber("broadcasts")
	broadcaster.ConsumerDataSet[0].MessageModel = body.Broadcasting
	require.Error(t, c.Heartbeat(t.Context(), c.addr, broadcaster))
	stranger := s.dial(p.RemotingAddr(), client.Options{Credentials: s.addUser("a", "other")})
	require.Error(t, stranger.Heartbeat(t.Context(), c.addr, subscriber("stranger")))
	send() // before the broker hears of the denials
	send()
	groups = append(groups, "route", "grpc", "broadcasts", "stranger")
	for _, group := range groups {
		s.awaitDenial(group, "T")
	}
	s.setRight("a", "shop", "Group:* Sub Allow")
	s.setRight("a", "shop", "Topic:T Sub Allow")
	for _, group := range groups {
		resp, err := s.direct("a").ask(codec.ReqPopMessage, &codec.PopMessageRequestHeader{ConsumerGroup: group, Topic: "T",
			MaxMsgNums: 8, InvisibleTime: 60_000, InitMode: codec.ConsumeInitModeMax, BornTime: time.Now().UnixMilli()}, nil)
		require.NoError(t, err)
		if n := strings.Count(string(resp.Body), "hello"); group == "broadcasts" || group == "stranger" {
			assert.Equal(t, 1, n, "%s starts at the last message, as any new group does", group)
		} else {
			assert.GreaterOrEqual(t, n, 2, group)
		}
	}
}

// Java's client asks for each route in turn, and sends no heartbeat while it has none.
func TestGroupThatIsDeniedAllItsRoutesMissesNothing(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ grants, routes []string }{
		"without any right": {nil, []string{"T", "%RETRY%new"}},
		"with two topics":   {[]string{"Group:new Sub"}, []string{"T", "Other", "%RETRY%new"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSystem(t, enforcing+" initPopOffsetByCheckMsgInMem=false")
			shop := s.dial(s.addProxy(enforcing).RemotingAddr(), client.Options{Credentials: s.addUser("a", "shop", c.grants...)})
			for _, topic := range c.routes {
				_, err := shop.ask(codec.ReqGetRouteInfoByTopic, &codec.GetRouteInfoRequestHeader{Topic: topic}, nil)
				require.Error(t, err)
			}
			s.fill("a", 3)
			s.awaitDenial("new", "T")
			s.setRight("a", "shop", "Group:new Sub Allow")
			s.setRight("a", "shop", "Topic:T Sub Allow")
			resp, err := s.direct("a").ask(codec.ReqPopMessage, &codec.PopMessageRequestHeader{ConsumerGroup: "new", Topic: "T",
				MaxMsgNums: 8, InvisibleTime: 60_000, InitMode: codec.ConsumeInitModeMax, BornTime: time.Now().UnixMilli()}, nil)
			require.NoError(t, err)
			require.Equal(t, 3, strings.Count(string(resp.Body), "hello"))
		})
	}
}

func TestDenialAtAProxyIsNoDenialAtTheBroker(t *testing.T) {
	t.Parallel()
	s := newSystem(t, enforcing)
	c := s.dial(s.addProxy(enforcing).RemotingAddr(), client.Options{Credentials: s.addUser("a", "shop")})
	require.Error(t, c.Heartbeat(t.Context(), c.addr, subscriber("G")))
	s.awaitDenial("G", "T")
	resp, err := s.direct("a").ask(codec.ReqGetAuditLog, struct{}{}, nil)
	require.NoError(t, err)
	require.NotContains(t, string(resp.Body), "no permission")
}
