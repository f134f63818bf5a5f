package contract

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/broker"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/protocol"
	"skylark/namesrv"
	"skylark/proxy"
	"skylark/reactor/engines"
	"skylark/test/internal/rig"
)

const (
	waitLimit = time.Minute

	brokerSettings = `brokerIP1=127.0.0.1 mappedFileSizeCommitLog=33554432 maxHashSlotNum=100 maxIndexNum=40000
		mappedFileSizeConsumeQueue=60000 mapperFileSizeBatchConsumeQueue=46000 mappedFileSizeTimerLog=1048576
		compactionMappedFileSize=16777216 brokerFastFailureEnable=false osPageCacheBusyTimeOutMills=60000
		diskMaxUsedSpaceRatio=95 enableLmq=true enableMultiDispatch=true messageDelayLevel=1s timerPrecisionMs=100
		reviveInterval=100 liteSubscriptionCheckTimeoutMills=3600000 `
	proxySettings = `bindAddress=127.0.0.1 grpcServerPort=0 remotingListenPort=0 grpcClientConsumerMinLongPollingTimeoutMillis=0
		defaultInvisibleTimeMills=1800000 renewAheadTimeMillis=1800000 renewSchedulePeriodMillis=200 `
)

var (
	quiet     = slog.New(slog.DiscardHandler)
	newEngine = engines.ByName("epoll", quiet)
)

// system is a name server, the brokers a and b with gRPC ports, and a proxy in cluster mode.
type system struct {
	t       *testing.T
	namesrv string
	dir     string
	ports   map[string]int
	brokers map[string]*broker.Broker
	quorum  *quorum // in place of broker a, or nil
	proxy   *proxy.Proxy
	client  *client.Client
}

// load reads settings that are separated by white space. Changes are saved beside dir.
func load(set *config.Set, dir, settings string) *config.Set {
	f, err := config.Parse(strings.Join(strings.Fields("reactorLoops=1 "+settings), "\n"), dir+".conf")
	if err == nil {
		_, err = set.Load(f)
	}
	if err != nil {
		panic(err)
	}
	return set
}

func brokerOptions(grpcAddr, dir, settings string) broker.Options {
	return broker.Options{NewEngine: newEngine, Log: quiet, TimerWheelSlots: 1 << 17,
		Proxy:  &broker.ProxyOptions{Config: load(config.NewProxySet(), dir+"-proxy", proxySettings), Listen: grpcAddr},
		Config: load(config.NewBrokerSet(), dir, brokerSettings+settings+" storePathRootDir="+dir)}
}

func newSystem(t *testing.T, settings string, replicated bool) *system {
	s := &system{t: t, dir: t.TempDir(), ports: map[string]int{}, brokers: map[string]*broker.Broker{}}
	ns, err := namesrv.New(namesrv.Options{Config: load(config.NewNamesrvSet(), s.dir+"/namesrv",
		"kvConfigPath="+s.dir+"/kv.json"),
		Listen: []string{"127.0.0.1:0"}, NewEngine: newEngine, Log: quiet})
	require.NoError(t, err)
	require.NoError(t, ns.Start())
	t.Cleanup(func() { require.NoError(t, ns.Close(context.Background())) })
	s.namesrv = ns.Addr().String()
	s.ports["a"], s.ports["b"] = rig.FreePort(t), rig.FreePort(t)
	if replicated {
		s.quorum = newQuorum(s)
	}
	t.Cleanup(s.stop)
	s.start(settings)
	return s
}

func (s *system) start(settings string) {
	t := s.t
	s.client = client.New(client.Options{CallTimeout: waitLimit, Log: quiet})
	for name := range s.ports {
		if name == "a" && s.quorum != nil {
			s.quorum.start(settings)
			continue
		}
		o := brokerOptions("127.0.0.1:0", s.dir+"/"+name, fmt.Sprintf("brokerName=%s namesrvAddr=%s %s", name, s.namesrv,
			settings))
		o.Listen, o.AwaitRegistration = []string{s.addr(name)}, true
		b, err := broker.New(o)
		require.NoError(t, err)
		require.NoError(t, b.Start())
		s.brokers[name] = b
	}
	var err error
	s.proxy, err = proxy.Start(proxy.Options{NewEngine: newEngine, Log: quiet,
		Config: load(config.NewProxySet(), s.dir+"/proxy",
			proxySettings+"namesrvAddr="+s.namesrv)})
	require.NoError(t, err)
}

// restart stops and starts the servers. Of a quorum it kills the master or all replicas.
func (s *system) restart(onlyMaster bool, settings string) {
	if s.quorum != nil && onlyMaster {
		s.quorum.failOver()
	} else if s.quorum != nil {
		s.quorum.killAll()
	}
	s.stop()
	s.start(settings)
}

// change gives the running brokers other settings.
func (s *system) change(settings string) {
	for name := range s.ports {
		req := codec.NewRequest(codec.ReqUpdateBrokerConfig)
		req.Body = []byte(strings.Join(strings.Fields(settings), "\n"))
		_, err := s.client.Do(s.t.Context(), s.addr(name), req)
		require.NoError(s.t, err)
	}
}

func (s *system) stop() {
	if s.proxy != nil {
		require.NoError(s.t, s.proxy.Close(context.Background()))
	}
	for _, b := range s.brokers {
		require.NoError(s.t, b.Close(context.Background()))
	}
	require.NoError(s.t, s.client.Close())
	s.proxy = nil
	clear(s.brokers)
}

func (s *system) addr(broker string) string { return fmt.Sprint("127.0.0.1:", s.ports[broker]) }

func (s *system) grpcAddr(broker string) string {
	if b := s.brokers[broker]; b != nil {
		return b.GRPCAddr().String()
	}
	return s.quorum.master.grpcAddr
}

// do makes a request that must succeed. content, unless nil, becomes its JSON body.
func (s *system) do(t *testing.T, broker string, code int, header, content any) *codec.Command {
	t.Helper()
	req := protocol.NewRequest(code, header)
	var err error
	if content != nil {
		req.Body, err = body.Encode(content)
		require.NoError(t, err)
	}
	resp, err := s.client.Do(t.Context(), s.addr(broker), req)
	require.NoError(t, err)
	return resp
}

// await calls look until it returns want.
func await[T comparable](t *testing.T, what string, want T, look func() T) {
	t.Helper()
	var got T
	err := rig.Poll(waitLimit, func() bool { got = look(); return got == want })
	require.NoError(t, err, "%s is %v, want %v", what, got, want)
}
