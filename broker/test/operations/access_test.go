package operations_test

import (
	"bytes"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/broker/slave"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/signature"
	"skylark/internal/vfs"
)

// wellFormed returns a request that passes the parser of its code. It learns the required fields from the broker.
func wellFormed(p *Peer, code int) *codec.Command {
	req := Request(code, nil, []byte(`{"consumerGroup":"1","clientId":"1","consumerDataSet":[{"groupName":"1"}]}`))
	req.Set("consumerGroup", "1")
	for _, letter := range "abcdefgh" {
		req.Set(string(letter), "1")
	}
	for {
		var field string
		if _, err := fmt.Sscanf(p.Do(req).Remark, "the header field %q is missing", &field); err != nil || req.Get(field) != "" {
			return req
		}
		req.Set(field, "1")
	}
}

func TestEveryRequestIsDeniedByDefault(t *testing.T) {
	v2 := StartBroker(t, ACLConf)
	v2.AddUser("nobody1")
	v1, _ := startPlain(t, "")
	for b, denial := range map[*Instance]int{v2: codec.RespNoPermission, v1: codec.RespSystemError} {
		served, topics, prober := b.RequestCodes(), b.Topics.DataVersion(), b.As("nobody1")
		requests := map[int]*codec.Command{}
		for _, span := range [][2]int{{0, 3100}, {5000, 5100}, {31000, 31100}, {200000, 200200}} {
			for code := span[0]; code < span[1]; code++ {
				if !strings.Contains(codec.RequestCodeName(code), fmt.Sprint(code)) || slices.Contains(served, code) {
					requests[code] = wellFormed(prober, code)
				}
			}
		}
		require.Subset(t, slices.Collect(maps.Keys(requests)), served)
		for port, addr := range b.Broker.Engine().Addrs() {
			for who, why := range map[client.Credentials]string{
				{}: "username cannot be null|No accessKey",
				{AccessKey: b.Access.Credentials().AccessKey, SecretKey: "wrong"}: "check signature failed",
				Credentials("unknown"): "check signature failed",
				Credentials("nobody1"): "has no permission",
			} {
				p := b.DialTo(addr.String(), client.Options{Credentials: who})
				for code, req := range requests {
					resp, name := p.Do(req), codec.RequestCodeName(code)
					require.Empty(t, resp.Body, name)
					if resp.Code == codec.RespRequestCodeNotSupported && (port == 1 || !slices.Contains(served, code)) {
						continue
					}
					require.Regexp(t, why, resp.Remark, name)
					require.Equal(t, denial, resp.Code, name)
					require.NotContains(t, resp.Remark, "no known resource", "add the arguments of %s to targetsOf", name)
				}
			}
		}
		require.Zero(t, b.Store().MaxPhyOffset())
		require.Equal(t, topics, b.Topics.DataVersion())
		b.Eventually(func() bool { return strings.Contains(b.Log.String(), "further denials were not recorded") })
	}
}

