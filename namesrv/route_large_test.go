package namesrv

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec/body"
)

func TestRepeatedVersionIsNotOlder(t *testing.T) {
	holder := body.DataVersion{Timestamp: 5, Counter: 9}
	require.False(t, older(body.DataVersion{Timestamp: 5, Counter: -1}, holder))
	require.True(t, older(body.DataVersion{Timestamp: 4, Counter: -1}, holder))
	require.True(t, older(body.DataVersion{Timestamp: 5, Counter: 8}, holder))
}

// Queries run while the topics of a broker are removed.
func TestLeavingBrokerIsNotListed(t *testing.T) {
	m := &RouteInfoManager{brokerAddrTable: map[string]*broker{}, clusterAddrTable: map[string]map[string]struct{}{}}
	m.addBroker(&Registration{BrokerIdentity: BrokerIdentity{Cluster: "c", Name: "leaving"}})
	m.addBroker(&Registration{BrokerIdentity: BrokerIdentity{Cluster: "c", Name: "staying"}}).data.BrokerAddrs[0] = "b:1"
	require.NotContains(t, m.ClusterInfo().BrokerAddrTable, "leaving")
	require.Equal(t, []string{"staying"}, m.ClusterInfo().ClusterAddrTable["c"])
	require.Equal(t, "b:1", m.SystemTopics().BrokerAddr)
}
