package replication_test

import (
	"context"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/client"
	"skylark/codec"
)

// Java's access control answers an unknown request before the broker can say that it is not supported.
func TestSlavePollsOnlyAMasterWithoutStateRecords(t *testing.T) {
	f := func(name string, java bool, refusal int, polls bool) {
		t.Run(name, func(t *testing.T) {
			old := &OldMaster{Java: java}
			old.Refusal.Store(int32(refusal))
			m := Start(t, old.Setup(""))
			m.CreateGroup("g", nil)
			s := StartSlaveOf(t, m, "")
			err := s.Cluster.CopyTables()
			require.NotZero(t, old.Refused.Load())
			require.Equal(t, polls, err == nil, "%v", err)
			require.Equal(t, polls, s.State.Polling())
			require.Equal(t, polls, s.Groups.Get("g") != nil)
		})
	}
	f("an earlier release", false, codec.RespRequestCodeNotSupported, true)
	f("Java denies", true, codec.RespNoPermission, true)
	f("Java's check fails", true, codec.RespSystemError, true)
	f("Skylark denies", false, codec.RespNoPermission, false)
	f("Skylark fails", false, codec.RespSystemError, false)
}

// Where ports are mapped, another broker can have the one that would be the master's VIP port.
func TestPollingSlaveCopiesNoTableFromItsMastersNeighbour(t *testing.T) {
	old := &OldMaster{}
	old.Refusal.Store(codec.RespRequestCodeNotSupported)
	m := Start(t, old.Setup(""))
	s := Start(t, Setup{Conf: SlaveConf, Namesrv: client.DialerFunc(
		func(ctx context.Context, network, addr string) (net.Conn, error) {
			if !assert.Contains(t, []string{m.Addr().String(), m.HAAddr().String()}, addr) {
				return nil, net.ErrClosed
			}
			return new(net.Dialer).DialContext(ctx, network, addr)
		})})
	s.Cluster.MasterFound(m.Addr().String(), m.HAAddr().String())
	require.NoError(t, s.Cluster.CopyTables())
	require.True(t, s.State.Polling())
}

// Any server can inherit the address of a master that is gone, as pods do.
func TestSlaveKeepsItsStateWhenAnotherServerHasTheMastersAddress(t *testing.T) {
	f := func(name, conf string, other *OldMaster) {
		t.Run(name, func(t *testing.T) {
			p := StartClassicPair(t, "", "")
			p.Master.CreateGroup("g", nil)
			p.AwaitState()
			other.Refusal.Store(codec.RespRequestCodeNotSupported)
			stranger := Start(t, other.Setup(conf))
			p.FailOver()
			p.Slave.Cluster.MasterFound(stranger.Addr().String(), p.Master.HAAddr().String())
			err := p.Slave.Cluster.CopyTables()
			require.NotZero(t, other.Refused.Load())
			require.True(t, p.Slave.State.HasImage())
			require.NotNil(t, p.Slave.Groups.Get("g"))
			require.Error(t, err)
		})
	}
	f("no broker", "", &OldMaster{NoBroker: true})
	f("another broker group", "brokerName=other\n", &OldMaster{})
	f("another cluster", "brokerClusterName=other\n", &OldMaster{Java: true})
}

// A slave that polls ignores state records. It must not confirm any that its new master writes meanwhile.
func TestPollingSlaveAsksANewMasterBeforeItConnects(t *testing.T) {
	t.Parallel()
	g := StartGuided(t)
	replica := func(o *OldMaster) *Instance {
		s := o.Setup("enableControllerMode=true\ncontrollerAddr=" + OnlyController + "\n")
		s.Namesrv = g.Dialer
		b := Start(t, s)
		b.Eventually(func() bool { return !b.Self.Isolated.Load() })
		return b
	}
	var first, second OldMaster
	first.Refusal.Store(codec.RespRequestCodeNotSupported)
	second.Refusal.Store(codec.RespSystemBusy)
	old, next, s := replica(&first), replica(&second), g.Broker("")
	g.InSync(old, 3)
	require.True(t, s.State.Polling())

	_, err := g.HandOver(2)
	require.NoError(t, err)
	s.Eventually(func() bool {
		return strings.Contains(s.Log.String(), "not known yet whether the new master writes state records") ||
			s.Cluster.Linked() && s.Cluster.HAInfo().HAClientRuntimeInfo.MasterAddr == next.HAAddr().String()
	})
	require.False(t, s.Cluster.Linked())

	second.Refusal.Store(0)
	g.InSync(next, 3)
	require.False(t, s.State.Polling())
	next.CreateGroup("g", nil)
	s.Eventually(func() bool { return s.Groups.Get("g") != nil })
}
