package messaging_test

import (
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
)

// Members come and go: by heartbeat, by word, by the end of their connection. The others are told each time.
func TestMembership(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Virtual(t, "")
		one, two, three := b.Dial(), b.Dial(), b.Dial()
		require.Nil(t, b.Members("G"))
		answer := one.Beat("c1", Consumer(t, "G", 1, "T *"))
		require.Equal(t, "true", answer.Get(codec.ExtSupportHeartbeatV2))
		require.Equal(t, "true", answer.Get(codec.ExtSubscriptionChanged), "V1 clients always send all")
		synctest.Wait()
		require.Equal(t, []string{"G"}, one.Notices())
		two.Beat("c2", Consumer(t, "G", 1, "T *"), Consumer(t, "H", 1, "T *"))
		synctest.Wait()
		require.Equal(t, []string{"G"}, one.Notices())
		require.ElementsMatch(t, []string{"G", "H"}, two.Notices())
		require.ElementsMatch(t, []string{"c1", "c2"}, b.Members("G"))
		two.Beat("c2", Consumer(t, "G", 1, "T *"), Consumer(t, "H", 1, "T *"))
		synctest.Wait()
		require.Empty(t, one.Notices(), "nothing has changed")
		one.Beat("c1", Consumer(t, "G", 2, "T A"))
		synctest.Wait()
		require.Empty(t, two.Notices(), "nor has the membership")
		one.Beat("c1", Consumer(t, "G", 3, "T A", "T2 *"))
		synctest.Wait()
		require.Equal(t, []string{"G"}, two.Notices(), "a new topic to divide")
		one.Notices()
		three.Beat("c3", Consumer(t, "G", 3, "T A", "T2 *"))
		synctest.Wait()
		one.Notices()
		two.Notices()
		three.Notices()

		one.MustCall(codec.ReqUnregisterClient, &codec.UnregisterClientRequestHeader{ClientID: "c1",
			ConsumerGroup: "G"}, nil)
		synctest.Wait()
		require.ElementsMatch(t, []string{"c2", "c3"}, b.Members("G"))
		require.Equal(t, []string{"G"}, two.Notices())
		require.Equal(t, []string{"G"}, three.Notices())
		require.Empty(t, one.Notices())
		two.Conn.Close()
		synctest.Wait()
		require.Equal(t, []string{"c3"}, b.Members("G"))
		require.Nil(t, b.Members("H"))
		require.Equal(t, []string{"G"}, three.Notices())
		three.Conn.Close()
		synctest.Wait()
		require.Nil(t, b.Members("G"))
		require.NotNil(t, b.Groups.Get("G"), "the group itself stays")
	})
}

// A client that sends no heartbeat for channelExpiredTimeout is taken out, its connection closed, and the
// others told.
func TestSilentClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Virtual(t, "")
		silent, alive, producer := b.Dial(), b.Dial(), b.Dial()
		silent.Beat("c1", Consumer(t, "G", 1, "T *"))
		require.Equal(t, codec.RespSuccess, producer.TryBeat(&body.HeartbeatData{ClientID: "p1",
			ProducerDataSet: []*body.ProducerData{{GroupName: "P"}}}).Code)
		for range 4 {
			alive.Beat("c2", Consumer(t, "G", 1, "T *"))
			time.Sleep(29 * time.Second)
		}
		require.ElementsMatch(t, []string{"c1", "c2"}, b.Members("G"))
		require.Len(t, b.Producers.Clients("P"), 1)
		alive.Notices()
		alive.Beat("c2", Consumer(t, "G", 1, "T *"))
		time.Sleep(20 * time.Second)
		require.Equal(t, []string{"c2"}, b.Members("G"))
		require.Empty(t, b.Producers.Clients("P"))
		require.Equal(t, []string{"G"}, alive.Notices())
		for _, p := range []*Peer{silent, producer} {
			select {
			case <-p.Done():
				require.ErrorIs(t, p.Err(), io.EOF)
			default:
				require.Fail(t, "the connection is still open")
			}
		}
	})
}