func TestAccessFollowsTheData(t *testing.T) {
	b := StartBroker(t, ACLConf+"enableLmq=true\nenableMultiDispatch=true\n")
	u := b.AddUser("u", "Topic:T Pub,Sub,Get,Create", "Group:g Sub", "Topic:%LMQ%mine Pub", "Topic:Far Pub 192.0.2.0/24")
	data := []byte("m")
	Forbidden(t, u.Send("Far", 0, "", data))
	view := func(at codec.PhyOffset) *codec.Command {
		return u.Call(codec.ReqViewMessageByID, &codec.ViewMessageRequestHeader{Topic: "T", Offset: at}, nil)
	}
	for topic, expect := range map[string]func(testing.TB, *codec.Command){"T": Permitted, "Secret": Forbidden} {
		at := LogOffset(t, b.MustSend(topic, 0, "", "m"))
		expect(t, view(at))
		expect(t, view(LogOffset(t, b.MustSend(topic, 0, "DELAY\x0118\x02", "m"))))
		expect(t, u.Call(codec.ReqConsumerSendMsgBack,
			&codec.ConsumerSendMsgBackRequestHeader{Offset: at, Group: "g", OriginTopic: "T"}, nil))
		end := b.SendHalf(topic, "pg", "half")
		end.Topic = "T"
		expect(t, u.EndTransaction(end, codec.SysFlagTransactionCommit))
		expect(t, u.Do(PullRequest("g", topic, 0, 0, 0)))
		expect(t, u.Do(PopRequest(topic, 0, 1, time.Minute, 0, nil)))
		expect(t, u.TryBeat(Heartbeat("c", Consumer(t, "g", 1, "%RETRY%g", topic))))
	}
	for queue, expect := range map[string]func(testing.TB, *codec.Command){"mine": Permitted, "other": Forbidden} {
		props := "INNER_MULTI_DISPATCH\x01%LMQ%mine,%LMQ%" + queue + "\x02"
		expect(t, u.Send("T", 0, props, data))
	}
	entry, err := codec.AppendBatchEntry(nil, codec.BatchEntry{Body: data,
		Properties: []byte("INNER_MULTI_DISPATCH\x01%LMQ%x")})
	require.NoError(t, err)
	Forbidden(t, u.Do(BatchRequest("T", "", entry)))
	Forbidden(t, u.CallJSON(codec.ReqBatchAckMessage, nil, &body.BatchAckMessageRequestBody{
		Acks: []*body.BatchAck{{Topic: "T", ConsumerGroup: "g"}, {Topic: "Secret", ConsumerGroup: "g"}}}))
	Forbidden(t, u.CallJSON(codec.ReqUpdateAndCreateTopicList, nil, &body.CreateTopicListRequestBody{
		TopicConfigList: []*body.TopicConfig{{TopicName: "T"}, {TopicName: "Secret"}}}))
	Permitted(t, u.Send("%RETRY%g", 0, "", data))

	// A body that holds a record is not a message.
	const bodyAt = 88
	inner := codec.Message{Topic: "T", Body: data, PhyOffset: b.Store().MaxPhyOffset() + bodyAt, BornHost: SinkAddr,
		StoreHost: SinkAddr}
	nested, err := codec.AppendRecordV1(nil, &inner)
	require.NoError(t, err)
	Forbidden(t, view(LogOffset(t, u.Send("T", 0, "", nested))+bodyAt))

	wide := b.AddUser("wide", "Topic:* All", "Group:w Sub", "Group:g_T Sub", "Cluster:* All")
	for _, topic := range []string{"%RETRY%g", "%RETRY%g_T", "%RETRY%g+T", codec.ScheduleTopic, codec.HalfTopic,
		codec.TimerTopic, codec.ReviveTopic("DefaultCluster")} {
		Forbidden(t, wide.Do(PullRequest("w", topic, 0, 0, 0)))
		Forbidden(t, wide.Send(topic, 0, "", data))
	}
	for _, code := range []int{codec.ReqReadCommitLog, codec.ReqSyncUsers, codec.ReqListArchive, codec.ReqReadArchive} {
		Forbidden(t, wide.Do(wellFormed(wide, code)))
	}
}

func TestTransactionChecksGoToPermittedProducers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, ACLConf+QuickTransactions)
		owner, other := b.AddUser("owner", "Topic:T Pub"), b.AddUser("other")
		owner.Produce("a", "pg")
		other.Produce("b", "pg")
		owner.SendHalf("T", "pg", "one")
		owner.SendHalf("T", "pg", "two")
		time.Sleep(time.Minute)
		require.NotEmpty(t, owner.Checks())
		require.Empty(t, other.Checks())
	})
}

func TestRelayedRequestsCarryNoSignature(t *testing.T) {
	b := StartBroker(t, ACLConf)
	u := b.AddUser("u", "Topic:T Sub", "Group:g Sub")
	u.Beat("c", Consumer(t, "g", 1, "T"))
	b.Begin(Request(codec.ReqGetConsumerRunningInfo,
		&codec.GetConsumerRunningInfoRequestHeader{ConsumerGroup: "g", ClientID: "c"}, nil))
	req := Await(t, u.Requests)
	for req.Code != codec.ReqGetConsumerRunningInfo {
		req = Await(t, u.Requests)
	}
	require.Empty(t, req.Get(codec.ExtSignature))
}

func TestRevocationEndsParkedPolls(t *testing.T) {
	header := &codec.UserRequestHeader{Username: "u"}
	for _, revoke := range []*codec.Command{
		Request(codec.ReqAuthDeleteUser, header, nil),
		Request(codec.ReqAuthUpdateUser, header, []byte(`{"userStatus":"disable"}`)),
		Request(codec.ReqAuthUpdateUser, header, []byte(`{"password":"another"}`)),
		Request(codec.ReqAuthDeleteACL, &codec.ACLRequestHeader{Subject: "User:u", Resource: "Topic:T"}, nil),
	} {
		synctest.Test(t, func(t *testing.T) {
			b := VirtualBroker(t, ACLConf)
			b.CreateTopic("T", 1, 6)
			u := b.AddUser("u", "Topic:T Pub,Sub", "Group:g Sub")
			polls := []<-chan *codec.Command{u.Begin(PullRequest("g", "T", 0, 0, time.Hour)),
				u.Begin(PopRequest("T", 0, 1, time.Minute, time.Hour, nil)),
				u.Begin(Request(codec.ReqNotification,
					&codec.NotificationRequestHeader{ConsumerGroup: "g", Topic: "T", PollTime: 3600_000}, nil))}
			kept := b.Begin(PullRequest("g", "T", 0, 0, time.Hour))
			time.Sleep(time.Second)
			Permitted(t, b.PutUser(codec.ReqAuthUpdateUser, "u", body.UserInfo{UserStatus: "enable"}))
			require.Equal(t, 2, b.Parked())
			Permitted(t, b.Do(revoke))
			for _, poll := range polls {
				Forbidden(t, Await(t, poll))
			}
			Forbidden(t, u.Send("T", 0, "", []byte("m")))
			b.MustSend("T", 0, "", "m")
			Permitted(t, Await(t, kept))
		})
	}
}

