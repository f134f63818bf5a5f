package messaging_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
)

func TestWaitingMessagesOutliveTheirQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := StartPopBroker(t, "")
		b.CreateTopic("T", 4, 6)
		b.MustSend("T", 2, "DELAY\x012", "delayed")
		b.MustSend("T", 3, "TIMER_DELAY_SEC\x015", "timed")
		half := b.SendHalf("T", "p", "committed")
		b.CreateTopic("T", 1, 6)
		b = b.Restart()
		b.MustEnd(half, codec.SysFlagTransactionCommit)
		Elapse(10 * time.Second)
		require.ElementsMatch(t, []string{"delayed", "timed", "committed"}, PopTexts(b.PopN("T", 32, time.Minute)))
	})
}

func TestDeliveryIntoATopicThatRocketMQDeletedDoesNotBringItBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := StartPopBroker(t, "")
		born := time.Now().UnixMilli()
		Elapse(time.Second)
		b.CreateTopic("Other", 1, 6)
		_, err := b.Cluster.TopicsCopied(b.Topics.DataVersion(), nil)
		require.NoError(t, err)
		for name, props := range map[string]string{"Deleted": "REAL_TOPIC\x01Deleted", "New": ""} {
			require.NoError(t, b.Store().Put(&codec.Message{Topic: name, BornTimestamp: born, Properties: []byte(props),
				BornHost: b.Addr(), StoreHost: b.Addr(), Body: []byte("m")}).Err)
			b.WaitQueue(name, 0, 1)
			b.Cluster.AdoptTopic(name)
			require.Equal(t, name == "New", b.Topics.Get(name) != nil, name)
		}
	})
}
