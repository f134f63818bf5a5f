package operations_test

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/config"
	"skylark/internal/vfs"
	"skylark/namesrv"
)

func TestLiveSettingsTakeEffectAtOnce(t *testing.T) {
	b := Start(t, Setup{FS: vfs.NewMem()})
	b.MustSend("T", 0, "", "first")
	b.MustSend("T", 0, "", "second")
	b.WaitQueue("T", 0, 2)
	f := func(key, value string, observe func() any, want any) {
		t.Helper()
		old, _ := b.Options.Config.Lookup(key)
		before := observe()
		require.NotEqual(t, want, before, key)
		resp := b.UpdateConfig(key + "=" + value)
		require.Zero(t, resp.Code, resp.Remark)
		require.Equal(t, "not kept over a restart, because the server was not started with -c /data/config/broker.properties: "+
			key, resp.Remark)
		require.Equal(t, want, observe(), key)
		require.Zero(t, b.UpdateConfig(key+"="+old).Code)
		require.Equal(t, before, observe(), "%s was set back", key)
	}
	names := 0
	fresh := func() string { names++; return fmt.Sprint("new", names) }
	send := func(props string) func() any {
		return func() any { return b.Send("T", 1, props, make([]byte, 2000)).Code }
	}
	pull := func(group string) *codec.Command { return b.Do(PullRequest(group, "T", 0, 0, 0)) }

	f("maxMessageSize", "1024", send(""), codec.RespMessageIllegal)
	f("startAcceptSendRequestTimeStamp", "9999999999999", send(""), codec.RespSystemError)
	f("rejectTransactionMessage", "true", send("TRAN_MSG\x01true\x02PGROUP\x01p"), codec.RespNoPermission)
	f("timerMaxDelaySec", "60", send("TIMER_DELAY_SEC\x013600"), codec.RespMessageIllegal)
	f("brokerRole", "SYNC_MASTER", send(""), codec.RespSlaveNotAvailable)
	f("traceOn", "false", func() any { return b.MustSend("T", 1, "", "m").Get(codec.PropTraceSwitch) }, "false")
	f("regionId", "eu", func() any {
		n := len(b.All("T", 2))
		b.MustSend("T", 2, "", "m")
		b.WaitQueue("T", 2, n+1)
		return Prop(t, b.All("T", 2)[n], codec.PropMsgRegion)
	}, "eu")
	f("autoCreateTopicEnable", "false", func() any { return b.Send(fresh(), 0, "", []byte("m")).Code }, codec.RespTopicNotExist)
	f("defaultTopicQueueNums", "2", func() any { return b.Send(fresh(), 3, "", []byte("m")).Code }, codec.RespInvalidParameter)
	f("brokerTopicEnable", "false", func() any { return b.Topics.Get("broker-a").Config.Perm }, int32(codec.PermInherit))
	f("enableMixedMessageType", "true", func() any {
		_, err := b.Topics.AlterAttributes(nil, "+message.type=MIXED")
		return err == nil
	}, true)
	f("autoCreateSubscriptionGroup", "false", func() any { return pull(fresh()).Code }, codec.RespSubscriptionGroupNotExist)
	f("brokerPermission", "2", func() any { return pull("g").Code }, codec.RespNoPermission)
	f("rejectPullConsumerEnable", "true", func() any { return pull("g").Code }, codec.RespSubscriptionNotExist)
	f("maxTransferCountOnMessageInMemory", "1", func() any { return len(Bodies(t, pull("g"))) }, 1)
	f("coldDataFlowControlEnable", "true", func() any { return b.Cold.Enabled() }, true)
	f("cgColdReadThreshold", "7", func() any { return b.Cold.Threshold("g") }, int64(7))

	saved, err := vfs.ReadFile(b.Setup.FS, "/data/config/broker.properties")
	require.NoError(t, err)
	require.Contains(t, string(saved), "traceOn=true\n")
}

func TestLiveSettingsReachTheTimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Start(t, Setup{FS: vfs.NewMem(), Virtual: true, Conf: "timerStopDequeue=true\n"})
		b.MustSend("T", 0, "TIMER_DELAY_SEC\x012", "m")
		Elapse(15 * time.Second)
		require.Empty(t, b.All("T", 0))
		require.Zero(t, b.UpdateConfig("timerStopDequeue=false").Code)
		Elapse(2 * time.Second)
		require.Len(t, b.All("T", 0), 1)
	})
}

