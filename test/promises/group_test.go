//go:build !release_843649d

package promises

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/testkit/launch"
	"skylark/test/internal/rig"
)

// tableRows is enough topics, groups and offsets for each table to get a journal.
const tableRows = 510

var (
	administrator = client.Credentials{AccessKey: "admin", SecretKey: "admin-password"}
	shop          = client.Credentials{AccessKey: "shop", SecretKey: "shop-password"}
)

// replicaSettings turn access control on, and have expired files deleted at once.
const replicaSettings = `authenticationEnabled=true
authorizationEnabled=true
initAuthenticationUser={"username":"admin","password":"admin-password"}
innerClientAuthenticationCredentials={"accessKey":"broker","secretKey":"broker-password"}
cleanResourceInterval=100
deleteCommitLogFilesInterval=1
`

func signAs(user client.Credentials) func(*client.Options) {
	return func(o *client.Options) { o.Credentials = user }
}

// newGroup lays out a master with key-value queues and a replica with queue files. Both have users, lite
// topics, compaction and a shared tier.
func newGroup(t *testing.T) (master, replica layout) {
	l := newLayout(t)
	l.sign = signAs(administrator)
	l.nextID, l.offsetsFile = "3", "lmqConsumerOffset.json"
	l.conf = replicaSettings + `enableLmq=true
enableMultiDispatch=true
slaveReadEnable=true
allAckInSyncStateSet=true
messageStorePlugIn=` + config.TieredPlugIn + "\ntieredStoreFilePath=" + l.dir + "/tier\n"
	master, replica = l, l
	master.conf += "storeType=defaultRocksDB\n"
	replica.store, replica.broker = "replica", newLayout(t).broker
	return master, replica
}

func TestStoredGroupOpensWhole(t *testing.T) {
	eachFixture(t, laterReleases(t), "group-", recordGroup, func(t *testing.T, archive string) {
		t.Run("both members", func(t *testing.T) {
			t.Parallel()
			master, replica := newGroup(t)
			m := unpack(t, archive, master.dir)
			startCoordinators(t, master)
			s := startBroker(t, master, m.Millis+1000, noChecks)
			s.awaitMaster()
			r := startBroker(t, replica, m.Millis+1000, noChecks)
			s.awaitReplica(r)
			s.checkGroup(m)
			s.checkStillWaiting()
			s.checkLite()
			require.EqualValues(t, messageCount/queueCount, s.send("plain", 0, "next").QueueOffset)
			s.await("the replica follows", func() bool {
				return slices.Equal(s.records("plain", 0), r.records("plain", 0))
			})
		})
		t.Run("the replica alone, when due", func(t *testing.T) {
			t.Parallel()
			_, replica := newGroup(t)
			m := unpack(t, archive, replica.dir)
			startCoordinators(t, replica)
			r := startBroker(t, replica, m.Millis+2*dueAfter.Milliseconds(), quickChecks)
			r.awaitMaster()
			r.checkGroup(m)
			r.checkDelivered()
			r.checkLite()
		})
	})
}

// awaitReplica waits until the name server lists the replica under its id and the controller may elect it.
func (s session) awaitReplica(r session) {
	namesrv := client.NewNameServers(s.Client, []string{rig.Local(s.layout.namesrv)})
	s.await("the replica is in sync", func() bool {
		info, err := namesrv.ClusterInfo(s.t.Context())
		if err != nil || info.BrokerAddrTable["b"] == nil || info.BrokerAddrTable["b"].BrokerAddrs[2] != r.broker {
			return false
		}
		var state struct{ SyncStateSet []int }
		resp := s.askController(codec.ReqControllerGetReplicaInfo, "brokerName", "b")
		return json.Unmarshal(resp.Body, &state) == nil && len(state.SyncStateSet) == 2
	})
}

