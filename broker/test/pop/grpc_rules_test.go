package pop_test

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

	. "skylark/broker/internal/brokertest"
	"skylark/client"
	"skylark/codec"
	"skylark/internal/shared/backend"
	"skylark/internal/testkit/errorfs"
	"skylark/internal/testkit/grpcclient"
)

func TestGRPCAccessControl(t *testing.T) {
	b := StartGRPC(t, ACLConf+"authenticationWhitelist=apache.rocketmq.v2.HeartbeatRequest\n")
	b.AddUser("alice1", "Topic:T Pub,Sub", "Group:G Sub")
	as := func(user client.Credentials, topic, group string) *SDK {
		return b.SDK(grpcclient.Options{Credentials: user, Topic: topic, Group: group})
	}
	alice, root := as(Credentials("alice1"), "T", "G"), as(Credentials("root"), "Secret", "R")
	half := root.Send("half", asHalf)
	root.Send("secret", nil)
	secret := root.Receive(1, nil)[0]
	for _, c := range []*SDK{as(client.Credentials{}, "T", "G"), as(Credentials("alice1"), "New", "G"),
		as(client.Credentials{AccessKey: "alice1", SecretKey: "wrong"}, "T", "G")} {
		for _, err := range []error{ErrorOf(c.Client.Route(c.Ctx)), ErrorOf(c.TrySend("x", nil)), ErrorOf(c.TryReceive(nil)),
			c.Client.Ack(c.Ctx, secret), c.GiveUp(""), c.Commit(half.TransactionId), ErrorOf(c.Client.Announce(c.Ctx)),
			grpcclient.Check(c.API.RecallMessage(c.Ctx, &v2.RecallMessageRequest{Topic: c.Topic})),
			grpcclient.Check(c.API.QueryAssignment(c.Ctx, &v2.QueryAssignmentRequest{Topic: c.Topic, Group: c.Group})),
			grpcclient.Check(c.API.ChangeInvisibleDuration(c.Ctx,
				&v2.ChangeInvisibleDurationRequest{Topic: c.Topic, Group: c.Group})),
		} {
			RequireStatus(t, err, v2.Code_UNAUTHORIZED, "")
		}
	}
	require.Nil(t, b.Topics.Get("New"))
	RequireStatus(t, as(client.Credentials{}, "T", "").Heartbeat(t.Context()), v2.Code_UNRECOGNIZED_CLIENT_TYPE, "")
	RequireStatus(t, ErrorOf(as(Credentials("alice1"), "T", "R").TryReceive(nil)), v2.Code_UNAUTHORIZED, "Group:R")
	RequireStatus(t, alice.GiveUp(secret.SystemProperties.GetReceiptHandle()), v2.Code_FORBIDDEN, "log offset")
	RequireStatus(t, alice.Commit(half.TransactionId), v2.Code_FORBIDDEN, "log offset")
	RequireStatus(t, ErrorOf(alice.TrySend("x", func(m *v2.Message) {
		m.UserProperties = map[string]string{codec.PropInnerMultiDispatch: "%LMQ%other"}
	})), v2.Code_UNAUTHORIZED, "%LMQ%other")

	require.NoError(t, alice.Commit(alice.Send("own", asHalf).TransactionId))
	require.NoError(t, alice.GiveUp(alice.Receive(1, nil)[0].SystemProperties.GetReceiptHandle()))
	parked := park(alice, b)
	Permitted(t, b.Call(codec.ReqAuthDeleteUser, &codec.UserRequestHeader{Username: "alice1"}, nil))
	RequireStatus(t, <-parked, v2.Code_UNAUTHORIZED, "revoked")
}

func TestGRPCRefusesAccessControlOfTheProxyAlone(t *testing.T) {
	require.ErrorContains(t, ErrorOf(TryStart(t, WithGRPC(t, Setup{}, "authenticationEnabled=true"))), "broker's configuration")
}

func TestGRPCTLSModes(t *testing.T) {
	for mode, want := range map[string][2]bool{"permissive": {true, true}, "enforcing": {false, true},
		"disabled": {true, false}} {
		b := Start(t, WithGRPC(t, Setup{}, "tls.server.mode="+mode))
		for i, cfg := range []*tls.Config{nil, {InsecureSkipVerify: true}} {
			_, err := b.SDK(grpcclient.Options{TLS: cfg}).TrySend(strings.Repeat("x", 300<<10), nil)
			require.Equal(t, want[i], err == nil, "%s, client %d: %v", mode, i, err)
		}
	}
}

func TestGRPCPortTaken(t *testing.T) {
	s := WithGRPC(t, Setup{})
	s.Proxy.Listen = StartGRPC(t, "").GRPCAddr().String()
	require.ErrorContains(t, ErrorOf(TryStart(t, s)), "grpcServerPort")
	s.Proxy.Optional = true
	b := Start(t, s)
	require.False(t, b.GRPCAddr().IsValid())
	require.Contains(t, b.Log.String(), "the port is taken")
}

