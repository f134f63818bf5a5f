package replication_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
)

// The role moves while clients send to the old master's address: no send fails, none times out, nothing is lost or
// doubled. Then it moves back.
func TestHandover(t *testing.T) {
	t.Parallel()
	g := StartGuided(t)
	a := g.Broker("")
	b := g.Broker("")
	require.False(t, a.Self.IsSlave())
	require.True(t, b.Self.IsSlave())
	a.CreateTopic("T", 4, codec.PermRead|codec.PermWrite)
	g.InSync(a, 2)
	s := g.Send(a.Addr().String(), 4)
	s.Sent(a, 200)
	said, err := g.HandOver(-1)
	require.NoError(t, err)
	require.Contains(t, said, "new master: 2 at "+b.AdvertisedAddr())
	s.Sent(a, 200)
	a.Eventually(func() bool { return a.Self.IsSlave() && !b.Self.IsSlave() })
	info := a.RuntimeInfo()
	require.Equal(t, b.AdvertisedAddr(), info["handoverForwardingTo"])
	require.NotEqual(t, "0", info["handoverForwardedTotal"])
	require.Equal(t, "0", info["handoverRefusedTotal"])
	g.InSync(b, 2)
	s.Quick(t, said)

	said, err = g.HandOver(1)
	require.NoError(t, err)
	s.Sent(a, 200)
	a.Eventually(func() bool { return !a.Self.IsSlave() && b.Self.IsSlave() })
	s.Quick(t, said)
	require.Empty(t, a.Cluster.Gate().Target())
	g.InSync(a, 2)
	s.End(a)
	a.AwaitCopy(b)
	_, err = g.HandOver(7)
	require.ErrorContains(t, err, "[2]")
	a.MustSend("T", 0, "", "still the master")
}

// Controllers that move the role themselves (mqadmin electMaster) leave the old master to find out; it passes on as well.
func TestElectedAway(t *testing.T) {
	t.Parallel()
	g := StartGuided(t)
	a, b := g.Broker("allAckInSyncStateSet=true\n"), g.Broker("")
	a.CreateTopic("T", 4, codec.PermRead|codec.PermWrite)
	g.InSync(a, 2)
	a.MustSend("T", 0, "", "before")
	req := Request(codec.ReqControllerElectMaster, &codec.ElectMasterRequestHeader{ClusterName: "DefaultCluster",
		BrokerName: "broker-a", BrokerID: 2, DesignateElect: true}, nil)
	_, err := g.Client.Do(t.Context(), OnlyController, req)
	require.NoError(t, err)
	a.Eventually(func() bool { return a.Cluster.Gate().Target() == b.AdvertisedAddr() })
	a.MustSend("T", 0, "", "after")
	b.WaitQueue("T", 0, 2)
	require.Len(t, b.All("T", 0), 2)
	b.CreateGroup("G", nil)
	a.Commit("G", "T", 0, 1)
	at, _ := b.Offsets.Query("G", "T", 0)
	require.EqualValues(t, 1, at)
}
