package operations_test

import (
	"bytes"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/rate"
	"skylark/internal/testkit/grpcclient"
)

func limited(t *testing.T, resp *codec.Command, why string) {
	t.Helper()
	require.Equal(t, codec.RespSystemBusy, resp.Code, resp.Remark)
	require.Contains(t, resp.Remark, why)
}

func batchOfSize(t *testing.T, queue, n int) *codec.Command {
	return SendWith("T", bytes.Repeat(BatchEntry(t, "m", ""), n), func(h *codec.SendMessageHeader) {
		h.Batch, h.QueueID = true, int32(queue)
	})
}

func TestTopicSendLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := StartPopBroker(t, "")
		b.LimitTopic("T", 1, "+max.send.rate=10")
		require.Equal(t, codec.RespMessageIllegal, b.Send("T", 0, "", nil).Code, "and takes no token")
		Permitted(t, b.Do(batchOfSize(t, 0, 6)))
		limited(t, b.Do(batchOfSize(t, 0, 6)), "topic T is limited to 10 messages")
		for range 4 {
			b.MustSend("T", 0, "DELAY\x011\x02", "later")
		}
		b.LimitTopic("T", 2, "") // no new burst
		limited(t, b.Send("T", 0, "", []byte("m")), rate.SendRate)
		old := SendRequest("T", 0, "", []byte("m"))
		old.Version = codec.Version349
		require.Equal(t, codec.RespServiceNotAvailable, b.Do(old).Code)
		Permitted(t, b.Do(SendWith("T", []byte("due elsewhere"), func(h *codec.SendMessageHeader) {
			h.ProducerGroup, h.QueueID = []byte(codec.InnerProducerGroup), 0
		})))
		b.LimitTopic("T", 2, "+max.send.rate=1")
		b.WaitQueue("T", 0, 11)

		b = b.Restart()
		Permitted(t, b.Do(batchOfSize(t, 0, 50)))
		<-time.After(40 * time.Second)
		limited(t, b.Send("T", 0, "", []byte("m")), rate.SendRate)
		limited(t, b.Send("T", 0, "", []byte("m")), "topic T is limited to 1 message a second")
		b.LimitTopic("T", 2, "-max.send.rate")
		b.SendN("T", 0, 3)
		require.EqualValues(t, 64, b.Store().MaxOffset("T", 0))
	})
}

func TestUserLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := StartPopBroker(t, ACLConf+"userMaxSendRate=2\n")
		b.LimitTopic("T", 1, "+max.send.rate=10")
		ann, bob := b.AddUser("ann", "Topic:T Pub,Sub", "Group:g Sub"), b.AddUser("bob", "Topic:T Pub")
		Permitted(t, ann.Do(batchOfSize(t, 0, 2)))
		for range 20 {
			limited(t, b.As("ann").Do(SendWith("T", []byte("m"), func(h *codec.SendMessageHeader) {
				h.ProducerGroup = []byte(codec.InnerProducerGroup)
			})), "user ann is limited to 2 messages")
		}
		b.LimitUser("bob", rate.SendRate, "unlimited")
		b.LimitUser("bob", rate.SendBytes, "1000")
		for range 3 {
			Permitted(t, bob.Send("T", 0, "", make([]byte, 300)))
		}
		limited(t, bob.Send("T", 0, "", make([]byte, 300)), rate.SendBytes)
		Permitted(t, b.Do(batchOfSize(t, 0, 5)))
		limited(t, bob.Send("T", 0, "", []byte("m")), "topic T")
		b.RequireMetrics(map[string]float64{
			"skylark_limit kind=user name=ann limit=max.send.rate":         2,
			"skylark_limited_requests_total name=ann":                      20,
			"skylark_limited_requests_total name=bob limit=max.send.bytes": 1,
			"skylark_limited_requests_total kind=topic name=T":             1,
		})

		b.LimitUser("ann", rate.Connections, "2")
		b = b.Restart()
		first, second, third := b.As("ann"), b.As("ann"), b.As("ann")
		pull := func(p *Peer) *codec.Command { return p.Do(PullRequest("g", "T", 0, 0, 0)) }
		Permitted(t, pull(first))
		Permitted(t, pull(second))
		limited(t, pull(third), "user ann may have 2 connections")
		requirePhrase(third, PullRequest("g", "T", 0, 0, 0), "{}user {} may have {} connections to this server ({})",
			rate.Remark, "ann", "2", rate.Connections)
		first.Conn.Close()
		synctest.Wait()
		Permitted(t, pull(third))
		b.LimitUser("ann", rate.Connections, "1")
		limited(t, pull(second), rate.Connections)
		Permitted(t, pull(third))
	})
}

