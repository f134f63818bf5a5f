package cluster

import (
	"cmp"
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/servicetest"
	"skylark/codec"
	"skylark/internal/linger"
)

func TestHowLongAStopWaits(t *testing.T) {
	master := peer{codec.ReqGetBrokerHAStatus: `{"master":true}`}
	for name, c := range map[string]struct {
		successor    peer // nil while this broker is the master
		idle         bool
		signal, want time.Duration
	}{
		"master without clients":        {idle: true},
		"master waits for a slave":      {want: 2 * time.Second},
		"former master forwards":        {successor: master, want: 32 * time.Second},
		"former master without clients": {successor: master, idle: true},
		"second signal":                 {successor: master, signal: 5 * time.Second, want: 5 * time.Second},
		"whole group stops":             {successor: peer{}, want: masterlessTime},
	} {
		servicetest.Run(t, controllerMode, func(t *testing.T, e *servicetest.Env) {
			r := newReplica(t, e, c.successor)
			require.NoError(t, r.elect(t, 1))
			if c.successor != nil {
				r.depose(t, 2, peerAddr)
			}
			var clients linger.Clients
			if !c.idle {
				clients.Use(new(linger.Conn), e.Clock.Millis())
			}
			ctx, cancel := context.WithTimeout(t.Context(), cmp.Or(c.signal, 70*time.Second))
			defer cancel()
			began := e.Clock.Now()
			r.Leave(ctx, &clients)
			require.WithinDuration(t, began.Add(c.want), e.Clock.Now(), 100*time.Millisecond, name)
			require.EqualError(t, r.PrepareTakeover(), "this broker is stopping", name)
		})
	}
}

// activeClients have just sent a request.
func activeClients(m *testMember) *linger.Clients {
	clients := new(linger.Clients)
	clients.Use(new(linger.Conn), m.e.Clock.Millis())
	return clients
}

func TestLeavingMasterHandsOverToTheReplicaThatStartedLast(t *testing.T) {
	runGroup(t, func(g *testGroup) {
		m := g.elect(quorum, quorum, quorum)
		m[0].Leave(g.Context(), new(linger.Clients))
		require.True(g, m[0].o.Self.IsSlave())
		require.NoError(g, m[2].Leads())
	})
}

func TestLastMemberLeavesWithoutAHandover(t *testing.T) {
	runGroup(t, func(g *testGroup) {
		m := g.elect(quorum, quorum, quorum)
		for _, slave := range m[1:] {
			slave.Leave(g.Context(), activeClients(slave))
			g.isolate(slave)
		}
		g.await("the end of the links", func() bool { return len(m[0].Slaves()) == 0 })
		began := time.Now()
		m[0].Leave(g.Context(), activeClients(m[0]))
		require.WithinDuration(g, began.Add(slavelessTime), time.Now(), 100*time.Millisecond)
		require.False(g, m[0].Gate().On())
	})
}

func TestLeavingMasterGivesItsSlavesTimeToDialAgain(t *testing.T) {
	runGroup(t, func(g *testGroup) {
		m := g.elect(quorum, quorum, quorum)
		g.part(m[0])
		g.await("the end of the links", func() bool { return len(m[0].Slaves()) == 0 })
		time.AfterFunc(100*time.Millisecond, g.heal)
		m[0].Leave(g.Context(), activeClients(m[0]))
		require.True(g, m[0].o.Self.IsSlave())
	})
}
