package storage_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
)

// TestTransientStorePool: what was sent is received, the runtime information tells of the pool, and a stop loses nothing.
func TestTransientStorePool(t *testing.T) {
	f := func(flush string) {
		t.Helper()
		b := StartBroker(t, "transientStorePoolEnable=true\ntransientStorePoolSize=4\nmappedFileSizeCommitLog=65536\n"+
			"commitCommitLogThoroughInterval=5\nflushDiskType="+flush+"\n")
		for i := range 200 {
			b.MustSend("T", 0, "", fmt.Sprintf("%d %01000d", i, i))
		}
		b.WaitQueue("T", 0, 200)
		info := b.RuntimeInfo()
		require.NotEqual(t, "2147483647", info["remainTransientStoreBufferNumbs"])
		require.Contains(t, info, "remainHowManyDataToCommit")
		require.Equal(t, "0", info["writerPageFaults"])
		b.MustSend("T", 0, "", "the last")
		b = b.Restart()
		b.WaitQueue("T", 0, 201)
		require.Len(t, b.All("T", 0), 201)
	}
	f("ASYNC_FLUSH")
	f("SYNC_FLUSH")

	b := StartBroker(t, "")
	require.Equal(t, "2147483647", b.RuntimeInfo()["remainTransientStoreBufferNumbs"])
	require.NotContains(t, b.RuntimeInfo(), "remainHowManyDataToCommit")
	answer := b.Send("T", 0, "", []byte("x"))
	require.Equal(t, codec.RespSuccess, answer.Code)
}