// ownRetry is what Java's consumers send when a send-back has failed.
func ownRetry(producerGroup, properties string) *codec.Command {
	return SendWith(codec.RetryTopic("g"), []byte("m"), func(h *codec.SendMessageHeader) {
		h.ProducerGroup, h.QueueID, h.Properties = []byte(producerGroup), 0, codec.Field{Value: []byte(properties)}
	})
}

func TestOnlyRetriesPassTheLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := StartPopBroker(t, ACLConf+"userMaxSendRate=1\nuserMaxConnections=1\n")
		const origin = "RETRY_TOPIC\x01T\x02"
		first, second := b.AddUser("ann", "Topic:T Pub,Sub", "Group:g Sub"), b.As("ann")
		id := first.MustSend("T", 0, "UNIQ_KEY\x01u\x02", "m").Get("msgId")
		b.WaitQueue("T", 0, 1)
		retry := func(id, text string, attempt int32) *codec.Command {
			return SendWith(codec.RetryTopic("g"), []byte(text), func(h *codec.SendMessageHeader) {
				h.ProducerGroup, h.QueueID, h.ReconsumeTimes = []byte(codec.InnerProducerGroup), 0, attempt
				h.Properties = codec.Field{Value: []byte(origin + "ORIGIN_MESSAGE_ID\x01" + id + "\x02")}
			})
		}
		// A retry is never refused. One that counts takes the next second's token from the user's producers.
		f := func(p *Peer, req *codec.Command, counts bool) {
			t.Helper()
			Permitted(t, p.Do(req))
			if counts {
				<-time.After(time.Second)
				limited(t, first.Do(ownRetry("p", origin)), rate.SendRate)
			}
			<-time.After(time.Second)
			first.MustSend("T", 0, "", "next")
		}
		attempt := int32(0)
		for p, limit := range map[*Peer]string{first: rate.SendRate, second: rate.Connections} {
			limited(t, p.Do(ownRetry("p", origin)), limit)
			limited(t, p.Do(ownRetry(codec.InnerProducerGroup, "")), limit)
			f(p, ownRetry(codec.InnerProducerGroup, origin), true)
			f(p, ownRetry(codec.InnerProducerGroup, "RETRY_TOPIC\x01StaticElsewhere\x02"), true)
			for _, id := range []string{id, "u"} {
				attempt++
				f(p, retry("unknown", "m", attempt), true)
				f(p, retry(id, "another body", attempt), true)
				f(p, retry(id, "m", 1000), true)
				f(p, retry(id, "m", attempt), false)
				f(p, retry(id, "m", attempt), true)
			}
		}
		require.EqualValues(t, 2, b.Metric("skylark_limited_requests_total name=ann limit=max.connections"))
	})
}

// readFor runs each reader in a loop, and returns how many messages each has got in the time.
func readFor(d time.Duration, readers ...func() int) []int {
	got, end := make([]int, len(readers)), time.Now().Add(d)
	var all sync.WaitGroup
	for i, read := range readers {
		all.Go(func() {
			for n := read(); time.Now().Before(end); n = read() {
				got[i] += n
			}
		})
	}
	all.Wait()
	return got
}

