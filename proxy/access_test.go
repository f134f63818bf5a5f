package proxy_test

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	pb "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/protocol"
	"skylark/internal/shared/insight"
	"skylark/internal/testkit/grpcclient"
	"skylark/proxy"
)

const (
	asRoot    = ` innerClientAuthenticationCredentials={"accessKey":"the-root","secretKey":"root-secret"} `
	enforcing = asRoot + "authenticationEnabled=true authorizationEnabled=true"
	// trusting brokers keep the users and check nothing, so that only the proxy's own checks count.
	trusting = asRoot +
		"authenticationMetadataProvider=org.apache.rocketmq.auth.authentication.provider.LocalAuthenticationMetadataProvider"
)

var alice = client.Credentials{AccessKey: "alice-key", SecretKey: "alice-secret"}

// addAlice adds a user who may use the topic T and the group G, but not the topic Secret.
func (s *system) addAlice() {
	s.addTopic("a", "Secret", "MIXED")
	_, err := s.direct("a").ask(codec.ReqAuthCreateUser, &codec.UserRequestHeader{Username: alice.AccessKey},
		&body.UserInfo{Password: alice.SecretKey})
	require.NoError(s, err)
	s.allow("Topic:T")
	s.allow("Group:G")
}

func (s *system) allow(resource string) {
	_, err := s.direct("a").ask(codec.ReqAuthCreateACL, struct{}{}, &body.ACLInfo{Subject: "User:" + alice.AccessKey,
		Policies: []*body.ACLPolicy{{Entries: []*body.ACLEntry{
			{Resource: resource, Actions: []string{"Pub", "Sub"}, Decision: "Allow"}}}}})
	require.NoError(s, err)
}

func (s *system) grpcSend(p *proxy.Proxy, user client.Credentials, topic string) error {
	c := s.grpcClient(p, grpcclient.Options{Topic: topic, Credentials: user})
	_, err := c.Send(s.Context(), c.NewMessage([]byte("x")))
	return err
}

func (s *system) checkAlicesRights(p *proxy.Proxy) {
	for _, user := range []client.Credentials{{}, {AccessKey: root.AccessKey, SecretKey: "wrong"}, {AccessKey: "nobody"}} {
		require.ErrorContains(s, s.grpcSend(p, user, "T"), "UNAUTHORIZED")
		_, err := s.dial(p.RemotingAddr(), client.Options{Credentials: user}).send("a", "T", "")
		require.Regexp(s, "check signature failed|username cannot be null|No accessKey", err)
	}
	require.NoError(s, s.grpcSend(p, alice, "T"))
	require.ErrorContains(s, s.grpcSend(p, alice, "Secret"), "no permission")
	consumer := s.grpcClient(p, grpcclient.Options{Topic: "T", Group: "G", Credentials: alice})
	_, err := consumer.Announce(s.Context())
	require.NoError(s, err)
	require.NoError(s, consumer.Ack(s.Context(), s.receiveOne(consumer)))

	c := s.dial(p.RemotingAddr(), client.Options{Credentials: alice})
	require.NoError(s, c.join("alice"))
	for _, topic := range []string{"T", "Secret"} {
		check := func(_ any, err error) {
			s.Helper()
			if topic == "T" {
				require.NoError(s, err)
			} else {
				require.ErrorContains(s, err, "no permission")
			}
		}
		store := func(properties string) (codec.PhyOffset, codec.QueueOffset) {
			sent, err := s.direct("a").send("a", topic, properties)
			require.NoError(s, err)
			_, at, err := codec.ParseOffsetMsgID(sent.MsgIDs[0])
			require.NoError(s, err)
			return at, sent.QueueOffset
		}
		check(c.send("a", topic, ""))
		check(c.ask(codec.ReqGetRouteInfoByTopic, &codec.GetRouteInfoRequestHeader{Topic: topic}, nil))
		check(c.Pull(s.Context(), c.addr, client.PullRequest{Group: "G", Topic: topic}))
		check(c.ask(codec.ReqLockBatchMQ, struct{}{}, &body.LockBatchRequestBody{ClientID: "alice", ConsumerGroup: "G",
			MQSet: []body.MessageQueue{{BrokerName: "a", Topic: topic}}}))
		at, _ := store("")
		check(c.ask(codec.ReqConsumerSendMsgBack, &codec.ConsumerSendMsgBackRequestHeader{Offset: at, Group: "G",
			OriginTopic: "T"}, nil))
		at, index := store(halfProperties)
		check(c.ask(codec.ReqEndTransaction, &codec.EndTransactionRequestHeader{Topic: "T", ProducerGroup: "P", MsgID: "ID",
			CommitLogOffset: at, TranStateTableOffset: index, CommitOrRollback: codec.SysFlagTransactionCommit}, nil))
	}
}

