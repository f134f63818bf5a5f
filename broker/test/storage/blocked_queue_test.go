package storage_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store"
)

func TestBlockedQueueHoldsUpNoOtherDelivery(t *testing.T) {
	for name, delay := range map[string]string{"level": "DELAY\x011", "timer": "TIMER_DELAY_SEC\x012"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, _ := StartWaiting(t, ExpiringConf+TieredConf)
				b.CreateTopic("A", 2, codec.PermRead|codec.PermWrite)
				b.MustSend("A", 0, "", "first")
				b.RollAndExpire()
				// As after Java has used the store, only a listing can tell where the other queue begins.
				require.NoError(t, vfs.WriteFileAtomic(b.Options.FS, b.Setup.Dir+"/"+store.TierUsedFile, nil, false))
				b.HangUpAndStop()
				require.NoError(t, b.Options.FS.Rename("/tier", "/unmounted"))
				b = Start(t, b.Setup)
				refused := b.Do(SendRequest("A", 1, "", []byte("refused")))
				require.EqualValues(t, codec.RespServiceNotAvailable, refused.Code)
				require.Contains(t, string(refused.Remark), "tiered storage cannot be listed; restore access")

				b.MustSend("A", 1, delay+"\x02TAGS\x01x", "blocked")
				b.MustSend("A", 0, delay, "free")
				Elapse(5 * time.Second)
				require.Equal(t, []string{"free"}, Bodies(t, b.Do(PullRequest("g", "A", 0, 1, 0))))
				Elapse(time.Minute)
				b = b.Restart()
				require.NoError(t, b.Options.FS.RemoveAll("/tier"))
				require.NoError(t, b.Options.FS.Rename("/unmounted", "/tier"))
				Elapse(2 * time.Minute)
				require.Equal(t, []string{"blocked"}, Bodies(t, b.Do(PullWith("g", "A", 1, 0, func(h *codec.PullMessageHeader) {
					h.Subscription = []byte("x")
				}))))
			})
		})
	}
}
