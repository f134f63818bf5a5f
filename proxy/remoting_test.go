package proxy_test

import (
	"crypto/tls"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/budget"
	"skylark/internal/protocol"
	"skylark/proxy"
	"skylark/reactor"
)

const quickChecks = "transactionTimeOut=10 transactionCheckInterval=50 transactionCheckMax=10000"

func TestRemotingRoutesNameTheProxy(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "")
	f := func(setting, want string) {
		addr := s.addProxy("remotingAccessAddr=" + setting).RemotingAddr()
		if _, port, _ := net.SplitHostPort(addr); want[len(want)-1] == ':' {
			want += port
		}
		c := s.dial(addr, client.Options{TLS: &tls.Config{InsecureSkipVerify: true}})
		route, err := client.NewNameServers(c.Client, []string{addr}).Route(t.Context(), "T")
		require.NoError(t, err)
		require.Equal(t, want, route.BrokerDatas[0].MasterAddr())
		_, err = c.ask(codec.ReqGetRouteInfoByTopic, &codec.GetRouteInfoRequestHeader{Topic: "none"}, nil)
		require.ErrorContains(t, err, "TOPIC_NOT_EXIST")
	}
	f("", "127.0.0.1:")
	f("mq.example", "mq.example:")
	f("mq.example:80", "mq.example:80")
}

func TestRemotingRequestsReachTheNamedBroker(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "")
	s.addBroker("b", "")
	s.addTopic("b", "OnlyB", "NORMAL")
	c := s.dial(s.addProxy("").RemotingAddr(), client.Options{})
	_, err := c.send("b", "T", "")
	require.NoError(t, err)
	s.awaitStored("b", 1)
	_, err = c.send("", "OnlyB", "")
	require.NoError(t, err)
	_, err = c.send("", "T", "")
	require.ErrorContains(t, err, "bname")
	_, err = c.send("c", "T", "")
	require.ErrorContains(t, err, `no broker "c"`)
	_, err = c.send("b", "OnlyB", "DELAY\x011\x02")
	require.ErrorContains(t, err, "type NORMAL, and this one is DELAY")
	_, err = c.ask(codec.ReqGetMaxOffset, struct{}{}, nil)
	require.ErrorContains(t, err, `"topic" is missing`)
	require.ErrorContains(t, c.DeleteTopic(t.Context(), c.addr, "T"), "REQUEST_CODE_NOT_SUPPORTED")
}

func TestRemotingSendsOfEachKindReachOnlyTheirTopics(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "enableLmq=true enableMultiDispatch=true")
	const priority, lite = codec.PropPriority + "\x010\x02", codec.PropLiteTopic + "\x01chat\x02"
	kinds := map[string]string{
		"NORMAL":      "",
		"LITE":        lite,
		"PRIORITY":    priority,
		"FIFO":        priority + codec.PropShardingKey + "\x01k\x02",
		"DELAY":       "DELAY\x011\x02" + codec.PropShardingKey + "\x01k\x02" + priority,
		"TRANSACTION": "TRAN_MSG\x01true\x02PGROUP\x01P\x02",
	}
	for kind := range kinds {
		s.addTopic("a", kind, kind)
	}
	c := s.dial(s.addProxy("").RemotingAddr(), client.Options{})
	for topic := range kinds {
		for kind, properties := range kinds {
			asBefore := topic == "NORMAL" && (kind == "PRIORITY" || kind == "LITE")
			if _, err := c.send("a", topic, properties); kind == topic || asBefore {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, "type "+topic+", and this one is "+kind)
			}
		}
	}
}

