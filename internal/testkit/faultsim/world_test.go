package faultsim

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/broker"
	"skylark/client"
	"skylark/codec"
	"skylark/config"
	"skylark/internal/clock"
	"skylark/internal/testkit/testconf"
	"skylark/internal/vfs"
	"skylark/reactor"
	"skylark/reactor/mem"
)

const (
	logFileBytes = 32 << 10
	// flushTime is how long it takes until log, queues and checkpoints are on the disk.
	flushTime = 4 * time.Second
	scrubTime = 20 * time.Second
	settings  = `storePathRootDir=/store
brokerName=b
brokerIP1=127.0.0.1
autoCreateTopicEnable=false
mappedFileSizeCommitLog=32768
mappedFileSizeConsumeQueue=400
mappedFileSizeTimerLog=4096
maxMessageSize=16384
maxHashSlotNum=64
maxIndexNum=256
flushCommitLogThoroughInterval=1000
flushConsumeQueueThoroughInterval=2000
scrubIntervalMillis=15000
cleanResourceInterval=2000
cleanFileForciblyEnable=false
deleteWhen=0;1;2;3;4;5;6;7;8;9;10;11;12;13;14;15;16;17;18;19;20;21;22;23
messageDelayLevel=1s 5s 20s
timerRollWindowSlot=16
transactionTimeOut=3000
transactionCheckInterval=4000
transactionCheckMax=1000
reviveQueueNum=2
`
)

// queueStore is a way to keep the queues.
type queueStore struct{ dir, settings string }

// queueStores take turns. Their number is odd, so that each meets both flush modes.
var queueStores = []queueStore{
	{"consumequeue", ""},
	{"consumequeue_kv", "storeType=defaultRocksDB\n"},
	{"consumequeue", "maxMappedQueues=4\n"},
	{"consumequeue_kv", "storeType=defaultRocksDB\nmaxMappedQueues=4\n"},
	{"consumequeue", ""},
}

// world is one run: a machine with a broker, a client of it, and the ledger.
type world struct {
	ledger
	t         *testing.T
	rnd       *rand.Rand
	trace     trace
	syncFlush bool
	queues    queueStore
	archive   archiveKind
	// shortRetention gives the topics a reserve.time of one hour.
	shortRetention bool

	clock      *clock.Stepped
	latestWall int64 // the highest time that the clock has shown
	lowestWall int64 // since the broker was started
	fs         *vfs.MemFS
	faults

	broker *broker.Broker
	conn   *client.Conn
	checks chan *codec.Command // the broker's questions about transactions
}

// trace gathers the steps and the broker's log.
type trace struct {
	mu    sync.Mutex
	text  strings.Builder
	muted atomic.Bool
}

func (t *trace) Write(p []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.muted.Load() {
		t.text.Write(p)
	}
	return len(p), nil
}

func newWorld(t *testing.T, seed uint64) *world {
	w := &world{ledger: newLedger(), t: t, rnd: rand.New(rand.NewPCG(seed, 0)), syncFlush: seed%4 != 0,
		queues:  queueStores[seed%uint64(len(queueStores))],
		archive: archiveKinds[seed%uint64(len(archiveKinds))],
		clock:   clock.NewStepped(clock.System), checks: make(chan *codec.Command, 1024)}
	w.fs = vfs.NewMemWith(vfs.MemOptions{Now: func() time.Time { return time.UnixMilli(w.clock.Millis()) }})
	return w
}

func (w *world) note(format string, args ...any) {
	fmt.Fprintf(&w.trace, "%s == %s\n", time.Now().Format("04:05.000"), fmt.Sprintf(format, args...))
}

func (w *world) close() {
	w.abandon()
	if *seeds == 1 || w.t.Failed() && testing.Verbose() {
		w.t.Log("\n" + w.trace.text.String())
	}
}

func (w *world) start() {
	text := settings + w.queues.settings + archiveSettings[w.archive]
	if w.syncFlush {
		text += "flushDiskType=SYNC_FLUSH\n"
	}
	set, network := testconf.Load(w.t, config.NewBrokerSet(), text), mem.NewNetwork()
	var err error
	w.endFaults()
	w.lowestWall = w.clock.Millis()
	w.broker, err = broker.New(broker.Options{Config: set, FS: w.fs, Clock: w.clock, Listen: []string{"127.0.0.1:10911"},
		Log: slog.New(slog.NewTextHandler(&w.trace, nil)), TimerWheelSlots: 512,
		NewEngine: func(o reactor.Options) reactor.Engine { return mem.NewOn(network, o) }})
	require.NoError(w.t, err)
	require.NoError(w.t, w.broker.Start())
	nc, err := network.Dial(context.Background(), w.broker.Addr().String())
	require.NoError(w.t, err)
	w.conn = client.NewConn(nc, client.Options{CallTimeout: time.Minute, Handler: w.asked})
	w.started()
	w.wait(time.Millisecond)
}

// stop stops the broker cleanly, as far as the disk lets it.
func (w *world) stop() {
	if w.conn != nil {
		_ = w.conn.Close()
	}
	if w.broker != nil {
		_ = w.broker.Close(context.Background())
	}
	synctest.Wait()
}

// abandon ends a broker whose files nobody looks at any more.
func (w *world) abandon() {
	w.trace.muted.Store(true)
	defer w.trace.muted.Store(false)
	w.stop()
}

func (w *world) wait(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
	w.observeClock()
	w.answerChecks()
}

// call returns nil if the power went before the answer came.
func (w *world) call(req *codec.Command) *codec.Command {
	answer, err := w.conn.Call(context.Background(), req)
	require.NoError(w.t, err)
	if w.afterCut.Load() != nil {
		return nil
	}
	return answer
}

func succeeded(answer *codec.Command) bool { return answer != nil && answer.Code == codec.RespSuccess }

func request(code int, header any) *codec.Command {
	req := codec.NewRequest(code)
	codec.EncodeHeader(req, header)
	return req
}
