package proxy_test

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"skylark/broker"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/protocol"
	"skylark/internal/testkit/grpcclient"
	"skylark/internal/testkit/testconf"
	"skylark/namesrv"
	"skylark/proxy"
	"skylark/reactor/engines"
)

const (
	waitLimit = time.Minute
	tick      = 10 * time.Millisecond
)

var (
	quiet     = slog.New(slog.DiscardHandler)
	newEngine = engines.ByName("epoll", quiet)
	root      = client.Credentials{AccessKey: "the-root", SecretKey: "root-secret"}
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m, goleak.IgnoreCurrent()) }

// system is a name server with brokers and proxies.
type system struct {
	*testing.T
	namesrv string
	brokers map[string]*broker.Broker
	admin   *peer
}

// load reads settings that are separated by white space.
func load(t *testing.T, set *config.Set, settings string) *config.Set {
	return testconf.Load(t, set, strings.Join(strings.Fields("reactorLoops=1 "+settings), "\n"))
}

// newSystem starts the broker a.
func newSystem(t *testing.T, brokerSettings string) *system {
	return newSystemWith(t, "", brokerSettings)
}

func newSystemWith(t *testing.T, namesrvSettings, brokerSettings string) *system {
	namesrvSettings += " kvConfigPath=" + t.TempDir() + "/kv.json"
	ns, err := namesrv.New(namesrv.Options{Config: load(t, config.NewNamesrvSet(), namesrvSettings),
		Listen: []string{"127.0.0.1:0"}, NewEngine: newEngine, Log: quiet})
	require.NoError(t, err)
	require.NoError(t, ns.Start())
	s := &system{T: t, namesrv: ns.Addr().String(), brokers: map[string]*broker.Broker{}}
	s.closeAtEnd(ns.Close)
	s.admin = s.dial(s.namesrv, client.Options{Credentials: root})
	s.addBroker("a", brokerSettings)
	return s
}

func (s *system) closeAtEnd(stop func(context.Context) error) {
	s.Cleanup(func() { require.NoError(s, stop(context.Background())) })
}

// addBroker starts a broker with the topic T.
func (s *system) addBroker(name, settings string) {
	s.brokers[name] = s.startBroker(name, settings)
	s.addTopic(name, "T", "MIXED")
	require.NoError(s, s.admin.CreateGroup(s.Context(), s.addr(name), body.NewSubscriptionGroupConfig("G")))
	require.NoError(s, s.admin.CommitOffset(s.Context(), s.addr(name), "G", "T", 0, 0))
}

// startBroker starts one with an empty store.
func (s *system) startBroker(name, settings string) *broker.Broker {
	b, err := broker.New(broker.Options{Listen: []string{"127.0.0.1:0"}, ListenHA: "127.0.0.1:0", NewEngine: newEngine,
		Log: quiet, Config: load(s.T, config.NewBrokerSet(), `brokerIP1=127.0.0.1 brokerIP2=127.0.0.1
			mappedFileSizeCommitLog=8388608 maxHashSlotNum=100 maxIndexNum=4000
			mappedFileSizeConsumeQueue=60000 mappedFileSizeTimerLog=1048576 brokerFastFailureEnable=false
			enableMixedMessageType=true brokerName=`+name+" namesrvAddr="+s.namesrv+
			" storePathRootDir="+s.TempDir()+" "+settings)})
	require.NoError(s, err)
	require.NoError(s, b.Start())
	s.closeAtEnd(b.Close)
	return b
}

func (s *system) addr(broker string) string { return s.brokers[broker].AdvertisedAddr() }

func (s *system) addTopic(broker, name, messageType string) {
	var t body.TopicConfig
	t.SetDefaults()
	t.TopicName, t.ReadQueueNums, t.WriteQueueNums, t.Attributes = name, 1, 1, map[string]string{"message.type": messageType}
	require.NoError(s, s.admin.CreateTopic(s.Context(), s.addr(broker), &t))
	s.eventually(func() bool {
		resp, err := s.admin.ask(codec.ReqGetRouteInfoByTopic, &codec.GetRouteInfoRequestHeader{Topic: name}, nil)
		return err == nil && strings.Contains(string(resp.Body), s.addr(broker))
	})
}

