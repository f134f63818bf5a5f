package promises

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/testkit/freeport"
	"skylark/test/internal/rig"
)

const (
	waitLimit    = time.Minute
	pollInterval = 20 * time.Millisecond
)

// layout holds the directory and the ports of a name server, three controllers and a broker.
type layout struct {
	dir             string
	namesrv, broker int
	controllers     [3]int
	store           string                // the broker's directory in dir
	conf            string                // further settings of the broker
	sign            func(*client.Options) // sets credentials, which the first release does not have
	nextID          string                // the first broker id that is still free
	offsetsFile     string
	dialer          client.Dialer // of the servers in this process
}

func newLayout(t *testing.T) layout {
	recorded := loadRecorded(t)
	port := func(beside ...int) int {
		for {
			p, err := freeport.Find(beside...)
			require.NoError(t, err)
			if !slices.ContainsFunc(append(beside, 0), func(d int) bool { return recorded[rig.Local(p+d)] }) {
				return p
			}
		}
	}
	return layout{dir: t.TempDir(), namesrv: port(), broker: port(-2, 1), store: "store", nextID: "2",
		controllers: [3]int{port(), port(), port()}, offsetsFile: "consumerOffset.json", dialer: avoiding(recorded)}
}

func (l layout) namesrvConfig() string {
	return fmt.Sprintf("bindAddress=127.0.0.1\nlistenPort=%d\nkvConfigPath=%s/namesrv/kvConfig.json\n", l.namesrv, l.dir)
}

func (l layout) controllerConfig(i int) string {
	return fmt.Sprintf(`bindAddress=127.0.0.1
controllerDLegerGroup=g
controllerDLegerPeers=n0-127.0.0.1:%d;n1-127.0.0.1:%d;n2-127.0.0.1:%d
controllerDLegerSelfId=n%d
controllerStorePath=%s/controller%[4]d
`, l.controllers[0], l.controllers[1], l.controllers[2], i, l.dir)
}

func (l layout) brokerConfig() string {
	return fmt.Sprintf(`brokerName=b
brokerIP1=127.0.0.1
brokerIP2=127.0.0.1
bindAddress=127.0.0.1
listenPort=%d
haListenPort=%d
namesrvAddr=127.0.0.1:%d
storePathRootDir=%s/%s
enableControllerMode=true
controllerAddr=127.0.0.1:%d;127.0.0.1:%d;127.0.0.1:%d
mappedFileSizeCommitLog=16384
mappedFileSizeConsumeQueue=400
mappedFileSizeTimerLog=4096
maxMessageSize=4096
maxHashSlotNum=100
maxIndexNum=100
diskMaxUsedSpaceRatio=95
flushConsumerOffsetInterval=100
flushDelayOffsetInterval=100
reviveInterval=100
brokerFastFailureEnable=false
`, l.broker, l.broker+1, l.namesrv, l.dir, l.store,
		l.controllers[0], l.controllers[1], l.controllers[2]) + l.conf
}

// session is a client of the servers in a layout.
type session struct {
	*client.Client
	t      *testing.T
	layout layout
	broker string
	millis func() int64 // the servers' wall clock
}

func newSession(t *testing.T, l layout, millis func() int64, handler client.Handler) session {
	o := client.Options{CallTimeout: waitLimit, Handler: handler}
	if l.sign != nil {
		l.sign(&o)
	}
	c := client.New(o)
	t.Cleanup(func() { c.Close() })
	return session{c, t, l, rig.Local(l.broker), millis}
}

// request builds a command from pairs of header names and values.
func request(code int, fields ...any) *codec.Command {
	req := codec.NewRequest(code)
	for i := 0; i < len(fields); i += 2 {
		req.Set(fields[i].(string), fmt.Sprint(fields[i+1]))
	}
	return req
}

func (s session) do(addr string, req *codec.Command) *codec.Command {
	s.t.Helper()
	resp, err := s.Do(s.t.Context(), addr, req)
	require.NoError(s.t, err)
	return resp
}

func (s session) await(what string, done func() bool) {
	s.t.Helper()
	require.Eventually(s.t, done, waitLimit, pollInterval, what)
}

// askController returns the answer of the active controller.
func (s session) askController(code int, fields ...any) (resp *codec.Command) {
	s.await("a controller answers", func() bool {
		for _, port := range s.layout.controllers {
			var err error
			if resp, err = s.Do(s.t.Context(), rig.Local(port), request(code, fields...)); err == nil {
				return true
			}
		}
		return false
	})
	return resp
}

func (s session) nextBrokerID() string {
	return s.askController(codec.ReqControllerGetNextBrokerID, "clusterName", "DefaultCluster", "brokerName", "b").
		Get("nextBrokerId")
}

func (s session) awaitMaster() { s.await("the broker is master", s.isMaster) }

func (s session) isMaster() bool {
	info, err := client.NewNameServers(s.Client, []string{rig.Local(s.layout.namesrv)}).ClusterInfo(s.t.Context())
	return err == nil && client.Masters(info)["b"] == s.broker
}

// send sends a message with properties of the form "NAME=value".
func (s session) send(topic string, queueID int32, text string, properties ...string) *client.SendResult {
	s.t.Helper()
	var encoded []byte
	for _, p := range properties {
		name, value, _ := strings.Cut(p, "=")
		encoded = codec.AppendProperty(encoded, name, value)
	}
	sent, err := s.Send(s.t.Context(), s.broker, &codec.SendMessageHeader{ProducerGroup: []byte("producers"),
		Topic: []byte(topic), DefaultTopic: []byte(codec.AutoCreateTopicKey), DefaultTopicQueueNums: queueCount,
		QueueID: queueID, BornTimestamp: s.millis(), Properties: codec.Field{Value: encoded}}, []byte(text))
	require.NoError(s.t, err)
	return sent
}

// records returns all records of a queue as they are served.
func (s session) records(topic string, queueID int32) (all []byte) {
	for next := codec.QueueOffset(0); ; {
		got, err := s.Pull(s.t.Context(), s.broker, client.PullRequest{Group: "readers", Topic: topic, QueueID: queueID,
			QueueOffset: next})
		require.NoError(s.t, err)
		if got.Code != codec.RespSuccess {
			return all
		}
		all, next = append(all, got.Body...), got.NextBeginOffset
	}
}

func (s session) bodies(records []byte) (all []string) {
	require.NoError(s.t, client.EachRecord(records, func(r *codec.Record) error {
		all = append(all, string(r.Body))
		return nil
	}))
	return all
}

func (s session) pop() *codec.Command {
	req := codec.NewRequest(codec.ReqPopMessage)
	codec.EncodeHeader(req, &codec.PopMessageRequestHeader{ConsumerGroup: "poppers", Topic: "popped", QueueID: -1,
		MaxMsgNums: 32, InvisibleTime: dueAfter.Milliseconds(), BornTime: s.millis()})
	resp, err := s.Call(s.t.Context(), s.broker, req)
	require.NoError(s.t, err)
	return resp
}

func endTransaction(queueOffset codec.QueueOffset, phyOffset codec.PhyOffset, state int32) *codec.Command {
	req := codec.NewRequest(codec.ReqEndTransaction)
	codec.EncodeHeader(req, &codec.EndTransactionRequestHeader{Topic: "waiting", ProducerGroup: "producers",
		TranStateTableOffset: queueOffset, CommitLogOffset: phyOffset, CommitOrRollback: state, MsgID: "id"})
	return req
}
