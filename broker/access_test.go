package broker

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

	"skylark/broker/slave"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/signature"
	"skylark/internal/vfs"
)

const aclConf = `authenticationEnabled=true
authorizationEnabled=true
innerClientAuthenticationCredentials={"accessKey":"root","secretKey":"hush-root"}
`

func credentials(name string) client.Credentials {
	return client.Credentials{AccessKey: name, SecretKey: "hush-" + name}
}

func (b *testBroker) as(name string) *peer {
	return b.dialWith(client.Options{Credentials: credentials(name)})
}

func (p *peer) callJSON(code int, header, content any) *codec.Command {
	data, err := body.Encode(content)
	require.NoError(p.t, err)
	return p.call(code, header, data)
}

func (p *peer) putUser(code int, name string, info body.UserInfo) *codec.Command {
	return p.callJSON(code, &codec.UserRequestHeader{Username: name}, &info)
}

// addUser creates a user with grants of the form "resource actions [source]" and connects as that user.
func (b *testBroker) addUser(name string, grants ...string) *peer {
	permitted(b.t, b.putUser(codec.ReqAuthCreateUser, name, body.UserInfo{Password: "hush-" + name}))
	policy := &body.ACLPolicy{}
	for _, g := range grants {
		f := strings.Fields(g)
		policy.Entries = append(policy.Entries,
			&body.ACLEntry{Resource: f[0], Actions: strings.Split(f[1], ","), SourceIPs: f[2:], Decision: "Allow"})
	}
	if len(grants) > 0 {
		permitted(b.t, b.callJSON(codec.ReqAuthCreateACL, nil,
			&body.ACLInfo{Subject: "User:" + name, Policies: []*body.ACLPolicy{policy}}))
	}
	return b.as(name)
}

func permitted(t testing.TB, resp *codec.Command) {
	t.Helper()
	require.Equal(t, codec.RespSuccess, resp.Code, resp.Remark)
}

func forbidden(t testing.TB, resp *codec.Command) {
	t.Helper()
	require.Equal(t, codec.RespNoPermission, resp.Code, resp.Remark)
	require.Empty(t, resp.Body)
}

// wellFormed returns a request that passes the parser of its code. It learns the required fields from the broker.
func wellFormed(p *peer, code int) *codec.Command {
	req := request(code, nil, []byte(`{"consumerGroup":"1","clientId":"1","consumerDataSet":[{"groupName":"1"}]}`))
	req.Set("consumerGroup", "1")
	for _, letter := range "abcdefgh" {
		req.Set(string(letter), "1")
	}
	for {
		var field string
		if _, err := fmt.Sscanf(p.do(req).Remark, "the header field %q is missing", &field); err != nil || req.Get(field) != "" {
			return req
		}
		req.Set(field, "1")
	}
}