func recordGroup(t *testing.T, archive string, end func(*launch.Process) error) {
	master, replica := newGroup(t)
	s, processes := recordCoordinators(t, master)
	processes = append(processes, startProcess(t, "broker", master.brokerConfig(), master.broker))
	s.awaitMaster()
	processes = append(processes, startProcess(t, "broker", replica.brokerConfig(), replica.broker))
	r := newSession(t, replica, s.millis, nil)
	s.awaitReplica(r)

	s.storeUser()
	s.storeArchived(r)
	s.storePlain(0, messageCount)
	s.storeGroup()
	s.storeWaitingMessages()
	s.storeLite()
	if *record == secondRelease { // later slaves have it in their log
		r.awaitSaved("delayOffset.json", `1:1`)
	}
	r.awaitSaved(replica.offsetsFile, `popped@poppers":\{\s*0:2`)
	r.awaitSaved(replica.offsetsFile, liteOffset)
	for i := range tableRows {
		name := fmt.Sprint("row", i)
		s.createTopic(name, nil)
		group := body.NewSubscriptionGroupConfig(name)
		group.RetryMaxTimes = int32(i + 1)
		require.NoError(t, s.CreateGroup(t.Context(), s.broker, group))
		require.NoError(t, s.CommitOffset(t.Context(), s.broker, name, "plain", 0, rowOffset(i)))
	}
	require.NoError(t, s.DeleteTopic(t.Context(), s.broker, "row0"))
	s.createTopic("last", nil)
	lastRow := fmt.Sprint("row", tableRows-1)
	for _, member := range []session{s, r} {
		member.awaitRow("topics.json", `"last"`)
		member.awaitRow("subscriptionGroup.json", lastRow)
		member.awaitRow(master.offsetsFile, lastRow)
	}
	for _, table := range []string{"topics.json", "subscriptionGroup.json", master.offsetsFile} {
		require.FileExists(t, filepath.Join(master.dir, master.store, "config", table+".journal"))
	}
	m := s.manifest()
	for _, p := range processes { // the controllers first, so that they keep both members electable
		require.NoError(t, end(p))
	}
	for _, pattern := range []string{"store/consumequeue_kv/*", "store/compacted/compacted/0/*.seg",
		"replica/compacted/compacted/0/*.seg", "tier/skylark/*/b/tiered/0/*.seg", "replica/config/users.json"} {
		found, err := filepath.Glob(filepath.Join(master.dir, pattern))
		require.NoError(t, err)
		require.NotEmpty(t, found, pattern)
	}
	pack(t, archive, master.dir, m)
}

func rowOffset(i int) codec.QueueOffset { return codec.QueueOffset(1 + i%50) }

// awaitRow waits until a table's file or its journal has a name.
func (s session) awaitRow(file, name string) {
	path := filepath.Join(s.layout.dir, s.layout.store, "config", file)
	s.await(path+" has "+name, func() bool {
		table, _ := os.ReadFile(path)
		journal, _ := os.ReadFile(path + ".journal")
		return strings.Contains(string(table)+string(journal), name)
	})
}

func (s session) createTopic(name string, attributes map[string]string) {
	require.NoError(s.t, s.CreateTopic(s.t.Context(), s.broker, &body.TopicConfig{TopicName: name, Perm: 6,
		ReadQueueNums: 1, WriteQueueNums: 1, TopicFilterType: body.SingleTag, Attributes: attributes}))
}

func withBody(req *codec.Command, text string) *codec.Command {
	req.Body = []byte(text)
	return req
}

func (s session) storeUser() {
	s.do(s.broker, withBody(request(codec.ReqAuthCreateUser, "username", shop.AccessKey),
		`{"username":"shop","password":"`+shop.SecretKey+`","userType":"Normal"}`))
	s.do(s.broker, withBody(request(codec.ReqAuthCreateACL, "subject", "User:shop"), `{"subject":"User:shop",
		"policies":[{"entries":[{"resource":"Topic:plain","actions":["Get"],"decision":"Allow"}]}]}`))
}

// storeArchived sends to a compacted and a tiered topic, and has both members delete that part of the log.
func (s session) storeArchived(r session) {
	s.createTopic("compacted", map[string]string{"cleanup.policy": "COMPACTION"})
	s.createTopic("tiered", nil)
	r.awaitRow("topics.json", `"tiered"`)
	for _, text := range []string{"a1", "b1", "a2", "c1", "a3"} {
		s.send("compacted", 0, text, "KEYS="+text[:1])
		s.send("tiered", 0, text, "KEYS="+text[:1])
	}
	s.expireLog(s, r)
}

// expireLog has the members delete the log files of all that was sent so far.
func (s session) expireLog(members ...session) {
	end := s.number("commitLogMaxOffset")
	for range 6 {
		s.send("filler", 0, strings.Repeat("x", 4000))
	}
	for _, member := range members {
		s.await("the log expires", func() bool {
			first := member.number("commitLogMinOffset")
			if first >= end {
				return true
			}
			// The file may just have been deleted.
			_ = os.Chtimes(filepath.Join(s.layout.dir, member.layout.store, "commitlog", fmt.Sprintf("%020d", first)),
				time.Unix(1, 0), time.Unix(1, 0))
			member.do(member.broker, request(codec.ReqDeleteExpiredCommitLog))
			return false
		})
	}
}

