package pop_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
)

func TestLagCountsLiteTopicsThatWereNeverRead(t *testing.T) {
	withLiteBroker(t, "", func(t *testing.T, b liteBroker) {
		Permitted(t, b.subscribe("one", body.LiteCompleteAdd, nil, "a", "b"))
		b.publish("a", "read")
		b.respondTo(b.expect("one", "read"), codec.ReqAckMessage)
		for _, name := range "aaabbbbb" {
			b.publish(string(name), "waits")
		}
		require.EqualValues(t, 8, b.LagOf("g"))
		require.Contains(t, string(b.Call(codec.ReqGetLiteGroupInfo, &codec.LiteInfoRequestHeader{Group: "g"}, nil).Body),
			`"totalLagCount":8`)
	})
}

func TestLagLeavesOutWhatWasCompacted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := StartWaiting(t, ExpiringConf+"compactionScheduleInternal=1000\n")
		require.Zero(t, b.CreateWithAttributes("A", "+cleanup.policy=COMPACTION").Code)
		b.CreateGroup("g", nil)
		b.MustSend("A", 0, "KEYS\x01once", "m")
		for range 1000 {
			b.MustSend("A", 0, "KEYS\x01often", "m")
		}
		b.RollAndExpire()
		Elapse(time.Minute)
		for at, want := range map[codec.QueueOffset]int64{0: 2, 1: 1, 500: 1, 1000: 1, 1001: 0} {
			b.Commit("g", "A", 0, at)
			require.Equal(t, want, b.LagOf("g"), "from %d", at)
		}
	})
}
