package pop

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/store/storetest"
)

// RocketMQ removes a deleted topic's queues and offsets. It keeps the check points, and no record of the deletion.
func TestCheckPointOfATopicThatRocketMQDeletedReturnsNoMessageOfItsSuccessor(t *testing.T) {
	runRig(t, 0, func(t *testing.T, r *rig) {
		r.play("c")
		for i := range 5 {
			r.put(storetest.Message("T", 0, strconv.Itoa(i), "", ""), nil)
		}
		r.play(".")
		require.Empty(t, r.returned())
	})
}
