package store

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/record"
	"skylark/store/internal/recovery"
)

// Java's broker can leave a queue in which all records from some place on name other offsets than their entries have. A
// check that begins among them may meet only one.
func TestCheckLogLeavesAShiftedQueueAlone(t *testing.T) {
	for _, shift := range []int{1, -1, 100} {
		synctest.Test(t, func(t *testing.T) {
			fs := vfs.NewMem()
			s := new(quorum).start(t, fs)
			var starts []PhyOffset
			for i := range 8 {
				other, m := testMessage("U", 0, "other"), testMessage("T", 0, "shifted")
				m.Properties = []byte("TAGS\x01t\x02")
				mustPut(t, s, other)
				mustPut(t, s, m)
				awaitDispatch(t, s)
				if starts = append(starts, other.PhyOffset); i >= 4 {
					at := int64(m.PhyOffset) + record.QueueOffsetAt + 7
					corruptLog(t, fs, base.Range{From: at, To: at + 1}, func(b []byte) { b[0] += byte(shift) })
				}
			}
			want := logBytes(s)
			for _, from := range starts {
				require.NotEmpty(t, slices.Collect(s.CheckLog(from)))
				require.True(t, want == logBytes(s), "shift %d, from %d", shift, from)
			}
			var consumer reader
			consumer.readFor(s, base.QueueKey{Topic: "T"}, time.Minute)
			require.Equal(t, 8, consumer.count, "shift %d", shift)
		})
	}
}

// The check for a slave can begin when its broker is already a slave itself, and cuts its log.
func TestCheckLogEndsIfTheLogIsCutAsItBegins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := new(quorum).start(t, vfs.NewMem())
		var messages []*codec.Message
		for i := range 8 {
			messages = append(messages, testMessage("T", 0, "body"))
			mustPut(t, s, messages[i])
		}
		awaitDispatch(t, s)
		s.Follow()
		repairs := recovery.NewRepairer(s.o, s.cl, s.queues, &s.flags, func() PhyOffset {
			end := s.reput.where()
			require.NoError(t, s.TruncateLog(messages[4].PhyOffset))
			return end
		})
		defer repairs.Close()
		scrub := recovery.NewScrubber(repairs, s.index)
		steps := slices.Collect(scrub.CheckFrom(0))
		require.Zero(t, scrub.Counters()["damagedRecords"])
		require.Empty(t, steps)
	})
}
