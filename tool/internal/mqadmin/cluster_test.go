package mqadmin

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/broker"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/controller"
	"skylark/internal/ops"
	"skylark/internal/testkit/freeport"
	"skylark/internal/testkit/testconf"
	"skylark/reactor/engines"
	"skylark/skylarktest"
)

// site is a name server with broker-a, to which a test adds servers.
type site struct {
	*skylarktest.System
	t      *testing.T
	dir    string
	client *client.Client
}

func newSite(t *testing.T, enabled ...string) *site {
	s := &site{t: t, dir: t.TempDir(), client: ops.NewClient(nil, time.Minute)}
	options := []skylarktest.Option{skylarktest.WithDir(s.dir), skylarktest.WithProperty("forwardTimeout", "60000")}
	for _, key := range enabled {
		options = append(options, skylarktest.WithProperty(key, "true"))
	}
	s.System = skylarktest.Start(t, options...)
	t.Cleanup(func() { s.client.Close() })
	t.Setenv("TMPDIR", s.dir)
	t.Setenv("NAMESRV_ADDR", s.NamesrvAddr())
	return s
}

func (s *site) play(script string, names ...string) {
	s.t.Helper()
	play(s.t, script, append(names, "BROKER", s.BrokerAddr(), "HOME", s.dir)...)
}

func (s *site) load(set *config.Set, settings string) *config.Set {
	return testconf.Load(s.t, set, strings.Join(strings.Fields(settings), "\n"))
}

func (s *site) port() int {
	port, err := freeport.Find()
	require.NoError(s.t, err)
	return port
}

func (s *site) addBroker(settings string) (addr string, stop func()) {
	set := s.load(config.NewBrokerSet(), fmt.Sprintf(`brokerIP1=127.0.0.1 brokerIP2=127.0.0.1 bindAddress=127.0.0.1
		mappedFileSizeCommitLog=16777216 mappedFileSizeConsumeQueue=60000 maxHashSlotNum=10000 maxIndexNum=40000
		diskMaxUsedSpaceRatio=95 waitTimeMillsInSendQueue=60000 osPageCacheBusyTimeOutMills=60000 forwardTimeout=60000
		namesrvAddr=%s storePathRootDir=%s %s`, s.NamesrvAddr(), s.t.TempDir(), settings))
	log := slog.New(slog.DiscardHandler)
	b, err := broker.New(broker.Options{Config: set, Log: log, NewEngine: engines.ByName("epoll", log),
		Listen: []string{"127.0.0.1:0"}, ListenHA: "127.0.0.1:0"})
	require.NoError(s.t, err)
	require.NoError(s.t, b.Start())
	stop = sync.OnceFunc(func() { require.NoError(s.t, b.Close(context.Background())) })
	s.t.Cleanup(stop)
	s.play("? clusterList | " + b.Addr().String())
	return b.Addr().String(), stop
}

