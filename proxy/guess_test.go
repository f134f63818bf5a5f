package proxy_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/ops"
	"skylark/internal/protocol"
)

// In these tests no request names its broker. A proxy that starts while b is down knows as little of it as one that has
// forgotten it after a minute.

func (s *system) offsetAt(broker, topic string) codec.QueueOffset {
	offset, err := s.admin.ConsumerOffset(s.Context(), s.addr(broker), "G", topic, 0)
	require.NoError(s, err)
	return offset
}

func (p *peer) commit(topic string, offset codec.QueueOffset) error {
	return p.CommitOffset(context.Background(), p.addr, "G", topic, 0, offset)
}

func TestMessageOfAnAbsentBrokerIsNotCalledExpired(t *testing.T) {
	t.Parallel()
	s := newSystem(t, enforcing+shortLog)
	s.addAlice()
	s.addBroker("b", enforcing)
	s.addTopic("a", codec.RetryTopic("G"), "MIXED")
	s.stopBroker("b")
	at := s.expireAt(s.addr("a")) // b may have a message at the same offset
	addr := s.addProxy(enforcing).RemotingAddr()
	for _, user := range []client.Credentials{root, alice} {
		c := s.dial(addr, client.Options{Credentials: user})
		resp, err := c.Call(t.Context(), addr, protocol.NewRequest(codec.ReqConsumerSendMsgBack,
			&codec.ConsumerSendMsgBackRequestHeader{Offset: at, Group: "G", OriginMsgID: "ID", OriginTopic: "T"}))
		require.NoError(t, err)
		assert.NotEqual(t, codec.RespSuccess, resp.Code)
		assert.NotEqual(t, protocol.Expired, protocol.CauseOf(resp), user.AccessKey)

		sent, err := c.send("", "T", "")
		require.NoError(t, err, "any broker will do for a send")
		_, kept, err := codec.ParseOffsetMsgID(sent.MsgIDs[0])
		require.NoError(t, err)
		_, err = c.ask(codec.ReqConsumerSendMsgBack,
			&codec.ConsumerSendMsgBackRequestHeader{Offset: kept, Group: "G", OriginMsgID: sent.MsgIDs[0]}, nil)
		assert.NoError(t, err, "a has this message")
	}
}

func TestRequestsForAnAbsentBrokerReachNoOther(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "")
	s.addBroker("b", "")
	s.addTopic("a", "OnlyA", "MIXED")
	s.addTopic("a", "F", "FIFO")
	s.addTopic("b", "F", "FIFO")
	s.addTopic("b", "OnlyB", "FIFO")
	before := s.addProxy("")
	_, err := before.Cluster().Addr(t.Context(), "b")
	require.NoError(t, err)
	s.stopBroker("b")
	s.eventually(func() bool { return s.admin.writeQueues("T") == "a" && s.admin.writeQueues("F") == "a" })
	for when, addr := range map[string]string{"listed": before.RemotingAddr(), "forgotten": s.addProxy("").RemotingAddr()} {
		c := s.dial(addr, client.Options{})
		_, err = c.send("", "T", "") // the event loop can relay what follows
		require.NoError(t, err, when)
		assert.ErrorContains(t, c.commit("T", 1), "wipeWritePerm -b b", when)
		assert.Zero(t, s.offsetAt("a", "T"), when)
		_, err = c.ask(codec.ReqAckMessage, &codec.AckMessageRequestHeader{ConsumerGroup: "G", Topic: "T", ExtraInfo: "x"}, nil)
		assert.ErrorContains(t, err, "bname", when)
		_, err = c.send("", "F", codec.PropShardingKey+"\x01k\x02")
		assert.ErrorContains(t, err, "bname", "%s: the route has the queues of b", when)
		_, err = c.send("", "OnlyB", codec.PropShardingKey+"\x01k\x02")
		assert.ErrorContains(t, err, "wipeWritePerm -b b", "%s: a would create the topic", when)
		assert.NoError(t, c.commit("OnlyA", 0), when)
		assert.ErrorContains(t, c.commit("Unrouted", 0), "TOPIC_NOT_EXIST", when)

		half, err := c.send("a", "T", halfProperties)
		require.NoError(t, err)
		_, at, err := codec.ParseOffsetMsgID(half.MsgIDs[0])
		require.NoError(t, err)
		end := &codec.EndTransactionRequestHeader{ProducerGroup: "P", CommitLogOffset: at, MsgID: "OF-B",
			TranStateTableOffset: half.QueueOffset, CommitOrRollback: codec.SysFlagTransactionRollback}
		_, err = c.ask(codec.ReqEndTransaction, end, nil)
		assert.ErrorContains(t, err, "bname", when)
		end.MsgID = "ID"
		_, err = c.ask(codec.ReqEndTransaction, end, nil)
		assert.NoError(t, err, when)
	}
	c := s.dial(s.addProxy("enableTopicMessageTypeCheck=false").RemotingAddr(), client.Options{})
	_, err = c.send("", "T", "")
	require.NoError(t, err)
	_, err = c.send("", "New", "")
	assert.NoError(t, err, "no broker has had this topic")
	_, err = c.send("", "F", codec.PropShardingKey+"\x01k\x02")
	assert.ErrorContains(t, err, "bname", "the proxy has not looked the topic's type up yet")
}

