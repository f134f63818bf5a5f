package ops

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/networks"
)

func TestAddressesThatDoNotFitAreNamed(t *testing.T) {
	f := func(name, addrs, masterAddrs string, want ...string) {
		t.Helper()
		s := NewSession(Target{})
		s.compareAddrs([]BrokerStatus{
			{Broker: Broker{Name: "a", Addr: "h:1"}, NetworkAddrs: networks.Of("out=x:1"), MasterAddrs: networks.Of("out=m:1")},
			{Broker: Broker{Name: name, Addr: "h:2"}, NetworkAddrs: networks.Of(addrs), MasterAddrs: networks.Of(masterAddrs)}})
		got, _ := s.Warnings()
		require.Equal(t, want, got)
	}
	f("a", "out=x:2", "out=m:1")
	f("a", "out=x:2", "", "the replicas of a differ in masterAddrs")
	f("a", "out=x:1", "out=m:1", "several brokers have the address x:1 in the network out")
	f("b", "out=x:2", "out=m:1", "a and b have the same master address m:1")
	f("b", "", "", "b (h:2) has no address in the network out")
}

func TestRoleOfASlaveIsNoDifference(t *testing.T) {
	for role, want := range map[string]bool{"SLAVE": false, "ASYNC_MASTER": true} {
		list := []ExplainedSetting{{Setting: Setting{Value: role}}, {Setting: Setting{Value: "SYNC_MASTER"}}}
		require.Equal(t, want, differs("brokerRole", list), role)
	}
}

func TestOwnAddressesAndPathsAreNoDifference(t *testing.T) {
	list := []ExplainedSetting{{Setting: Setting{Value: "a"}}, {Setting: Setting{Value: "b"}}}
	for _, key := range []string{"brokerIP1", "bindAddress", "metricsPromExporterHost", "metricsPromExporterPort",
		"authConfigPath", "readOnlyCommitLogStorePaths"} {
		require.False(t, differs(key, list), key)
	}
	require.True(t, differs("namesrvAddr", list))
}

func TestSilentControllersMatterOnlyWithoutACount(t *testing.T) {
	for total, want := range map[string]int{"": 1, "1": 1, "2": 0, "3": 0} {
		s := NewSession(Target{})
		s.askControllers(t.Context(), &ReplicaGroup{Replicas: []BrokerStatus{
			{settings: map[string]string{"totalReplicas": total}}, {}}})
		warnings, _ := s.Warnings()
		require.Len(t, warnings, want, total)
	}
}
