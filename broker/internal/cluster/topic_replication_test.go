package cluster

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/servicetest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/store"
)

func TestOnlyMessagesNewerThanTheTableMakeTopics(t *testing.T) {
	servicetest.Run(t, "defaultTopicQueueNums=4", func(t *testing.T, e *servicetest.Env) {
		r, before := newReplica(t, e, nil), e.Clock.Millis()
		put := func(topic string, queueID int32, born int64, properties string) {
			require.Equal(t, store.PutOK, e.Store.Append(&codec.Message{Topic: topic, QueueID: queueID, Body: []byte("x"),
				BornTimestamp: born, Properties: []byte(properties), BornHost: servicetest.Remote,
				StoreHost: e.Self.StoreHost()}).Status)
			e.Count(topic, queueID)
		}
		put("Removed", 0, before, "")
		pass(time.Second)
		now := e.Clock.Millis()
		_, err := r.TopicsCopied(body.DataVersion{Timestamp: now}, nil)
		require.NoError(t, err)
		const waited = codec.PropRealTopic + "\x01x\x02"
		put("New", 0, now, "")
		put("Wide", 9, now, "")
		put("T", 5, now, "")
		put(codec.RetryTopic("g"), 0, before, waited)
		put("DelayedIntoRemoved", 0, before, waited)
		put("DelayedIntoNew", 0, now, waited)

		r.AdoptTopic("New")
		require.NotNil(t, e.Topics.Get("New"))
		require.Nil(t, e.Topics.Get("Wide"))
		r.adoptTopics()
		for name, want := range map[string]int32{"Removed": 0, "DelayedIntoRemoved": 0, "New": 4, "DelayedIntoNew": 4,
			"Wide": 10, "T": 6, codec.RetryTopic("g"): 1} {
			var got int32
			if topic := e.Topics.Get(name); topic != nil {
				got = topic.Config.ReadQueueNums
			}
			require.Equal(t, want, got, name)
		}
	})
}
