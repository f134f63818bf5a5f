package cluster

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/servicetest"
	"skylark/broker/slave"
	"skylark/codec"
)

func TestSlavePollsOnlyAnOlderMaster(t *testing.T) {
	f := func(name string, master peer, wantSynced, wantPolled bool) {
		servicetest.Run(t, fixedSlave, func(t *testing.T, e *servicetest.Env) {
			r, polled := newReplica(t, e, master), false
			r.sync.Store(r.newSynchronize())
			r.MasterFound(peerAddr, "")
			synced := r.syncTables(t.Context(), false, func(context.Context, *slave.SlaveSynchronize) bool {
				polled = true
				return true
			})
			require.Equal(t, wantSynced, synced, name)
			require.Equal(t, wantPolled, polled, name)
			require.Equal(t, wantPolled, r.o.State.Polling(), name)
		})
	}
	f("current master", peer{codec.ReqFollowState: ""}, true, false)
	f("older master", peer{codec.ReqGetBrokerConfig: memberSettings}, true, true)
	f("stranger", peer{codec.ReqGetBrokerConfig: "brokerName=b"}, false, false)
}

func TestFirstSlaveStartsTheStateRecords(t *testing.T) {
	f := func(name string, h FollowStateHeader, wantBlank, wantRecords bool) {
		servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
			r := newReplica(t, e, nil)
			require.NoError(t, r.o.State.Lead())
			h.Group = ownGroup
			answer, err := r.ServeFollowState(e.Connect(), &h)
			require.NoError(t, err, name)
			require.Equal(t, wantBlank, answer.Blank, name)
			require.Equal(t, wantRecords, e.Count(codec.StateTopic, 0) > 0, name)
		})
	}
	f("empty slave", FollowStateHeader{}, false, true)
	f("slave with tables to offer", FollowStateHeader{Complete: true}, true, false)
	f("slave that has offered them", FollowStateHeader{Complete: true, Offered: true}, false, true)
	f("master that has lost its log", FollowStateHeader{LogEnd: 1}, false, false)
}

func TestAdministrativeChangeOnASlaveWithoutAMaster(t *testing.T) {
	for conf, want := range map[string]error{fixedSlave: nil, controllerMode: ErrNotMaster} {
		servicetest.Run(t, conf, func(t *testing.T, e *servicetest.Env) {
			change := codec.NewRequest(codec.ReqUpdateAndCreateTopicList)
			answer, err := newNode(t, e).PassToMaster(change, servicetest.Remote.Addr())
			require.ErrorIs(t, err, want, conf)
			require.Nil(t, answer, conf)
		})
	}
}