func (s *system) eventually(ok func() bool) {
	s.Helper()
	require.Eventually(s, ok, waitLimit, tick)
}

func proxyOptions(t *testing.T, settings string) proxy.Options {
	return proxy.Options{NewEngine: newEngine, Log: quiet,
		Config: load(t, config.NewProxySet(), "bindAddress=127.0.0.1 grpcServerPort=0 remotingListenPort=0 "+settings)}
}

func (s *system) addProxy(settings string) *proxy.Proxy {
	p, err := proxy.Start(proxyOptions(s.T, "namesrvAddr="+s.namesrv+" "+settings))
	require.NoError(s, err)
	s.closeAtEnd(p.Close)
	return p
}

func (s *system) grpcClient(p *proxy.Proxy, o grpcclient.Options) *grpcclient.Client {
	o.Addr, o.Timeout = p.GRPCAddr(), waitLimit
	c, err := grpcclient.New(o)
	require.NoError(s, err)
	s.Cleanup(c.Close)
	return c
}

// peer is a remoting client of one address.
type peer struct {
	*client.Client
	addr string
}

func (s *system) dial(addr string, o client.Options) *peer {
	o.CallTimeout = waitLimit
	p := &peer{client.New(o), addr}
	s.Cleanup(func() { _ = p.Close() })
	return p
}

// direct returns the administrator's connection to a broker.
func (s *system) direct(broker string) *peer { return &peer{s.admin.Client, s.addr(broker)} }

func (p *peer) ask(code int, header, content any) (resp *codec.Command, err error) {
	req := protocol.NewRequest(code, header)
	if content != nil {
		if req.Body, err = body.Encode(content); err != nil {
			return nil, err
		}
	}
	return p.Do(context.Background(), p.addr, req)
}

func (p *peer) send(broker, topic, properties string) (*client.SendResult, error) {
	h := &codec.SendMessageHeader{BrokerName: []byte(broker), Topic: []byte(topic),
		Properties: codec.Field{Value: []byte(properties)}}
	if properties == halfProperties {
		h.SysFlag = codec.SysFlagTransactionPrepared
	}
	return p.Send(context.Background(), p.addr, h, []byte("hello"))
}

const halfProperties = "TRAN_MSG\x01true\x02PGROUP\x01P\x02UNIQ_KEY\x01ID\x02"

// join makes the peer a consumer of T in the group G, and a producer in the group P.
func (p *peer) join(id string) error {
	return p.Heartbeat(context.Background(), p.addr, &body.HeartbeatData{ClientID: id,
		ProducerDataSet: []*body.ProducerData{{GroupName: "P"}},
		ConsumerDataSet: []*body.ConsumerData{{GroupName: "G", ConsumeType: body.ConsumePassively, MessageModel: body.Clustering,
			SubscriptionDataSet: []*body.SubscriptionData{{Topic: "T", SubString: "*"}}}}})
}

// members returns the client ids of the group G, joined by commas.
func (p *peer) members() string {
	var list body.GetConsumerListByGroupResponseBody
	resp, err := p.ask(codec.ReqGetConsumerListByGroup, &codec.ConsumerGroupRequestHeader{ConsumerGroup: "G"}, nil)
	if err != nil || body.Decode(resp.Body, &list) != nil {
		return ""
	}
	return strings.Join(list.ConsumerIDList, ",")
}

func (s *system) awaitStored(broker string, n codec.QueueOffset) {
	s.Helper()
	s.eventually(func() bool {
		end, err := s.admin.MaxOffset(s.Context(), s.addr(broker), "T", 0)
		return err == nil && end == n
	})
}

func (s *system) awaitPolls(n string) {
	s.Helper()
	s.eventually(func() bool {
		resp, err := s.direct("a").ask(codec.ReqPollingInfo,
			&codec.PollingInfoRequestHeader{ConsumerGroup: "G", Topic: "T", QueueID: -1}, nil)
		return err == nil && resp.Get("pollingNum") == n
	})
}
