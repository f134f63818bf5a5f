package messaging_test

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/vfs"
)

// A pull outside of the queue is told where to go on, never back to 0.
func TestOffsetsOutsideTheQueue(t *testing.T) {
	b := StartBroker(t, "")
	for i := range 10 {
		b.MustSend("T", 0, "", fmt.Sprint("m", i))
	}
	b.WaitQueue("T", 0, 10)
	b.CreateTopic("dark", 1, 2)
	f := func(topicName string, queueID int, at codec.QueueOffset, code int, next, lo, hi int64) {
		t.Helper()
		for _, ask := range []int{codec.ReqPullMessage, codec.ReqLitePullMessage} {
			req := PullRequest("g", topicName, queueID, at, 0)
			req.Code = ask
			answer, h := b.Pulled(b.Do(req))
			require.Equal(t, code, answer.Code, "%s %d %d: %s", topicName, queueID, at, answer.Remark)
			require.EqualValues(t, next, h.NextBeginOffset)
			require.EqualValues(t, lo, h.MinOffset)
			require.EqualValues(t, hi, h.MaxOffset)
			for _, field := range []string{"nextBeginOffset", "minOffset", "maxOffset", "suggestWhichBrokerId"} {
				require.NotEmpty(t, answer.Get(field), "Java clients want all four in every answer")
			}
			require.NotEmpty(t, answer.Remark)
		}
	}
	f("T", 0, 10, codec.RespPullNotFound, 10, 0, 10)
	f("T", 0, 11, codec.RespPullOffsetMoved, 10, 0, 10)
	f("T", 0, 1000000, codec.RespPullOffsetMoved, 10, 0, 10)
	f("T", 0, 1<<62, codec.RespPullOffsetMoved, 10, 0, 10)
	f("T", 0, -1, codec.RespPullOffsetMoved, 0, 0, 10)
	f("T", 0, -1<<63, codec.RespPullOffsetMoved, 0, 0, 10)
	f("T", 1, 0, codec.RespPullNotFound, 0, 0, 0)
	f("T", 1, 7, codec.RespPullOffsetMoved, 0, 0, 0)
	f("T", 4, 0, codec.RespInvalidParameter, 0, 0, 0)
	f("T", -1, 0, codec.RespInvalidParameter, 0, 0, 0)
	f("unknown", 0, 0, codec.RespTopicNotExist, 0, 0, 0)
	f("dark", 0, 0, codec.RespNoPermission, 0, 0, 0)
	require.Zero(t, b.Parked())
	require.Nil(t, b.Topics.Get("unknown"), "a pull makes no topic")
}

// After a clean-up: below the minimum a pull is told the minimum.
func TestOffsetBelowTheMinimum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true,
			Conf: "fileReservedTime=1\ndeleteWhen=00;01;02;03;04;05;06;" +
				"07;08;09;10;11;12;13;14;15;16;17;18;19;20;21;22;23\nmappedFileSizeConsumeQueue=2000\n" +
				"serverChannelMaxIdleTimeSeconds=1000000\n"})
		send := func(n int) {
			for range n {
				b.MustSend("T", 0, "", strings.Repeat("x", 10<<10))
			}
		}
		send(300) // three files
		time.Sleep(3 * time.Hour)
		send(10)
		time.Sleep(3 * time.Hour)
		lo := b.Store().MinOffset("T", 0)
		require.Positive(t, lo)
		answer, h := b.Pull("T", 0, lo-2)
		require.Equal(t, codec.RespPullOffsetMoved, answer.Code)
		require.Equal(t, lo, h.NextBeginOffset)
		require.Equal(t, lo, h.MinOffset)
		require.EqualValues(t, 310, h.MaxOffset)
		b.MustCall(codec.ReqGetMinOffset, &codec.TopicQueueRequestHeader{Topic: "T"}, nil)
		answer, _ = b.Pull("T", 0, lo)
		require.Equal(t, codec.RespSuccess, answer.Code)
		// A group that is new to a queue whose beginning is gone.
		answer = b.Call(codec.ReqQueryConsumerOffset, &codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: "new",
			Topic: "T"}, nil)
		require.Equal(t, codec.RespQueryNotFound, answer.Code)
	})
}