func TestClientsHaveOnlyTheirOwnRights(t *testing.T) {
	t.Parallel()
	for name, settings := range map[string]string{"enforcing": enforcing, "trusting": trusting} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSystem(t, settings)
			s.addAlice()
			p := s.addProxy(enforcing + " userCacheRefreshSeconds=1")
			s.checkAlicesRights(p)

			c := s.dial(p.RemotingAddr(), client.Options{Credentials: alice})
			s.allow("Topic:Secret")
			s.eventually(func() bool { _, err := c.send("a", "Secret", ""); return err == nil })
			_, err := s.direct("a").ask(codec.ReqAuthDeleteUser, &codec.UserRequestHeader{Username: alice.AccessKey}, nil)
			require.NoError(t, err)
			s.eventually(func() bool { _, err := c.send("a", "T", ""); return client.IsResponse(err, codec.RespNoPermission) })
		})
	}
}

func TestPlainACLAtTheProxy(t *testing.T) {
	home := t.TempDir()
	t.Setenv("RMQ_PROXY_HOME", home)
	require.NoError(t, os.Mkdir(filepath.Join(home, "conf"), 0o700))
	for name, text := range map[string]string{
		"tools.yml": "{accessKey: the-root, secretKey: root-secret}",
		"plain_acl.yml": "accounts: [{accessKey: alice-key, secretKey: alice-secret, " +
			"topicPerms: [T=PUB|SUB], groupPerms: [G=SUB]}]",
	} {
		require.NoError(t, os.WriteFile(filepath.Join(home, "conf", name), []byte(text), 0o600))
	}
	s := newSystem(t, enforcing)
	s.addTopic("a", "Secret", "MIXED")
	s.checkAlicesRights(s.addProxy("enableACL=true enableAclRpcHookForClusterMode=true"))
}

func TestProxyWithoutAnAccountPassesSignaturesOn(t *testing.T) {
	t.Parallel()
	s := newSystem(t, enforcing)
	s.addAlice()
	p := s.addProxy("")
	c := s.dial(p.RemotingAddr(), client.Options{Credentials: alice})
	_, err := c.send("a", "T", "KEYS\x01\"é\x02")
	require.NoError(t, err)
	_, err = c.send("a", "Secret", "")
	require.ErrorContains(t, err, "no permission")
	require.ErrorContains(t, s.grpcSend(p, alice, "T"), "username cannot be null")
}

func TestUnsafeSettingsAreRefused(t *testing.T) {
	s := newSystem(t, "")
	f := func(settings, want string) {
		_, err := proxy.Start(proxyOptions(t, "namesrvAddr="+s.namesrv+" "+settings))
		require.ErrorContains(t, err, want)
	}
	f("namesrvAddr=", "needs name servers")
	f(asRoot, "every client would get the rights")
	f(asRoot+"authenticationEnabled=true", "every user would get the rights")
	f(enforcing+" authorizationProvider=com.example.Custom", "Java classes cannot be loaded")
}