func TestGroupsSpanProxiesAndFollowANewMaster(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "")
	s.addBroker("b", "")
	var notices atomic.Int32
	one := s.dial(s.addProxy("").RemotingAddr(), client.Options{Handler: func(*client.Conn, *codec.Command) *codec.Command {
		notices.Add(1)
		return nil
	}})
	two := s.dial(s.addProxy("").RemotingAddr(), client.Options{Serialize: codec.SerializeROCKETMQ})
	require.NoError(t, one.join("one"))
	require.NoError(t, two.join("two"))
	s.eventually(func() bool { return one.members() == "one,two" && two.members() == "one,two" })
	locks := func(p *peer, id string) bool {
		resp, err := p.ask(codec.ReqLockBatchMQ, struct{}{}, &body.LockBatchRequestBody{ClientID: id, ConsumerGroup: "G",
			MQSet: []body.MessageQueue{{BrokerName: "b", Topic: "T"}}})
		require.NoError(t, err)
		var locked body.LockBatchResponseBody
		require.NoError(t, body.Decode(resp.Body, &locked))
		return len(locked.LockOKMQSet) == 1
	}
	require.True(t, locks(one, "one"))
	require.False(t, locks(two, "two"))

	before := notices.Load()
	require.NoError(t, two.Close())
	s.eventually(func() bool { return notices.Load() > before && one.members() == "one" })

	require.NoError(t, s.brokers["b"].Close(t.Context()))
	require.Equal(t, "one", one.members(), "one broker is enough")
	s.addBroker("b", "")
	s.eventually(func() bool { _, err := one.send("b", "T", ""); return err == nil })
	s.eventually(func() bool { return s.direct("b").members() == "one" })
}

func TestRemotingCheckBack(t *testing.T) {
	t.Parallel()
	s := newSystem(t, quickChecks)
	commit := func(c *client.Conn, req *codec.Command) *codec.Command {
		var h codec.CheckTransactionStateRequestHeader
		if req.Code == codec.ReqCheckTransactionState && codec.DecodeHeader(req, &h) == nil {
			_ = c.Oneway(protocol.NewRequest(codec.ReqEndTransaction, &codec.EndTransactionRequestHeader{RPCHeader: h.RPCHeader,
				ProducerGroup: "P", TranStateTableOffset: h.TranStateTableOffset, CommitLogOffset: h.CommitLogOffset,
				CommitOrRollback: codec.SysFlagTransactionCommit, FromTransactionCheck: true, MsgID: h.MsgID}))
		}
		return nil
	}
	require.NoError(t, s.dial(s.addProxy("").RemotingAddr(), client.Options{Handler: commit}).join("checker"))
	_, err := s.dial(s.addProxy("").RemotingAddr(), client.Options{}).send("a", "T", halfProperties)
	require.NoError(t, err)
	s.eventually(func() bool { end, _ := s.admin.MaxOffset(t.Context(), s.addr("a"), "T", 0); return end > 0 })
}

func TestEndOfTransactionFindsItsBroker(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "")
	s.addBroker("b", "")
	c := s.dial(s.addProxy("").RemotingAddr(), client.Options{})
	_, err := c.send("a", "T", "UNIQ_KEY\x01other\x02") // also at offset 0
	require.NoError(t, err)
	_, err = c.send("b", "T", halfProperties)
	require.NoError(t, err)
	_, err = c.ask(codec.ReqEndTransaction, &codec.EndTransactionRequestHeader{ProducerGroup: "P", MsgID: "ID",
		CommitOrRollback: codec.SysFlagTransactionCommit}, nil)
	require.NoError(t, err)
	s.awaitStored("b", 1)
}

