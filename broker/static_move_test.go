package broker

import (
	"fmt"
	"math"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
)

// staticCluster has the topic T with two logical queues. The tests use queue 1.
type staticCluster struct {
	t     *testing.T
	conf  string
	epoch int64
	items []body.LogicQueueMappingItem
	a, b  *testBroker
}

func newStaticCluster(t *testing.T, conf string) *staticCluster {
	t.Parallel()
	c := &staticCluster{t: t, conf: conf + "forwardTimeout=30000\nnamesrvAddr=" + startNameServer(t) + "\n",
		items: []body.LogicQueueMappingItem{{BrokerName: "broker-a", EndOffset: -1}}}
	c.a, c.b = startReplica(t, c.conf), startReplica(t, c.conf+"brokerName=broker-b\n")
	c.tell(c.a, c.items)
	c.tell(c.b, nil)
	for _, b := range []*testBroker{c.a, c.b} {
		b.createGroup("G", func(*body.SubscriptionGroupConfig) {})
		b.registrar.RegisterAll()
	}
	return c
}

func (c *staticCluster) tell(b *testBroker, items []body.LogicQueueMappingItem) {
	c.t.Helper()
	req := staticRequest(c.t, "T", c.epoch, 0, func(h *codec.CreateTopicRequestHeader, d *body.TopicQueueMappingDetail) {
		if d.BrokerName, d.TotalQueues = b.o.Config.Broker().BrokerName, 2; items != nil {
			d.HostedQueues[1], h.ReadQueueNums, h.WriteQueueNums = items, 4, 4
		}
	})
	answer := b.do(req)
	require.Equal(c.t, codec.RespSuccess, answer.Code, answer.Remark)
}

// beginMove and place are the steps of mqadmin remappingStaticTopic.
func (c *staticCluster) beginMove(from, to *testBroker) {
	c.epoch++
	c.items = append(c.items, body.LogicQueueMappingItem{Gen: int32(c.epoch), QueueID: int32(c.epoch) + 1,
		BrokerName: to.o.Config.Broker().BrokerName, LogicOffset: -1, EndOffset: -1})
	c.tell(to, c.items)
	c.tell(from, c.items)
}

func (c *staticCluster) place(leader *testBroker, at int64) {
	c.items[len(c.items)-1].LogicOffset = at
	c.tell(leader, c.items)
}

// send returns the logical offset, once the message can be read.
func (c *staticCluster) send(leader *testBroker, text string) string {
	c.t.Helper()
	physical := c.items[len(c.items)-1].QueueID
	before := leader.store.MaxOffset("T", physical)
	answer := leader.mustSend("T", 1, "", text)
	require.Equal(c.t, "1", answer.Get("queueId"))
	leader.waitQueue("T", int(physical), int(before)+1)
	return answer.Get("queueOffset")
}

// read pulls to the end as a client does, and returns "offset:body" of each message.
func (c *staticCluster) read(leader *testBroker, at codec.QueueOffset) (got []string) {
	c.t.Helper()
	for {
		answer, h := leader.pull("T", 1, at)
		if answer.Code == codec.RespPullNotFound {
			require.Equal(c.t, at, h.NextBeginOffset)
			return got
		}
		require.Contains(c.t, []int{codec.RespSuccess, codec.RespPullRetryImmediately}, answer.Code, answer.Remark)
		require.Greater(c.t, h.NextBeginOffset, at)
		for _, rec := range records(c.t, answer.Body) {
			got = append(got, fmt.Sprintf("%d:%s", int64(rec.QueueOffset)+*h.OffsetDelta, rec.Body))
		}
		at = h.NextBeginOffset
	}
}

func (c *staticCluster) progress(leader *testBroker) string {
	return leader.mustCall(codec.ReqQueryConsumerOffset,
		&codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: "G", Topic: "T", QueueID: 1}, nil).Get("offset")
}