// A consumer commits the offset of a queue when it gives that queue up.
func TestCommitDoesNotFollowATopicToAnotherBroker(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "")
	s.addBroker("b", "")
	s.addTopic("a", "M", "MIXED")
	p := s.addProxy("")
	c := s.dial(p.RemotingAddr(), client.Options{})
	require.Equal(t, "a", c.writeQueues("M"))
	require.NoError(t, c.commit("M", 0))

	s.addTopic("b", "M", "MIXED")
	require.Equal(t, "a b", c.writeQueues("M"))
	assert.ErrorContains(t, c.commit("M", 0), "bname", "the client's route is newer than the proxy's")

	require.NoError(t, s.admin.DeleteTopic(t.Context(), s.addr("b"), "M"))
	s.deleteTopic("M")
	s.addTopic("b", "M", "MIXED")
	_, err := s.direct("b").send("b", "M", "")
	require.NoError(t, err)
	require.NoError(t, s.direct("b").commit("M", 0))
	s.eventually(func() bool {
		p.Cluster().ReloadTopic(t.Context(), "M")
		names, _ := p.Cluster().BrokersOf(t.Context(), "M")
		return slices.Equal(names, []string{"b"})
	})
	assert.ErrorContains(t, c.commit("M", 1), "bname")
	assert.Zero(t, s.offsetAt("b", "M"))
}

// addAndRetire leaves the name servers with the memory of a broker b that shared some topics with a.
func (s *system) addAndRetire(topics ...string) {
	s.brokers["b"] = s.startBroker("b", enforcing)
	for _, topic := range topics {
		s.addTopic("a", topic, "MIXED")
		s.addTopic("b", topic, "MIXED")
	}
	admin := ops.NewClient(client.NewDialer(waitLimit), waitLimit)
	defer admin.Close()
	session := ops.NewSession(ops.Target{Client: admin, NameServers: []string{s.namesrv}, User: root})
	plan, err := session.RetireBroker(s.Context(),
		&ops.RetireArgs{BrokerArgs: ops.BrokerArgs{Name: "b"}, Grace: "0s", Wait: "1m", Force: true})
	require.NoError(s, err)
	require.NoError(s, plan.Run(s.Context(), nil))
	s.stopBroker("b")
}

func TestSendBackIsServedAfterARetirement(t *testing.T) {
	t.Parallel()
	for _, topics := range [][]string{{"T", codec.RetryTopic("G")}, {"T"}} {
		for _, settings := range []string{enforcing, ""} {
			s := newSystem(t, enforcing+shortLog)
			s.addAlice()
			s.addAndRetire(topics...)
			expired := s.expireAt(s.addr("a"))
			c := s.dial(s.addProxy(settings).RemotingAddr(), client.Options{Credentials: alice})
			resp := c.sendBack(s, expired)
			assert.Equal(t, protocol.Expired, protocol.CauseOf(resp), "%v, %s: %v", topics, settings, resp)
			sent, err := c.send("", "T", "")
			require.NoError(t, err)
			_, kept, err := codec.ParseOffsetMsgID(sent.MsgIDs[0])
			require.NoError(t, err)
			assert.Equal(t, codec.RespSuccess, c.sendBack(s, kept).Code, "%v, %s", topics, settings)
		}
	}
}

// The message's topic is only on a, but a retry of it may be on b.
func TestRetryAtAnAbsentBrokerIsNotCalledExpired(t *testing.T) {
	t.Parallel()
	for _, holders := range [][]string{{"a", "b"}, {"b"}} {
		s := newSystem(t, shortLog)
		s.addTopic("a", "Secret", "MIXED")
		s.brokers["b"] = s.startBroker("b", "")
		for _, name := range holders {
			s.addTopic(name, codec.RetryTopic("G"), "MIXED")
		}
		s.stopBroker("b")
		at := s.expireAt(s.addr("a"))
		resp := s.dial(s.addProxy("").RemotingAddr(), client.Options{}).sendBack(s, at)
		assert.NotEqual(t, codec.RespSuccess, resp.Code, holders)
		assert.NotEqual(t, protocol.Expired, protocol.CauseOf(resp), holders)
	}
}

