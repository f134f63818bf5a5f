package replication_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
)

// Only the master's count of passed-over messages reaches the diagnosis and the drains.
func TestMembersWithDifferentFiltersReadFromTheMaster(t *testing.T) {
	p := StartClassicPair(t, "slaveReadEnable=true\n", "")
	p.Master.CreateTopic("T", 1, codec.PermRead|codec.PermWrite)
	p.Master.CreateGroup("g", func(g *body.SubscriptionGroupConfig) { g.BrokerID = 1 })
	p.Master.SendN("T", 0, 20)
	p.Master.AwaitCopy(p.Slave)
	pull := func(b *Instance) codec.PullMessageResponseHeader {
		b.Dial().Beat("a", Consumer(t, "g", 1, "T A"))
		b.Beat("b", Consumer(t, "g", 1, "T B"))
		_, h := b.Pulled(b.PullGroup("g", "T", 0, 1))
		return h
	}
	h := pull(p.Slave)
	require.Zero(t, h.NextBeginOffset)
	require.EqualValues(t, codec.MasterID, h.SuggestWhichBrokerID)
	h = pull(p.Master)
	require.EqualValues(t, 20, h.NextBeginOffset)
	require.EqualValues(t, codec.MasterID, h.SuggestWhichBrokerID)
}
