package broker

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
)

func TestLagCountsLiteTopicsThatWereNeverRead(t *testing.T) {
	withLiteBroker(t, "", func(t *testing.T, b liteBroker) {
		permitted(t, b.subscribe("one", body.LiteCompleteAdd, nil, "a", "b"))
		b.publish("a", "read")
		b.respondTo(b.expect("one", "read"), codec.ReqAckMessage)
		for _, name := range "aaabbbbb" {
			b.publish(string(name), "waits")
		}
		require.EqualValues(t, 8, b.lagOf("g"))
		require.Contains(t, string(b.call(codec.ReqGetLiteGroupInfo, &codec.LiteInfoRequestHeader{Group: "g"}, nil).Body),
			`"totalLagCount":8`)
	})
}

func TestLagLeavesOutWhatWasCompacted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, _ := startWaiting(t, expiringConf+"compactionScheduleInternal=1000\n")
		require.Zero(t, b.createWithAttributes("A", "+cleanup.policy=COMPACTION").Code)
		b.createGroup("g", nil)
		b.mustSend("A", 0, "KEYS\x01once", "m")
		for range 1000 {
			b.mustSend("A", 0, "KEYS\x01often", "m")
		}
		b.rollAndExpire()
		elapse(time.Minute)
		for at, want := range map[codec.QueueOffset]int64{0: 2, 1: 1, 500: 1, 1000: 1, 1001: 0} {
			b.mustCall(codec.ReqUpdateConsumerOffset, &codec.UpdateConsumerOffsetRequestHeader{ConsumerGroup: "g", Topic: "A",
				CommitOffset: at}, nil)
			require.Equal(t, want, b.lagOf("g"), "from %d", at)
		}
	})
}