// A message that arrives between the miss and the parking of a pull is not overlooked. There is no
// rule that looks again after a while which could hide that.
func TestArrivalWhileParking(t *testing.T) {
	b := StartBroker(t, "")
	rounds := 3000
	if testing.Short() || RaceEnabled {
		rounds = 300
	}
	producer := b.Dial()
	b.MustSend("T", 0, "TAGS\x01none", "first")
	b.WaitQueue("T", 0, 1)
	f := func(expression, tags string) {
		t.Helper()
		at := b.Store().MaxOffset("T", 0)
		for i := range rounds {
			req := PullWith("g", "T", 0, at, func(h *codec.PullMessageHeader) {
				h.SysFlag |= codec.PullFlagSuspend
				h.SuspendTimeoutMillis, h.Subscription = MaxSuspend.Milliseconds(), []byte(expression)
			})
			pulled := b.Begin(req)
			for range rand.IntN(4) * 50 { // now and then the pull has the time to park
				runtime.Gosched()
			}
			sent := producer.MustSend("T", 0, "TAGS\x01"+tags, fmt.Sprint(i))
			answer, h := b.Pulled(Await(t, pulled))
			require.Equal(t, codec.RespSuccess, answer.Code, answer.Remark)
			require.Equal(t, []string{fmt.Sprint(i)}, Bodies(t, answer))
			require.Equal(t, sent.Get("queueOffset"), fmt.Sprint(h.NextBeginOffset-1))
			at = h.NextBeginOffset
		}
		require.Zero(t, b.Parked())
	}
	f("*", "A")
	f("A || B", "B")
}

// The same, with a filter that few messages pass.
func TestArrivalOfFilteredMessages(t *testing.T) {
	b := StartBroker(t, "")
	b.MustSend("T", 0, "", "first")
	b.WaitQueue("T", 0, 1)
	at := codec.QueueOffset(1)
	pull := func() <-chan *codec.Command {
		return b.Begin(PullWith("g", "T", 0, at, func(h *codec.PullMessageHeader) {
			h.SysFlag |= codec.PullFlagSuspend
			h.SuspendTimeoutMillis, h.Subscription = MaxSuspend.Milliseconds(), []byte("rare")
		}))
	}
	for round := range 5 {
		pulled := pull()
		for i := range 1000 {
			tag := "common"
			if i == 999 {
				tag = "rare"
			}
			b.MustSend("T", 0, "TAGS\x01"+tag, fmt.Sprint(round))
		}
		for { // a client pulls again until it has something
			answer, h := b.Pulled(Await(t, pulled))
			require.GreaterOrEqual(t, h.NextBeginOffset, at)
			at = h.NextBeginOffset
			if answer.Code == codec.RespSuccess {
				require.Equal(t, []string{fmt.Sprint(round)}, Bodies(t, answer))
				break
			}
			require.Equal(t, codec.RespPullRetryImmediately, answer.Code)
			pulled = pull()
		}
	}
	require.Zero(t, b.Parked())
}

// A parked pull ends with its connection, or after the time it asked for.
func TestParkedPullsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true})
		b.CreateTopic("T", 4, 6)
		c := b.Dial()
		for i := range 100 {
			c.Begin(PullRequest("g", "T", i%4, 0, 20*time.Second))
		}
		began := time.Now()
		pulled := b.Begin(PullRequest("g", "T", 0, 0, 7*time.Second))
		synctest.Wait()
		require.Equal(t, 101, b.Parked())
		c.Conn.Close()
		synctest.Wait()
		require.Equal(t, 1, b.Parked(), "those of the lost connection are forgotten")
		answer, h := b.Pulled(Await(t, pulled))
		require.Equal(t, codec.RespPullNotFound, answer.Code)
		require.Zero(t, h.NextBeginOffset)
		require.InDelta(t, 7, time.Since(began).Seconds(), 1)
		require.Zero(t, b.Parked())

		// The broker's end answers what is parked.
		pulled = b.Begin(PullRequest("g", "T", 0, 0, 20*time.Second))
		synctest.Wait()
		b.Stop()
		require.Equal(t, codec.RespPullNotFound, Await(t, pulled).Code)
	})
}

