package storage_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
)

func TestArchivesWaitForARecordThatIsDamagedOnARunningBroker(t *testing.T) {
	for conf, attributes := range map[string]string{TieredConf: "", "": "+cleanup.policy=COMPACTION"} {
		for _, place := range []int{0, InQueueOffset, InBody - 1, InBody} {
			synctest.Test(t, func(t *testing.T) {
				b, _ := StartWaiting(t, ExpiringConf+"scrubBytesPerSecond=0\n"+conf)
				require.Zero(t, b.CreateWithAttributes("A", attributes).Code)
				for _, m := range []string{"a", "b", "c"} {
					b.MustSend("A", 0, "KEYS\x01"+m, m)
				}
				Elapse(time.Millisecond)
				startReplica := b.AbsentReplica()
				b.Damage(b.All("A", 0)[1], place)
				b.FinishLogFile()
				b.ExpireFirstLogFile()
				require.Zero(t, b.FirstLogFile())
				startReplica()
				require.Equal(t, 1, b.FirstLogFile())
				require.Equal(t, []string{"a", "b", "c"}, b.PullFromZero("A"))
			})
		}
	}
}
