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

func TestWaitingMessageIsListedBehindManyOthers(t *testing.T) {
	for _, c := range []struct {
		name, props, topic string
		others             int
		cut                bool
	}{
		{"level, other topic", "DELAY\x0117\x02", "T", 1100, false},
		{"level, deleted topic", "DELAY\x0117\x02", "", 1100, false},
		{"level, too many", "DELAY\x0117\x02", "T", 20_001, true},
		{"timer, other topic", "TIMER_DELAY_SEC\x013600\x02", "T", 20_001, false},
		{"timer, deleted topic", "TIMER_DELAY_SEC\x013600\x02", "", 1100, false},
		{"timer, too many", "TIMER_DELAY_SEC\x013600\x02", "", 20_001, true},
		{"half, deleted topic", HalfProps("p"), "", 20, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				f.a.CreateTopic("Other", 1, 6)
				for range c.others {
					f.a.MustSend("Other", 0, c.props, "x")
				}
				Elapse(2 * time.Second)
				f.a.MustSend("T", 0, c.props+Uniq("wanted"), "x")
				if Elapse(time.Second); c.topic == "" {
					f.a.RecreateTopic("Other")
				}
				s, args := ops.NewSession(f.target), &ops.PendingArgs{Topic: c.topic, Limit: 10}
				timers, err := s.ListTimers(f.Context(), args)
				require.NoError(f, err)
				open, err := s.ListTransactions(f.Context(), args)
				require.NoError(f, err)
				if warnings, _ := s.Warnings(); c.cut {
					require.Contains(f, fmt.Sprint(warnings), "stopped its search")
				} else {
					require.Contains(f, fmt.Sprint(timers.Items, open.Items), "wanted")
					require.Empty(f, warnings)
				}
			})
		})
	}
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