func (p *peer) sendBack(s *system, at codec.PhyOffset) *codec.Command {
	resp, err := p.Call(s.Context(), p.addr, protocol.NewRequest(codec.ReqConsumerSendMsgBack,
		&codec.ConsumerSendMsgBackRequestHeader{Offset: at, Group: "G", OriginTopic: "T"}))
	require.NoError(s, err)
	return resp
}

// A proxy without an account may read no record, so it cannot look for the broker of a half message.
func TestTransactionEndsAfterARetirement(t *testing.T) {
	t.Parallel()
	s := newSystem(t, enforcing)
	s.addAndRetire("T")
	for _, settings := range []string{enforcing, ""} {
		c := s.dial(s.addProxy(settings).RemotingAddr(), client.Options{Credentials: root})
		half, err := c.send("", "T", halfProperties)
		require.NoError(t, err)
		_, at, err := codec.ParseOffsetMsgID(half.MsgIDs[0])
		require.NoError(t, err)
		_, err = c.ask(codec.ReqEndTransaction, &codec.EndTransactionRequestHeader{ProducerGroup: "P", CommitLogOffset: at,
			MsgID: "ID", TranStateTableOffset: half.QueueOffset, CommitOrRollback: codec.SysFlagTransactionCommit}, nil)
		assert.NoError(t, err, settings)
		assert.NoError(t, c.commit("T", 0), settings)
	}
}

// oldConsumer is a push consumer of T in the group G, whose client names no broker.
type oldConsumer struct {
	*peer
	s        *system
	language codec.LanguageCode
	holds    atomic.Value // the broker of its queue; "" if it cannot tell
}

func (s *system) oldConsumer(addr string, language codec.LanguageCode, holds string) *oldConsumer {
	c := &oldConsumer{s: s, language: language}
	c.holds.Store(holds)
	c.peer = s.dial(addr, client.Options{Credentials: root, Handler: func(_ *client.Conn, req *codec.Command) *codec.Command {
		broker := c.holds.Load().(string)
		if broker == "" || language == codec.LanguageGo && req.Get("clientId") != "old" {
			return codec.NewResponse(req, codec.RespSystemError, "no such consumer")
		}
		resp := codec.NewResponse(req, codec.RespSuccess, "")
		resp.Body = fmt.Appendf(nil, `{"properties":{"PROP_CONSUME_TYPE":"CONSUME_PASSIVELY"},"mqTable":{
			{"topic":"Other","brokerName":"c","queueId":0}:{},{"topic":"T","brokerName":%q,"queueId":0}:{}}}`, broker)
		return resp
	}})
	return c
}

func (c *oldConsumer) call(req *codec.Command) int {
	req.Language, req.Version = c.language, 317
	resp, err := c.Call(c.s.Context(), c.addr, req)
	require.NoError(c.s, err)
	return resp.Code
}

func (c *oldConsumer) commits(at codec.QueueOffset) bool {
	return codec.RespSuccess == c.call(protocol.NewRequest(codec.ReqUpdateConsumerOffset,
		&codec.UpdateConsumerOffsetRequestHeader{ConsumerGroup: "G", Topic: "T", CommitOffset: at}))
}

// pull also commits.
func (c *oldConsumer) pull(at codec.QueueOffset) int {
	return c.pullWith(codec.PullFlagCommitOffset, at)
}

func (c *oldConsumer) pullWith(flags int32, at codec.QueueOffset) int {
	req := codec.NewRequest(codec.ReqPullMessage)
	for key, value := range map[string]any{"consumerGroup": "G", "topic": "T", "queueId": 0, "queueOffset": at, "maxMsgNums": 1,
		"sysFlag": flags, "commitOffset": at, "suspendTimeoutMillis": 0, "subVersion": 0} {
		req.Set(key, fmt.Sprint(value))
	}
	return c.call(req)
}

func (s *system) fill(broker string, n int) {
	for range n {
		_, err := s.direct(broker).send(broker, "T", "")
		require.NoError(s, err)
	}
	s.awaitStored(broker, codec.QueueOffset(n))
}