func TestChangedPasswordAppliesAtOnce(t *testing.T) {
	t.Parallel()
	s := newSystem(t, enforcing)
	s.addAlice()
	p, old := s.addProxy(enforcing), alice
	remotingClient := func(user client.Credentials) *peer {
		return s.dial(p.RemotingAddr(), client.Options{Credentials: user})
	}
	for i, use := range []func(client.Credentials) error{
		func(user client.Credentials) error { return s.grpcSend(p, user, "T") },
		func(user client.Credentials) error {
			_, err := s.grpcClient(p, grpcclient.Options{Topic: "T", Credentials: user}).Route(s.Context())
			return err
		},
		func(user client.Credentials) error { _, err := remotingClient(user).send("a", "T", ""); return err },
		func(user client.Credentials) error {
			_, err := remotingClient(user).ask(codec.ReqGetRouteInfoByTopic, &codec.GetRouteInfoRequestHeader{Topic: "T"}, nil)
			return err
		},
	} {
		for _, oldFirst := range []bool{true, false} {
			require.NoError(t, use(old))
			changed := client.Credentials{AccessKey: alice.AccessKey, SecretKey: fmt.Sprint("secret-", i, oldFirst)}
			_, err := s.direct("a").ask(codec.ReqAuthUpdateUser, &codec.UserRequestHeader{Username: alice.AccessKey},
				&body.UserInfo{Password: changed.SecretKey})
			require.NoError(t, err)
			if !oldFirst {
				require.NoError(t, use(changed))
			}
			require.Regexp(t, "check signature failed|credentials are missing or revoked", use(old))
			old = changed
		}
	}
}

func TestForbiddenTopicLeavesTheOthersRegistered(t *testing.T) {
	t.Parallel()
	s := newSystem(t, enforcing+" transactionTimeOut=100 transactionCheckInterval=100")
	s.addAlice()
	c := s.grpcClient(s.addProxy(enforcing), grpcclient.Options{Topic: "T", Credentials: alice})
	stream, err := c.Announce(s.Context())
	require.NoError(t, err)
	require.NoError(t, stream.Send(&pb.TelemetryCommand{Command: &pb.TelemetryCommand_Settings{Settings: &pb.Settings{
		ClientType: pb.ClientType_PRODUCER.Enum(), PubSub: &pb.Settings_Publishing{Publishing: &pb.Publishing{
			Topics: []*pb.Resource{{Name: "Secret"}, {Name: "T"}}}}}}}))
	require.NoError(t, grpcclient.Check(stream.Recv()))
	for group, registered := range map[string]bool{"T": true, "Secret": false} {
		_, err := s.direct("a").ask(codec.ReqGetProducerConnectionList, &struct {
			Group string `ext:"producerGroup"`
		}{group}, nil)
		require.Equal(t, registered, err == nil, "%s: %v", group, err)
	}
	half := c.NewMessage([]byte("half"))
	half.SystemProperties.MessageType = pb.MessageType_TRANSACTION
	_, err = c.Send(s.Context(), half)
	require.NoError(t, err)
	cmd, err := stream.Recv()
	require.NoError(t, err)
	require.Equal(t, half.Body, cmd.GetRecoverOrphanedTransactionCommand().GetMessage().GetBody())
}

func TestRightToALightQueueCoversItsSendBack(t *testing.T) {
	t.Parallel()
	s := newSystem(t, enforcing+" enableLmq=true enableMultiDispatch=true")
	s.addAlice()
	s.allow("Topic:%LMQ%own")
	for _, addr := range []string{s.addr("a"), s.addProxy(enforcing).RemotingAddr()} {
		for queue, permitted := range map[string]bool{"%LMQ%own": true, "%LMQ%other": false} {
			sent, err := s.direct("a").send("a", "Secret", codec.PropInnerMultiDispatch+"\x01"+queue+"\x02")
			require.NoError(t, err)
			_, at, err := codec.ParseOffsetMsgID(sent.MsgIDs[0])
			require.NoError(t, err)
			_, err = s.dial(addr, client.Options{Credentials: alice}).ask(codec.ReqConsumerSendMsgBack,
				&codec.ConsumerSendMsgBackRequestHeader{Offset: at, Group: "G", OriginTopic: "T"}, nil)
			require.Equal(t, permitted, err == nil, "%s: %v", queue, err)
		}
	}
}

