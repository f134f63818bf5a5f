package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/servicetest"
	"skylark/codec"
)

func TestOnlyTheElectedReplicaLeads(t *testing.T) {
	servicetest.Run(t, controllerMode, func(t *testing.T, e *servicetest.Env) {
		r := newReplica(t, e, nil)
		f := func(when string, want bool) {
			require.Equal(t, want, r.Leads() == nil, when)
			require.Equal(t, want, r.Serves() == nil, when)
			require.Equal(t, want, r.RefuseInStandby() == nil, when)
			require.Equal(t, want, r.ExchangeHAInfo(&codec.ExchangeHAInfoHeader{}) != nil, when)
		}
		f("without a role", false)
		require.NoError(t, r.elect(t, 1))
		f("elected", true)
		r.depose(t, 3, peerAddr)
		f("deposed", false)
		require.Error(t, r.elect(t, 2))
		f("after late news of an earlier election", false)
		require.NoError(t, r.elect(t, 4))
		f("elected again", true)
	})
}

func TestMasterWithoutItsSlavesLeadsButDoesNotServe(t *testing.T) {
	for _, conf := range []string{quorumOf + "3", controllerMode + "allAckInSyncStateSet=true\nminInSyncReplicas=2"} {
		servicetest.Run(t, conf, func(t *testing.T, e *servicetest.Env) {
			r := newReplica(t, e, nil)
			require.NoError(t, r.elect(t, 1))
			require.NoError(t, r.Leads(), conf)
			require.ErrorContains(t, r.Serves(), "too few slaves", conf)
		})
	}
}

func TestStartingMasterWaitsForSlavesThatMayHaveActed(t *testing.T) {
	const acting = "enableSlaveActingMaster=true\ntotalReplicas="
	for conf, leads := range map[string]bool{
		acting + "2":                     false,
		acting + "1":                     true,
		acting + "2\nskipPreOnline=true": true,
		"totalReplicas=2":                true,
	} {
		servicetest.Run(t, "namesrvAddr=n:1\n"+conf, func(t *testing.T, e *servicetest.Env) {
			node := newNode(t, e)
			node.initMembers()
			require.Equal(t, leads, node.Leads() == nil, conf)
		})
	}
}
