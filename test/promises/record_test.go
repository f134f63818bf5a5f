package promises

import (
	"archive/zip"
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/broker/pop"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/testkit/launch"
	"skylark/test/internal/rig"
)

// The contents of a fixture.
const (
	queueCount     = 2
	messageCount   = 120 // fills several log, queue and index files
	consumerOffset = 37
	dueAfter       = 10 * time.Minute // delay level 14
)

// manifest is what the release served just before it ended.
type manifest struct {
	Millis int64
	Queues [queueCount][]byte
	Epochs []epoch

	MirrorSource string `json:",omitempty"` // its name server
}

type epoch struct{ Epoch, StartOffset int64 }

func (s session) epochs() []epoch {
	var cache struct{ EpochList []epoch }
	require.NoError(s.t, json.Unmarshal(s.do(s.broker, request(codec.ReqGetBrokerEpochCache)).Body, &cache))
	return cache.EpochList
}

func startProcess(t *testing.T, command, conf string, port int) *launch.Process {
	file := filepath.Join(t.TempDir(), "conf")
	require.NoError(t, os.WriteFile(file, []byte(conf), 0o600))
	p, err := launch.Start(file+".log", buildBinary(t), command, "-c", file)
	require.NoError(t, err)
	t.Cleanup(func() {
		if p.Kill(); t.Failed() {
			t.Log(p.Tail())
		}
	})
	require.NoError(t, p.AwaitPort(t.Context(), rig.Local(port)))
	return p
}

// recordCoordinators starts the name server and the controllers as processes.
func recordCoordinators(t *testing.T, l layout) (session, []*launch.Process) {
	all := []*launch.Process{startProcess(t, "namesrv", l.namesrvConfig(), l.namesrv)}
	for i, port := range l.controllers {
		all = append(all, startProcess(t, "controller", l.controllerConfig(i), port))
	}
	s := newSession(t, l, func() int64 { return time.Now().UnixMilli() }, nil)
	s.do(rig.Local(l.namesrv), request(codec.ReqPutKVConfig, "namespace", "space", "key", "key", "value", "value"))
	return s, all
}

// recordFixture runs the servers as processes, fills them, ends them with end and archives their directories.
func recordFixture(t *testing.T, archive string, end func(*launch.Process) error) {
	l := newLayout(t)
	s, others := recordCoordinators(t, l)
	b := startProcess(t, "broker", l.brokerConfig(), l.broker)
	s.awaitMaster()
	s.storePlain(0, messageCount/2)
	require.NoError(t, b.Stop()) // begin a second epoch
	s.await("the controller sees no master", func() bool {
		return s.askController(codec.ReqControllerGetReplicaInfo, "brokerName", "b").Get("masterAddress") == ""
	})
	b = startProcess(t, "broker", l.brokerConfig(), l.broker)
	s.awaitMaster()
	s.storePlain(messageCount/2, messageCount)
	s.storeGroup()
	s.storeWaitingMessages()
	m := s.manifest()
	require.Len(t, m.Epochs, 2)
	for _, p := range append([]*launch.Process{b}, others...) {
		require.NoError(t, end(p))
	}
	pack(t, archive, l.dir, m)
}

func (s session) storePlain(from, to int) {
	for i := from; i < to; i++ {
		s.send("plain", int32(i%queueCount), fmt.Sprint("message ", i), fmt.Sprint("KEYS=key", i), "TAGS=tag")
	}
}

func (s session) manifest() manifest {
	m := manifest{Millis: s.millis(), Epochs: s.epochs()}
	for q := range m.Queues {
		m.Queues[q] = s.records("plain", int32(q))
		require.Len(s.t, s.bodies(m.Queues[q]), messageCount/queueCount)
	}
	return m
}

func pack(t *testing.T, archive, dir string, m manifest) {
	data, err := json.Marshal(m)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "manifest.json"), data, 0o644))
	var packed bytes.Buffer
	w := zip.NewWriter(&packed)
	require.NoError(t, w.AddFS(os.DirFS(dir)))
	require.NoError(t, w.Close())
	require.NoError(t, os.WriteFile(archive, packed.Bytes(), 0o644))
}

func (s session) storeGroup() {
	group := body.NewSubscriptionGroupConfig("readers")
	group.RetryMaxTimes = 5
	require.NoError(s.t, s.CreateGroup(s.t.Context(), s.broker, group))
	require.NoError(s.t, s.CommitOffset(s.t.Context(), s.broker, "readers", "plain", 1, consumerOffset))
	s.awaitSaved(s.layout.offsetsFile, `plain@readers`)
}

// awaitSaved waits for progress that the broker saves periodically. A kill before that would repeat messages.
func (s session) awaitSaved(file, pattern string) {
	s.await(file+" has "+pattern, func() bool {
		data, _ := os.ReadFile(filepath.Join(s.layout.dir, s.layout.store, "config", file))
		return regexp.MustCompile(pattern).Match(data)
	})
}

func (s session) storeWaitingMessages() {
	s.send("waiting", 0, "delay", "DELAY=14")
	s.send("waiting", 0, "timer", fmt.Sprint("TIMER_DELAY_MS=", dueAfter.Milliseconds()))
	s.send("waiting", 0, "past delay", "DELAY=1")
	s.send("waiting", 0, "past timer", "TIMER_DELAY_MS=2000")
	for name, state := range map[string]int32{"half": 0, "committed": codec.SysFlagTransactionCommit,
		"rolled back": codec.SysFlagTransactionRollback} {
		sent := s.send("waiting", 0, name, "TRAN_MSG=true", "PGROUP=producers", "UNIQ_KEY="+name)
		if state != 0 {
			_, phyOffset, _ := codec.ParseOffsetMsgID(sent.MsgIDs[0])
			s.do(s.broker, endTransaction(sent.QueueOffset, phyOffset, state))
		}
	}
	s.send("popped", 0, "acknowledged")
	s.send("popped", 0, "open")
	s.await("due messages are readable", func() bool {
		return len(s.bodies(s.records("waiting", 0))) == 3 && len(s.bodies(s.records("popped", 0))) == 2
	})
	s.awaitSaved("delayOffset.json", `1:1`)
	resp := s.pop()
	require.Len(s.t, s.bodies(resp.Body), 2)
	var h codec.PopMessageResponseHeader
	require.NoError(s.t, codec.DecodeHeader(resp, &h))
	receipt := pop.Receipt{PopTime: h.PopTime, Invisible: h.InvisibleTime, ReviveQID: h.ReviveQID, Broker: "b"}
	s.do(s.broker, request(codec.ReqAckMessage, "consumerGroup", "poppers", "topic", "popped", "queueId", 0, "offset", 0,
		"extraInfo", receipt.String()))
	s.awaitSaved(s.layout.offsetsFile, `popped@poppers":\{\s*0:2`)
}
