package messaging_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
)

func TestBroadcastThatReadOnlyFromASlaveIsLedBack(t *testing.T) {
	t.Parallel()
	_, master, slave, _ := StartQuorum(t, "")
	master.SendN("T", 0, 4)
	slave.WaitQueue("T", 0, 5)
	reader := slave.Dial().BroadcastAs(t, "c")
	slave.Eventually(func() bool { return len(Bodies(t, reader.Do(LitePull(0, 0)))) == 5 })
	master.RecreateTopic("T")
	master.SendN("T", 0, 5)
	master.WaitQueue("T", 0, 5)
	master.AskEnd()
	require.Equal(t, AllFive, master.BroadcastAs(t, "c").ReadFrom(5))
}

func TestBroadcastOfARecreatedStaticTopicIsLedBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := StartWaiting(t, "")
		for range 2 {
			b.MustCall(codec.ReqDeleteTopicInBroker, &codec.TopicRequestHeader{Topic: "T"}, nil)
			require.Zero(t, b.Do(StaticRequest(t, "T", 1, 1, nil)).Code)
			b.SendN("T", 0, 5)
		}
		b = b.Kill()
		b.AskEnd()
		require.Equal(t, AllFive, b.BroadcastAs(t, "c").ReadFrom(5), "it may have read on another broker")
	})
}

func TestUpgradeReplaysNoBroadcast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := StartWaiting(t, "")
		b.SendN("T", 0, 6)
		b = b.Refill()
		b.Stop()
		for _, suffix := range []string{"", ".bak"} { // earlier releases have no such file
			require.NoError(t, b.Options.FS.Remove("/data/config/staleOffsets.json"+suffix))
		}
		b = Start(t, b.Setup)
		Elapse(time.Minute)
		require.Empty(t, b.BroadcastAs(t, "c").ReadFrom(5))
	})
}