// A V2 client sends its subscriptions once; it is asked for them again by a broker that does not know them.
func TestHeartbeatV2(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Virtual(t, "")
		full := func(version int64) *body.HeartbeatData {
			hb := Heartbeat("c1", Consumer(t, "G", version, "T A"))
			hb.HeartbeatFingerprint = 42
			return hb
		}
		short := func() *body.HeartbeatData {
			return &body.HeartbeatData{ClientID: "c1", HeartbeatFingerprint: 42, WithoutSub: true,
				ConsumerDataSet: []*body.ConsumerData{{GroupName: "G", ConsumeType: body.ConsumePassively,
					MessageModel: body.Clustering, ConsumeFromWhere: body.FromLastOffset}}}
		}
		f := func(p *Peer, hb *body.HeartbeatData, resend string) {
			t.Helper()
			answer := p.TryBeat(hb)
			require.Equal(t, codec.RespSuccess, answer.Code, answer.Remark)
			require.Equal(t, resend, answer.Get(codec.ExtSubscriptionChanged))
			require.Equal(t, "true", answer.Get(codec.ExtSupportHeartbeatV2))
		}
		f(b.Peer, short(), "true")
		require.Equal(t, []string{"c1"}, b.Members("G"), "a member all the same")
		f(b.Peer, full(1), "false")
		for range 10 {
			time.Sleep(30 * time.Second)
			f(b.Peer, short(), "false")
		}
		require.Equal(t, []string{"c1"}, b.Members("G"))
		require.Equal(t, "A", b.Clients.Consumers().Get("G").Subscription([]byte("T")).Data.SubString)
		b = b.Restart()
		f(b.Peer, short(), "true")
		f(b.Peer, full(2), "false")
		f(b.Peer, short(), "false")
		require.NotNil(t, b.Clients.Consumers().Get("G").Subscription([]byte("T")))
	})
}

// notifyConsumerIdsChangedEnable of broker and group, realTimeNotifyConsumerChange, and broadcasting groups.
func TestWhoIsToldOfChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Virtual(t, "")
		b.CreateGroup("quiet", func(g *body.SubscriptionGroupConfig) { g.NotifyConsumerIDsChangedEnable = false })
		one, two := b.Dial(), b.Dial()
		broadcast := Consumer(t, "B", 1, "T *")
		broadcast.MessageModel = body.Broadcasting
		one.Beat("c1", Consumer(t, "quiet", 1, "T *"), broadcast)
		two.Beat("c2", Consumer(t, "quiet", 1, "T *"), broadcast)
		synctest.Wait()
		require.Empty(t, one.Notices())
		two.Conn.Close()
		synctest.Wait()
		require.Empty(t, one.Notices())
	})
	synctest.Test(t, func(t *testing.T) {
		b := Virtual(t, "realTimeNotifyConsumerChange=false\n")
		one, two := b.Dial(), b.Dial()
		one.Beat("c1", Consumer(t, "G", 1, "T *"))
		two.Beat("c2", Consumer(t, "G", 1, "T *"))
		time.Sleep(5 * time.Second)
		two.Conn.Close()
		synctest.Wait()
		require.Empty(t, one.Notices(), "later")
		time.Sleep(15 * time.Second)
		require.Equal(t, []string{"G"}, one.Notices(), "all changes in one")
		time.Sleep(time.Minute)
		require.Empty(t, one.Notices())
	})
	synctest.Test(t, func(t *testing.T) {
		b := Virtual(t, "notifyConsumerIdsChangedEnable=false\n")
		one := b.Dial()
		one.Beat("c1", Consumer(t, "G", 1, "T *"))
		synctest.Wait()
		require.Empty(t, one.Notices())
	})
}

// rejectPullConsumerEnable wants every consumer to be a member, or its group to push.
func TestRejectPullConsumer(t *testing.T) {
	b := StartBroker(t, "rejectPullConsumerEnable=true\n")
	b.MustSend("T", 0, "", "m")
	b.WaitQueue("T", 0, 1)
	answer, _ := b.Pull("T", 0, 0)
	require.Equal(t, codec.RespSubscriptionNotExist, answer.Code)
	require.Contains(t, answer.Remark, "the pull consumer is rejected by server.")
	pulls := Consumer(t, "g", 1, "T *")
	pulls.ConsumeType = body.ConsumeActively
	b.Beat("c1", pulls)
	answer, _ = b.Pull("T", 0, 0)
	require.Equal(t, codec.RespSubscriptionNotExist, answer.Code,
		"heartbeats of consumers that pull do not count")
	b.Beat("c1", Consumer(t, "g", 1, "T *"))
	answer, _ = b.Pull("T", 0, 0)
	require.Equal(t, codec.RespSuccess, answer.Code)
	answer, _ = b.Pulled(b.Dial().Do(PullRequest("g", "T", 0, 0, 0)))
	require.Equal(t, codec.RespSuccess, answer.Code, "a member that has only just connected")
}

// A heartbeat may name groups that do not exist: the others are registered all the same, as in Java.
func TestHeartbeatOfUnknownGroup(t *testing.T) {
	b := StartBroker(t, "autoCreateSubscriptionGroup=false\n")
	b.CreateGroup("G", nil)
	b.Beat("c1", Consumer(t, "unknown", 1, "T *"), Consumer(t, "G", 1, "T *"))
	require.Nil(t, b.Members("unknown"))
	require.Equal(t, []string{"c1"}, b.Members("G"))
	require.Nil(t, b.Topics.Get(codec.RetryTopic("unknown")))
	require.Contains(t, b.Log.String(), "unknown")
	answer := b.Do(PullRequest("unknown", "T", 0, 0, 0))
	require.Equal(t, codec.RespSubscriptionGroupNotExist, answer.Code)
}