// After a refusal, a Java consumer would send a copy of the removed message, and a Go consumer would hold on to it.
func TestSendBackOfARemovedMessageSucceeds(t *testing.T) {
	t.Parallel()
	s := newSystem(t, enforcing)
	s.addAlice()
	_, err := s.direct("a").ask(codec.ReqAuthUpdateACL, struct{}{}, &body.ACLInfo{Subject: "User:" + alice.AccessKey,
		Policies: []*body.ACLPolicy{{Entries: []*body.ACLEntry{
			{Resource: "Topic:T", Actions: []string{"Sub", "Get"}, Decision: "Allow"}}}}})
	require.NoError(t, err)
	addrs := map[string]string{"broker": s.addr("a"), "proxy": s.addProxy(enforcing).RemotingAddr()}
	for code, header := range map[int]any{
		codec.ReqPurgeTopic:          &insight.PurgeHeader{Topic: "T", Before: math.MaxInt64},
		codec.ReqDeleteTopicInBroker: &codec.TopicRequestHeader{Topic: "T"},
	} {
		sent, err := s.direct("a").send("a", "T", "")
		require.NoError(t, err)
		_, at, err := codec.ParseOffsetMsgID(sent.MsgIDs[0])
		require.NoError(t, err)
		_, err = s.direct("a").ask(code, header, nil)
		require.NoError(t, err)
		s.addTopic("a", "T", "MIXED")
		for via, addr := range addrs {
			_, err = s.dial(addr, client.Options{Credentials: alice}).ask(codec.ReqConsumerSendMsgBack,
				&codec.ConsumerSendMsgBackRequestHeader{Offset: at, Group: "G", DelayLevel: -1}, nil)
			require.NoError(t, err, "%s, at the %s", codec.RequestCodeName(code), via)
		}
		view := protocol.NewRequest(codec.ReqViewMessageByID, &codec.ViewMessageRequestHeader{Offset: at})
		view.SetBool(protocol.HiddenTooField, true)
		_, err = s.dial(s.addr("a"), client.Options{Credentials: alice}).Do(t.Context(), s.addr("a"), view)
		require.Error(t, err, "only super users see it")
	}
	end, err := s.direct("a").ask(codec.ReqGetMaxOffset, &codec.GetMaxOffsetRequestHeader{Topic: codec.DLQTopic("G")}, nil)
	require.NoError(t, err)
	require.Equal(t, "0", end.Get("offset"))
}

func TestSendBackOfAPopRetryNeedsTheRightToItsTopic(t *testing.T) {
	t.Parallel()
	s := newSystem(t, trusting)
	s.addAlice()
	s.allow("Group:G*")
	c := s.dial(s.addProxy(enforcing).RemotingAddr(), client.Options{Credentials: alice})
	for _, tc := range []struct {
		topic, group string
		permitted    bool
	}{
		{"%RETRY%G_T", "G", true}, {"%RETRY%G_Secret", "G", false}, {"%RETRY%G_Secret", "G2", false},
		{"%RETRY%G_2", "G_2", true},
	} {
		sent, err := s.direct("a").send("a", tc.topic, "")
		require.NoError(t, err)
		_, at, err := codec.ParseOffsetMsgID(sent.MsgIDs[0])
		require.NoError(t, err)
		_, err = c.ask(codec.ReqConsumerSendMsgBack,
			&codec.ConsumerSendMsgBackRequestHeader{Offset: at, Group: tc.group, OriginTopic: "T"}, nil)
		require.Equal(t, tc.permitted, err == nil, "%+v: %v", tc, err)
	}
}

