package operations_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec/body"
)

// Java's lite pull consumer often takes its queues only 20 s after its start and its first heartbeat.
func TestLiteBroadcasterThatStopsBeforeItsFirstPullMissesNothing(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.a.CreateTopic("T", 2, 6)
		f.a.MustSend("T", 1, "", "old")
		Elapse(3 * time.Minute)
		p, data := f.a.Dial(), Consumer(f, "all", time.Now().UnixMilli(), "T *")
		data.MessageModel, data.ConsumeType = body.Broadcasting, body.ConsumeActively
		data.ConsumeFromWhere = body.FromLastOffset
		p.Beat("c", data)
		Elapse(time.Second)
		f.a.MustSend("T", 1, "", "while it runs")
		p.Close()
		f.a.MustSend("T", 1, "", "while it is stopped")
		Elapse(3 * time.Minute)
		f.a = f.a.Kill()
		require.Equal(f, []string{"while it runs", "while it is stopped"},
			restarted{"c", body.ConsumeActively, unlisted}.read(f, f.a))
		require.Empty(f, restarted{"new", body.ConsumeActively, unlisted}.read(f, f.a))
	})
}
