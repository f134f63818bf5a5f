// Package brokertest starts whole brokers and talks to them, for the suites in broker/test. A test begins with
// StartBroker or Start, and may use testing/synctest with Setup.Virtual.
package brokertest

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/broker"
	"skylark/broker/internal/inside"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/internal/clock"
	_ "skylark/internal/testkit/testconf" // keeps the brokers from a developer's name servers
	"skylark/internal/vfs"
	"skylark/reactor"
	"skylark/reactor/engines"
	"skylark/reactor/mem"
)

// Setup is what a test wants of its broker.
type Setup struct {
	firstMessage int64 // where sendNumbered began in the log
	Conf         string
	Dir          string // "" = a temporary one
	// FS replaces the disk; dir is /data then.
	FS vfs.FS
	// Virtual has the network in memory, for synctest bubbles.
	Virtual bool
	Network *mem.Network // of a virtual broker; nil: its own
	Clock   clock.Clock  // nil: the system's
	Namesrv client.Dialer
	Engine  func(reactor.Options) reactor.Engine // nil: gnet
	// Prepare is called between New and Start.
	Prepare func(b *Broker)
	Hooks   inside.Hooks
	Proxy   *broker.ProxyOptions
	Unset   []string // keys of smallFiles to leave out
}

// Broker is a broker with its parts. Its options may change until it starts.
type Broker struct {
	*broker.Broker
	*inside.Parts
	Options *broker.Options
}

func newBroker(o broker.Options, h inside.Hooks) (*Broker, error) {
	p, err := inside.New(o, h)
	if err != nil {
		return nil, err
	}
	return &Broker{p.Broker.(*broker.Broker), p, p.Options.(*broker.Options)}, nil
}

// Instance is a broker of its own on free ports, with small files, and a client of it.
type Instance struct {
	*Broker
	*Peer
	T     testing.TB
	Setup Setup
	Log   *LogBuffer
	Net   *mem.Network
}

// smallFiles make a store that rolls soon and costs little.
const smallFiles = "mappedFileSizeCommitLog=1048576\nmappedFileSizeConsumeQueue=20000\nmaxHashSlotNum=100\n" +
	"maxIndexNum=400\nbrokerIP1=127.0.0.1\ndiskMaxUsedSpaceRatio=95\nbrokerName=broker-a\n"

func StartBroker(t testing.TB, conf string) *Instance {
	t.Helper()
	return Start(t, Setup{Conf: conf})
}

// patient keeps a busy machine from making the broker refuse requests. Tests in virtual time have the default limits.
const patient = "brokerFastFailureEnable=false\nosPageCacheBusyTimeOutMills=60000\nsyncFlushTimeout=30000\n" +
	"slaveTimeout=30000\n"

// ConfigText is smallFiles and patient without what the test says itself.
func ConfigText(s Setup) (text string) {
	defaults := smallFiles + "storePathRootDir=" + s.Dir + "\n"
	if !s.Virtual {
		defaults += patient
	}
	for line := range strings.Lines(defaults) {
		if key, _, _ := strings.Cut(line, "="); !strings.Contains("\n"+s.Conf, "\n"+key+"=") && !slices.Contains(s.Unset, key) {
			text += line
		}
	}
	return text + s.Conf
}

// Start opens a broker that the test's end closes.
func Start(t testing.TB, s Setup) *Instance {
	t.Helper()
	tb, err := TryStart(t, s)
	require.NoError(t, err)
	t.Cleanup(tb.Stop)
	return tb
}

// TryStart gives the error of New or Start instead of a broker.
func TryStart(t testing.TB, s Setup) (*Instance, error) {
	t.Helper()
	switch {
	case s.FS != nil:
		s.Dir = "/data"
	case s.Dir == "":
		s.Dir = t.TempDir()
	}
	set := config.NewBrokerSet()
	f, err := config.Parse(ConfigText(s), "test.conf")
	require.NoError(t, err)
	warnings, err := set.Load(f)
	require.NoError(t, err)
	for _, w := range warnings {
		require.Contains(t, fmt.Sprint(w), "not supported")
	}
	tb := &Instance{T: t, Setup: s, Log: &LogBuffer{}}
	o := broker.Options{Config: set, FS: s.FS, Clock: s.Clock, Dialer: s.Namesrv,
		Listen:    []string{"127.0.0.1:0", "127.0.0.1:0"},
		Log:       slog.New(slog.NewTextHandler(tb.Log, &slog.HandlerOptions{Level: slog.LevelDebug})),
		NewEngine: engines.ByName(cmp.Or(os.Getenv("SKYLARK_REACTOR"), "epoll"), slog.Default())}
	o.Proxy = s.Proxy
	if s.Engine != nil {
		o.NewEngine = s.Engine
	}
	if s.Virtual {
		tb.Net = cmp.Or(s.Network, mem.NewNetwork())
		o.NewEngine = func(o reactor.Options) reactor.Engine { return mem.NewOn(tb.Net, o) }
	} else {
		s.Hooks.TopicSyncTimeout = 10 * time.Second
	}
	t.Cleanup(func() {
		if tb.Log.Panicked.Load() {
			t.Error("a processor panicked")
		}
		if t.Failed() {
			t.Logf("log of the broker in %s:\n%s", s.Dir, tb.Log)
		}
	})
	if tb.Broker, err = newBroker(o, s.Hooks); err != nil {
		return nil, err
	}
	if s.Prepare != nil {
		s.Prepare(tb.Broker)
	}
	if err := tb.Start(); err != nil {
		return nil, err
	}
	tb.Peer = tb.Dial()
	return tb, nil
}