func TestUserLimitsHoldThroughAProxy(t *testing.T) {
	t.Parallel()
	s := newSystem(t, enforcing+" userMaxConnections=2 userMaxSendBytes=1")
	s.addAlice()
	p := s.addProxy(enforcing)
	c := s.dial(p.RemotingAddr(), client.Options{Credentials: alice})
	_, err := c.send("a", "T", "padding\x01"+strings.Repeat("x", 3600))
	require.NoError(t, err)
	_, err = c.send("a", "T", "")
	require.ErrorContains(t, err, "max.send.bytes")
	require.Regexp(t, "TOO_MANY_REQUESTS.*max.send.bytes", s.grpcSend(p, alice, "T"))
	require.Regexp(t, "TOO_MANY_REQUESTS.*max.connections", s.grpcSend(p, alice, "T"))
	third := s.dial(p.RemotingAddr(), client.Options{Credentials: alice})
	require.ErrorContains(t, third.join("third"), "max.connections")
	require.NoError(t, c.Close())
	s.eventually(func() bool { return third.join("third") == nil })
}

// A RocketMQ broker would add the dead letter to the light queues, and checks no right to them.
func TestRetryKeepsOnlyPermittedLightQueues(t *testing.T) {
	t.Parallel()
	s := newSystem(t, trusting)
	s.addAlice()
	s.allow("Topic:%LMQ%own")
	c := s.dial(s.addProxy(enforcing).RemotingAddr(), client.Options{Credentials: alice})
	for _, code := range []int{codec.ReqSendMessage, codec.ReqSendMessageV2} {
		for queues, want := range map[string]string{"%LMQ%own": "%LMQ%own", "%LMQ%own,%LMQ%other": ""} {
			req := codec.NewRequest(code)
			(&codec.SendMessageHeader{Topic: []byte(codec.RetryTopic("G")), ReconsumeTimes: 99,
				Properties: codec.Field{Value: []byte("k\x01v\x02INNER_MULTI_DISPATCH\x01" + queues)}}).Encode(req)
			req.Body = []byte("m")
			sent, err := c.Do(t.Context(), c.addr, req)
			require.NoError(t, err)
			_, at, err := codec.ParseOffsetMsgID(sent.Get("msgId"))
			require.NoError(t, err)
			stored, err := s.direct("a").ask(codec.ReqViewMessageByID, &codec.ViewMessageRequestHeader{Offset: at}, nil)
			require.NoError(t, err)
			rec, err := codec.ParseRecord(stored.Body, false)
			require.NoError(t, err)
			got, _ := rec.Property(codec.PropInnerMultiDispatch)
			require.Equal(t, want, string(got))
			require.Contains(t, string(rec.Properties), "k\x01v\x02")
		}
	}
}

// A new replica group has no users until `broker join`, and its name may sort first.
func TestProxyKnowsUsersThatANewBrokerLacks(t *testing.T) {
	t.Parallel()
	s := newSystem(t, enforcing)
	s.brokers["0"] = s.startBroker("0", enforcing)
	s.addTopic("0", "Other", "MIXED")
	p := s.addProxy(enforcing)
	require.ErrorContains(t, s.grpcSend(p, alice, "T"), "UNAUTHORIZED")
	s.addAlice()
	require.NoError(t, s.grpcSend(s.addProxy(enforcing), alice, "T"))

	for _, code := range []int{codec.ReqAuthCreateUser, codec.ReqAuthDeleteUser} {
		_, err := s.direct("0").ask(code, &codec.UserRequestHeader{Username: alice.AccessKey}, &body.UserInfo{Password: "x"})
		require.NoError(t, err)
	}
	require.ErrorContains(t, s.grpcSend(s.addProxy(enforcing), alice, "T"), "UNAUTHORIZED", "a deletion counts")
}