func TestEveryRequestIsDeniedByDefault(t *testing.T) {
	v2 := startBroker(t, aclConf)
	v2.addUser("nobody1")
	v1, _ := startPlain(t, "")
	for b, denial := range map[*testBroker]int{v2: codec.RespNoPermission, v1: codec.RespSystemError} {
		served, topics, prober := b.RequestCodes(), b.topics.DataVersion(), b.as("nobody1")
		requests := map[int]*codec.Command{}
		for _, span := range [][2]int{{0, 3100}, {5000, 5100}, {31000, 31100}, {200000, 200200}} {
			for code := span[0]; code < span[1]; code++ {
				if !strings.Contains(codec.RequestCodeName(code), fmt.Sprint(code)) || slices.Contains(served, code) {
					requests[code] = wellFormed(prober, code)
				}
			}
		}
		require.Subset(t, slices.Collect(maps.Keys(requests)), served)
		for port, addr := range b.engine.Addrs() {
			for who, why := range map[client.Credentials]string{
				{}: "username cannot be null|No accessKey",
				{AccessKey: b.access.Credentials().AccessKey, SecretKey: "wrong"}: "check signature failed",
				credentials("unknown"): "check signature failed",
				credentials("nobody1"): "has no permission",
			} {
				p := b.dialTo(addr.String(), client.Options{Credentials: who})
				for code, req := range requests {
					resp, name := p.do(req), codec.RequestCodeName(code)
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
		require.Zero(t, b.store.MaxPhyOffset())
		require.Equal(t, topics, b.topics.DataVersion())
		b.eventually(func() bool { return strings.Contains(b.log.String(), "further denials were not recorded") })
	}
}

func logOffset(t testing.TB, sent *codec.Command) codec.PhyOffset {
	_, at, err := codec.ParseOffsetMsgID(sent.Get("msgId"))
	require.NoError(t, err)
	return at
}

func TestAccessFollowsTheData(t *testing.T) {
	b := startBroker(t, aclConf+"enableLmq=true\nenableMultiDispatch=true\n")
	u := b.addUser("u", "Topic:T Pub,Sub,Get,Create", "Group:g Sub", "Topic:%LMQ%mine Pub", "Topic:Far Pub 192.0.2.0/24")
	data := []byte("m")
	forbidden(t, u.send("Far", 0, "", data))
	view := func(at codec.PhyOffset) *codec.Command {
		return u.call(codec.ReqViewMessageByID, &codec.ViewMessageRequestHeader{Topic: "T", Offset: at}, nil)
	}
	for topic, expect := range map[string]func(testing.TB, *codec.Command){"T": permitted, "Secret": forbidden} {
		at := logOffset(t, b.mustSend(topic, 0, "", "m"))
		expect(t, view(at))
		expect(t, view(logOffset(t, b.mustSend(topic, 0, "DELAY\x0118\x02", "m"))))
		expect(t, u.call(codec.ReqConsumerSendMsgBack,
			&codec.ConsumerSendMsgBackRequestHeader{Offset: at, Group: "g", OriginTopic: "T"}, nil))
		end := b.sendHalf(topic, "pg", "half")
		end.Topic = "T"
		expect(t, u.endTransaction(end, codec.SysFlagTransactionCommit))
		expect(t, u.do(pullRequest("g", topic, 0, 0, 0)))
		expect(t, u.do(popRequest(topic, 0, 1, time.Minute, 0, nil)))
		expect(t, u.tryBeat(heartbeat("c", consumer(t, "g", 1, "%RETRY%g", topic))))
	}
	for queue, expect := range map[string]func(testing.TB, *codec.Command){"mine": permitted, "other": forbidden} {
		props := "INNER_MULTI_DISPATCH\x01%LMQ%mine,%LMQ%" + queue + "\x02"
		expect(t, u.send("T", 0, props, data))
	}
	entry, err := codec.AppendBatchEntry(nil, codec.BatchEntry{Body: data,
		Properties: []byte("INNER_MULTI_DISPATCH\x01%LMQ%x")})
	require.NoError(t, err)
	forbidden(t, u.do(batchRequest("T", "", entry)))
	forbidden(t, u.callJSON(codec.ReqBatchAckMessage, nil, &body.BatchAckMessageRequestBody{
		Acks: []*body.BatchAck{{Topic: "T", ConsumerGroup: "g"}, {Topic: "Secret", ConsumerGroup: "g"}}}))
	forbidden(t, u.callJSON(codec.ReqUpdateAndCreateTopicList, nil, &body.CreateTopicListRequestBody{
		TopicConfigList: []*body.TopicConfig{{TopicName: "T"}, {TopicName: "Secret"}}}))
	permitted(t, u.send("%RETRY%g", 0, "", data))

	// A body that holds a record is not a message.
	const bodyAt = 88
	inner := codec.Message{Topic: "T", Body: data, PhyOffset: b.store.MaxPhyOffset() + bodyAt, BornHost: sinkAddr,
		StoreHost: sinkAddr}
	nested, err := codec.AppendRecordV1(nil, &inner)
	require.NoError(t, err)
	forbidden(t, view(logOffset(t, u.send("T", 0, "", nested))+bodyAt))

	wide := b.addUser("wide", "Topic:* All", "Group:w Sub", "Group:g_T Sub", "Cluster:* All")
	for _, topic := range []string{"%RETRY%g", "%RETRY%g_T", "%RETRY%g+T", codec.ScheduleTopic, codec.HalfTopic,
		codec.TimerTopic, codec.ReviveTopic("DefaultCluster")} {
		forbidden(t, wide.do(pullRequest("w", topic, 0, 0, 0)))
		forbidden(t, wide.send(topic, 0, "", data))
	}
	for _, code := range []int{codec.ReqReadCommitLog, codec.ReqSyncUsers, codec.ReqListArchive, codec.ReqReadArchive} {
		forbidden(t, wide.do(wellFormed(wide, code)))
	}
}

func TestTransactionChecksGoToPermittedProducers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := virtualBroker(t, aclConf+quickTransactions)
		owner, other := b.addUser("owner", "Topic:T Pub"), b.addUser("other")
		owner.produce("a", "pg")
		other.produce("b", "pg")
		owner.sendHalf("T", "pg", "one")
		owner.sendHalf("T", "pg", "two")
		time.Sleep(time.Minute)
		require.NotEmpty(t, owner.checks())
		require.Empty(t, other.checks())
	})
}

