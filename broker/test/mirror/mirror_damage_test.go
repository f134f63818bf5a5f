package mirror_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
)

const noScrubber = "scrubBytesPerSecond=0\n"

func TestMirrorHasTheSourceRestoreADamagedMessage(t *testing.T) {
	TwoSites(t, noScrubber, func(t *testing.T, source, target *Site) {
		source.SendN("T", 0, 3)
		source.AbsentReplica()()
		source.Damage(source.All("T", 0)[1], InBody)
		target.Mirror(source.Creation())
		Elapse(time.Minute)
		require.Equal(t, []string{"m0", "m1", "m2"}, Texts(target.All("T", 0)))
	})
}

func TestMirrorKeepsDeadLettersBehindADamagedCopy(t *testing.T) {
	TwoSites(t, noScrubber, func(t *testing.T, source, target *Site) {
		fail(source, asDeadLetter, "T", "copied")
		target.Mirror(source.Creation())
		Permitted(t, target.SendBack("g", target.All("T", 0)[0].PhyOffset, asDeadLetter, nil))
		Elapse(time.Second)
		startReplica := target.AbsentReplica()
		target.Damage(target.All(deadOfG, 0)[0], InBody)
		source.MustCall(codec.ReqDeleteSubscriptionGroup,
			&codec.DeleteSubscriptionGroupRequestHeader{GroupName: "g", CleanOffset: true}, nil)
		source.RemoveTopic(deadOfG)
		Elapse(SettleTime)
		startReplica()
		require.Len(t, target.DeadLetters("g"), 2)
	})
}
