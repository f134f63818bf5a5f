package retention

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/ha"
)

func TestSlaveHoldsTheLogForAWhileAfterItLeaves(t *testing.T) {
	var r Replicas
	now, other := time.Now(), ha.SlaveStatus{Remote: "b:1", Ack: 90}
	require.EqualValues(t, 10, r.Confirmed([]ha.SlaveStatus{other, {Remote: "a:1", Ack: 10}}, now))
	require.EqualValues(t, 20, r.Confirmed([]ha.SlaveStatus{other, {Remote: "a:2", Ack: 20}}, now))
	require.EqualValues(t, 20, r.Confirmed([]ha.SlaveStatus{other}, now.Add(slaveGrace-1)))
	require.EqualValues(t, 90, r.Confirmed([]ha.SlaveStatus{other}, now.Add(slaveGrace)))
}