func TestRelayedRequestsCarryNoSignature(t *testing.T) {
	b := startBroker(t, aclConf)
	u := b.addUser("u", "Topic:T Sub", "Group:g Sub")
	u.beat("c", consumer(t, "g", 1, "T"))
	b.begin(request(codec.ReqGetConsumerRunningInfo,
		&codec.GetConsumerRunningInfoRequestHeader{ConsumerGroup: "g", ClientID: "c"}, nil))
	req := await(t, u.requests)
	for req.Code != codec.ReqGetConsumerRunningInfo {
		req = await(t, u.requests)
	}
	require.Empty(t, req.Get(codec.ExtSignature))
}

func TestRevocationEndsParkedPolls(t *testing.T) {
	header := &codec.UserRequestHeader{Username: "u"}
	for _, revoke := range []*codec.Command{
		request(codec.ReqAuthDeleteUser, header, nil),
		request(codec.ReqAuthUpdateUser, header, []byte(`{"userStatus":"disable"}`)),
		request(codec.ReqAuthUpdateUser, header, []byte(`{"password":"another"}`)),
		request(codec.ReqAuthDeleteACL, &codec.ACLRequestHeader{Subject: "User:u", Resource: "Topic:T"}, nil),
	} {
		synctest.Test(t, func(t *testing.T) {
			b := virtualBroker(t, aclConf)
			b.createTopic("T", 1, 6)
			u := b.addUser("u", "Topic:T Pub,Sub", "Group:g Sub")
			polls := []<-chan *codec.Command{u.begin(pullRequest("g", "T", 0, 0, time.Hour)),
				u.begin(popRequest("T", 0, 1, time.Minute, time.Hour, nil)),
				u.begin(request(codec.ReqNotification,
					&codec.NotificationRequestHeader{ConsumerGroup: "g", Topic: "T", PollTime: 3600_000}, nil))}
			kept := b.begin(pullRequest("g", "T", 0, 0, time.Hour))
			time.Sleep(time.Second)
			permitted(t, b.putUser(codec.ReqAuthUpdateUser, "u", body.UserInfo{UserStatus: "enable"}))
			require.Equal(t, 2, b.Parked())
			permitted(t, b.do(revoke))
			for _, poll := range polls {
				forbidden(t, await(t, poll))
			}
			forbidden(t, u.send("T", 0, "", []byte("m")))
			b.mustSend("T", 0, "", "m")
			permitted(t, await(t, kept))
		})
	}
}

func TestUserAdministration(t *testing.T) {
	b := startBroker(t, aclConf)
	op := b.addUser("op", "Cluster:DefaultCluster Get,Update")
	forbidden(t, b.putUser(codec.ReqAuthCreateUser, "op", body.UserInfo{Password: "hush-again"}))
	forbidden(t, b.putUser(codec.ReqAuthCreateUser, "blank", body.UserInfo{}))
	forbidden(t, op.putUser(codec.ReqAuthUpdateUser, "op", body.UserInfo{UserType: "Super"}))
	forbidden(t, op.putUser(codec.ReqAuthUpdateUser, "root", body.UserInfo{UserType: "Normal"}))
	forbidden(t, op.send("T", 0, "", []byte("m")))
	claim := sendRequest("T", 0, "", []byte("m"))
	claim.Set("skylarkForUser", "root")
	claim.Set("skylarkForAddress", "127.0.0.1")
	forbidden(t, op.do(claim))
	b.createTopic("T", 1, 6)
	require.NotContains(t, string(op.mustCall(codec.ReqAuthListUser, nil, nil).Body), "hush")
	require.NotContains(t, string(b.mustCall(codec.ReqGetBrokerConfig, nil, nil).Body), "hush")
	log := b.log.String()
	require.NotContains(t, log, "hush")
	require.Regexp(t, `user=root remote=127\S+ request=UPDATE_AND_CREATE_TOPIC target=Topic:T result=SUCCESS`, log)
	require.Regexp(t, `user=op .* request=AUTH_UPDATE_USER target="User:root.* result=NO_PERMISSION`, log)
	require.Regexp(t, `access denied.* user=op remote=127.*Topic:T`, log)

	b = b.restart()
	var info body.UserInfo
	b.mustCall(codec.ReqAuthGetUser, &codec.UserRequestHeader{Username: "op"}, &info)
	require.Equal(t, body.UserInfo{Username: "op", Password: "hush-op", UserType: "Normal", UserStatus: "enable"}, info)
	var acls []body.ACLInfo
	b.as("op").mustCall(codec.ReqAuthListACL, nil, &acls)
	require.Len(t, acls, 1)
	requirePrivate(t, filepath.Join(b.s.dir, "config", "users.json"))
}

func requirePrivate(t *testing.T, file string) {
	info, err := os.Stat(file)
	require.NoError(t, err)
	require.EqualValues(t, 0o600, info.Mode().Perm())
}

