package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/servicetest"
	"skylark/codec"
)

func newNode(t *testing.T, e *servicetest.Env) *Node {
	node, err := New(Options{Config: e.Config, FS: e.FS, Clock: e.Clock, Log: e.Log, BaseLog: e.Log, Self: e.Self,
		Tasks: e.Tasks, Store: e.Store, Registrar: e.Registrar(nil), Tables: Tables{Topics: e.Topics}})
	require.NoError(t, err)
	t.Cleanup(func() {
		node.StopHandover()
		require.NoError(t, node.Close())
	})
	return node
}

func TestCopiesThatASendWaitsFor(t *testing.T) {
	for conf, want := range map[string]string{
		"inSyncReplicas=3": "2 of the slaves",
		"inSyncReplicas=3\nenableAutoInSyncReplicas=true": "0 to 2 of the slaves",
		"enableSlaveActingMaster=true":                    "",
	} {
		servicetest.Run(t, "brokerRole=SYNC_MASTER\ntotalReplicas=3\n"+conf, func(t *testing.T, e *servicetest.Env) {
			require.Equal(t, want, newNode(t, e).awaitedCopies(), conf)
		})
	}
}

func TestSlaveWithoutAMaster(t *testing.T) {
	servicetest.Run(t, "brokerRole=SLAVE\nbrokerId=1", func(t *testing.T, e *servicetest.Env) {
		node := newNode(t, e)
		require.EqualError(t, node.Ready(), "this slave knows no master")
		require.ErrorContains(t, node.FetchLog(t.Context(), 0, 1, nil), "has not compared its log")
		_, err := node.ServeFollowState(e.Connect(), &FollowStateHeader{Group: "DefaultCluster#a"})
		require.ErrorIs(t, err, ErrNotMaster)
		node.MasterFound("m:1", "m:2")
		require.EqualError(t, node.Ready(), "this slave is not connected to its master at m:2")
	})
}

func TestReplicaIsExpectedAfterARestart(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		node := newNode(t, e)
		_, err := node.ServeFollowState(e.Connect(), &FollowStateHeader{Group: "DefaultCluster#b"})
		servicetest.Refused(t, codec.RespNoPermission, err)
		require.False(t, node.ExpectsReplica())
		node.AddFollower(e.Connect())
		require.True(t, newNode(t, e).ExpectsReplica())
	})
}
