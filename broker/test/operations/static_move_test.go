package operations_test

import (
	"math"
	"net/netip"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
)

func progress(c *StaticCluster, leader *Instance) string {
	return leader.MustCall(codec.ReqQueryConsumerOffset,
		&codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: "G", Topic: "T", QueueID: 1}, nil).Get("offset")
}

func TestStaticQueueMovesAndReturns(t *testing.T) {
	c := NewStaticCluster(t, ACLConf)
	a, b := c.A, c.B
	require.Equal(t, codec.RespNotLeaderForQueue, b.Send("T", 1, "", []byte("x")).Code)
	require.Equal(t, []string{"0", "1"}, []string{c.Send(a, "a"), c.Send(a, "b")})
	a.Commit("G", "T", 1, 1)
	parked := a.Begin(PullRequest("G", "T", 1, 2, time.Hour))
	a.Eventually(func() bool { return a.Parked() == 1 })

	c.BeginMove(a, b)
	require.Equal(t, codec.RespNotLeaderForQueue, Await(t, parked).Code)
	require.Equal(t, codec.RespNotLeaderForQueue, a.Send("T", 1, "", []byte("x")).Code)
	require.Equal(t, "-1", c.Send(b, "c"))
	require.Equal(t, []string{"0:a", "1:b"}, c.Read(b, 0))
	c.Place(b, 100)
	require.Equal(t, "1", progress(c, b))
	b.Commit("G", "T", 1, 2)
	require.Equal(t, "2", progress(c, b))
	parked = b.Begin(PullRequest("G", "T", 1, 101, time.Hour))
	b.Eventually(func() bool { return b.Parked() == 1 })
	require.Equal(t, "101", c.Send(b, "d"))
	require.Equal(t, "102", Await(t, parked).Get("nextBeginOffset"))
	b.Do(PullWith("G", "T", 1, 101, func(h *codec.PullMessageHeader) {
		h.SysFlag, h.CommitOffset = h.SysFlag|codec.PullFlagCommitOffset, 101
	}))
	require.Equal(t, map[int32]codec.QueueOffset{2: 1}, b.Offsets.Offsets("G", "T"))

	c.BeginMove(b, a)
	c.Place(a, 200)
	stored := b.Store().LastStoreTime()
	a.Eventually(func() bool { return time.Now().UnixMilli() > stored+100 })
	require.Equal(t, "200", c.Send(a, "e"))
	require.Equal(t, []string{"0:a", "1:b", "100:c", "101:d", "200:e"}, c.Read(a, 0))
	require.Equal(t, "101", progress(c, a))
	require.NoError(t, b.Offsets.Commit(netip.AddrPort{}, "G", "T", 2, 102)) // as Java stores it with a pull
	require.Equal(t, "102", progress(c, a))
	ask := func(code int, millis int64, boundary string) string {
		return a.MustCall(code, &codec.SearchOffsetRequestHeader{Topic: "T", QueueID: 1, Timestamp: millis,
			BoundaryType: boundary}, nil).Get("offset")
	}
	const search = codec.ReqSearchOffsetByTimestamp
	require.Equal(t, []string{"0", "201", "0", "200", "101", "201", "200"}, []string{ask(codec.ReqGetMinOffset, 0, ""),
		ask(codec.ReqGetMaxOffset, 0, ""), ask(search, 0, ""), ask(search, stored+1, ""), ask(search, stored, "UPPER"),
		ask(search, math.MaxInt64, ""), ask(search, math.MaxInt64, "UPPER")})

	b.Stop()
	answer, _ := a.Pull("T", 1, 100)
	require.Equal(t, codec.RespSystemError, answer.Code, "a segment that cannot be reached is not skipped")
	require.Equal(t, []string{"200:e"}, c.Read(a, 200))
}

func TestLateMessageFollowsAStaticQueue(t *testing.T) {
	c := NewStaticCluster(t, "")
	c.Send(c.A, "a")
	half := c.A.MustSend("T", 1, "TRAN_MSG\x01true\x02PGROUP\x01pg", "late")
	c.BeginMove(c.A, c.B)
	c.Place(c.B, 100)
	at := LogOffset(t, half)
	c.A.MustCall(codec.ReqEndTransaction, &codec.EndTransactionRequestHeader{ProducerGroup: "pg", CommitLogOffset: at,
		CommitOrRollback: codec.SysFlagTransactionCommit, MsgID: half.Get("transactionId")}, nil)
	c.B.WaitQueue("T", 2, 1)
	require.Equal(t, []string{"100:late"}, c.Read(c.B, 100))
	c.A.Eventually(func() bool { return c.A.Statics.Get("T").HostedQueues[1][1].LogicOffset == 100 })
}

func TestEmptySegmentIsDroppedAndSlavesFollow(t *testing.T) {
	c := NewStaticCluster(t, "")
	slave := StartReplica(t, c.Conf+"brokerName=broker-b\nbrokerRole=SLAVE\nbrokerId=1\nslaveReadEnable=true\n")
	c.A.Commit("G", "T", 1, 0)
	c.BeginMove(c.A, c.B)
	c.Place(c.B, 100)
	c.Send(c.B, "a")
	require.NoError(t, c.B.StaticQueues.Trim(c.B.Statics.Lookup([]byte("T")).Queues[1]))
	c.A.Stop()
	require.Equal(t, map[int32]codec.QueueOffset{2: 0}, c.B.Offsets.Offsets("G", "T"))
	slave.WaitQueue("T", 2, 1)
	slave.Eventually(func() bool { return slave.Cluster.CopyTables() == nil })
	require.Equal(t, []string{"100:a"}, c.Read(c.B, 0))
	_, h := slave.Pull("T", 1, 100)
	require.EqualValues(t, 101, h.NextBeginOffset)
}

func TestBroadcastBeginsBeforeTheMoveOfAStaticQueue(t *testing.T) {
	c := NewStaticCluster(t, "")
	nextMillisecond := func() {
		now := time.Now().UnixMilli()
		c.B.Eventually(func() bool { return time.Now().UnixMilli() > now })
	}
	join := func(at *Instance) *Peer {
		nextMillisecond()
		return at.Dial().BroadcastAs(t, strconv.FormatInt(time.Now().UnixMilli(), 10))
	}
	fromEnd := func(p *Peer) []string {
		answer := p.MustCall(codec.ReqGetMaxOffset, &codec.GetMaxOffsetRequestHeader{Topic: "T", QueueID: 1}, nil)
		end, err := strconv.Atoi(answer.Get("offset"))
		require.NoError(t, err)
		got, _ := p.PullOn(1, codec.QueueOffset(end))
		return got
	}
	c.Send(c.A, "too early")
	unmoved, moving, moved, late, running := join(c.A), join(c.B), join(c.B), join(c.B), join(c.B)
	c.Send(c.A, "a")
	assert.Equal(t, []string{"a"}, fromEnd(unmoved))
	c.BeginMove(c.A, c.B)
	assert.Equal(t, []string{"a"}, fromEnd(moving))
	c.Place(c.B, 100)
	assert.Equal(t, []string{"a"}, fromEnd(moved))
	c.Send(c.B, "b")
	assert.Equal(t, []string{"a", "b"}, fromEnd(late))
	assert.Empty(t, fromEnd(late), "only its first pull is led back")
	assert.Empty(t, fromEnd(join(c.B)), "it has started after both")
	got, _ := running.PullOn(1, 100)
	assert.Equal(t, []string{"b"}, got, "it has an offset of its own")
}