func TestControllers(t *testing.T) {
	s := newSite(t)
	addr := fmt.Sprint("127.0.0.1:", s.port())
	set := s.load(config.NewControllerSet(), "bindAddress=127.0.0.1 controllerDLegerGroup=g controllerDLegerSelfId=n0 "+
		"controllerDLegerPeers=n0-"+addr+" controllerStorePath="+t.TempDir())
	c, err := controller.New(controller.Options{Config: set, Log: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	require.NoError(t, c.Start())
	t.Cleanup(func() { c.Close(context.Background()) })
	s.play(`? getControllerMetaData -a BROKER;CTL | ^#ControllerLeaderAddress\tCTL\n#Peer:\tn0:CTL$`, "CTL", addr)
	replica := "brokerName=r enableControllerMode=true controllerHeartBeatTimeoutMills=60000 controllerAddr=" + addr
	_, stopFirst := s.addBroker(replica)
	second, _ := s.addBroker(replica)
	s.play(`
? getSyncStateSet -a CTL -c DefaultCluster | ^#SyncStateSetNums\t2
! getSyncStateSet -a CTL -b x | no replica of x
! getSyncStateSet -a CTL | give -b or -c
resetMasterFlushOffset -b SECOND -o 0 | to 0 success
! electMaster -a CTL -c DefaultCluster -bn r -b 9 | CODE
electMaster -a CTL -c DefaultCluster -bn r -b 2 | ^#BrokerMasterAddr\tSECOND
? getBrokerEpoch -b r | SECOND\n#brokerId\t0\n(#Epoch.*\n)*#Epoch: EpochEntry{epoch=[2-9]
! cleanBrokerMetadata -a CTL -c DefaultCluster -bn r -b 1 | still alive
! cleanBrokerMetadata -a CTL -l -bn r -b ; | list of replica ids
! cleanBrokerMetadata -a CTL -bn r | give -c`, "CTL", addr, "SECOND", second)
	stopFirst()
	s.play(`
? cleanBrokerMetadata -a CTL -c DefaultCluster -bn r -b 1 | success
getSyncStateSet -a CTL -b r | Nums\t1\n\nInSyncReplica:.*brokerId=2.*\n\z`, "CTL", addr)
}

func TestLiteTopicsAndLightQueues(t *testing.T) {
	s := newSite(t, "enableLmq", "enableMultiDispatch")
	s.play(`
updateTopic -b BROKER -t P -a +message.type=LITE,+lite.topic.expiration=60 | success
updateTopic -b BROKER -t T | success
updateSubGroup -b BROKER -g G --attributes +lite.bind.topic=P | success`)
	_, err := s.client.Do(t.Context(), s.BrokerAddr(), ops.BodyRequest(codec.ReqLiteSubscriptionCtl, nil,
		&body.LiteSubscriptionCtlRequestBody{SubscriptionSet: []*body.LiteSubscription{{Action: body.LitePartialAdd,
			ClientID: "me", Group: "G", Topic: "P", LiteTopicSet: []string{"a"}}}}))
	require.NoError(t, err)
	for topic, props := range map[string]map[string]string{"P": {codec.PropLiteTopic: "a"},
		"T": {codec.PropInnerMultiDispatch: "%LMQ%q"}} {
		h := codec.SendMessageHeader{Topic: []byte(topic)}
		h.Properties.Value = codec.EncodeProperties(props)
		_, err = s.client.Send(t.Context(), s.BrokerAddr(), &h, []byte("hello"))
		require.NoError(t, err)
	}
	s.play(`
? getLiteTopicInfo -p P -l a -s | ^broker-a +0 +1 .* true +1\n\[me@G\]
getParentTopicInfo -p P | ^broker-a +60 +1 +\d +\[G\]
getBrokerLiteInfo -c DefaultCluster -d | ^BROKER +\w+( +\d+){7}\nTopic Meta: {"P":60}
getLiteClientInfo -p P -g G -c me -s | ^broker-a +1 .*\nLite Topics: .*a\]
getLiteClientInfo -p P -g G -c other | ^broker-a +N/A
getLiteGroupInfo -p P -g G | Total Lag Count: 1\n.*\n1 +a +1
getLiteGroupInfo -p P -g G -l a | ^broker-a +1 +0 +1
triggerLiteDispatch -p P -g G -b broker-a | dispatched
! getLiteGroupInfo -p P -g none | CODE
! getParentTopicInfo -p none | does not exist
! getParentTopicInfo -p T | CODE
? printMsg -t %LMQ%q -l T | BODY: hello
! printMsg -t %LMQ%q -l none | none
queryMsgByOffset -t %LMQ%q -r T -b broker-a -i 0 -o 0 -f UTF-8 | Body: +hello
topicStatus -t %LMQ%q -c T | ^broker-a +0 +0 +1`)
}

func TestSendTimesAsLogLines(t *testing.T) {
	var out strings.Builder
	c := newSite(t).begin().call // the command itself repeats until it is interrupted
	c.out, c.options = &out, options{"printLog": "true", "machineRoom": "east", "amount": "1", "size": "1"}
	require.NoError(t, clusterSendTime(c))
	require.Regexp(t, `^[-\d :]+\|east\|DefaultCluster\|broker-a\|\d+\n$`, out.String())
}

func TestStorageAndExports(t *testing.T) {
	s := newSite(t, "traceTopicEnable")
	s.addBroker("brokerName=broker-b")
	s.play(`
updateTopic -c DefaultCluster -t T | success
updateSubGroup -c DefaultCluster -g G | success
sendMessage -t T -p x -c red -b broker-a -m true | SEND_OK
? queryMsgTraceById -i ID | ^Pub +mqadmin .* success
? queryMsgByKey -t T -k red -p T | ^ID
! queryMsgByKey -t T -k red -p X | -p is K
! queryMsgByKey -t T -k red -l x | RocksDB
queryMsgByUniqueKey -t T -i ID -s 1600000000000 | Tags: +.red
! queryMsgByUniqueKey -t T -i ID -e 1600000000000 | outside
dumpCompactionLog -f HOME/store/commitlog/00000000000000000000 | topic='T'.*TAGS=red
updateColdDataFlowCtrGroupConfig -c DefaultCluster -g G -v 77 | success, BROKER
getColdDataFlowCtrInfo -b BROKER | "G": ?77
removeColdDataFlowCtrGroupConfig -b BROKER -g G | success
getColdDataFlowCtrInfo -b BROKER | "configTable": ?{\s*}
setCommitLogReadAheadMode -b BROKER -m 1 | success, mode: 1
! setCommitLogReadAheadMode -b BROKER -m 2 | -m is 0
switchTimerEngine -b BROKER -e F | FILE_TIME_WHEEL success
! switchTimerEngine -b BROKER -e R | only timer engine
exportPopRecord -b BROKER -d true | dryRun=true
! exportPopRecord -b BROKER | keeps nothing there
! rocksDBConfigToJson -b BROKER | keeps nothing there
! rocksDBConfigToJson -p HOME | migrate export
! checkRocksdbCqWriteProgress -c DefaultCluster | keeps nothing there
! exportMetadataInRocksDB | migrate export
! addBroker | no broker container
! removeBroker | no broker container
! startMonitoring | Prometheus
exportMetadata -c DefaultCluster -f HOME/out | export HOME/out/metadata.json success
exportMetadata -b BROKER -t -f HOME/out | topic.json
exportConfigs -c DefaultCluster -f HOME/out | configs.json
exportMetrics -c DefaultCluster -f HOME/out | metrics.json
! exportConfigs -c none -f HOME/out | none
! exportConfigs -c DefaultCluster -f HOME/out/topic.json | not a directory
! dumpCompactionLog -f HOME/out/topic.json | no valid record at byte 0`)
	for name, want := range map[string]string{"metadata": `"retryQueueNums":2.*"readQueueNums":16`, "topic": `"readQueueNums":8`,
		"configs": `"brokerName":"broker-b".*"masterBrokerSize":2`, "metrics": `"groupSize":1.*"topicSize":1`} {
		data, err := os.ReadFile(filepath.Join(s.dir, "out", name+".json"))
		require.NoError(t, err)
		require.True(t, json.Valid(data), name)
		require.Regexp(t, want, strings.Join(strings.Fields(string(data)), ""))
		require.NotContains(t, string(data), codec.AutoCreateTopicKey)
	}
}