// The codes of subscriptions that are missing, old or broken.
func TestSubscriptionVersions(t *testing.T) {
	b := StartBroker(t, "")
	b.MustSend("T", 0, "TAGS\x01A", "a")
	b.MustSend("T", 0, "TAGS\x01B", "b")
	b.WaitQueue("T", 0, 2)
	pull := func(version int64) *codec.Command {
		t.Helper()
		answer, _ := b.Pulled(b.Do(PullWith("g", "T", 0, 0, func(h *codec.PullMessageHeader) {
			h.SysFlag, h.Subscription, h.ExpressionType, h.SubVersion = 0, nil, nil, version
		})))
		return answer
	}
	require.Equal(t, codec.RespSubscriptionNotExist, pull(1).Code, "no heartbeat")
	b.Beat("c1", Consumer(t, "g", 100, "other *"))
	require.Equal(t, codec.RespSubscriptionNotExist, pull(1).Code, "not subscribed")
	b.Beat("c1", Consumer(t, "g", 100, "T A"))
	require.Equal(t, codec.RespSubscriptionNotLatest, pull(101).Code)
	b.Beat("c1", Consumer(t, "g", 101, "T B"))
	answer := pull(101)
	require.Equal(t, codec.RespSuccess, answer.Code)
	require.Equal(t, []string{"b"}, Bodies(t, answer))
	b.Beat("c1", Consumer(t, "g", 100, "T A"))
	require.Equal(t, []string{"b"}, Bodies(t, pull(101)), "an older heartbeat changes nothing")
	require.Equal(t, []string{"b"}, Bodies(t, pull(100)))

	// Each expression by the pull's own flag.
	f := func(typ, expression string, code int) {
		t.Helper()
		answer := b.Do(PullWith("g", "T", 0, 0, func(h *codec.PullMessageHeader) {
			h.Subscription, h.ExpressionType = []byte(expression), []byte(typ)
		}))
		require.Equal(t, code, answer.Code, "%s %q: %s", typ, expression, answer.Remark)
		require.NotEmpty(t, answer.Remark)
	}
	f("TAG", "||", codec.RespSubscriptionParseFailed)
	f("SQL92", "a between 0 3", codec.RespSubscriptionParseFailed)
	f("SQL92", "", codec.RespSubscriptionParseFailed)
	f("XPATH", "a", codec.RespSubscriptionParseFailed)
	f("", "B", codec.RespSuccess)
	f("TAG", "", codec.RespSuccess)
}

// Members of one group that subscribe to different topics each keep their subscription. The broker reports
// the difference once per change and names both.
func TestUnequalSubscriptions(t *testing.T) {
	b := StartBroker(t, "")
	for _, name := range []string{"A", "B"} {
		b.MustSend(name, 0, "", "in "+name)
		b.WaitQueue(name, 0, 1)
	}
	other := b.Dial()
	pull := func(p *Peer, topicName string, version int64) *codec.Command {
		return p.Do(PullWith("g", topicName, 0, 0, func(h *codec.PullMessageHeader) {
			h.SysFlag, h.SubVersion = 0, version
		}))
	}
	const rounds = 20
	for version := range int64(rounds) {
		b.Beat("c1", Consumer(t, "g", version, "A *"))
		require.Equal(t, []string{"in A"}, Bodies(t, pull(b.Peer, "A", version)))
		require.Equal(t, codec.RespSubscriptionNotExist, pull(b.Peer, "B", version).Code)
		other.Beat("c2", Consumer(t, "g", version, "B *"))
		require.Equal(t, []string{"in B"}, Bodies(t, pull(other, "B", version)))
		require.Equal(t, []string{"in A"}, Bodies(t, pull(b.Peer, "A", version)))
	}
	var said []string
	for line := range strings.Lines(b.Log.String()) {
		if strings.Contains(line, "c1") && strings.Contains(line, "c2") {
			said = append(said, line)
		}
	}
	require.NotEmpty(t, said)
	require.LessOrEqual(t, len(said), 2, "once per change, not per heartbeat")
	var table body.ConsumerConnection
	b.MustCall(codec.ReqGetConsumerConnectionList, &codec.ConsumerGroupRequestHeader{ConsumerGroup: "g"}, &table)
	require.Len(t, table.ConnectionSet, 2)
	require.Len(t, table.SubscriptionTable, 2)
	conflict := "clients c1 [A TAG *] and c2 [B TAG *]"
	require.Equal(t, conflict, table.SubscriptionConflict)
	require.Equal(t, "*  (MEMBERS SUBSCRIBE DIFFERENTLY: "+conflict+")", table.SubscriptionTable["B"].SubString,
		"seen by who looks with mqadmin")
	info := b.RuntimeInfo()
	require.Equal(t, []string{conflict, "1", "1"}, []string{info["subscriptionConflict_g"], info["subscriptionConflicts"],
		info["subscriptionConflictsTotal"]})
	other.Conn.Close()
	b.Eventually(func() bool { return b.Clients.Consumers().Get("g").Conflict() == "" })
	b.Beat("c1", Consumer(t, "g", rounds, "A *"))
	require.Contains(t, b.Log.String(), "members of a group subscribe the same again")
	table = body.ConsumerConnection{}
	b.MustCall(codec.ReqGetConsumerConnectionList, &codec.ConsumerGroupRequestHeader{ConsumerGroup: "g"}, &table)
	require.Equal(t, "*", table.SubscriptionTable["A"].SubString)
}
