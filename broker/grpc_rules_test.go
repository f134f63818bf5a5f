package broker

import (
	"crypto/tls"
	"net"
	"reflect"
	"strings"
	"testing"
	"time"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/backend"
	"skylark/internal/testkit/grpcclient"
)

func TestGRPCAccessControl(t *testing.T) {
	b := startGRPC(t, aclConf+"authenticationWhitelist=apache.rocketmq.v2.HeartbeatRequest\n")
	b.addUser("alice1", "Topic:T Pub,Sub", "Group:G Sub")
	as := func(user client.Credentials, topic, group string) *sdk {
		return b.sdk(grpcclient.Options{Credentials: user, Topic: topic, Group: group})
	}
	alice, root := as(credentials("alice1"), "T", "G"), as(credentials("root"), "Secret", "R")
	half := root.send("half", asHalf)
	root.send("secret", nil)
	secret := root.receive(1, nil)[0]
	for _, c := range []*sdk{as(client.Credentials{}, "T", "G"), as(credentials("alice1"), "New", "G"),
		as(client.Credentials{AccessKey: "alice1", SecretKey: "wrong"}, "T", "G")} {
		for _, err := range []error{errorOf(c.Route(c.ctx)), errorOf(c.trySend("x", nil)), errorOf(c.tryReceive(nil)),
			c.Ack(c.ctx, secret), c.giveUp(""), c.commit(half.TransactionId), errorOf(c.Announce(c.ctx)),
			grpcclient.Check(c.API.RecallMessage(c.ctx, &v2.RecallMessageRequest{Topic: c.topic})),
			grpcclient.Check(c.API.QueryAssignment(c.ctx, &v2.QueryAssignmentRequest{Topic: c.topic, Group: c.group})),
			grpcclient.Check(c.API.ChangeInvisibleDuration(c.ctx,
				&v2.ChangeInvisibleDurationRequest{Topic: c.topic, Group: c.group})),
		} {
			requireStatus(t, err, v2.Code_UNAUTHORIZED, "")
		}
	}
	require.Nil(t, b.topics.Get("New"))
	requireStatus(t, as(client.Credentials{}, "T", "").Heartbeat(t.Context()), v2.Code_UNRECOGNIZED_CLIENT_TYPE, "")
	requireStatus(t, errorOf(as(credentials("alice1"), "T", "R").tryReceive(nil)), v2.Code_UNAUTHORIZED, "Group:R")
	requireStatus(t, alice.giveUp(secret.SystemProperties.GetReceiptHandle()), v2.Code_FORBIDDEN, "log offset")
	requireStatus(t, alice.commit(half.TransactionId), v2.Code_FORBIDDEN, "log offset")
	requireStatus(t, errorOf(alice.trySend("x", func(m *v2.Message) {
		m.UserProperties = map[string]string{codec.PropInnerMultiDispatch: "%LMQ%other"}
	})), v2.Code_UNAUTHORIZED, "%LMQ%other")

	require.NoError(t, alice.commit(alice.send("own", asHalf).TransactionId))
	require.NoError(t, alice.giveUp(alice.receive(1, nil)[0].SystemProperties.GetReceiptHandle()))
	parked := alice.park(b)
	permitted(t, b.call(codec.ReqAuthDeleteUser, &codec.UserRequestHeader{Username: "alice1"}, nil))
	requireStatus(t, <-parked, v2.Code_UNAUTHORIZED, "revoked")
}

func TestGRPCRefusesAccessControlOfTheProxyAlone(t *testing.T) {
	require.ErrorContains(t, errorOf(tryStart(t, withGRPC(t, setup{}, "authenticationEnabled=true"))), "broker's configuration")
}

func TestGRPCTLSModes(t *testing.T) {
	for mode, want := range map[string][2]bool{"permissive": {true, true}, "enforcing": {false, true},
		"disabled": {true, false}} {
		b := start(t, withGRPC(t, setup{}, "tls.server.mode="+mode))
		for i, cfg := range []*tls.Config{nil, {InsecureSkipVerify: true}} {
			_, err := b.sdk(grpcclient.Options{TLS: cfg}).trySend(strings.Repeat("x", 300<<10), nil)
			require.Equal(t, want[i], err == nil, "%s, client %d: %v", mode, i, err)
		}
	}
}

func TestGRPCPortTaken(t *testing.T) {
	s := withGRPC(t, setup{})
	s.proxy.Listen = startGRPC(t, "").GRPCAddr().String()
	require.ErrorContains(t, errorOf(tryStart(t, s)), "grpcServerPort")
	s.proxy.Optional = true
	b := start(t, s)
	require.False(t, b.GRPCAddr().IsValid())
	require.Contains(t, b.log.String(), "the port is taken")
}

