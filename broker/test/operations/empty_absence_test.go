package operations_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
)

// withEmptyTopic gives broker-b the topic T and no message at all. broker-a has answered its questions.
func withEmptyTopic(t *testing.T, test func(*fleet)) {
	twoBrokers(t, "initPopOffsetByCheckMsgInMem=false\n", func(f *fleet) {
		f.b.CreateTopic("T", 2, 6)
		Elapse(time.Minute)
		test(f)
	})
}

func TestGroupThatBeginsWhileAnEmptyBrokerIsAwayMissesNothingThere(t *testing.T) {
	for name, away := range absences {
		t.Run(name, func(t *testing.T) {
			withEmptyTopic(t, func(f *fleet) {
				away(f, func() { f.beginOnA("pops") })
				f.b.SendN("T", 0, 3)
				Elapse(time.Minute)
				require.Equal(f, []string{"m0", "m1", "m2"}, beginPopping(f, "pops", 0))
				f.beginOnA("late")
				Elapse(15 * time.Second)
				require.Empty(f, beginPulling(f, "late", 0, true), "a later group starts at the end")
			})
		})
	}
}

func TestRunningGroupMissesNothingOfAnEmptyBrokerThatHasJustReturned(t *testing.T) {
	withEmptyTopic(t, func(f *fleet) {
		absences["restart"](f, func() { f.beginOnA("pops") })
		Elapse(time.Second)
		f.b.SendN("T", 0, 3)
		require.Equal(f, []string{"m0", "m1", "m2"}, beginPopping(f, "pops", 0))
		Elapse(20 * time.Second)
		f.beginOnA("slow") // with a route from before the return
		Elapse(time.Minute)
		require.Equal(f, []string{"m0", "m1", "m2"}, beginPopping(f, "slow", 0))
	})
}

func TestStoppedGroupMissesNothingOfAnEmptyBrokerAfterOutagesThatOverlapForHours(t *testing.T) {
	withEmptyTopic(t, func(f *fleet) {
		f.overlapOutages("pops")
		require.Equal(f, []string{"m0", "m1", "m2"}, beginPopping(f, "pops", 0))
	})
}

func TestStoppedGroupMissesNothingOfAnEmptyBrokerThatWaitsForHours(t *testing.T) {
	withEmptyTopic(t, func(f *fleet) {
		absences["restart"](f, func() { f.beginOnA("pops"); f.a.HangUpAndStop() })
		f.b.SendN("T", 0, 3)
		Elapse(62 * time.Minute)
		f.a = Start(f, f.a.Setup)
		Elapse(time.Minute)
		require.Equal(f, []string{"m0", "m1", "m2"}, beginPopping(f, "pops", 0))
	})
}