func TestLiveSettingsReachNameServers(t *testing.T) {
	ns, err := namesrv.New(namesrv.Options{Config: config.NewNamesrvSet(), FS: vfs.NewMem(), Log: slog.New(slog.DiscardHandler),
		Listen: []string{"127.0.0.1:0"}})
	require.NoError(t, err)
	require.NoError(t, ns.Start())
	t.Cleanup(func() { require.NoError(t, ns.Close(context.Background())) })
	b := Start(t, Setup{FS: vfs.NewMem()})
	b.CreateTopic("T", 1, 6)
	f := func(change string, perm int32) {
		require.Zero(t, b.UpdateConfig(change).Code)
		require.Eventually(t, func() bool {
			route, err := b.Registrar.Route("T")
			return err == nil && route.QueueDatas[0].Perm == perm
		}, 20*time.Second, time.Millisecond, "before the periodic registration: %s", change)
	}
	f("namesrvAddr="+ns.Addr().String(), 6)
	f("brokerPermission=4", 4)
	f("brokerPermission=6", 6)
}

func TestUpdateBrokerConfigAndItsFile(t *testing.T) {
	const text = "# mine\ntraceOn = true\nregionId : eu\n"
	file, link := filepath.Join(t.TempDir(), "real.conf"), filepath.Join(t.TempDir(), "broker.conf")
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	require.NoError(t, os.Symlink(file, link))
	b := StartBroker(t, "configBlackList=regionId\nbrokerConfigPath="+link)
	for line, code := range map[string]int{
		"maxMessageSize=big":  codec.RespInvalidParameter,
		"noSuchKey=1":         codec.RespInvalidParameter,
		"deleteWhen=25":       codec.RespInvalidParameter,
		"storePathRootDir=/x": codec.RespNoPermission,
		"aclEnable=false":     codec.RespNoPermission,
		"configBlackList=":    codec.RespNoPermission,
		"regionId=us":         codec.RespNoPermission,
	} {
		resp := b.UpdateConfig("traceOn=false\n" + line)
		require.Equal(t, code, resp.Code, line)
		require.Contains(t, resp.Remark, strings.Split(line, "=")[0])
		require.True(t, b.Options.Config.Broker().TraceOn, "all or nothing")
	}

	resp := b.UpdateConfig("traceOn=false\nflushDiskType=SYNC_FLUSH")
	require.Zero(t, resp.Code)
	require.Equal(t, "not kept over a restart, because the server was not started with -c "+link+
		": flushDiskType (which needs a restart), traceOn", resp.Remark)
	require.Equal(t, config.AsyncFlush, b.Options.Config.Store().FlushDiskType)
	require.Contains(t, string(b.MustCall(codec.ReqGetBrokerConfig, nil, nil).Body), "flushDiskType=SYNC_FLUSH\n")
	for name, want := range map[string]string{
		file:          "# mine\ntraceOn=false\nregionId : eu\nflushDiskType=SYNC_FLUSH\n",
		file + ".bak": text,
	} {
		got, err := os.ReadFile(name)
		require.NoError(t, err)
		require.Equal(t, want, string(got))
		info, err := os.Stat(name)
		require.NoError(t, err)
		require.EqualValues(t, 0o600, info.Mode())
	}
}

func TestSettingsChangeUnderLoad(t *testing.T) {
	b := StartGuided(t).Broker("")
	b.CreateTopic("T", 1, 6)
	var pending []<-chan *codec.Command
	for i := range 10 {
		change := fmt.Sprintf("regionId=r%d\nbrokerElectionPriority=%[1]d\ndefaultTopicQueueNums=%[1]d", i+1)
		pending = append(pending, b.Begin(Request(codec.ReqUpdateBrokerConfig, nil, []byte(change))))
		b.MustSend("T", 0, "", "m")
		b.Pull("T", 0, 0)
	}
	for _, ch := range pending {
		require.Zero(t, Await(t, ch).Code)
	}
	require.EqualValues(t, b.Options.Config.Broker().DefaultTopicQueueNums,
		b.Topics.Get(codec.AutoCreateTopicKey).Config.WriteQueueNums)
}