func TestUserAdministration(t *testing.T) {
	b := StartBroker(t, ACLConf)
	op := b.AddUser("op", "Cluster:DefaultCluster Get,Update")
	Forbidden(t, b.PutUser(codec.ReqAuthCreateUser, "op", body.UserInfo{Password: "hush-again"}))
	Forbidden(t, b.PutUser(codec.ReqAuthCreateUser, "blank", body.UserInfo{}))
	Forbidden(t, op.PutUser(codec.ReqAuthUpdateUser, "op", body.UserInfo{UserType: "Super"}))
	Forbidden(t, op.PutUser(codec.ReqAuthUpdateUser, "root", body.UserInfo{UserType: "Normal"}))
	Forbidden(t, op.Send("T", 0, "", []byte("m")))
	claim := SendRequest("T", 0, "", []byte("m"))
	claim.Set("skylarkForUser", "root")
	claim.Set("skylarkForAddress", "127.0.0.1")
	Forbidden(t, op.Do(claim))
	b.CreateTopic("T", 1, 6)
	require.NotContains(t, string(op.MustCall(codec.ReqAuthListUser, nil, nil).Body), "hush")
	require.NotContains(t, string(b.MustCall(codec.ReqGetBrokerConfig, nil, nil).Body), "hush")
	log := b.Log.String()
	require.NotContains(t, log, "hush")
	require.Regexp(t, `user=root remote=127\S+ request=UPDATE_AND_CREATE_TOPIC target=Topic:T result=SUCCESS`, log)
	require.Regexp(t, `user=op .* request=AUTH_UPDATE_USER target="User:root.* result=NO_PERMISSION`, log)
	require.Regexp(t, `access denied.* user=op remote=127.*Topic:T`, log)

	b = b.Restart()
	var info body.UserInfo
	b.MustCall(codec.ReqAuthGetUser, &codec.UserRequestHeader{Username: "op"}, &info)
	require.Equal(t, body.UserInfo{Username: "op", Password: "hush-op", UserType: "Normal", UserStatus: "enable"}, info)
	var acls []body.ACLInfo
	b.As("op").MustCall(codec.ReqAuthListACL, nil, &acls)
	require.Len(t, acls, 1)
	requirePrivate(t, filepath.Join(b.Setup.Dir, "config", "users.json"))
}

func requirePrivate(t *testing.T, file string) {
	info, err := os.Stat(file)
	require.NoError(t, err)
	require.EqualValues(t, 0o600, info.Mode().Perm())
}

func TestRequestWhitelists(t *testing.T) {
	b := StartBroker(t, ACLConf+"authenticationWhitelist=28,26\nauthorizationWhitelist=28,21\n")
	stranger := b.DialWith(client.Options{Credentials: client.Credentials{AccessKey: "root", SecretKey: "wrong"}})
	Permitted(t, stranger.Call(28, nil, nil))
	Forbidden(t, stranger.Call(26, nil, nil))
	Forbidden(t, stranger.Call(21, nil, nil))
	Permitted(t, b.AddUser("u").Call(21, nil, nil))
}

func TestAccessSettingsRefuseTheStart(t *testing.T) {
	for _, c := range []struct{ conf, file, want string }{
		{ACLConf + "authorizationProvider=com.example.Own", "", "authorizationProvider=com.example.Own"},
		{ACLConf + "initAuthenticationUser={hush", "", "initAuthenticationUser must have"},
		{ACLConf + "authenticationWhitelist=send", "", "not a request code"},
		{"authenticationEnabled=true", "", "no user"},
		{ACLConf, "config/users/CURRENT", "copyUser"},
		{ACLConf, "config/users.json", "damaged"},
		{"aclEnable=true", "", "plain_acl.yml"},
		{"aclEnable=true", "conf/acl/more/a.yaml", "a.yaml: line 1"},
	} {
		dir := t.TempDir()
		if c.file != "" {
			require.NoError(t, vfs.WriteSecret(vfs.OS, filepath.Join(dir, c.file), []byte("hush")))
		}
		_, err := TryStart(t, Setup{Conf: c.conf + "\nrocketmqHome=" + dir, Dir: dir})
		require.ErrorContains(t, err, c.want)
		require.NotContains(t, err.Error(), "hush")
	}
}

