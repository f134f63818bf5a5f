package ha

import (
	"context"
	"encoding/binary"
	"io"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/reactor"
	"skylark/reactor/engines"
	"skylark/store"
)

// withLoops adds the event loops of a new engine to a listener, as a broker does.
func withLoops(t *testing.T, l net.Listener, name string) (net.Listener, reactor.Engine) {
	e := engines.ByName(name, quietLog)(reactor.Options{Listen: []string{"127.0.0.1:0"}, Loops: 2, Log: quietLog})
	require.NoError(t, e.Start(nil))
	t.Cleanup(func() { require.NoError(t, e.Stop(context.Background())) })
	if loops, ok := e.(reactor.StreamReader); ok {
		l = struct {
			net.Listener
			reactor.StreamReader
		}{l, loops}
	}
	return l, e
}

func onEachEngine(t *testing.T, live Live, test func(t *testing.T, g *group, m *testMaster)) {
	for _, name := range []string{"auto", "epoll", "std"} {
		t.Run(name, func(t *testing.T) {
			g := newGroup(t, live)
			g.reactor = name
			m := g.master("/m")
			defer m.stop(t)
			test(t, g, m)
		})
	}
}

func TestReportsOutliveTheEventLoops(t *testing.T) {
	onEachEngine(t, Live{Rule: OneSlave}, func(t *testing.T, g *group, m *testMaster) {
		s := g.slave("/s", m, true)
		defer s.stop(t)
		require.Eventually(t, func() bool { return m.ha.InSyncReplicas() == 2 }, testWait, testTick)
		remote, stopped := m.ha.Slaves()[0].Remote, make(chan error)
		for i := range 300 {
			switch i {
			case 100:
				go func() { stopped <- m.loops.Stop(t.Context()) }()
			case 200:
				require.NoError(t, <-stopped)
			}
			require.Equal(t, store.PutOK, m.Put(waitMessage()).Status)
		}
		require.Equal(t, remote, m.ha.Slaves()[0].Remote)
	})
}

// beginAsSlave returns a connection that has asked for the log and has got a frame.
func beginAsSlave(t *testing.T, m *testMaster) net.Conn {
	fill(t, m.MessageStore, 1, "a")
	c, err := net.Dial("tcp", m.addr())
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close() })
	require.NoError(t, c.SetDeadline(time.Now().Add(testWait)))
	_, err = c.Write(make([]byte, 8))
	require.NoError(t, err)
	_, err = io.CopyN(io.Discard, c, headerBytes)
	require.NoError(t, err)
	return c
}

func TestSlaveThatFallsSilentIsDropped(t *testing.T) {
	live := Live{HeartbeatInterval: time.Hour, HousekeepingInterval: time.Second}
	onEachEngine(t, live, func(t *testing.T, _ *group, m *testMaster) {
		_, err := io.Copy(io.Discard, beginAsSlave(t, m))
		require.NoError(t, err)
		require.Empty(t, m.ha.Slaves())
	})
}

func TestReportBeyondTheLogEndsTheConnection(t *testing.T) {
	live := Live{HeartbeatInterval: time.Hour, HousekeepingInterval: time.Hour}
	onEachEngine(t, live, func(t *testing.T, _ *group, m *testMaster) {
		c := beginAsSlave(t, m)
		_, err := c.Write(binary.BigEndian.AppendUint64(nil, uint64(m.MaxPhyOffset()+1)))
		require.NoError(t, err)
		_, err = io.Copy(io.Discard, c)
		require.NoError(t, err)
		require.Empty(t, m.ha.Slaves())
	})
}