func pullLoop(p *Peer, queue int, hold time.Duration) func() int {
	var at codec.QueueOffset
	return func() int {
		resp, h := p.Pulled(<-p.Begin(PullRequest("g", "T", queue, at, hold)))
		n := len(Bodies(p.T, resp))
		assert.Contains(p.T, []int{codec.RespSuccess, codec.RespPullRetryImmediately}, resp.Code)
		at += codec.QueueOffset(n)
		assert.Equal(p.T, at, h.NextBeginOffset)
		return n
	}
}

func popLoop(p *Peer, wait time.Duration) func() int {
	return func() int {
		got, _ := PopAnswer(p.T, <-p.Begin(PopRequest("T", -1, 32, time.Hour, wait, nil)))
		return len(got)
	}
}

func startBacklog(t *testing.T, queues, each, perSecond int) *Instance {
	b := StartPopBroker(t, "")
	b.CreateTopic("T", int32(queues), 6)
	for q := range queues {
		for range each / 100 {
			Permitted(t, b.Do(batchOfSize(t, q, 100)))
		}
		b.WaitQueue("T", q, each)
	}
	b.LimitGroup("g", perSecond)
	return b
}

func TestQueuesShareTheReceiveRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBacklog(t, 3, 1000, 100)
		readers := []func() int{pullLoop(b.Peer, 0, 15*time.Second), pullLoop(b.Peer, 1, 0), pullLoop(b.Dial(), 2, time.Second)}
		got := readFor(10*time.Second, readers...)
		require.InEpsilon(t, 1000, got[0]+got[1]+got[2], 0.05)
		got = readFor(3*time.Second, readers...)
		require.InDeltaSlice(t, []int{100, 100, 100}, got, 4)
	})
}

func TestMembersShareTheReceiveRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBacklog(t, 2, 1000, 100)
		greedy := popLoop(b.Dial(), 15*time.Second)
		readers := []func() int{popLoop(b.Peer, 0), greedy, greedy, greedy}
		got := readFor(10*time.Second, readers...)
		require.InEpsilon(t, 1000, got[0]+got[1]+got[2]+got[3], 0.05)
		require.InDelta(t, 150, readFor(3*time.Second, readers...)[0], 6)
	})
}

func TestNoQueueStarvesInALineLongerThanAPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBacklog(t, 12, 100, 1)
		var readers []func() int
		for q := range 12 {
			readers = append(readers, pullLoop(b.Peer, q, 3*time.Second))
		}
		require.GreaterOrEqual(t, slices.Min(readFor(50*time.Second, readers...)), 3)
	})
}

// The last queue reaches the head of the line after one poll has ended, and before the next begins.
func TestAQueueKeepsItsPlaceBetweenTwoPolls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBacklog(t, 3, 100, 1)
		pull := func(queue int, hold time.Duration) <-chan *codec.Command {
			defer synctest.Wait()
			return b.Begin(PullRequest("g", "T", queue, 0, hold))
		}
		<-pull(0, 0)
		pull(0, time.Minute)
		pull(1, time.Minute)
		short := pull(2, 1200*time.Millisecond)
		pull(0, time.Minute)
		pull(1, time.Minute)
		require.Equal(t, codec.RespPullRetryImmediately, (<-short).Code)
		<-time.After(1100 * time.Millisecond)
		Permitted(t, <-pull(2, 1200*time.Millisecond))
	})
}

func TestRequestsInTheLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBacklog(t, 1, 100, 1)
		for range 5 { // polls that find nothing take nothing
			require.Equal(t, codec.RespPullNotFound, b.Do(PullRequest("g", "T", 0, 100, 0)).Code)
		}
		began := time.Now()
		require.Len(t, Bodies(t, b.Do(PullRequest("g", "T", 0, 0, 0))), 1)
		held := b.Begin(PullWith("g", "T", 0, 1, func(h *codec.PullMessageHeader) {
			h.SysFlag, h.CommitOffset = h.SysFlag|codec.PullFlagCommitOffset, 1
		}))
		synctest.Wait()
		at, _ := b.Offsets.Query("g", "T", 0)
		require.EqualValues(t, 1, at, "the offset does not wait")
		require.Empty(t, held)
		b.RequireMetrics(map[string]float64{"skylark_limited_requests_total kind=group name=g": 1})
		b.LimitGroup("g", 0)
		require.Len(t, Bodies(t, <-held), 32)
		require.Less(t, time.Since(began), 100*time.Millisecond)

		b.LimitGroup("g", 1)
		b.Do(PullRequest("g", "T", 0, 0, 0))
		pull, pop := b.Begin(PullRequest("g", "T", 0, 1, time.Hour)), b.Begin(PopRequest("T", -1, 1, time.Hour, time.Hour, nil))
		synctest.Wait()
		b.Stop()
		require.Equal(t, codec.RespPullRetryImmediately, (<-pull).Code)
		require.Equal(t, codec.RespPollingTimeout, (<-pop).Code)
	})
}

