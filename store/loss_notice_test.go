package store

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/store/internal/recovery"
)

func TestEndOfAWaitIsAnnouncedAsAnArrival(t *testing.T) {
	for _, hasCopy := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			sp, k := newSpecimen(t, 40, nil), specimenQueues[0]
			q := &quorum{logs: []string{sp.log(t)}}
			if !hasCopy {
				q.logs = nil
			}
			corruptLog(t, sp.stopped, extent(sp.messages[4]), zeroOut)
			arrivals := make(chan Arrival, 10)
			s := q.start(t, sp.stopped, func(o *Options) {
				o.Listener.Arrived = func(batch []Arrival) {
					for _, a := range batch {
						arrivals <- a
					}
				}
			})
			require.Empty(t, s.QueueEntries(k.Topic, k.QueueID, 1, 1))
			q.up.Store(true)
			elapse(recovery.MaxRestoreDelay)
			require.Len(t, arrivals, 1)
			require.Equal(t, Arrival{Topic: k.Topic, QueueID: k.QueueID, QueueOffset: 9, TagsUnknown: true}, <-arrivals)
		})
	}
}

func TestStoreThatNobodyReadsLogsWhatItAwaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sp := newSpecimen(t, 40, nil)
		logging, lines := damageOptions(sp.killed)
		corruptLog(t, sp.killed, extent(sp.messages[4]), zeroOut)
		new(quorum).start(t, sp.killed, func(o *Options) { o.Log = logging.Log })
		elapse(150 * time.Second)
		got := lines.with("this replica cannot lead")
		require.Len(t, got, 3)
		require.Contains(t, got[0], fmt.Sprint("phyOffset=", sp.messages[4].PhyOffset))
	})
}
