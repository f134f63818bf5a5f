package cluster

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
)

// otherMaster waits until one of two slaves is master, and returns that one first.
func (g *testGroup) otherMaster(b, c *testMember) (master, slave *testMember) {
	g.Helper()
	if g.await("another master", func() bool { return b.Leads() == nil || c.Leads() == nil }); b.Leads() == nil {
		return b, c
	}
	return c, b
}

func TestMasterThatOnlyTheControllersReachIsReplaced(t *testing.T) {
	for name, cut := range map[string]func(g *testGroup, a, slave *testMember){
		"replication port": func(g *testGroup, a, slave *testMember) { g.block(slave.addr, a.haAddr) },
		"client port":      func(g *testGroup, a, slave *testMember) { g.block(slave.addr, a.addr) },
	} {
		t.Run(name, func(t *testing.T) {
			runGroup(t, func(g *testGroup) {
				m := g.elect(quorum, quorum, quorum)
				g.mustSend(m[0], "before")
				cut(g, m[0], m[1])
				cut(g, m[0], m[2])
				master, slave := g.otherMaster(m[1], m[2])
				g.awaitMaster(master, slave, m[0])
				g.mustSend(master, "after")
				g.requireQueue(m[0], "before", "after")
			})
		})
	}
}

func TestOneSlaveThatIsCutOffDeposesNobody(t *testing.T) {
	runGroup(t, func(g *testGroup) {
		m := g.elect(quorum, quorum, quorum)
		a, b, c := m[0], m[1], m[2]
		require.False(g, a.LacksSlave())
		g.part(c)
		pass(30 * time.Second)
		require.EqualValues(g, 1, a.Replicas().Role.Epoch)
		require.Equal(g, []bool{false, false, true}, []bool{a.CutOff(), b.CutOff(), c.CutOff()})
		require.ErrorContains(g, c.Ready(), "not connected to its master")
		require.True(g, a.LacksSlave())
		g.mustSend(a, "x")

		g.heal()
		g.awaitMaster(a, b, c)
		g.await("the end of the report", func() bool { return !c.CutOff() })
		g.requireQueue(c, "x")
	})
}

func TestPreferredLeaderTakesTheRoleBack(t *testing.T) {
	runGroup(t, func(g *testGroup) {
		const dledger = "enableDLegerCommitLog=true\ndLegerGroup=g\npreferredLeaderId=n0\ndLegerPeers=n0-" + controllerAddr +
			";n1-" + host + ":3;n2-" + host + ":4\ndLegerSelfId="
		m := g.elect(dledger+"n0", dledger+"n1", dledger+"n2")
		a := m[0]
		_, err := a.HandOver(&codec.HandoverRequestHeader{To: 2})
		require.NoError(g, err)
		g.await("the third epoch", func() bool { return a.Replicas().Role.Epoch == 3 })
		g.awaitMaster(a, m[1], m[2])

		g.block(m[1].addr, a.haAddr) // a master that loses its slaves so does not ask again soon
		g.block(m[2].addr, a.haAddr)
		master, slave := g.otherMaster(m[1], m[2])
		g.heal()
		g.awaitMaster(master, slave, a)
		pass(4 * reclaimInterval)
		require.NoError(g, master.Leads())
		a.contact.reclaimAfter.Add(-reclaimPause.Milliseconds())
		g.awaitMaster(a, master, slave)
	})
}