func orderlyPop(attempt string) *codec.Command {
	return PopRequest("T", -1, 32, time.Hour, time.Minute, func(h *codec.PopMessageRequestHeader) {
		h.Order, h.AttemptID = true, attempt
	})
}

// A queue that the repetition left out would stay blocked for the invisible time.
func TestLimitDoesNotCutARepeatedPop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBacklog(t, 4, 0, 4)
		for q := range 4 {
			b.SendN("T", q, 1)
		}
		for range 2 {
			got, _ := PopAnswer(t, <-b.Begin(orderlyPop("lost")))
			require.Len(t, got, 4)
		}
	})
}

// The next master would not know that the queue is taken, and give it to a second member.
func TestPopInTheLineTakesNothingDuringAHandover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBacklog(t, 2, 100, 1)
		Permitted(t, b.Do(orderlyPop("first")))
		held := b.Begin(orderlyPop("second"))
		synctest.Wait()
		b.Cluster.Gate().Hold()
		defer b.Cluster.Gate().Release()
		require.Equal(t, codec.RespPollingTimeout, (<-held).Code)
	})
}

func TestPopsInTheLineSeeNoErrorAfterAHandover(t *testing.T) {
	g := StartGuided(t)
	a, b := g.Broker("timerWheelEnable=true\n"), g.Broker("timerWheelEnable=true\n")
	a.CreateTopic("T", 1, 6)
	g.InSync(a, 2)
	a.LimitGroup("g", 1)
	Permitted(t, a.Do(batchOfSize(t, 0, 100)))
	var held []<-chan *codec.Command
	for range 30 {
		held = append(held, a.Begin(PopRequest("T", -1, 1, time.Hour, time.Minute, nil)))
	}
	a.Eventually(func() bool { return a.Broker.Receive.Engine().Polling().Len() > 10 })
	_, err := g.HandOver(-1)
	require.NoError(t, err)
	b.LimitGroup("g", 0)
	for _, answer := range held {
		resp := <-answer
		require.Contains(t, []int{codec.RespSuccess, codec.RespPollingTimeout}, resp.Code, resp.Remark)
	}
}

func TestGRPCRateLimits(t *testing.T) {
	b := StartGRPC(t, ACLConf)
	b.AddUser("ann", "Topic:T Pub,Sub", "Group:G Sub")
	b.LimitUser("ann", rate.SendBytes, "1")
	b.LimitUser("ann", rate.Connections, "1")
	b.LimitGroup("G", 1)
	o := grpcclient.Options{Group: "G", Credentials: Credentials("ann")}
	c := b.SDK(o)
	c.Send(string(make([]byte, 3600)), nil)
	RequireStatus(t, ErrorOf(c.TrySend("m", nil)), v2.Code_TOO_MANY_REQUESTS, rate.SendBytes)
	b.SendN("T", 0, 5)
	for range 2 {
		got, err := c.TryReceive(nil)
		require.NoError(t, err)
		require.Len(t, got, 1)
	}
	other := b.SDK(o)
	RequireStatus(t, ErrorOf(other.TryReceive(nil)), v2.Code_TOO_MANY_REQUESTS, rate.Connections)
	c.Close()
	b.Eventually(func() bool { return ErrorOf(other.TryReceive(nil)) == nil })
}
