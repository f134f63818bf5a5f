package cluster

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/servicetest"
	"skylark/codec"
)

func TestFullSlaveRefusesOnlyProducersThatDependOnIt(t *testing.T) {
	for needed, want := range map[string]error{"1": nil, "2": errSlavesFull} {
		servicetest.Run(t, "totalReplicas=2\ninSyncReplicas="+needed, func(t *testing.T, e *servicetest.Env) {
			node, slave := newNode(t, e), e.Connect()
			node.addFollower(&follower{conn: slave, id: 2, diskFull: true})
			node.surveyRoom()
			require.ErrorIs(t, node.SlavesHaveRoom("T"), want)
			require.NoError(t, node.SlavesHaveRoom(codec.RetryTopic("g")))
			require.NoError(t, node.SlavesHaveRoom(codec.DLQTopic("g")))

			node.addFollower(&follower{conn: slave, id: 2})
			node.surveyRoom()
			require.NoError(t, node.SlavesHaveRoom("T"))
		})
	}
}
