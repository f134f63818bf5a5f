package broker

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/vfs"
)

func TestNewQueuesStartAtZero(t *testing.T) {
	for _, restart := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			cold := vfs.NewMemWith(vfs.MemOptions{Resident: func(string, int64, int64) (bool, error) { return false, nil }})
			b := start(t, setup{virtual: true, fs: cold, conf: popConf})
			query := func(groupName string, queueID int32) string {
				return b.call(codec.ReqQueryConsumerOffset,
					&codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: groupName, Topic: "T", QueueID: queueID}, nil).Get("offset")
			}
			fromMax := func(h *codec.PopMessageRequestHeader) { h.InitMode = codec.ConsumeInitModeMax }
			b.createTopic("T", 1, codec.PermRead|codec.PermWrite)
			b.createGroup("pulls", func(*body.SubscriptionGroupConfig) {})
			b.createGroup("late", func(*body.SubscriptionGroupConfig) {})
			require.Equal(t, "0", query("pulls", 0), "a queue that never had a message")
			b.sendN("T", 0, 2)
			b.commit("pulls", "T", 0, 2)
			require.Equal(t, []string{"m1"}, bodies(t, b.popAs("pops", "T", fromMax)))

			b.createTopic("T", 2, codec.PermRead|codec.PermWrite)
			if b.sendN("T", 1, 3); restart {
				b = b.restart()
			}
			require.Equal(t, "0", query("pulls", 1))
			require.Equal(t, []string{"m0", "m1", "m2"}, bodies(t, b.popAs("pops", "T", fromMax)))

			require.Empty(t, query("late", 0))
			b.commit("late", "T", 0, 2)
			require.Empty(t, query("late", 1), "a new group starts at the end of every queue")
			require.ElementsMatch(t, []string{"m1", "m2"}, bodies(t, b.popAs("latePops", "T", fromMax)))
		})
	}
}