// A connection that ends while its heartbeat is served leaves no ghost behind.
func TestNoGhostMembers(t *testing.T) {
	b := StartBroker(t, "")
	rounds := 300
	if RaceEnabled {
		rounds = 100
	}
	for i := range rounds {
		c, err := client.Dial(t.Context(), b.Addr().String(), client.Options{})
		require.NoError(t, err)
		data, err := body.Encode(Heartbeat(fmt.Sprint("c", i), Consumer(t, "G", 1, "T *")))
		require.NoError(t, err)
		req := Request(codec.ReqHeartBeat, nil, data)
		require.NoError(t, c.Oneway(req))
		pull := PullRequest("G", "T", 0, 0, time.Hour)
		require.NoError(t, c.Send(pull))
		c.Close()
	}
	b.Eventually(func() bool { return b.Clients.Consumers().Get("G") == nil && b.Parked() == 0 })
	b.CreateTopic("T", 1, 6)
	b.Eventually(func() bool { return b.Clients.Consumers().Get("G") == nil && b.Parked() == 0 })
}

// The tables that tools see of clients.
func TestConnectionTables(t *testing.T) {
	b := StartBroker(t, "")
	c := b.Dial()
	hb := Heartbeat("c1", Consumer(t, "G", 7, "T A || B"))
	hb.ProducerDataSet = []*body.ProducerData{{GroupName: "P"}}
	require.Equal(t, codec.RespSuccess, c.TryBeat(hb).Code)

	var consumers body.ConsumerConnection
	b.MustCall(codec.ReqGetConsumerConnectionList, &codec.ConsumerGroupRequestHeader{ConsumerGroup: "G"},
		&consumers)
	require.Equal(t, body.ConsumePassively, consumers.ConsumeType)
	require.Equal(t, body.Clustering, consumers.MessageModel)
	require.Equal(t, body.FromLastOffset, consumers.ConsumeFromWhere)
	require.Len(t, consumers.ConnectionSet, 1)
	require.Equal(t, "c1", consumers.ConnectionSet[0].ClientID)
	require.Equal(t, c.LocalAddr().String(), consumers.ConnectionSet[0].ClientAddr)
	require.EqualValues(t, codec.AnnouncedVersion, consumers.ConnectionSet[0].Version)
	sub := consumers.SubscriptionTable["T"]
	require.NotNil(t, sub)
	require.Equal(t, "A || B", sub.SubString)
	require.ElementsMatch(t, []string{"A", "B"}, sub.TagsSet)
	require.EqualValues(t, 7, sub.SubVersion)
	answer := b.Call(codec.ReqGetConsumerConnectionList, &codec.ConsumerGroupRequestHeader{ConsumerGroup: "no"},
		nil)
	require.Equal(t, codec.RespConsumerNotOnline, answer.Code)
	require.Equal(t, "the consumer group[no] not online", answer.Remark)

	var producers body.ProducerConnection
	b.MustCall(codec.ReqGetProducerConnectionList, &codec.ProducerGroupRequestHeader{ProducerGroup: "P"},
		&producers)
	require.Len(t, producers.ConnectionSet, 1)
	answer = b.Call(codec.ReqGetProducerConnectionList, &codec.ProducerGroupRequestHeader{ProducerGroup: "no"},
		nil)
	require.Equal(t, codec.RespSystemError, answer.Code)
	require.Equal(t, "the producer group[no] not exist", answer.Remark)

	var all body.ProducerTableInfo
	b.MustCall(codec.ReqGetAllProducerInfo, nil, &all)
	require.Len(t, all.Data["P"], 1)
	require.Equal(t, "c1", all.Data["P"][0].ClientID)

	var groups body.GroupList
	b.MustCall(codec.ReqQueryTopicConsumeByWho, &codec.TopicRequestHeader{Topic: "T"}, &groups)
	require.Equal(t, []string{"G"}, groups.GroupList)

	c.MustCall(codec.ReqUnregisterClient, &codec.UnregisterClientRequestHeader{ClientID: "c1",
		ProducerGroup: "P", ConsumerGroup: "G"}, nil)
	require.Empty(t, b.Producers.Clients("P"))
	require.Nil(t, b.Members("G"))
}

