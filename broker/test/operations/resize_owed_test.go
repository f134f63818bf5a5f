package operations_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec/body"
)

// madeAgain recreates T while the group away is stopped. The group g reads the one message of the new topic.
func (f *fleet) madeAgain() {
	f.a.CreateGroup("away", nil)
	f.a.Commit("away", "T", 1, 3)
	f.a.RemoveTopic("T")
	f.a.CreateTopic("T", 2, 6)
	f.a.MustSend("T", 1, "", "x")
	Elapse(time.Second)
	f.a.Commit("g", "T", 1, 1)
}

func TestDrainWaitsForAStoppedGroupOfATopicThatWasMadeAgain(t *testing.T) {
	eachDrain(t, "returns", func(f *fleet, command, args string) {
		f.madeAgain()
		outages["restart"](f, nil)
		f.fails(command, args, "away")
		f.a.Commit("away", "T", 1, 1)
		f.must(command, args)
	})
	eachDrain(t, "is deleted", func(f *fleet, command, args string) {
		f.madeAgain()
		f.must("group delete", "group=away")
		f.must(command, args)
	})
	eachDrain(t, "reads another topic", func(f *fleet, command, args string) {
		f.madeAgain()
		f.a.Dial().Beat("c", Consumer(f, "away", 1, "U *"))
		f.must(command, args)
	})
}

func TestShrinkWaitsForAGroupThatBeganWhileTheBrokerWasAway(t *testing.T) {
	withOldTopic(t, func(f *fleet) {
		const shrink = "topic=T brokers=broker-b queues=1"
		absences["restart"](f, func() { f.beginOnA("away") })
		f.b.SendN("T", 1, 3)
		Elapse(time.Minute)
		f.fails("topic update", shrink, "(away: 5)")
		require.Equal(f, []string{"m0", "m1", "m2"}, beginPulling(f, "away", 1, true))
		f.b.Commit("away", "T", 1, 5)
		f.must("topic update", shrink)
	})
}

func TestBrokerCopiesTheSettingsOfTheGroupsThatItLearnsOf(t *testing.T) {
	begin := func(f *fleet) {
		f.must("group create", "group=keyed ordered=true maxRetries=3 attributes=order.scope=key brokers=broker-a")
		f.a.Commit("keyed", "T", 0, 0)
	}
	check := func(f *fleet) {
		Elapse(time.Minute)
		require.Equal(f, f.a.Groups.Get("keyed").Config, f.b.Groups.Get("keyed").Config)
	}
	withOldTopic(t, func(f *fleet) {
		absences["restart"](f, func() { Elapse(3 * time.Minute); begin(f) })
		check(f)
	})
	twoBrokers(t, "", func(f *fleet) {
		begin(f)
		f.b.CreateTopic("T", 2, 6)
		check(f)
	})
}

func TestStoppedGroupHasLagInATopicThatWasMadeAgain(t *testing.T) {
	threeMessages(t, func(f *fleet) {
		p := f.broadcaster("c", body.ConsumePassively).Peer
		pullOne(p, "T", 3)
		p.Close()
		Elapse(time.Second)
		f.madeAgain()
		require.EqualValues(f, 1, f.a.LagOf("away"))
		require.Zero(f, f.a.LagOf("all"), "a broadcasting group has no lag")

		f.a.RemoveTopic("T")
		require.Zero(f, f.a.LagOf("away"))
		f.a.CreateTopic("T", 2, 6)
		f.a.SendN("T", 0, 2)
		outages["restart"](f, nil)
		require.EqualValues(f, 2, f.a.LagOf("away"))

		f.must("group delete", "group=away")
		f.a.CreateGroup("away", nil)
		require.Zero(f, f.a.LagOf("away"), "a namesake may read other topics")
	})
}

func TestStoppedGroupBeginsATopicThatWasMadeAgainOnAnotherBroker(t *testing.T) {
	for name, again := range map[string]func(*fleet){
		"only there":  func(f *fleet) { f.b.CreateTopic("T", 2, 6) },
		"there first": func(f *fleet) { f.b.CreateTopic("T", 2, 6); Elapse(time.Second); f.a.CreateTopic("T", 2, 6) },
		"there last":  func(f *fleet) { f.a.CreateTopic("T", 2, 6); Elapse(time.Second); f.b.CreateTopic("T", 2, 6) },
		"in an outage": func(f *fleet) {
			f.a.HangUpAndStop()
			f.b.CreateTopic("T", 2, 6)
			Elapse(15 * time.Second)
			f.a = Start(f, f.a.Setup)
		},
	} {
		t.Run(name, func(t *testing.T) {
			twoBrokers(t, "initPopOffsetByCheckMsgInMem=false\n", func(f *fleet) {
				f.beginOnA("pulls", "pops", "deleted")
				f.must("topic delete", "topic=T")
				f.must("group delete", "group=deleted")
				again(f)
				Elapse(15 * time.Second)
				f.b.SendN("T", 1, 3)
				f.later()
				Elapse(2 * time.Minute)
				assert.EqualValues(f, 3, f.b.LagOf("pulls"))
				assert.Equal(f, []string{"m0", "m1", "m2"}, beginPulling(f, "pulls", 1, true))
				assert.Equal(f, []string{"m0", "m1", "m2"}, beginPopping(f, "pops", 1))
				require.Nil(f, f.b.Groups.Get("deleted"))
				require.Empty(f, beginPulling(f, "g", 1, true), "it has never read the topic")
			})
		})
	}
}
