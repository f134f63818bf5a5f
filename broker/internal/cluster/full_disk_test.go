package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/servicetest"
	"skylark/codec"
	"skylark/internal/vfs"
)

func TestFullSlaveRefusesOnlyProducersThatDependOnIt(t *testing.T) {
	for needed, want := range map[string]error{"1": nil, "2": errSlavesFull} {
		servicetest.Run(t, "totalReplicas=2\ninSyncReplicas="+needed, func(t *testing.T, e *servicetest.Env) {
			node, slave := newNode(t, e), e.Connect()
			node.addFollower(&follower{conn: slave, id: 2, diskFull: true})
			node.surveyRoom()
			require.ErrorIs(t, node.SlavesHaveRoom("T"), want)
			require.NoError(t, node.SlavesHaveRoom(codec.RetryTopic("g")))
			require.NoError(t, node.SlavesHaveRoom(codec.DLQTopic("g")))

			node.addFollower(&follower{conn: slave, id: 2})
			node.surveyRoom()
			require.NoError(t, node.SlavesHaveRoom("T"))
		})
	}
}

func TestSlavesNeeded(t *testing.T) {
	const wholeSet = controllerMode + "totalReplicas=3\nallAckInSyncStateSet=true\n"
	for conf, want := range map[string]int{
		controllerMode: 0,
		controllerMode + "totalReplicas=3\ninSyncReplicas=3": 2,
		wholeSet + "inSyncReplicas=3":                        0,
		wholeSet + "minInSyncReplicas=2":                     1,
		quorumOf + "3":                                       1,
		quorumOf + "4":                                       2,
		quorumOf + "5":                                       2,
	} {
		servicetest.Run(t, conf, func(t *testing.T, e *servicetest.Env) {
			require.Equal(t, want, newNode(t, e).slavesNeeded(), conf)
		})
	}
}

func TestMasterWithAFullDiskResignsOnlyToASlaveWithRoom(t *testing.T) {
	runGroup(t, func(g *testGroup) {
		m := g.elect(pair, pair)
		a, b := m[0], m[1]
		g.mustSend(a, "first")
		fill := func(m *testMember) {
			m.e.FS.SetUsage(new(vfs.NewDiskUsage(100<<30, 1<<30, 1<<30)))
			g.await("the full disk", m.diskFull)
		}
		fill(b)
		g.await("the slave's report", func() bool { _, anyFull := a.surveyRoom(); return anyFull })
		fill(a)
		pass(10 * roomInterval)
		require.NoError(g, a.Leads(), "its consumers still need it")

		b.e.FS.SetUsage(nil)
		g.await("the handover", func() bool { return b.Leads() == nil })
		g.requireQueue(b, "first")
	})
}
