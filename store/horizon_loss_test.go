package store

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/recovery"
)

// The entry that keeps the place of a lost message does not tell where in the log it was, or when it was stored.
func TestHorizonAndSearchByTimePassNoLaterMessageThatIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sp := newSpecimen(t, 320, func(int, *codec.Message, PhyOffset) { elapse(time.Millisecond) })
		log, first := sp.log(t), sp.messages[len(sp.messages)*24<<10/int(sp.messages[319].PhyOffset)]
		horizons := []Horizon{{Before: 1, End: first.PhyOffset, All: first.PhyOffset},
			{Before: first.StoreTimestamp, End: sp.messages[319].PhyOffset}}
		whole := (&quorum{}).start(t, sp.stopped.CloneAll())
		for _, h := range horizons {
			sp.states(t, func(state string, fs *vfs.MemFS) {
				require.NoError(t, fs.Remove(logFile(16<<10)))
				q := &quorum{logs: []string{log}}
				s := q.start(t, fs)
				skipHidden := func(s *MessageStore) {
					for _, k := range specimenQueues {
						s.SetHorizon(k.Topic, h)
						require.NoError(t, s.SkipHidden(k.Topic, true))
					}
				}
				for _, k := range specimenQueues {
					require.LessOrEqual(t, s.OffsetByTime(k.Topic, k.QueueID, first.StoreTimestamp, BoundaryLower),
						whole.OffsetByTime(k.Topic, k.QueueID, first.StoreTimestamp, BoundaryLower), "%v, %s", k, state)
				}
				skipHidden(whole)
				skipHidden(s)
				q.up.Store(true)
				elapse(recovery.MaxRestoreDelay)
				skipHidden(s)
				for _, k := range specimenQueues {
					require.Equal(t, whole.MinOffset(k.Topic, k.QueueID), s.MinOffset(k.Topic, k.QueueID), "%v, %s, %+v", k, state, h)
					require.Equal(t, consume(t, whole, k), consume(t, s, k), "%v, %s, %+v", k, state, h)
				}
			})
		}
	})
}