// Neither the proxy nor the name server has heard of the broker b.
func TestOffsetFromAnEarlierConnectionReachesNoOtherBroker(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "")
	s.fill("a", 3)
	addr := s.addProxy("").RemotingAddr()
	c := s.oldConsumer(addr, codec.LanguageJava, "b")
	_, err := c.send("", "T", "") // the event loop can relay what follows
	require.NoError(t, err)
	require.NoError(t, c.join("old"))
	assert.False(t, c.commits(2))
	assert.Equal(t, codec.RespServiceNotAvailable, c.pull(2))

	late := s.oldConsumer(addr, codec.LanguageJava, "a")
	assert.False(t, late.commits(2), "it may have given up the queue of b just after this commit")
	late = s.oldConsumer(addr, codec.LanguageJava, "a")
	assert.Equal(t, codec.RespPullNotFound, late.pull(2), "it pulls again at once")
	require.Zero(t, s.offsetAt("a", "T"))
	assert.True(t, late.commits(1))

	c.holds.Store("a")
	s.eventually(func() bool { return c.pull(2) == codec.RespSuccess })
	assert.EqualValues(t, 2, s.offsetAt("a", "T"))
	assert.True(t, s.oldConsumer(addr, codec.LanguageJava, "").commits(3), "a tool has no queues")
	addr = s.addProxy("").RemotingAddr()
	assert.True(t, s.oldConsumer(addr, codec.LanguageGo, "a").commits(3), "the name server knows of no second broker")
}

// The Go client answers no question before its heartbeat has brought its id.
func TestGoConsumerCommitsOnlyAfterItHasNamedItsQueues(t *testing.T) {
	t.Parallel()
	s := newSystem(t, enforcing)
	s.addAndRetire("T")
	s.fill("a", 3)
	for _, settings := range []string{enforcing, ""} {
		addr := s.addProxy(settings).RemotingAddr()
		before := s.offsetAt("a", "T")
		c := s.oldConsumer(addr, codec.LanguageGo, "a")
		assert.False(t, c.commits(2))
		assert.Equal(t, codec.RespServiceNotAvailable, c.pull(2))
		require.Equal(t, before, s.offsetAt("a", "T"))
		require.NoError(t, c.join("old"))
		s.eventually(func() bool { return c.commits(1) })
	}
}

// After an empty answer, a push consumer stores its offset, and the broker no longer leads it back to its start.
func TestPullWithoutACommitGetsTheBrokersAnswer(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "")
	s.addAndRetire("T")
	s.fill("a", 3)
	addr := s.addProxy("").RemotingAddr()
	require.NoError(t, s.oldConsumer(addr, codec.LanguageJava, "a").join("old"))
	assert.Equal(t, codec.RespSuccess, s.oldConsumer(addr, codec.LanguageJava, "a").pullWith(0, 2))
	c := s.oldConsumer(addr, codec.LanguageGo, "b")
	assert.Equal(t, codec.RespSuccess, c.pullWith(0, 2), "it cannot answer before its heartbeat")
	require.NoError(t, c.join("old"))
	assert.Equal(t, codec.RespServiceNotAvailable, c.pullWith(0, 2), "it is asked again at once")
}

// Its last commit may be for a queue of any broker.
func TestGoConsumerThatHasStoppedCommitsNothingUnasked(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "")
	s.addAndRetire("T")
	s.fill("a", 3)
	c := s.oldConsumer(s.addProxy("").RemotingAddr(), codec.LanguageGo, "")
	require.NoError(t, c.join("old"))
	assert.False(t, c.commits(2))
	assert.Zero(t, s.offsetAt("a", "T"))
}

func TestProxyWithoutAnAccountKeepsSendsInOrder(t *testing.T) {
	t.Parallel()
	s := newSystem(t, enforcing)
	s.addBroker("b", enforcing)
	s.addTopic("a", "OnlyA", "FIFO")
	s.addTopic("a", "F", "FIFO")
	s.addTopic("b", "F", "FIFO")
	s.stopBroker("b")
	s.eventually(func() bool { return s.admin.writeQueues("F") == "a" })
	c := s.dial(s.addProxy("").RemotingAddr(), client.Options{Credentials: root})
	_, err := c.send("", "F", codec.PropShardingKey+"\x01k\x02")
	assert.ErrorContains(t, err, "wipeWritePerm -b b")
	for _, topic := range []string{"OnlyA", "New"} {
		_, err = c.send("", topic, codec.PropShardingKey+"\x01k\x02")
		assert.NoError(t, err, topic)
	}
}

func TestGoConsumerMayStillHoldAQueueOfAWipedBroker(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "")
	s.addBroker("b", "")
	s.fill("a", 3)
	s.stopBroker("b")
	s.eventually(func() bool { return s.admin.writeQueues("T") == "a" })
	_, err := s.admin.ask(codec.ReqWipeWritePermOfBroker, &codec.BrokerNameRequestHeader{BrokerName: "b"}, nil)
	require.NoError(t, err)
	c := s.oldConsumer(s.addProxy("").RemotingAddr(), codec.LanguageGo, "b")
	assert.False(t, c.commits(2))
	assert.Zero(t, s.offsetAt("a", "T"))
	c.holds.Store("a")
	require.NoError(t, c.join("old"))
	s.eventually(func() bool { return c.commits(1) })
}