func (b *testBroker) watchHealth() healthpb.HealthCheckResponse_ServingStatus {
	cc, err := grpc.NewClient("passthrough:///"+b.GRPCAddr().String(), grpc.WithNoProxy(),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(b.t, err)
	b.t.Cleanup(func() { _ = cc.Close() })
	stream, err := healthpb.NewHealthClient(cc).Watch(b.t.Context(), &healthpb.HealthCheckRequest{})
	require.NoError(b.t, err)
	resp, err := stream.Recv()
	require.NoError(b.t, err)
	return resp.Status
}

func TestGRPCOnASlave(t *testing.T) {
	s := withGRPC(t, setup{conf: slaveConf})
	master := startGRPC(t, "")
	master.stop()
	s.dir = master.s.dir
	b := start(t, s)
	c := b.sdk(inGroupG)
	require.Equal(t, healthpb.HealthCheckResponse_NOT_SERVING, b.watchHealth())
	require.ErrorContains(t, errorOf(c.trySend("x", nil)), "slave")
	require.ErrorContains(t, errorOf(c.tryReceive(nil)), "slave")
}

func TestGRPCIsForwardedAfterAHandover(t *testing.T) {
	old, next := startGRPC(t, aclConf), startGRPC(t, aclConf)
	for _, b := range []*testBroker{old, next} {
		b.createGroup("G", func(*body.SubscriptionGroupConfig) {})
		b.addUser("alice1", "Topic:T Pub,Sub", "Group:G Sub")
	}
	old.stop()
	old = start(t, withGRPC(t, setup{conf: aclConf + slaveConf, dir: old.s.dir}))
	<-old.cluster.Gate().Forward(next.Addr().String(), time.Hour)
	c := old.sdk(grpcclient.Options{Group: "G", Credentials: credentials("alice1")})
	require.NoError(t, c.commit(c.send("moved", asHalf).TransactionId))
	m := c.receive(1, nil)[0]
	c.hide(m, time.Hour)
	require.NoError(t, c.Ack(c.ctx, m))
	require.Equal(t, "moved", string(next.all("T", 0)[0].Body))
}

func TestGRPCWaitsForTheFlush(t *testing.T) {
	d := newDisk("msync")
	b := start(t, withGRPC(t, setup{fs: d, conf: "flushDiskType=SYNC_FLUSH\nsyncFlushTimeout=60000\n"}))
	c := b.sdk(inGroupG)
	half := c.send("half", asHalf)
	c.send("first", nil)
	m := c.receive(1, nil)[0]
	d.stall(t)
	b.o.Config.Override("syncFlushTimeout", "1")
	for _, err := range []error{errorOf(c.trySend("x", nil)), c.commit(half.TransactionId),
		c.giveUp(m.SystemProperties.GetReceiptHandle()), c.Ack(c.ctx, m)} {
		requireStatus(t, err, v2.Code_MASTER_PERSISTENCE_TIMEOUT, "")
	}
}

func TestGRPCCanceledReceiveTakesNothing(t *testing.T) {
	b := startGRPC(t, "")
	gone, c := b.sdk(inGroupG), b.sdk(inGroupG)
	parked := gone.park(b)
	gone.Close()
	require.Error(t, <-parked)
	b.eventually(func() bool { return b.Pop().Polling().Len() == 0 })
	c.send("x", nil)
	require.EqualValues(t, 1, c.receive(1, nil)[0].SystemProperties.GetDeliveryAttempt())
}

func TestGRPCDrain(t *testing.T) {
	b := startGRPC(t, "")
	silent, err := net.Dial("tcp", b.GRPCAddr().String())
	require.NoError(t, err)
	defer silent.Close()
	c := b.sdk(inGroupG)
	stream, parked := c.announce(), c.park(b)
	require.Equal(t, healthpb.HealthCheckResponse_SERVING, b.watchHealth())
	require.NoError(t, b.Close(t.Context()))
	requireStatus(t, <-parked, v2.Code_MESSAGE_NOT_FOUND, "")
	require.Error(t, errorOf(stream.Recv()))
	require.NotContains(t, b.log.String(), "did not finish in time")
}

// Only the step that calls package admit refuses a request for another broker.
func TestEveryGRPCRequestPassesAdmission(t *testing.T) {
	direct := reflect.ValueOf(startGRPC(t, "").localBackend())
	for method := range reflect.TypeFor[backend.Messages]().Methods() {
		errs := make([]error, 1)
		given := map[reflect.Type]any{reflect.TypeFor[string](): "another", reflect.TypeOf(errs): errs,
			reflect.TypeFor[[]codec.AckMessageRequestHeader](): make([]codec.AckMessageRequestHeader, 1)}
		var args []reflect.Value
		for in := range method.Type.Ins() {
			switch value, ok := given[in]; {
			case ok:
				args = append(args, reflect.ValueOf(value))
			case in.Kind() == reflect.Pointer:
				args = append(args, reflect.New(in.Elem()))
			default:
				args = append(args, reflect.Zero(in))
			}
		}
		if out := direct.MethodByName(method.Name).Call(args); len(out) > 0 {
			errs[0], _ = out[len(out)-1].Interface().(error)
		}
		require.ErrorContains(t, errs[0], `the request is for broker "another"`, method.Name)
	}
}

func TestGRPCHeartbeatNeedsTheRightToEachSubscribedTopic(t *testing.T) {
	b := startGRPC(t, aclConf)
	b.addUser("alice1", "Topic:T Sub", "Group:G Sub")
	c := b.sdk(grpcclient.Options{Credentials: credentials("alice1"), Group: "G"})
	c.announce()
	require.NoError(t, c.Heartbeat(t.Context()))
	permitted(t, b.call(codec.ReqAuthDeleteACL, &codec.ACLRequestHeader{Subject: "User:alice1", Resource: "Topic:T"}, nil))
	require.ErrorContains(t, c.Heartbeat(t.Context()), "Topic:T")
}
