package cluster

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/store"
)

func TestFailoverKeepsWhatWasConfirmedAndCutsTheRest(t *testing.T) {
	runGroup(t, func(g *testGroup) {
		m := g.elect(quorum, quorum, quorum)
		a, b, c := m[0], m[1], m[2]
		g.block(b.addr, a.haAddr)
		g.mustSend(a, "confirmed")
		require.NoError(g, a.createTopic("U"))
		g.isolate(a)
		require.NotEqual(g, store.PutOK, a.send("unconfirmed").Status)

		g.awaitMaster(c, b) // only c has the message
		require.NotNil(g, c.e.Topics.Get("U"))
		require.NotZero(g, c.ElectedAt())
		g.await("the old master's doubt", func() bool { return a.Leads() != nil })
		require.ErrorContains(g, a.Leads(), "hears neither controllers nor slaves")
		g.mustSend(c, "later")

		g.heal()
		g.awaitMaster(c, a, b)
		for _, each := range m {
			g.requireQueue(each, "confirmed", "later")
			epochs, err := each.Epochs()
			require.NoError(g, err)
			require.Len(g, epochs.EpochList, 2)
		}
		require.Equal(g, []string{"+engines", "+mirrors", "-mirrors", "-engines"}, a.parts.seen())
	})
}

func TestLeaseFencesAMasterWithoutControllers(t *testing.T) {
	runGroup(t, func(g *testGroup) {
		a := g.elect(elected + "controllerLeaseMillis=3000")[0]
		pass(10 * time.Second)
		g.mustSend(a, "the lease is renewed")

		g.isolate(a)
		took := g.await("the end of the lease", func() bool { return a.Leads() != nil })
		require.InDelta(g, 2.6, took.Seconds(), 0.7, "it is renewed every second")
		require.ErrorContains(g, a.Leads(), "controllerLeaseMillis")
		require.Error(g, a.Ready())
		require.NotEqual(g, store.PutOK, a.send("fenced").Status)

		g.heal()
		g.awaitMaster(a)
		g.mustSend(a, "again")
		g.requireQueue(a, "the lease is renewed", "again")
	})
}

func TestMasterWithoutALeaseOutlastsItsControllers(t *testing.T) {
	runGroup(t, func(g *testGroup) {
		m := g.elect(pair, pair)
		for _, each := range m {
			g.block(each.addr, controllerAddr)
			g.block(controllerAddr, each.addr)
		}
		pass(30 * time.Second)
		require.NoError(g, m[0].Leads())
		g.mustSend(m[0], "x")
		g.requireQueue(m[1], "x")
	})
}

func TestReplicaWithoutARoleIsNotReady(t *testing.T) {
	runGroup(t, func(g *testGroup) {
		a := g.start(g.open(elected))
		require.ErrorContains(g, a.Ready(), "have given the broker no role yet")
		require.True(g, a.LacksState())
		g.startController()
		g.awaitMaster(a)
		require.False(g, a.LacksState())
		require.Zero(g, a.ElectedAt(), "it has taken over from nobody")
	})
}