func watchHealth(b *Instance) healthpb.HealthCheckResponse_ServingStatus {
	cc, err := grpc.NewClient("passthrough:///"+b.GRPCAddr().String(), grpc.WithNoProxy(),
		grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(b.T, err)
	b.T.Cleanup(func() { _ = cc.Close() })
	stream, err := healthpb.NewHealthClient(cc).Watch(b.T.Context(), &healthpb.HealthCheckRequest{})
	require.NoError(b.T, err)
	resp, err := stream.Recv()
	require.NoError(b.T, err)
	return resp.Status
}

func TestGRPCOnASlave(t *testing.T) {
	s := WithGRPC(t, Setup{Conf: SlaveConf})
	master := StartGRPC(t, "")
	master.Stop()
	s.Dir = master.Setup.Dir
	b := Start(t, s)
	c := b.SDK(InGroupG)
	require.Equal(t, healthpb.HealthCheckResponse_NOT_SERVING, watchHealth(b))
	require.ErrorContains(t, ErrorOf(c.TrySend("x", nil)), "slave")
	require.ErrorContains(t, ErrorOf(c.TryReceive(nil)), "slave")
}

func TestGRPCIsForwardedAfterAHandover(t *testing.T) {
	old, next := StartGRPC(t, ACLConf), StartGRPC(t, ACLConf)
	for _, b := range []*Instance{old, next} {
		b.CreateGroup("G", nil)
		b.AddUser("alice1", "Topic:T Pub,Sub", "Group:G Sub")
	}
	old.Stop()
	old = Start(t, WithGRPC(t, Setup{Conf: ACLConf + SlaveConf, Dir: old.Setup.Dir}))
	<-old.Cluster.Gate().Forward(next.Addr().String(), time.Hour)
	c := old.SDK(grpcclient.Options{Group: "G", Credentials: Credentials("alice1")})
	require.NoError(t, c.Commit(c.Send("moved", asHalf).TransactionId))
	m := c.Receive(1, nil)[0]
	c.Hide(m, time.Hour)
	require.NoError(t, c.Client.Ack(c.Ctx, m))
	require.Equal(t, "moved", string(next.All("T", 0)[0].Body))
}

func TestGRPCWaitsForTheFlush(t *testing.T) {
	d := NewDisk(errorfs.OpMsync)
	b := Start(t, WithGRPC(t, Setup{FS: d, Conf: "flushDiskType=SYNC_FLUSH\nsyncFlushTimeout=60000\n"}))
	c := b.SDK(InGroupG)
	half := c.Send("half", asHalf)
	c.Send("first", nil)
	m := c.Receive(1, nil)[0]
	d.Stall(t)
	b.Options.Config.Override("syncFlushTimeout", "1")
	for _, err := range []error{ErrorOf(c.TrySend("x", nil)), c.Commit(half.TransactionId),
		c.GiveUp(m.SystemProperties.GetReceiptHandle()), c.Client.Ack(c.Ctx, m)} {
		RequireStatus(t, err, v2.Code_MASTER_PERSISTENCE_TIMEOUT, "")
	}
}

func TestGRPCCanceledReceiveTakesNothing(t *testing.T) {
	b := StartGRPC(t, "")
	gone, c := b.SDK(InGroupG), b.SDK(InGroupG)
	parked := park(gone, b)
	gone.Close()
	require.Error(t, <-parked)
	b.Eventually(func() bool { return b.Pop().Polling().Len() == 0 })
	c.Send("x", nil)
	require.EqualValues(t, 1, c.Receive(1, nil)[0].SystemProperties.GetDeliveryAttempt())
}

func TestGRPCDrain(t *testing.T) {
	b := StartGRPC(t, "")
	silent, err := net.Dial("tcp", b.GRPCAddr().String())
	require.NoError(t, err)
	defer silent.Close()
	c := b.SDK(InGroupG)
	stream, parked := c.Announce(), park(c, b)
	require.Equal(t, healthpb.HealthCheckResponse_SERVING, watchHealth(b))
	require.NoError(t, b.Close(t.Context()))
	RequireStatus(t, <-parked, v2.Code_MESSAGE_NOT_FOUND, "")
	require.Error(t, ErrorOf(stream.Recv()))
	require.NotContains(t, b.Log.String(), "did not finish in time")
}

// Only the step that calls package admit refuses a request for another broker.
func TestEveryGRPCRequestPassesAdmission(t *testing.T) {
	direct := reflect.ValueOf(StartGRPC(t, "").LocalBackend())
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
	b := StartGRPC(t, ACLConf)
	b.AddUser("alice1", "Topic:T Sub", "Group:G Sub")
	c := b.SDK(grpcclient.Options{Credentials: Credentials("alice1"), Group: "G"})
	c.Announce()
	require.NoError(t, c.Heartbeat(t.Context()))
	Permitted(t, b.Call(codec.ReqAuthDeleteACL, &codec.ACLRequestHeader{Subject: "User:alice1", Resource: "Topic:T"}, nil))
	require.ErrorContains(t, c.Heartbeat(t.Context()), "Topic:T")
}