func (s session) number(key string) int {
	info, err := s.RuntimeInfo(s.t.Context(), s.broker)
	require.NoError(s.t, err)
	n, err := strconv.Atoi(info[key])
	require.NoError(s.t, err)
	return n
}

// liteOffset matches the saved progress of the group in the lite topic a.
const liteOffset = `\$a@liters":(\{\s*0:)?1`

// storeLite leaves a1 acknowledged, and a2 and b1 unread.
func (s session) storeLite() {
	s.createTopic("parent", map[string]string{"message.type": "LITE"})
	group := body.NewSubscriptionGroupConfig("liters")
	group.Attributes = map[string]string{"+lite.bind.topic": "parent"}
	require.NoError(s.t, s.CreateGroup(s.t.Context(), s.broker, group))
	s.send("parent", 0, "a1", codec.PropLiteTopic+"=a")
	s.subscribeLite()
	resp := s.popLite()
	require.Equal(s.t, []string{"a1"}, s.bodies(resp.Body))
	s.do(s.broker, request(codec.ReqAckMessage, "consumerGroup", "liters", "topic", "parent", "liteTopic", "a",
		"queueId", 0, "offset", 0, "extraInfo", "0 "+resp.Get("popTime")+" 60000 999 0 b 0 0"))
	s.send("parent", 0, "a2", codec.PropLiteTopic+"=a")
	s.send("parent", 0, "b1", codec.PropLiteTopic+"=b")
	s.awaitSaved(s.layout.offsetsFile, liteOffset)
}

func (s session) subscribeLite() {
	data, err := json.Marshal(&body.LiteSubscriptionCtlRequestBody{SubscriptionSet: []*body.LiteSubscription{{
		Action: body.LiteCompleteAdd, ClientID: "client", Group: "liters", Topic: "parent",
		LiteTopicSet: []string{"a", "b"}}}})
	require.NoError(s.t, err)
	s.do(s.broker, withBody(request(codec.ReqLiteSubscriptionCtl), string(data)))
}

func (s session) popLite() *codec.Command {
	req := codec.NewRequest(codec.ReqPopLiteMessage)
	codec.EncodeHeader(req, &codec.PopLiteMessageRequestHeader{ClientID: "client", ConsumerGroup: "liters",
		Topic: "parent", MaxMsgNum: 10, InvisibleTime: 60000, PollTime: 20000, BornTime: s.millis()})
	return s.do(s.broker, req)
}

func (s session) checkLite() {
	s.subscribeLite()
	var got []string
	for len(got) < 2 {
		got = append(got, s.bodies(s.popLite().Body)...)
	}
	require.ElementsMatch(s.t, []string{"a2", "b1"}, got)
}

func (s session) checkGroup(m manifest) {
	t, ctx := s.t, s.t.Context()
	s.await("the archives are loaded", func() bool {
		info, err := s.RuntimeInfo(ctx, s.broker)
		return err == nil && info["tieredState"] == "ready" && info["compactedState"] == "ready"
	})
	s.checkStored(m)
	require.Equal(t, []string{"b1", "c1", "a3"}, s.bodies(s.records("compacted", 0)))
	require.Equal(t, []string{"a1", "b1", "a2", "c1", "a3"}, s.bodies(s.records("tiered", 0)))
	for i := range tableRows {
		name := fmt.Sprint("row", i)
		_, err := s.TopicConfig(ctx, s.broker, name)
		require.Equal(t, i == 0, err != nil, "topic %s: %v", name, err)
		group, err := s.GroupConfig(ctx, s.broker, name)
		require.NoError(t, err)
		require.EqualValues(t, i+1, group.RetryMaxTimes)
		committed := s.do(s.broker, request(codec.ReqQueryConsumerOffset, "consumerGroup", name, "topic", "plain",
			"queueId", 0))
		require.Equal(t, fmt.Sprint(rowOffset(i)), committed.Get("offset"), name)
	}
	s.checkUser("tiered")
}

// checkUser checks the rights that storeUser gave.
func (s session) checkUser(forbiddenTopic string) {
	t, ctx := s.t, s.t.Context()
	asShop := s.layout
	asShop.sign = signAs(shop)
	user := newSession(t, asShop, s.millis, nil)
	_, err := user.TopicConfig(ctx, s.broker, "plain")
	require.NoError(t, err)
	denied, err := user.Call(ctx, s.broker, request(codec.ReqGetTopicConfig, "topic", forbiddenTopic))
	require.NoError(t, err)
	require.Equal(t, codec.RespNoPermission, denied.Code)
}