func TestRemotingRequestsCountAgainstTheBudget(t *testing.T) {
	t.Parallel()
	s, memory := newSystem(t, ""), budget.New(1<<20)
	o := proxyOptions(t, "namesrvAddr="+s.namesrv)
	o.NewEngine = func(o reactor.Options) reactor.Engine {
		o.Budget = memory
		return newEngine(o)
	}
	p, err := proxy.Start(o)
	require.NoError(t, err)
	s.closeAtEnd(p.Close)
	c := s.dial(p.RemotingAddr(), client.Options{})
	others := memory.Open(nil)
	require.True(t, others.Enqueue(500<<10))
	_, err = c.Send(t.Context(), c.addr, &codec.SendMessageHeader{Topic: []byte("T")}, make([]byte, 60<<10))
	require.ErrorContains(t, err, "connectionBufferMaxBytes")
	others.Dequeue(500 << 10)
	require.NoError(t, c.join("c"))
	go c.ask(codec.ReqPopMessage, &codec.PopMessageRequestHeader{ConsumerGroup: "G", Topic: "T", QueueID: -1, MaxMsgNums: 1,
		InvisibleTime: 60000, PollTime: 2 * waitLimit.Milliseconds(), BornTime: time.Now().UnixMilli()}, nil)
	s.awaitPolls("1")
	require.Positive(t, memory.Used())
	require.NoError(t, c.Close())
	s.awaitPolls("0")
	s.eventually(func() bool { return memory.Used() == 0 })
}

func TestHeartbeatDuringAnOutageReachesTheNextMaster(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "")
	c := s.dial(s.addProxy("").RemotingAddr(), client.Options{})
	require.NoError(t, s.brokers["a"].Close(t.Context()))
	require.Error(t, c.join("one"))
	s.addBroker("a", "")
	s.eventually(func() bool { _, err := c.send("a", "T", ""); return err == nil })
	s.eventually(func() bool { return s.direct("a").members() == "one" })
}

func TestHeartbeatIsRepeatedToABrokerThatLacksIt(t *testing.T) {
	t.Parallel()
	s := newSystem(t, "autoCreateSubscriptionGroup=false")
	c := s.dial(s.addProxy("").RemotingAddr(), client.Options{})
	_, err := s.direct("a").ask(codec.ReqDeleteSubscriptionGroup,
		&codec.DeleteSubscriptionGroupRequestHeader{GroupName: "G"}, nil)
	require.NoError(t, err)
	require.NoError(t, c.join("one"))
	require.NoError(t, s.admin.CreateGroup(t.Context(), s.addr("a"), body.NewSubscriptionGroupConfig("G")))
	for _, want := range []int{codec.RespSubscriptionNotExist, codec.RespPullNotFound} {
		pull := codec.NewRequest(codec.ReqPullMessage)
		(&codec.PullMessageHeader{ConsumerGroup: []byte("G"), Topic: []byte("T"), MaxMsgNums: 1}).Encode(pull)
		resp, err := c.Call(t.Context(), c.addr, pull)
		require.NoError(t, err)
		require.Equal(t, want, resp.Code, resp.Remark)
	}
}

// The producers and consumers of a process share one heartbeat. If one stops, a new master must still learn of the others.
func TestRepeatedHeartbeatLeavesOutOnlyTheUnregisteredGroup(t *testing.T) {
	t.Parallel()
	f := func(settings string, user client.Credentials, left codec.UnregisterClientRequestHeader, wantMembers string) {
		t.Helper()
		s := newSystem(t, settings)
		c := s.dial(s.addProxy(settings).RemotingAddr(), client.Options{Credentials: user})
		require.NoError(t, c.join(left.ClientID))
		_, err := c.ask(codec.ReqUnregisterClient, &left, nil)
		require.NoError(t, err)
		s.addBroker("b", settings)
		s.eventually(func() bool { _, err := c.send("b", "T", ""); return err == nil })
		require.Equal(t, wantMembers, s.direct("b").members())
		producers, err := s.direct("b").ask(codec.ReqGetAllProducerInfo, nil, nil)
		require.NoError(t, err)
		require.Equal(t, left.ProducerGroup == "", strings.Contains(string(producers.Body), `"P"`), "%s", producers.Body)
	}
	f("", client.Credentials{}, codec.UnregisterClientRequestHeader{ClientID: "one", ProducerGroup: "P"}, "one")
	f(enforcing, root, codec.UnregisterClientRequestHeader{ClientID: "one", ProducerGroup: "P"}, "one")
	f(enforcing, root, codec.UnregisterClientRequestHeader{ClientID: "one", ConsumerGroup: "G"}, "")
}
