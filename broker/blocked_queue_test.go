package broker

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store"
)

func TestBlockedQueueHoldsUpNoOtherDelivery(t *testing.T) {
	for name, delay := range map[string]string{"level": "DELAY\x011", "timer": "TIMER_DELAY_SEC\x012"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, _ := startWaiting(t, expiringConf+tieredConf)
				b.createTopic("A", 2, codec.PermRead|codec.PermWrite)
				b.mustSend("A", 0, "", "first")
				b.rollAndExpire()
				// As after Java has used the store, only a listing can tell where the other queue begins.
				require.NoError(t, vfs.WriteFileAtomic(b.o.FS, b.s.dir+"/"+store.TierUsedFile, nil, false))
				b.peer.Close()
				b.stop()
				require.NoError(t, b.o.FS.Rename("/tier", "/unmounted"))
				b = start(t, b.s)
				refused := b.do(sendRequest("A", 1, "", []byte("refused")))
				require.EqualValues(t, codec.RespServiceNotAvailable, refused.Code)
				require.Contains(t, string(refused.Remark), "tiered storage cannot be listed; restore access")

				b.mustSend("A", 1, delay+"\x02TAGS\x01x", "blocked")
				b.mustSend("A", 0, delay, "free")
				elapse(5 * time.Second)
				require.Equal(t, []string{"free"}, bodies(t, b.do(pullRequest("g", "A", 0, 1, 0))))
				elapse(time.Minute)
				b = b.restart()
				require.NoError(t, b.o.FS.RemoveAll("/tier"))
				require.NoError(t, b.o.FS.Rename("/unmounted", "/tier"))
				elapse(2 * time.Minute)
				require.Equal(t, []string{"blocked"}, bodies(t, b.do(pullWith("g", "A", 1, 0, func(h *codec.PullMessageHeader) {
					h.Subscription = []byte("x")
				}))))
			})
		})
	}
}
