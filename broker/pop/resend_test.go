package pop

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/store/storetest"
)

// A new master does not know how far the last one has come until it has applied the log. A former one cannot tell the next.
func TestRetriesMoveOnlyWhileTheMasterServes(t *testing.T) {
	runRig(t, 0, func(t *testing.T, r *rig) {
		from, to := codec.PopRetryTopicV1("T", "g"), codec.RetryTopic("g")
		r.o.StoredQueues = r.log.Queues
		r.put(storetest.Message(from, 0, "m", "", ""), nil)
		move := func(wantOffset codec.QueueOffset, wantCopies ...string) {
			t.Helper()
			_, err := r.MoveRetries("T", "g")
			require.NoError(t, err)
			require.Equal(t, wantCopies, r.bodies(to))
			at, _ := r.Position(from, "g", 0)
			require.Equal(t, wantOffset, at)
		}
		move(0)

		r.Start(false)
		confirm, end := r.o.Confirm, r.log.MaxPhyOffset()
		r.o.Confirm = func(upTo codec.PhyOffset) error {
			if upTo > end { // while the copy waits for the replicas
				r.Resign()
			}
			return nil
		}
		move(0, "m")

		r.o.Confirm = confirm
		r.Start(true)
		move(1, "m", "m")
	})
}
