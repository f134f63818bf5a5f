package messaging_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/vfs"
)

func TestNewQueuesStartAtZero(t *testing.T) {
	for _, restart := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			cold := vfs.NewMemWith(vfs.MemOptions{Resident: func(string, int64, int64) (bool, error) { return false, nil }})
			b := Start(t, Setup{Virtual: true, FS: cold, Conf: PopConf})
			query := func(groupName string, queueID int32) string {
				return b.Call(codec.ReqQueryConsumerOffset,
					&codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: groupName, Topic: "T", QueueID: queueID}, nil).Get("offset")
			}
			fromMax := func(h *codec.PopMessageRequestHeader) { h.InitMode = codec.ConsumeInitModeMax }
			b.CreateTopic("T", 1, codec.PermRead|codec.PermWrite)
			b.CreateGroup("pulls", nil)
			b.CreateGroup("late", nil)
			require.Equal(t, "0", query("pulls", 0), "a queue that never had a message")
			b.SendN("T", 0, 2)
			b.Commit("pulls", "T", 0, 2)
			require.Equal(t, []string{"m1"}, Bodies(t, b.PopAs("pops", "T", fromMax)))

			b.CreateTopic("T", 2, codec.PermRead|codec.PermWrite)
			if b.SendN("T", 1, 3); restart {
				b = b.Restart()
			}
			require.Equal(t, "0", query("pulls", 1))
			require.Equal(t, []string{"m0", "m1", "m2"}, Bodies(t, b.PopAs("pops", "T", fromMax)))

			require.Empty(t, query("late", 0))
			b.Commit("late", "T", 0, 2)
			require.Empty(t, query("late", 1), "a new group starts at the end of every queue")
			require.ElementsMatch(t, []string{"m1", "m2"}, Bodies(t, b.PopAs("latePops", "T", fromMax)))
		})
	}
}
