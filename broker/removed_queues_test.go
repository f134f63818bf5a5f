package broker

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
)

func TestWaitingMessagesOutliveTheirQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startPopBroker(t, "")
		b.createTopic("T", 4, 6)
		b.mustSend("T", 2, "DELAY\x012", "delayed")
		b.mustSend("T", 3, "TIMER_DELAY_SEC\x015", "timed")
		half := b.sendHalf("T", "p", "committed")
		b.createTopic("T", 1, 6)
		b = b.restart()
		b.mustEnd(half, codec.SysFlagTransactionCommit)
		elapse(10 * time.Second)
		require.ElementsMatch(t, []string{"delayed", "timed", "committed"}, popTexts(b.popN("T", 32, time.Minute)))
	})
}

func TestDeliveryIntoATopicThatRocketMQDeletedDoesNotBringItBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startPopBroker(t, "")
		born := time.Now().UnixMilli()
		elapse(time.Second)
		b.createTopic("Other", 1, 6)
		_, err := b.cluster.TopicsCopied(b.topics.DataVersion(), nil)
		require.NoError(t, err)
		for name, props := range map[string]string{"Deleted": "REAL_TOPIC\x01Deleted", "New": ""} {
			require.NoError(t, b.store.Put(&codec.Message{Topic: name, BornTimestamp: born, Properties: []byte(props),
				BornHost: b.Addr(), StoreHost: b.Addr(), Body: []byte("m")}).Err)
			b.waitQueue(name, 0, 1)
			b.cluster.AdoptTopic(name)
			require.Equal(t, name == "New", b.topics.Get(name) != nil, name)
		}
	})
}
