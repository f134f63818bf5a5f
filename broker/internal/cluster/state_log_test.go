package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/servicetest"
	"skylark/client"
	"skylark/codec"
	"skylark/internal/shared/insight"
)

// inBothModes runs f with a master and its slave, with fixed roles and under a controller.
func inBothModes(t *testing.T, f func(g *testGroup, master, slave *testMember)) {
	t.Run("fixed roles", func(t *testing.T) {
		runGroup(t, func(g *testGroup) {
			master, slave := g.start(g.open("brokerRole=SYNC_MASTER")), g.start(g.open(fixedSlave))
			require.True(g, slave.LacksTables())
			slave.MasterFound(master.addr, master.haAddr)
			g.awaitMaster(master, slave)
			require.False(g, slave.LacksTables())
			f(g, master, slave)
		})
	})
	t.Run("controller", func(t *testing.T) {
		runGroup(t, func(g *testGroup) {
			m := g.elect(pair, pair)
			f(g, m[0], m[1])
		})
	})
}

func TestChangeIsInTheSlavesLogWhenItIsConfirmed(t *testing.T) {
	inBothModes(t, func(g *testGroup, master, slave *testMember) {
		before := master.e.Store.MaxPhyOffset()
		require.NoError(g, master.createTopic("U"))
		require.Greater(g, slave.e.Store.MaxPhyOffset(), before)
		require.Equal(g, master.e.Store.MaxPhyOffset(), slave.e.Store.MaxPhyOffset())
		g.await("the topic", func() bool { return slave.e.Topics.Get("U") != nil })
	})
}

func TestSlavePassesAToolsChangeOnToItsMaster(t *testing.T) {
	inBothModes(t, func(g *testGroup, master, slave *testMember) {
		change := codec.NewRequest(codec.ReqUpdateAndCreateTopic)
		change.Set("topic", "U")
		answer, err := master.PassToMaster(change, servicetest.Remote.Addr())
		require.NoError(g, err)
		require.Nil(g, answer, "the master serves it itself")

		answer, err = slave.PassToMaster(change, servicetest.Remote.Addr())
		require.NoError(g, err)
		require.Equal(g, codec.RespSuccess, answer.Code)
		require.NotNil(g, master.e.Topics.Get("U"))
		g.await("the topic", func() bool { return slave.e.Topics.Get("U") != nil })

		g.block(slave.addr, master.addr)
		_, err = slave.PassToMaster(change, servicetest.Remote.Addr())
		require.ErrorContains(g, err, "the master has not answered")
	})
}

func TestReaderOfASlaveReachesTheMaster(t *testing.T) {
	inBothModes(t, func(g *testGroup, master, slave *testMember) {
		reader := insight.Reader{Group: "g", Topic: "T"}
		slave.e.Roster.Note(reader, nil, true)
		require.NoError(g, slave.OfferReaders())
		require.Equal(g, []insight.Reader{reader}, master.e.Roster.List("T"))
		require.NoError(g, master.ConfirmReaders())

		g.part(master)
		g.await("the end of the link", func() bool { return !slave.Linked() })
		require.ErrorIs(g, slave.OfferReaders(), errNotShared)
	})
}

// The answer of such a master names no end of its log, so it proves nothing.
func TestSlaveNeverCatchesUpWithAMasterThatWritesNoStateRecords(t *testing.T) {
	runGroup(t, func(g *testGroup) {
		m := g.elect(pair, pair)
		master, slave := m[0], m[1]
		require.True(g, slave.CatchUpWithMaster())

		const java = host + ":3"
		g.listen(java, func() client.Handler {
			return func(_ *client.Conn, req *codec.Command) *codec.Command {
				resp := codec.NewResponse(req, codec.RespSuccess, "")
				peer{codec.ReqGetBrokerConfig: memberSettings}.serve(java, req, resp)
				return resp
			}
		})
		g.mu.Lock()
		g.heirs[master.addr] = java
		g.mu.Unlock()
		slave.o.Registrar.GroupClient().Drop(master.addr)
		require.False(g, slave.CatchUpWithMaster())
		require.True(g, slave.Linked() && slave.link.is(polledMaster))
	})
}
