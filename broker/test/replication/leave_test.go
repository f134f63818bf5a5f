package replication_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/chans"
)

func leave(b *Instance) <-chan struct{} {
	left := make(chan struct{})
	go func() { defer close(left); b.Leave(b.T.Context()) }()
	return left
}

func TestLeavingMasterServesItsClientsUntilTheyGo(t *testing.T) {
	_, a, _, youngest := StartQuorum(t, "")
	a.Beat("c", Consumer(t, "g", 1, "T wanted"))
	left := leave(a)
	youngest.Eventually(func() bool { return youngest.Cluster.Leads() == nil && youngest.Cluster.Ready() == nil })
	a.MustSend("T", 0, codec.PropTags+"\x01wanted", "second")
	youngest.WaitQueue("T", 0, 2)
	pull := PullWith("g", "T", 0, 0, func(h *codec.PullMessageHeader) { h.SysFlag, h.Subscription, h.SubVersion = 0, nil, 1 })
	require.Equal(t, []string{"second"}, Bodies(t, a.Do(pull)), "the new master has had no heartbeat")
	require.ErrorContains(t, a.Cluster.PrepareTakeover(), "stopping")
	require.False(t, chans.Closed(left))
	require.NoError(t, a.Peer.Close())
	a.Eventually(func() bool { return chans.Closed(left) })
}

func TestMasterWithoutDrainTimeKeepsItsRole(t *testing.T) {
	t.Parallel()
	_, a, _, _ := StartQuorum(t, "stopDrainMillis=0\n")
	<-leave(a)
	require.NoError(t, a.Cluster.Leads())
}
