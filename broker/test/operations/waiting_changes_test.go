package operations_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/ops"
)

func TestRetirePassesNothingToARecreatedTopic(t *testing.T) {
	for _, props := range []string{"DELAY\x016\x02", "TIMER_DELAY_SEC\x01120\x02"} {
		twoBrokers(t, "", func(f *fleet) {
			f.joinOver(func() bool { return true })
			for i := range 200 {
				f.a.MustSend("T", 0, props, fmt.Sprint(i))
			}
			f.fails("broker retire", "name=broker-a grace=0s wait=1s", "not finished")
			require.NotEmpty(f, f.b.All(codec.TimerTopic, 0))
			f.a.RecreateTopic("T")
			Elapse(lossyLatency) // for the message that is on its way
			f.b.RecreateTopic("T")
			f.must("broker retire", "name=broker-a")
			Elapse(3 * time.Minute)
			require.Empty(f, Texts(f.b.All("T", 0)))
		})
	}
}

func TestMessagesOfADeletedTopicAreNotListedAsWaiting(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		send := func(age string) {
			f.a.MustSend("T", 0, TimedProps(age+"Timer", time.Hour), "x")
			f.a.MustSend("T", 0, "DELAY\x0117\x02"+Uniq(age+"Level"), "x")
			f.a.MustSend("T", 0, HalfProps("p")+Uniq(age+"Half"), "x")
			Elapse(time.Second)
		}
		send("old")
		f.a.RecreateTopic("T")
		send("new")
		timers, err := ops.NewSession(f.target).ListTimers(f.Context(), &ops.PendingArgs{Limit: 10})
		require.NoError(f, err)
		var ids []string
		for _, item := range timers.Items {
			ids = append(ids, item.ID)
		}
		open, err := ops.NewSession(f.target).ListTransactions(f.Context(), &ops.PendingArgs{Limit: 10})
		require.NoError(f, err)
		for _, item := range open.Items {
			ids = append(ids, item.ID)
		}
		require.ElementsMatch(f, []string{"newTimer", "newLevel", "newHalf"}, ids)
		for _, kind := range []string{"Timer", "Level", "Half"} {
			_, err = ops.NewSession(f.target).TrackMessage(f.Context(), &ops.TrackArgs{IDArgs: ops.IDArgs{ID: "new" + kind}})
			require.NoError(f, err)
			_, err = ops.NewSession(f.target).TrackMessage(f.Context(), &ops.TrackArgs{IDArgs: ops.IDArgs{ID: "old" + kind}})
			require.ErrorContains(f, err, "no message has the id")
		}
	})
}

func TestStoryOfAMovedTimerTellsOfNoRecall(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.joinOver(func() bool { return true })
		handle := RecallOf(t, f.a.MustSend("T", 0, TimedProps("id", time.Hour), "x"))
		story := func() (events []string) {
			Elapse(time.Second)
			track, err := ops.NewSession(f.target).TrackMessage(f.Context(), &ops.TrackArgs{IDArgs: ops.IDArgs{ID: "id"}})
			require.NoError(f, err)
			for _, e := range track.Story {
				events = append(events, e.Event)
			}
			return events
		}
		f.must("broker retire", "name=broker-a grace=0s")
		require.Equal(f, []string{"sent", "sent again", "due"}, story())
		Permitted(f, f.a.RecallFromT(handle))
		require.Equal(f, []string{"sent", "sent again", "recalled"}, slices.Compact(story()))
	})
}