func (b *Instance) Stop() {
	b.T.Helper()
	require.NoError(b.T, b.Broker.Close(context.Background()))
}

// HangUpAndStop closes the client, and then stops the broker cleanly.
func (b *Instance) HangUpAndStop() {
	b.T.Helper()
	b.Peer.Close()
	b.Stop()
}

// Restart stops cleanly and opens the same directory again. In virtual time, the name servers may answer first: a broker
// that has never heard from them leaves new consumers its messages.
func (b *Instance) Restart() *Instance {
	b.T.Helper()
	if b.Setup.Virtual && b.Setup.Namesrv != nil {
		synctest.Wait()
	}
	b.HangUpAndStop()
	s := b.Setup
	s.Prepare = nil
	return Start(b.T, s)
}

// Kill opens what is in the files now, as after a kill -9: nothing was closed. The broker has to be on a
// MemFS.
func (b *Instance) Kill() *Instance {
	b.T.Helper()
	s := b.Setup
	s.FS = s.FS.(*vfs.MemFS).CloneAll()
	b.HangUpAndStop()
	return Start(b.T, s)
}

// WaitQueue waits until a queue has n messages that can be consumed.
func (b *Instance) WaitQueue(topicName string, queueID int, n int) {
	b.T.Helper()
	b.Eventually(func() bool { return b.Store().MaxOffset(topicName, int32(queueID)) >= codec.QueueOffset(n) })
}

func (b *Instance) Eventually(f func() bool) {
	b.T.Helper()
	require.Eventually(b.T, f, time.Minute, time.Millisecond)
}

// All reads a whole queue.
func (b *Instance) All(topicName string, queueID int) (out []codec.Record) {
	b.T.Helper()
	st := b.Store()
	for at := st.MinOffset(topicName, int32(queueID)); at < st.MaxOffset(topicName, int32(queueID)); at++ {
		e := st.QueueEntries(topicName, int32(queueID), at, 1)
		require.Len(b.T, e, 1)
		raw, err := st.ReadRecord(e[0].PhyOffset, nil)
		require.NoError(b.T, err)
		rec, err := codec.ParseRecord(raw, true)
		require.NoError(b.T, err)
		out = append(out, rec)
	}
	return out
}

// LogBuffer keeps the broker's log.
type LogBuffer struct {
	mu       sync.Mutex
	text     strings.Builder
	Panicked atomic.Bool
}

// maxLogBytes is where it begins anew: fuzzing says much.
const maxLogBytes = 16 << 20

func (l *LogBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if bytes.Contains(p, []byte("processor failed")) {
		l.Panicked.Store(true)
	}
	if l.text.Len() > maxLogBytes {
		l.text.Reset()
	}
	return l.text.Write(p)
}

func (l *LogBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// Heartbeat is what a client says of itself.
func Heartbeat(clientID string, consumers ...*body.ConsumerData) *body.HeartbeatData {
	return &body.HeartbeatData{ClientID: clientID, ConsumerDataSet: consumers}
}

// Consumer is a group that pushes, with a subscription "topic expression" each; SQL92 if it has a blank in
// it.
func Consumer(t testing.TB, groupName string, version int64, subs ...string) *body.ConsumerData {
	c := &body.ConsumerData{GroupName: groupName, ConsumeType: body.ConsumePassively,
		MessageModel: body.Clustering, ConsumeFromWhere: body.FromLastOffset}
	for _, text := range subs {
		topicName, expression, _ := strings.Cut(text, " ")
		typ := "TAG"
		if strings.ContainsAny(expression, " =<>") && !strings.Contains(expression, "||") {
			typ = "SQL92"
		}
		sub, err := body.NewSubscription(topicName, expression, typ)
		require.NoError(t, err)
		sub.SubVersion = version
		c.SubscriptionDataSet = append(c.SubscriptionDataSet, sub)
	}
	return c
}

// Beat sends a heartbeat that must be taken.
func (p *Peer) Beat(clientID string, consumers ...*body.ConsumerData) *codec.Command {
	p.T.Helper()
	answer := p.TryBeat(Heartbeat(clientID, consumers...))
	Permitted(p.T, answer)
	return answer
}

func (p *Peer) TryBeat(hb *body.HeartbeatData) *codec.Command {
	p.T.Helper()
	return p.CallJSON(codec.ReqHeartBeat, nil, hb)
}

func OffsetMsgID(host netip.AddrPort, at codec.PhyOffset) string {
	return string(codec.AppendOffsetMsgID(nil, host, at))
}

// Close closes the broker, and not the client.
func (b *Instance) Close(ctx context.Context) error { return b.Broker.Close(ctx) }
