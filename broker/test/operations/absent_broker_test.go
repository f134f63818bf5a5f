package operations_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// The name servers list no such broker, so nothing fails, but its queues keep their messages and offsets.
func TestChangeOfAWholeTopicWarnsOfABrokerThatIsDown(t *testing.T) {
	for name, params := range map[string]string{"group reset": "group=g topic=T to=earliest", "topic purge": "topic=T",
		"topic delete": "topic=T"} {
		twoBrokers(t, "", func(f *fleet) {
			warnings := func() string {
				_, err := f.plan(name, params)
				require.NoError(f, err, name)
				return f.warnings()
			}
			f.b.CreateTopic("T", 4, 6)
			f.b.CreateGroup("g", nil)
			require.Empty(f, warnings(), name)
			f.b.HangUpAndStop()
			require.Equal(f, "broker-b has queues of topic T, but is down; repeat this for it when it is back", warnings(), name)
			f.target.Broker = "broker-a"
			require.NotContains(f, warnings(), "broker-b", name)
		})
	}
}

func TestUpdateNamesTheBrokersThatLackItsSubject(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.must("topic update", "topic=T brokers=broker-a,broker-b queues=2")
		require.Equal(f, "T does not exist on broker-b; use create to add it there", f.warnings())
		f.fails("topic update", "topic=T brokers=broker-b queues=2", `topic "T" does not exist on the selected brokers`)
		f.must("group update", "group=g brokers=broker-a,broker-b maxRetries=3")
		require.Equal(f, "g does not exist on broker-b; use create to add it there", f.warnings())
		f.fails("group update", "group=g brokers=broker-b maxRetries=3", `group "g" does not exist on the selected brokers`)
		f.must("topic update", "topic=T queues=3")
		require.Empty(f, f.warnings())
	})
}
