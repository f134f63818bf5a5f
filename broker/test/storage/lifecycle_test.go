package storage_test

import (
	"context"
	"log/slog"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/broker"
	. "skylark/broker/internal/brokertest"
	"skylark/client"
	"skylark/codec"
	"skylark/config"
	"skylark/internal/clock"
	"skylark/internal/testkit/errorfs"
	"skylark/internal/testkit/testconf"
	"skylark/internal/vfs"
	"skylark/reactor"
	"skylark/reactor/gnet"
	"skylark/reactor/mem"
)

// A stop answers what is parked and what waits for the disk, tells new clients to go away, and loses nothing.
func TestStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := NewDisk(errorfs.OpMsync)
		b := Start(t, Setup{FS: d, Virtual: true, Conf: "flushDiskType=SYNC_FLUSH\n"})
		b.MustSend("T", 0, "", "first")
		synctest.Wait() // until the queue has it: the pull below starts behind it
		c := b.Dial()
		c.Serve = func(req *codec.Command) *codec.Command {
			if req.IsOneway() {
				return nil
			}
			time.Sleep(time.Second)
			answer := codec.NewResponse(req, codec.RespSuccess, "")
			answer.Body = []byte("running")
			return answer
		}
		c.Beat("c1", Consumer(t, "G", 1, "T *"))
		parked := b.Begin(PullRequest("g", "T", 0, 1, MaxSuspend))
		info := b.Begin(Request(codec.ReqGetConsumerRunningInfo, &codec.GetConsumerRunningInfoRequestHeader{
			ConsumerGroup: "G", ClientID: "c1"}, nil))
		synctest.Wait()
		release := d.Stall(t)
		sent := b.Begin(SendRequest("T", 1, "", []byte("in flight")))
		synctest.Wait()
		stopped := make(chan error, 1)
		go func() { stopped <- b.Broker.Close(context.Background()) }()
		synctest.Wait()
		f := func(version, code int) {
			t.Helper()
			req := PullRequest("g", "T", 0, 0, 0)
			req.Version = version
			require.Equal(t, code, b.Do(req).Code)
		}
		f(codec.AnnouncedVersion, codec.RespGoAway)
		f(codec.Version531, codec.RespSuccess) // does not know the code
		release()
		require.Equal(t, codec.RespSuccess, Await(t, sent).Code)
		require.Equal(t, codec.RespPullNotFound, Await(t, parked).Code)
		answer := Await(t, info)
		require.Equal(t, "running", string(answer.Body), answer.Remark)
		require.NoError(t, <-stopped)
		_, err := b.Net.Dial(context.Background(), b.Addr().String())
		require.Error(t, err)
		require.NoError(t, b.Broker.Close(context.Background()), "twice is once")
		files, mappings := d.Mem.Handles()
		require.Zero(t, files)
		require.Zero(t, mappings)

		s := b.Setup
		s.FS = d.Mem.CrashClone(1)
		b = Start(t, s)
		require.Len(t, b.All("T", 1), 1)
	})
}

// A stop does not wait for ever: not for a disk that hangs, not for a client that was asked.
func TestStopHasATimeLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Virtual(t, "")
		c := b.Dial() // answers nothing
		c.Beat("c1", Consumer(t, "G", 1, "T *"))
		info := b.Begin(Request(codec.ReqGetConsumerRunningInfo, &codec.GetConsumerRunningInfoRequestHeader{
			ConsumerGroup: "G", ClientID: "c1"}, nil))
		synctest.Wait()
		began := time.Now()
		b.Stop()
		require.Less(t, time.Since(began), 6*time.Second)
		<-info // an answer or the end of the connection
	})
}

// What New opened is closed without Start, and a start that fails closes everything.
func TestStartFailure(t *testing.T) {
	open := func(conf string, listen ...string) (*broker.Broker, *vfs.MemFS) {
		t.Helper()
		fsys := vfs.NewMem()
		set := testconf.Load(t, config.NewBrokerSet(), ConfigText(Setup{Dir: "/data", Conf: conf}))
		b, err := broker.New(broker.Options{Config: set, FS: fsys, Listen: listen, Log: slog.New(slog.DiscardHandler),
			NewEngine: func(o reactor.Options) reactor.Engine { return gnet.New(o) }})
		require.NoError(t, err)
		return b, fsys
	}
	closed := func(fsys *vfs.MemFS) {
		t.Helper()
		require.Eventually(t, func() bool { // a service may still hold the file it has just made
			files, mappings := fsys.Handles()
			return files+mappings == 0
		}, time.Minute, time.Millisecond)
		l, err := fsys.Lock("/data/lock")
		require.NoError(t, err, "the directory is free again")
		require.NoError(t, l.Close())
	}
	b, fsys := open("", "127.0.0.1:0")
	require.NoError(t, b.Close(t.Context()))
	closed(fsys)

	taken, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer taken.Close()
	for _, listen := range [][]string{{taken.Addr().String()}, {"127.0.0.1:0", taken.Addr().String()},
		{"no address"}} {
		for _, conf := range []string{"", SlaveConf} {
			b, fsys = open(conf, listen...)
			require.Error(t, b.Start())
			closed(fsys)
			require.NoError(t, b.Close(t.Context()))
		}
	}
}

