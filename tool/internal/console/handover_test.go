package console

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/broker"
	"skylark/client"
	"skylark/codec"
	"skylark/config"
	"skylark/controller"
	"skylark/internal/shared/ballot"
	"skylark/internal/testkit/testconf"
	"skylark/internal/vfs"
	"skylark/namesrv"
	"skylark/reactor"
	"skylark/reactor/mem"
)

const namesAddr, controllerAddr = "127.0.0.1:9876", "127.0.0.1:9878"

// incompleteConn says in each heartbeat that its replica lacks old messages.
type incompleteConn struct{ net.Conn }

func (c incompleteConn) Write(p []byte) (int, error) {
	var out []byte
	for rest := p; len(rest) > 0; {
		var cmd codec.Command
		frame, n, _, err := codec.SplitFrame(rest, codec.MaxFrameBytes)
		if err != nil || n == 0 || cmd.Decode(frame) != nil {
			panic("BUG: a write has part of a frame")
		}
		if cmd.Code == codec.ReqBrokerHeartbeat {
			ballot.Completeness{Lacks: true}.AddTo(&cmd)
		}
		out, rest = cmd.AppendTo(out), rest[n:]
	}
	_, err := c.Conn.Write(out)
	return len(p), err
}

type server interface {
	Start() error
	Close(context.Context) error
}

// visitGroup runs a master at port 10010, an incomplete slave at 10020 and a learner at 10030, all in memory.
func visitGroup(t *testing.T) (v *visitor, stopController func()) {
	network, log := mem.NewNetwork(), slog.New(slog.DiscardHandler)
	engine := func(o reactor.Options) reactor.Engine { return mem.NewOn(network, o) }
	dialer := func(incomplete bool) client.DialerFunc {
		return func(ctx context.Context, _, addr string) (net.Conn, error) {
			conn, err := network.Dial(ctx, addr)
			if err == nil && incomplete && addr == controllerAddr {
				return incompleteConn{conn}, nil
			}
			return conn, err
		}
	}
	load := func(set *config.Set, settings string) *config.Set {
		return testconf.Load(t, set, strings.Join(strings.Fields(settings), "\n"))
	}
	run := func(s server, err error) (stop func()) {
		require.NoError(t, err)
		require.NoError(t, s.Start())
		stop = sync.OnceFunc(func() { assert.NoError(t, s.Close(context.Background())) })
		t.Cleanup(stop)
		return stop
	}
	run(namesrv.New(namesrv.Options{Config: load(config.NewNamesrvSet(), "kvConfigPath=/kv"), FS: vfs.NewMem(), Log: log,
		NewEngine: engine, Dialer: dialer(false), Listen: []string{namesAddr}}))
	stopController = run(controller.New(controller.Options{FS: vfs.NewMem(), Log: log, NewEngine: engine,
		Dialer: dialer(false), Config: load(config.NewControllerSet(), `controllerDLegerGroup=g controllerDLegerSelfId=n0
			controllerStorePath=/c bindAddress=127.0.0.1 controllerDLegerPeers=n0-`+controllerAddr)}))
	v = &visitor{t, New(Options{NameServers: func() []string { return []string{namesAddr} }, Dialer: dialer(false),
		Log: log, Timeout: time.Minute}), "127.0.0.1:1"}
	t.Cleanup(func() { assert.NoError(t, v.console.Close()) })
	for _, port := range []int{10010, 10020, 10030} {
		set := load(config.NewBrokerSet(), fmt.Sprintf(`brokerName=b storePathRootDir=/data brokerIP1=127.0.0.1
			mappedFileSizeCommitLog=1048576 mappedFileSizeConsumeQueue=20000 maxHashSlotNum=100 maxIndexNum=400
			enableControllerMode=true namesrvAddr=%s controllerAddr=%s asyncLearner=%t listenPort=%d haListenPort=%d`,
			namesAddr, controllerAddr, port == 10030, port, port+1))
		addr := fmt.Sprint("127.0.0.1:", port)
		run(broker.New(broker.Options{Config: set, FS: vfs.NewMem(), Log: log, NewEngine: engine,
			Dialer: dialer(port == 10020), Listen: []string{addr}, ListenHA: fmt.Sprint("127.0.0.1:", port+1),
			ListenOn: func(addr string) (net.Listener, error) { return network.Listen(addr) }}))
		require.Eventually(t, func() bool {
			info, err := client.NewNameServers(v.console.client, []string{namesAddr}).ClusterInfo(t.Context())
			return err == nil && strings.Contains(fmt.Sprint(info.BrokerAddrTable["b"]), addr)
		}, time.Minute, time.Second)
	}
	return v, stopController
}

func TestRefusedHandoversAreTranslated(t *testing.T) {
	known := script(t, "zh-server.js") + script(t, "zh-remarks.js")
	synctest.Test(t, func(t *testing.T) {
		v, stopController := visitGroup(t)
		promote := func(port string) (e envelope) {
			resp := v.expect(502, `broker/promote?confirm=true {"name":"b","replica":"127.0.0.1:`+port+`"}`)
			require.NoError(t, json.Unmarshal(resp.Body.Bytes(), &e))
			return e
		}
		f := func(port, remark string) {
			t.Helper()
			e := promote(port)
			assert.Contains(t, e.Error, "SYSTEM_ERROR (1): "+remark)
			for texts := []string{e.Error}; len(texts) > 0; texts = append(texts[1:], e.Phrases[texts[0]].Args...) {
				if id := cmp.Or(e.Phrases[texts[0]].ID, texts[0]); prose.MatchString(id) {
					assert.True(t, strings.Contains(known, strconv.Quote(id)+":"), "no translation of %q", id)
				}
			}
		}
		require.Eventually(t, func() bool { return strings.HasSuffix(promote("10030").Error, "[2]") },
			time.Minute, time.Second, "the slave joins the SyncStateSet")
		f("10030", "handover: no replica can take over: 3 is not a live replica in sync; those that are: [2]")
		f("10020", "handover: the controllers did not elect the replica: CONTROLLER_ELECT_MASTER answered "+
			"CONTROLLER_ELECT_MASTER_FAILED (2012): Failed to elect a new master: replica 2 is still copying what lies "+
			"before its log")
		stopController()
		f("10020", "handover: the controllers did not elect the replica: no controller leads")
	})
}
