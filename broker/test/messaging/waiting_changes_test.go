package messaging_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
)

func TestWaitingMessagesOutliveALowerSizeLimit(t *testing.T) {
	for _, size := range []int{2000, 100_000} { // a record may exceed the limit by 64 KiB
		synctest.Test(t, func(t *testing.T) {
			b := StartPopBroker(t, "mappedFileSizeCommitLog=1048576\nmaxMessageSize=200000\n")
			b.CreateTopic("T", 2, 6)
			pad := strings.Repeat(".", size)
			b.MustSend("T", 0, "", "retried"+pad)
			b.WaitQueue("T", 0, 1)
			require.Len(t, b.PopN("T", 1, 5*time.Second), 1)
			Permitted(t, b.SendBack("g", b.All("T", 0)[0].PhyOffset, 2, nil))
			b.MustSend("T", 1, "DELAY\x012", "delayed"+pad)
			b.MustSend("T", 1, "TIMER_DELAY_SEC\x015", "timed"+pad)
			half := b.SendHalf("T", "p", "committed"+pad)

			Permitted(t, b.UpdateConfig("maxMessageSize=1000"))
			require.Equal(t, codec.RespMessageIllegal, b.Send("T", 1, "DELAY\x012", []byte(pad)).Code)
			b.MustEnd(half, codec.SysFlagTransactionCommit)
			Elapse(time.Minute)
			got := Texts(slices.Concat(b.All("T", 1), b.All("%RETRY%g", 0), b.All(codec.PopRetryTopicV1("T", "g"), 0)))
			for i := range got {
				got[i] = strings.TrimSuffix(got[i], pad)
			}
			require.ElementsMatch(t, []string{"delayed", "timed", "committed", "retried", "retried"}, got)
		})
	}
}

func TestLimitOfLightQueuesHoldsUpNoOtherDelivery(t *testing.T) {
	for name, delay := range map[string]string{"level": "DELAY\x011", "timer": "TIMER_DELAY_SEC\x012"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, _ := StartWaiting(t, lmqConf+"maxLmqConsumeQueueNum=1\n")
				const light = codec.PropInnerMultiDispatch + "\x01%LMQ%"
				b.MustSend("T", 1, delay+"\x02"+light+"late", "blocked")
				b.MustSend("T", 0, light+"first", "first")
				b.MustSend("T", 0, delay, "free")
				Elapse(5 * time.Second)
				require.Equal(t, []string{"first", "free"}, Texts(b.All("T", 0)))
				Elapse(time.Minute)
				b = b.Restart()
				Permitted(t, b.UpdateConfig("maxLmqConsumeQueueNum=2"))
				Elapse(time.Minute)
				require.Equal(t, []string{"blocked"}, Texts(b.All("%LMQ%late", 0)))
			})
		})
	}
}

func TestDelayedMessageOfTheLargestSizeReachesItsLightQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := StartWaiting(t, lmqConf+"maxMessageSize=1000\n")
		text := strings.Repeat(".", 1000)
		b.MustSend("T", 1, "DELAY\x011\x02"+codec.PropInnerMultiDispatch+"\x01%LMQ%a", text)
		Elapse(5 * time.Second)
		require.Equal(t, []string{text}, Texts(b.All("%LMQ%a", 0)))
	})
}