// signedSends returns a turn of 32 sends by a user who has 10,000 policy entries.
func signedSends(t testing.TB) *Loop {
	b := StartBroker(t, BenchConf+ACLConf+wideLimits)
	b.CreateTopic("T", 4, 6)
	grants := []string{"Topic:T* Pub"}
	for i := range 5000 {
		grants = append(grants, fmt.Sprintf("Topic:T%d Pub", i), fmt.Sprintf("Topic:P%d* Pub", i))
	}
	b.AddUser("u", grants...)
	p := NewLoop(t, b, Repeat(32, func(i int) *codec.Command {
		return signature.NewKey("hush-u").Sign(SendRequest("T", i%4, BenchProps, bytes.Repeat([]byte("x"), 1024)), "u")
	})...)
	p.Turn()
	b.WaitQueue("T", 0, 8)
	return p
}

func TestSignedSendsAllocateNothing(t *testing.T) {
	if RaceEnabled {
		t.Skip("the race detector makes sync.Pool drop items")
	}
	p, least := signedSends(t), 1.0
	for i := 0; i < 50 && least > 0; i++ { // background work allocates now and then
		least = min(least, testing.AllocsPerRun(5, p.Turn))
	}
	require.Zero(t, least)
}

// BenchmarkSignedSend compares with BenchmarkSend/pipelined.
func BenchmarkSignedSend(b *testing.B) {
	p := signedSends(b)
	b.SetBytes(1024)
	b.ReportAllocs()
	b.ResetTimer()
	for n := 0; n < b.N; n += 32 {
		p.Turn()
	}
}

func TestFieldsOfReplicasNeedASuperUser(t *testing.T) {
	b := StartBroker(t, ACLConf)
	reader := b.AddUser("reader1", "Topic:* List,Get")
	for _, field := range []string{slave.FieldReplicaOf, slave.FieldDeletions} {
		req := codec.NewRequest(codec.ReqGetAllTopicConfig)
		Permitted(t, reader.Do(req))
		req.Set(field, "x")
		Forbidden(t, reader.Do(req))
		Permitted(t, b.Do(req))
	}
}

// The retry topic of a group that pops holds the messages of one topic, and its consumers get them under that name.
func TestPopRetryTopicNeedsTheRightToItsTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, ACLConf)
		b.MustSend("B", 0, "", "secret")
		b.CreateGroup("g", nil)
		b.Commit("g", "B", 0, 0)
		stranger, reader := b.AddUser("stranger", "Topic:A All", "Group:* All"), b.AddUser("reader", "Topic:B Sub", "Group:* All")
		for _, retry := range []string{codec.PopRetryTopicV1("B", "g"), codec.PopRetryTopicV2("B", "g")} {
			Forbidden(t, stranger.Do(PullRequest("own", retry, 0, 0, 0)))
			Forbidden(t, stranger.Send(retry, 0, "", []byte("forged")))
			Forbidden(t, reader.Send(retry, 0, "", []byte("forged")))
			require.Equal(t, codec.RespTopicNotExist, reader.Do(PullRequest("own", retry, 0, 0, 0)).Code)
		}
	})
}

func TestLongBodyIsNotParsedWithoutAnyRight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, ACLConf)
		long := func() *codec.Command { return Request(codec.ReqUpdateAndCreateTopicList, nil, make([]byte, 1<<20)) }
		Forbidden(t, b.AddUser("reader", "Topic:T Sub").Do(long()))
		require.Equal(t, codec.RespInvalidParameter, b.AddUser("creator", "Topic:T Create").Do(long()).Code)
	})
}

// An orderly Java consumer gives a message up only by sending a copy, with all its properties, to the retry topic.
func TestConsumerNeedsNoRightToLightQueuesForItsRetries(t *testing.T) {
	b := StartBroker(t, ACLConf+"enableLmq=true\nenableMultiDispatch=true\nmessageDelayLevel=1s\n")
	u := b.AddUser("u", "Topic:T Sub", "Group:g Sub")
	for times, to := range []string{codec.RetryTopic("g"), codec.DLQTopic("g")} {
		Permitted(t, u.Do(SendWith(codec.RetryTopic("g"), []byte("m"), func(h *codec.SendMessageHeader) {
			h.ReconsumeTimes, h.MaxReconsumeTimes, h.HasMax = int32(times+1), 1, true
			h.Properties = codec.Field{Value: []byte("DELAY\x011\x02RETRY_TOPIC\x01T\x02INNER_MULTI_DISPATCH\x01%LMQ%q")}
		})))
		b.RequireQueue(to, 0, "m")
	}
	require.Zero(t, b.Store().MaxOffset("%LMQ%q", 0))
}