func TestStaticQueueMovesAndReturns(t *testing.T) {
	c := newStaticCluster(t, aclConf)
	a, b := c.a, c.b
	require.Equal(t, codec.RespNotLeaderForQueue, b.send("T", 1, "", []byte("x")).Code)
	require.Equal(t, []string{"0", "1"}, []string{c.send(a, "a"), c.send(a, "b")})
	a.commit("G", "T", 1, 1)
	parked := a.begin(pullRequest("G", "T", 1, 2, time.Hour))
	a.eventually(func() bool { return a.Parked() == 1 })

	c.beginMove(a, b)
	require.Equal(t, codec.RespNotLeaderForQueue, await(t, parked).Code)
	require.Equal(t, codec.RespNotLeaderForQueue, a.send("T", 1, "", []byte("x")).Code)
	require.Equal(t, "-1", c.send(b, "c"))
	require.Equal(t, []string{"0:a", "1:b"}, c.read(b, 0))
	c.place(b, 100)
	require.Equal(t, "1", c.progress(b))
	b.commit("G", "T", 1, 2)
	require.Equal(t, "2", c.progress(b))
	parked = b.begin(pullRequest("G", "T", 1, 101, time.Hour))
	b.eventually(func() bool { return b.Parked() == 1 })
	require.Equal(t, "101", c.send(b, "d"))
	require.Equal(t, "102", await(t, parked).Get("nextBeginOffset"))
	b.do(pullWith("G", "T", 1, 101, func(h *codec.PullMessageHeader) {
		h.SysFlag, h.CommitOffset = h.SysFlag|codec.PullFlagCommitOffset, 101
	}))
	require.Equal(t, map[int32]codec.QueueOffset{2: 1}, b.offsets.Offsets("G", "T"))

	c.beginMove(b, a)
	c.place(a, 200)
	stored := b.store.LastStoreTime()
	a.eventually(func() bool { return time.Now().UnixMilli() > stored+100 })
	require.Equal(t, "200", c.send(a, "e"))
	require.Equal(t, []string{"0:a", "1:b", "100:c", "101:d", "200:e"}, c.read(a, 0))
	require.Equal(t, "101", c.progress(a))
	require.NoError(t, b.offsets.Commit(netip.AddrPort{}, "G", "T", 2, 102)) // as Java stores it with a pull
	require.Equal(t, "102", c.progress(a))
	ask := func(code int, millis int64, boundary string) string {
		return a.mustCall(code, &codec.SearchOffsetRequestHeader{Topic: "T", QueueID: 1, Timestamp: millis,
			BoundaryType: boundary}, nil).Get("offset")
	}
	const search = codec.ReqSearchOffsetByTimestamp
	require.Equal(t, []string{"0", "201", "0", "200", "101", "201", "200"}, []string{ask(codec.ReqGetMinOffset, 0, ""),
		ask(codec.ReqGetMaxOffset, 0, ""), ask(search, 0, ""), ask(search, stored+1, ""), ask(search, stored, "UPPER"),
		ask(search, math.MaxInt64, ""), ask(search, math.MaxInt64, "UPPER")})

	b.stop()
	answer, _ := a.pull("T", 1, 100)
	require.Equal(t, codec.RespSystemError, answer.Code, "a segment that cannot be reached is not skipped")
	require.Equal(t, []string{"200:e"}, c.read(a, 200))
}

func TestLateMessageFollowsAStaticQueue(t *testing.T) {
	c := newStaticCluster(t, "")
	c.send(c.a, "a")
	half := c.a.mustSend("T", 1, "TRAN_MSG\x01true\x02PGROUP\x01pg", "late")
	c.beginMove(c.a, c.b)
	c.place(c.b, 100)
	_, at, err := codec.ParseOffsetMsgID(half.Get("msgId"))
	require.NoError(t, err)
	c.a.mustCall(codec.ReqEndTransaction, &codec.EndTransactionRequestHeader{ProducerGroup: "pg", CommitLogOffset: at,
		CommitOrRollback: codec.SysFlagTransactionCommit, MsgID: half.Get("transactionId")}, nil)
	c.b.waitQueue("T", 2, 1)
	require.Equal(t, []string{"100:late"}, c.read(c.b, 100))
	c.a.eventually(func() bool { return c.a.statics.Get("T").HostedQueues[1][1].LogicOffset == 100 })
}

func TestEmptySegmentIsDroppedAndSlavesFollow(t *testing.T) {
	c := newStaticCluster(t, "")
	slave := startReplica(t, c.conf+"brokerName=broker-b\nbrokerRole=SLAVE\nbrokerId=1\nslaveReadEnable=true\n")
	c.a.commit("G", "T", 1, 0)
	c.beginMove(c.a, c.b)
	c.place(c.b, 100)
	c.send(c.b, "a")
	require.NoError(t, c.b.staticQueues.Trim(c.b.statics.Lookup([]byte("T")).Queues[1]))
	c.a.stop()
	require.Equal(t, map[int32]codec.QueueOffset{2: 0}, c.b.offsets.Offsets("G", "T"))
	slave.waitQueue("T", 2, 1)
	slave.eventually(func() bool { return slave.cluster.CopyTables() == nil })
	require.Equal(t, []string{"100:a"}, c.read(c.b, 0))
	_, h := slave.pull("T", 1, 100)
	require.EqualValues(t, 101, h.NextBeginOffset)
}
