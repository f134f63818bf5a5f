package messaging_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"skylark/broker/conn"
	. "skylark/broker/internal/brokertest"
	"skylark/codec"
)

func TestHeartbeatWithTooManyGroupsLeavesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, hb := Virtual(t, ""), Heartbeat("c")
		for i := range conn.MaxGroupsPerConn + 1 {
			hb.ConsumerDataSet = append(hb.ConsumerDataSet, Consumer(t, fmt.Sprint("g", i), 1, "T *"))
		}
		require.Contains(t, b.TryBeat(hb).Remark, "4097 groups")
		require.Nil(t, b.Groups.Get("g0"))
		require.Nil(t, b.Topics.Get(codec.RetryTopic("g0")))
	})
}
