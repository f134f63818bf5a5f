package node

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/controller/replicas"
)

func TestLeaderThatHearsNobodyPassesNoDecisionOn(t *testing.T) {
	for seed := range uint64(20) {
		c := newCluster(t, 3, seed)
		c.run(200 + int(seed))
		i := slices.IndexFunc(c.members, func(m *machine) bool { return m.node.Role().Ready })
		require.GreaterOrEqual(t, i, 0)
		leader := c.members[i].node
		for silence := 1; leader.Role().Leader; silence++ {
			leader.Tick()
			if silence == DefaultElectionTicks-3 { // it has missed no broker yet
				_, err := leader.Propose(&replicas.Event{Kind: replicas.KindElectMaster, Cluster: "c", Broker: "b",
					BrokerID: replicas.NoBroker})
				require.NoError(t, err)
			}
			out, err := leader.Work()
			require.NoError(t, err)
			for _, m := range out.Messages {
				require.Empty(t, m.Entries, "seed %d", seed)
				require.LessOrEqual(t, silence, DefaultElectionTicks, "seed %d: its %v puts off the election", seed, m.Type)
			}
		}
	}
}