// What tools ask of a client goes through the broker: 307 and 309.
func TestForwardedRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Virtual(t, "")
		sent := b.MustSend("T", 2, "", "run me")
		b.WaitQueue("T", 2, 1)
		c := b.Dial()
		mode := "answer"
		c.Serve = func(req *codec.Command) *codec.Command {
			switch mode {
			case "silent":
				return nil
			case "refuse":
				return codec.NewResponse(req, codec.RespSystemError, "no")
			}
			answer := codec.NewResponse(req, codec.RespSuccess, "done")
			answer.Body = append([]byte("echo "), req.Body...)
			answer.Set("x", "y")
			return answer
		}
		c.Beat("c1", Consumer(t, "G", 1, "T *"))
		synctest.Wait()
		c.Notices()
		info := func(clientID string) *codec.Command {
			return b.Call(codec.ReqGetConsumerRunningInfo,
				&codec.GetConsumerRunningInfoRequestHeader{ConsumerGroup: "G", ClientID: clientID, JstackEnable: true},
				nil)
		}
		answer := info("c1")
		require.Equal(t, codec.RespSuccess, answer.Code, answer.Remark)
		require.Equal(t, []string{"done", "echo ", "y"}, []string{answer.Remark, string(answer.Body),
			answer.Get("x")})
		req := <-c.Requests
		require.Equal(t, codec.ReqGetConsumerRunningInfo, req.Code)
		require.Equal(t, []string{"G", "c1", "true"}, []string{req.Get("consumerGroup"), req.Get("clientId"),
			req.Get("jstackEnable")})

		directly := func(id string) *codec.Command {
			return b.Call(codec.ReqConsumeMessageDirectly,
				&codec.ConsumeMessageDirectlyRequestHeader{ConsumerGroup: "G", ClientID: "c1", MsgID: id}, nil)
		}
		answer = directly(sent.Get("msgId"))
		require.Equal(t, codec.RespSuccess, answer.Code, answer.Remark)
		rec := Records(t, answer.Body[len("echo "):])[0]
		require.Equal(t, "run me", string(rec.Body))
		req = <-c.Requests
		require.Equal(t, []string{"broker-a", "0", "0"}, []string{req.Get("brokerName"), req.Get("topicSysFlag"),
			req.Get("groupSysFlag")})
		withMessage := Request(codec.ReqConsumeMessageDirectly, &codec.ConsumeMessageDirectlyRequestHeader{ConsumerGroup: "G",
			ClientID: "c1"}, answer.Body[len("echo "):])
		answer = b.Do(withMessage)
		require.Equal(t, codec.RespSuccess, answer.Code, answer.Remark)
		require.Equal(t, "run me", string(Records(t, answer.Body[len("echo "):])[0].Body), "the message of the request")
		req = <-c.Requests
		require.Equal(t, "0", req.Get("topicSysFlag"))
		withMessage.Body = []byte("no message")
		require.Equal(t, codec.RespSystemError, b.Do(withMessage).Code)
		answer = directly("")
		require.Equal(t, codec.RespSystemError, answer.Code)
		require.Contains(t, answer.Remark, "\"msgId\"")
		require.Equal(t, codec.RespSystemError, directly("no id").Code)
		require.Equal(t, codec.RespSystemError, directly(OffsetMsgID(b.Self.Addr.Host, 1<<40)).Code)

		mode = "refuse"
		answer = info("c1")
		require.Equal(t, codec.RespSystemError, answer.Code)
		require.Equal(t, "no", answer.Remark)
		mode = "silent"
		began := time.Now()
		answer = info("c1")
		require.Equal(t, codec.RespConsumeMsgTimeout, answer.Code)
		require.Contains(t, answer.Remark, "consumer <G> <c1> Timeout:")
		require.InDelta(t, 10, time.Since(began).Seconds(), 0.5)
		answer = info("c2")
		require.Equal(t, codec.RespSystemError, answer.Code)
		require.Equal(t, "The Consumer <G> <c2> not online", answer.Remark)

		pending := b.Begin(Request(codec.ReqGetConsumerRunningInfo, &codec.GetConsumerRunningInfoRequestHeader{
			ConsumerGroup: "G", ClientID: "c1"}, nil))
		synctest.Wait()
		c.Conn.Close()
		require.Equal(t, codec.RespSystemError, Await(t, pending).Code, "the client is gone")

		old := b.Dial()
		data, err := body.Encode(Heartbeat("old", Consumer(t, "G", 1, "T *")))
		require.NoError(t, err)
		hb := Request(codec.ReqHeartBeat, nil, data)
		hb.Version = codec.Version318Snapshot - 1
		require.Equal(t, codec.RespSuccess, old.Do(hb).Code)
		answer = info("old")
		require.Equal(t, codec.RespSystemError, answer.Code)
		require.Contains(t, answer.Remark, "too low to finish")
	})
}