// Addresses that cannot be advertised stop the start, with the key that says so.
func TestBadAdvertisedAddress(t *testing.T) {
	for _, conf := range []string{"brokerIP1=no such host.invalid\n", "brokerIP2=no such host.invalid\n",
		"advertiseAddr=no.such.host.invalid:1\n"} {
		_, err := TryStart(t, Setup{FS: vfs.NewMem(), Conf: conf})
		require.Error(t, err, conf)
	}
}

// disableConsumeIfConsumerReadSlowly switches off who reads too far back.
func TestProtection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Virtual(t, "disableConsumeIfConsumerReadSlowly=true\nconsumerFallbehindThreshold=100000\n")
		b.MustSend("T", 0, "", "first")
		b.WaitQueue("T", 0, 1)
		answer, _ := b.Pull("T", 0, 0)
		require.Equal(t, codec.RespSuccess, answer.Code)
		b.Do(PullRequest("fast", "T", 0, 0, 0))
		for range 30 {
			b.MustSend("T", 0, "", string(make([]byte, 8<<10)))
		}
		b.WaitQueue("T", 0, 31)
		b.Do(PullRequest("fast", "T", 0, 31, 0))
		time.Sleep(3*time.Minute + time.Second)
		answer, _ = b.Pull("T", 0, 1)
		require.Equal(t, codec.RespNoPermission, answer.Code)
		require.Equal(t, codec.RespPullNotFound, b.Do(PullRequest("fast", "T", 0, 31, 0)).Code)
		require.Contains(t, b.Log.String(), "group reads too far back")
	})
}

// eagerEngine calls first as soon as it listens, before the broker goes on.
type eagerEngine struct {
	reactor.Engine
	first func()
}

func (e eagerEngine) Start(h reactor.Handler) error {
	err := e.Engine.Start(h)
	e.first()
	return err
}

// Clients that wait for a restart connect in the instant in which the port opens.
func TestFirstConnectionIsServed(t *testing.T) {
	network := mem.NewNetwork()
	pull := func(addr string) int {
		nc, err := network.Dial(t.Context(), addr)
		require.NoError(t, err)
		c := client.NewConn(nc, client.Options{})
		defer c.Close()
		answer, err := c.Call(t.Context(), PullRequest("g", "T", 0, 0, 0))
		require.NoError(t, err)
		return answer.Code
	}
	set := config.NewBrokerSet()
	testconf.Load(t, set, ConfigText(Setup{Dir: "/data", Conf: "bindAddress=127.0.0.1\nlistenPort=10911\n"}))
	b, err := broker.New(broker.Options{Config: set, FS: vfs.NewMem(), Log: slog.New(slog.DiscardHandler),
		ListenOn: func(addr string) (net.Listener, error) { return network.Listen(addr) },
		NewEngine: func(o reactor.Options) reactor.Engine {
			return eagerEngine{mem.NewOn(network, o), func() {
				require.Equal(t, codec.RespTopicNotExist, pull("127.0.0.1:10911"))
				require.Equal(t, codec.RespRequestCodeNotSupported, pull("127.0.0.1:10909"), "the VIP port serves no reads")
			}}
		}})
	require.NoError(t, err)
	require.NoError(t, b.Start())
	require.NoError(t, b.Close(t.Context()))
}

// watchedClock tells of each ticker and timer, with one of which all background work begins.
type watchedClock struct {
	clock.Clock
	used func()
}

func (c watchedClock) NewTicker(d time.Duration) clock.Ticker {
	c.used()
	return c.Clock.NewTicker(d)
}

func (c watchedClock) AfterFunc(d time.Duration, f func()) clock.Timer {
	c.used()
	return c.Clock.AfterFunc(d, f)
}

// State records, retries and the like are stored from the start, and carry the broker's address. It changes once more if
// the system picks the port, which the race detector watches here.
func TestBackgroundWorkKnowsTheAddress(t *testing.T) {
	var starting atomic.Pointer[Broker]
	var uses, early atomic.Int32
	Start(t, Setup{FS: vfs.NewMem(), Prepare: starting.Store, Clock: watchedClock{clock.System, func() {
		if b := starting.Load(); b != nil {
			if uses.Add(1); !b.Self.StoreHost().IsValid() {
				early.Add(1)
			}
		}
	}}})
	require.Positive(t, uses.Load())
	require.Zero(t, early.Load())
}
