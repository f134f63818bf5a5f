package brokertest

import (
	"context"
	"encoding/json"
	"log/slog"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/config"
	"skylark/internal/recmark"
	"skylark/internal/shared/insight"
	"skylark/internal/vfs"
	"skylark/namesrv"
	"skylark/reactor"
	"skylark/reactor/mem"
)

// Site is a cluster of one broker.
type Site struct {
	*Instance
	Namesrv string
}

// TwoSites runs f in virtual time, with the topic T at the source.
func TwoSites(t *testing.T, conf string, f func(t *testing.T, source, target *Site)) {
	synctest.Test(t, func(t *testing.T) {
		network := mem.NewNetwork()
		dial := client.DialerFunc(func(ctx context.Context, _, addr string) (net.Conn, error) { return network.Dial(ctx, addr) })
		newSite := func(addr string) *Site {
			ns, err := namesrv.New(namesrv.Options{Config: config.NewNamesrvSet(), FS: vfs.NewMem(), Listen: []string{addr},
				Log: slog.New(slog.DiscardHandler), Dialer: dial,
				NewEngine: func(o reactor.Options) reactor.Engine { return mem.NewOn(network, o) }})
			require.NoError(t, err)
			require.NoError(t, ns.Start())
			t.Cleanup(func() { require.NoError(t, ns.Close(context.Background())) })
			return &Site{Start(t, Setup{Virtual: true, Network: network, FS: vfs.NewMem(), Namesrv: dial,
				Conf: PopConf + "serverChannelMaxIdleTimeSeconds=1000000\nnamesrvAddr=" + addr + "\n" + conf}), addr}
		}
		source, target := newSite("127.0.0.1:9876"), newSite("127.0.0.1:9877")
		synctest.Wait() // for the first registration, which that of a topic must not overtake
		source.CreateTopic("T", 2, 6)
		source.CreateGroup("g", nil)
		Elapse(time.Second)
		f(t, source, target)
	})
}

// SettleTime covers a back-off and two surveys.
const SettleTime = 8 * time.Second

func (s *Site) TryMirror(c insight.MirrorChange) *codec.Command {
	c.Name = "m"
	data, err := json.Marshal(c)
	require.NoError(s.T, err)
	return s.Call(codec.ReqChangeMirror, nil, data)
}

func (s *Site) Tell(action insight.MirrorAction, topics ...string) {
	s.T.Helper()
	Permitted(s.T, s.TryMirror(insight.MirrorChange{Action: action, Topics: topics}))
}

func (s *Site) Creation(topics ...string) insight.MirrorChange {
	return insight.MirrorChange{Action: insight.CreateMirror,
		Spec: &insight.MirrorSpec{From: []string{s.Namesrv}, Broker: s.Options.Config.Broker().BrokerName, Topics: topics}}
}

func (s *Site) Mirror(c insight.MirrorChange) {
	s.T.Helper()
	Permitted(s.T, s.TryMirror(c))
	Elapse(SettleTime)
}

func (s *Site) MirrorStatus() insight.Mirror {
	return s.Mirrors.List(&insight.MirrorHeader{Queues: true}).Mirrors[0]
}

func (s *Site) Mirrored(topic string) insight.MirrorTopic {
	list := s.MirrorStatus().Topics
	return list[slices.IndexFunc(list, func(t insight.MirrorTopic) bool { return t.Name == topic })]
}

func (s *Site) OffsetOf(topic string) int { return s.OffsetIn(topic, 0) }

func (s *Site) OffsetIn(topic string, queue int32) int {
	at, ok := s.Offsets.Query("g", topic, queue)
	require.True(s.T, ok)
	return int(at)
}

// DistantConn delays what it reads, until the test is over.
type DistantConn struct {
	net.Conn
	over <-chan struct{}
}

func (c DistantConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	select {
	case <-time.After(150 * time.Millisecond):
	case <-c.over:
	}
	return n, err
}

// MoveAway restarts the site with distant connections.
func (s *Site) MoveAway() {
	near, over := s.Setup.Namesrv, s.T.Context().Done()
	s.Setup.Namesrv = client.DialerFunc(func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := near.DialContext(ctx, network, addr)
		return DistantConn{c, over}, err
	})
	s.Instance = s.Restart()
}

func (s *Site) RequireHealthy() {
	s.T.Helper()
	s.RequireMetrics(map[string]float64{"skylark_mirror_up": 1, "skylark_mirror_failing_queues": 0})
}

func (s *Site) Reconfigure(conf string) {
	s.Setup.Conf += conf
	s.Instance = s.Restart()
}

// Overflow lets the byte limit delete all that the log has now.
func (s *Site) Overflow() {
	end := s.Store().MaxPhyOffset()
	Permitted(s.T, s.UpdateConfig(TwoFilesConf))
	for range 3 {
		s.FillFiles("Filler", 3)
		Elapse(SettleTime)
	}
	require.Greater(s.T, s.Store().MinPhyOffset(), end)
}

// Plant gives queue 0 of a topic a message with an offset and an age.
func (s *Site) Plant(topic, text string, at codec.QueueOffset, age time.Duration) {
	m := codec.Message{Topic: topic, Body: []byte(text), QueueOffset: at, PreparedTransactionOffset: recmark.Copy(0, at),
		StoreTimestamp: time.Now().Add(-age).UnixMilli()}
	for n := 0; n == 0; {
		var err error
		n, _, err = s.Store().AppendCopies([]codec.Message{m}, s.Store().NextOffset(topic, 0))
		require.NoError(s.T, err)
	}
}