func TestRequestWhitelists(t *testing.T) {
	b := startBroker(t, aclConf+"authenticationWhitelist=28,26\nauthorizationWhitelist=28,21\n")
	stranger := b.dialWith(client.Options{Credentials: client.Credentials{AccessKey: "root", SecretKey: "wrong"}})
	permitted(t, stranger.call(28, nil, nil))
	forbidden(t, stranger.call(26, nil, nil))
	forbidden(t, stranger.call(21, nil, nil))
	permitted(t, b.addUser("u").call(21, nil, nil))
}

func TestAccessSettingsRefuseTheStart(t *testing.T) {
	for _, c := range []struct{ conf, file, want string }{
		{aclConf + "authorizationProvider=com.example.Own", "", "authorizationProvider=com.example.Own"},
		{aclConf + "initAuthenticationUser={hush", "", "initAuthenticationUser must have"},
		{aclConf + "authenticationWhitelist=send", "", "not a request code"},
		{"authenticationEnabled=true", "", "no user"},
		{aclConf, "config/users/CURRENT", "copyUser"},
		{aclConf, "config/users.json", "damaged"},
		{"aclEnable=true", "", "plain_acl.yml"},
		{"aclEnable=true", "conf/acl/more/a.yaml", "a.yaml: line 1"},
	} {
		dir := t.TempDir()
		if c.file != "" {
			require.NoError(t, vfs.WriteSecret(vfs.OS, filepath.Join(dir, c.file), []byte("hush")))
		}
		_, err := tryStart(t, setup{conf: c.conf + "\nrocketmqHome=" + dir, dir: dir})
		require.ErrorContains(t, err, c.want)
		require.NotContains(t, err.Error(), "hush")
	}
}

// signedSends returns a turn of 32 sends by a user who has 10,000 policy entries.
func signedSends(t testing.TB) *loop {
	b := startBroker(t, benchConf+aclConf+wideLimits)
	b.createTopic("T", 4, 6)
	grants := []string{"Topic:T* Pub"}
	for i := range 5000 {
		grants = append(grants, fmt.Sprintf("Topic:T%d Pub", i), fmt.Sprintf("Topic:P%d* Pub", i))
	}
	b.addUser("u", grants...)
	p := newLoop(t, b, repeat(32, func(i int) *codec.Command {
		return signature.NewKey("hush-u").Sign(sendRequest("T", i%4, benchProps, bytes.Repeat([]byte("x"), 1024)), "u")
	})...)
	p.turn()
	b.waitQueue("T", 0, 8)
	return p
}

func TestSignedSendsAllocateNothing(t *testing.T) {
	if raceEnabled {
		t.Skip("the race detector makes sync.Pool drop items")
	}
	p, least := signedSends(t), 1.0
	for i := 0; i < 50 && least > 0; i++ { // background work allocates now and then
		least = min(least, testing.AllocsPerRun(5, p.turn))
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
		p.turn()
	}
}

func TestFieldsOfReplicasNeedASuperUser(t *testing.T) {
	b := startBroker(t, aclConf)
	reader := b.addUser("reader1", "Topic:* List,Get")
	for _, field := range []string{slave.FieldReplicaOf, slave.FieldDeletions} {
		req := codec.NewRequest(codec.ReqGetAllTopicConfig)
		permitted(t, reader.do(req))
		req.Set(field, "x")
		forbidden(t, reader.do(req))
		permitted(t, b.do(req))
	}
}

// The retry topic of a group that pops holds the messages of one topic, and its consumers get them under that name.
func TestPopRetryTopicNeedsTheRightToItsTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := virtualBroker(t, aclConf)
		b.mustSend("B", 0, "", "secret")
		b.createGroup("g", nil)
		b.commit("g", "B", 0, 0)
		stranger, reader := b.addUser("stranger", "Topic:A All", "Group:* All"), b.addUser("reader", "Topic:B Sub", "Group:* All")
		for _, retry := range []string{codec.PopRetryTopicV1("B", "g"), codec.PopRetryTopicV2("B", "g")} {
			forbidden(t, stranger.do(pullRequest("own", retry, 0, 0, 0)))
			forbidden(t, stranger.send(retry, 0, "", []byte("forged")))
			forbidden(t, reader.send(retry, 0, "", []byte("forged")))
			require.Equal(t, codec.RespTopicNotExist, reader.do(pullRequest("own", retry, 0, 0, 0)).Code)
		}
	})
}

func TestLongBodyIsNotParsedWithoutAnyRight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := virtualBroker(t, aclConf)
		long := func() *codec.Command { return request(codec.ReqUpdateAndCreateTopicList, nil, make([]byte, 1<<20)) }
		forbidden(t, b.addUser("reader", "Topic:T Sub").do(long()))
		require.Equal(t, codec.RespInvalidParameter, b.addUser("creator", "Topic:T Create").do(long()).Code)
	})
}
