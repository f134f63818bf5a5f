package replication_test

import (
	"bytes"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/vfs"
)

// Consumers' reads skip the checksum of a record that is still in memory. Whoever copies a message must not, or it would
// find the damage by itself, and give the message up although the replicas have it.

const freshConf = "scrubBytesPerSecond=0\n"

// damageLast changes the last stored body that is the given text, while the broker runs.
func damageLast(t *testing.T, b *Instance, text string) {
	log, err := vfs.ReadFile(b.Setup.FS, FirstLog)
	require.NoError(t, err)
	at := bytes.LastIndex(log, append([]byte{0, 0, 0, byte(len(text))}, text...))
	require.Positive(t, at)
	Patch(t, b.Setup.FS, FirstLog, int64(at+4), []byte("?"))
}

func TestWaitingMessageThatIsDamagedOnARunningMasterIsRestored(t *testing.T) {
	for _, kind := range []string{"delay", "timer", "half", "timed half", "retry", "pop"} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := startVirtualQuorum(t, freshConf).replicas[0]
				b.CreateTopic("T", 2, codec.PermRead|codec.PermWrite)
				got := WaitingKinds[kind](b, "")
				damageLast(t, b, "m")
				producer := b.Dial()
				producer.Produce("p", "pg")
				Elapse(90 * time.Second)
				require.Equal(t, strings.HasSuffix(kind, "half"), len(producer.Checks()) > 0, "whether its producer is asked")
				require.Equal(t, []string{"m"}, got(b))
			})
		})
	}
}

func TestRetryThatIsDamagedOnARunningMasterReachesAGroupThatChangesToPulls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startVirtualQuorum(t, freshConf).replicas[0]
		b.CreateTopic("T", 2, codec.PermRead|codec.PermWrite)
		b.PopWaiting("")
		Elapse(45 * time.Second)
		damageLast(t, b, "m")
		b.Beat("c", Consumer(t, "g", 1, "T *", codec.RetryTopic("g")+" *"))
		Elapse(time.Minute)
		require.Equal(t, []string{"m"}, Bodies(t, b.Do(PullRequest("g", codec.RetryTopic("g"), 0, 0, 0))))
	})
}
