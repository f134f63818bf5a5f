package operations_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/broker/topic"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/vfs"
)

// The broker is in the routes from its start to its stop, and a changed topic before the command is answered.
func TestRegistration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ns := NewNamesrv(t)
		ns.Order = map[string]string{"O": "broker-a:4"}
		b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true, Namesrv: ns, Conf: "namesrvAddr=ns1:9876;ns2:9876\n" +
			"serverChannelMaxIdleTimeSeconds=1000000\n"})
		synctest.Wait()
		got := ns.Take()
		require.Len(t, got, 2, "both name servers")
		for _, req := range got {
			require.Contains(t, Registered(t, req), "TBW102")
			require.Equal(t, []string{"broker-a", b.AdvertisedAddr(), "DefaultCluster", "0"},
				[]string{req.Get("brokerName"), req.Get("brokerAddr"), req.Get("clusterName"), req.Get("brokerId")})
			require.NotEmpty(t, req.Get("haServerAddr"))
			require.NotEmpty(t, req.Get("bodyCrc32"))
		}
		b.CreateTopic("O", 4, 6)
		got = ns.Take()
		require.Len(t, got, 2, "told before the command was answered")
		require.Equal(t, map[string]int32{"O": 6}, Registered(t, got[0]))
		time.Sleep(31 * time.Second)
		require.Len(t, ns.Take(), 2)
		require.True(t, b.Topics.Get("O").Order, "what the name server calls an order topic")

		ns.Set(func() { ns.Down["ns1:9876"] = true; ns.Conns[0].Close(); ns.Conns[1].Close() })
		time.Sleep(2 * time.Minute)
		require.NotEmpty(t, ns.Take(), "the other one is still served")
		require.Equal(t, 1, strings.Count(b.Log.String(), "not registered"), "said once")
		b.CreateTopic("P", 4, 6)
		require.NotNil(t, b.Topics.Get("P"), "nobody waits for a name server that is down")
		ns.Take()
		ns.Set(func() { ns.Down["ns1:9876"] = false })
		time.Sleep(1500 * time.Millisecond)
		require.Contains(t, b.Log.String(), "registered again")
		require.Contains(t, Registered(t, ns.Take()[0]), "P", "told everything, before the next round")
		b.Stop()
		got = ns.Take()
		require.Len(t, got, 2)
		for _, req := range got {
			require.Equal(t, codec.ReqUnregisterBroker, req.Code)
			require.Equal(t, []string{"broker-a", b.AdvertisedAddr(), "DefaultCluster", "0"},
				[]string{req.Get("brokerName"), req.Get("brokerAddr"), req.Get("clusterName"), req.Get("brokerId")})
		}
	})
}

// A name server that says nothing any more is dialed anew, and told everything when it answers again.
func TestRegistrationAfterSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ns := NewNamesrv(t)
		b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true, Namesrv: ns, Conf: "namesrvAddr=ns1:9876\n" +
			"serverChannelMaxIdleTimeSeconds=1000000\n"})
		synctest.Wait()
		ns.Set(func() { ns.Mute = true })
		b.CreateTopic("P", 4, 6)
		time.Sleep(time.Minute)
		ns.Take()
		ns.Set(func() { ns.Mute = false })
		time.Sleep(26 * time.Second) // registerBrokerTimeoutMills, of the one that waits, and the pause
		require.Contains(t, b.Log.String(), "registered again")
		require.Contains(t, Registered(t, ns.Take()[0]), "P")
		ns.Set(func() { require.Greater(t, len(ns.Conns), 1) })
	})
}

// QUERY_ASSIGNMENT divides the queues of the route among the members.
func TestAssignment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ns := NewNamesrv(t)
		b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true, Namesrv: ns, Conf: "namesrvAddr=ns1:9876\n"})
		ask := func(clientID, strategy string, model body.MessageModel) []string {
			t.Helper()
			q := &body.QueryAssignmentRequestBody{ClientID: clientID, ConsumerGroup: "G",
				Topic: "T", StrategyName: strategy, MessageModel: model}
			answer := b.CallJSON(codec.ReqQueryAssignment, nil, q)
			require.Equal(t, codec.RespSuccess, answer.Code, answer.Remark)
			var got body.QueryAssignmentResponseBody
			require.NoError(t, body.Decode(answer.Body, &got))
			if got.MessageQueueAssignments == nil {
				return nil
			}
			out := []string{}
			for _, a := range *got.MessageQueueAssignments {
				require.Equal(t, body.ModePull, a.Mode)
				require.Equal(t, "T", a.MessageQueue.Topic)
				out = append(out, a.MessageQueue.BrokerName+string(rune('0'+a.MessageQueue.QueueID)))
			}
			return out
		}
		require.Nil(t, ask("c1", "AVG", body.Clustering), "no route: keep what you have")
		ns.Set(func() {
			ns.Route = &body.TopicRouteData{QueueDatas: []*body.QueueData{
				{BrokerName: "broker-b", ReadQueueNums: 2, WriteQueueNums: 2, Perm: 6},
				{BrokerName: "broker-a", ReadQueueNums: 3, WriteQueueNums: 3, Perm: 6},
				{BrokerName: "dark", ReadQueueNums: 3, WriteQueueNums: 3, Perm: 2}}}
		})
		require.Nil(t, ask("c1", "AVG", body.Clustering), "nobody is online")
		b.Dial().Beat("c1", Consumer(t, "G", 1, "T *"))
		b.Dial().Beat("c2", Consumer(t, "G", 1, "T *"))
		require.Equal(t, []string{"broker-a0", "broker-a1", "broker-a2"}, ask("c1", "AVG", body.Clustering))
		require.Equal(t, []string{"broker-b0", "broker-b1"}, ask("c2", "AVG", body.Clustering))
		require.Equal(t, []string{"broker-a0", "broker-a2", "broker-b1"},
			ask("c1", "AVG_BY_CIRCLE", body.Clustering))
		require.Equal(t, []string{"broker-a1", "broker-b0"}, ask("c2", "AVG_BY_CIRCLE", body.Clustering))
		require.Len(t, ask("c3", "AVG", body.Broadcasting), 5)
		require.Equal(t, []string{}, ask("c3", "AVG", body.Clustering), "not a member: nothing")
		require.Nil(t, ask("c1", "MAGIC", body.Clustering))
	})
}

// Concurrent changes of topics can both read the table's version after the later one.
func TestRegistrationsOfOneVersionAllCount(t *testing.T) {
	b := StartBroker(t, "namesrvAddr="+StartNameServer(t))
	ns := b.DialTo(b.Registrar.Servers()[0], client.Options{})
	route := func(name string) string {
		return string(ns.Call(codec.ReqGetRouteInfoByTopic, &codec.TopicRequestHeader{Topic: name}, nil).Body)
	}
	b.Eventually(func() bool { return route(codec.AutoCreateTopicKey) != "" })
	b.CreateTopic("T", 3, 6)
	c := b.Topics.Get("T").Config
	c.ReadQueueNums = 5
	b.Registrar.RegisterTopics([]*topic.Topic{{Name: "T", Config: c}})
	require.Contains(t, route("T"), `"readQueueNums":5`)
}
