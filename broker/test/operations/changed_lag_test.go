package operations_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/ops"
)

// requireLag checks each place that tells the lag of g at broker-a.
func (f *fleet) requireLag(want int64) {
	f.Helper()
	Elapse(time.Second)
	var stats body.ConsumeStats
	var all body.ConsumeStatsList
	f.a.MustCall(codec.ReqGetConsumeStats, &codec.GetConsumeStatsRequestHeader{ConsumerGroup: "g"}, &stats)
	f.a.MustCall(codec.ReqGetBrokerConsumeStats, &codec.GetBrokerConsumeStatsRequestHeader{}, &all)
	g, err := ops.NewSession(f.target).GetGroup(f.Context(), &ops.GroupArgs{Group: "g"})
	require.NoError(f, err)
	got := map[string]int64{"group get": g.Lag, "brokerConsumeStats": all.TotalDiff, "consumerProgress": 0,
		"metric": int64(max(f.a.Metric("rocketmq_consumer_lag_messages consumer_group=g"), 0))}
	for _, o := range stats.OffsetTable {
		got["consumerProgress"] += int64(o.BrokerOffset - o.ConsumerOffset)
	}
	require.Equal(f, map[string]int64{"group get": want, "brokerConsumeStats": want, "consumerProgress": want, "metric": want},
		got)
}

// broadcast runs a member of g.
func (f *fleet) broadcast() (stop func()) {
	p := f.a.Dial()
	f.member(p, "all", body.Broadcasting, body.ConsumePassively)()
	return func() {
		p.Close()
		Elapse(time.Second)
	}
}

func TestOffsetsAreNoLagWhileAGroupBroadcasts(t *testing.T) {
	for name, leave := range map[string]func(*fleet){
		"reset":             func(f *fleet) { f.must("group reset", "group=g topic=T to=earliest") },
		"it was clustering": func(f *fleet) { f.a.Commit("g", "T", 0, 0) },
		"the topic was made again": func(f *fleet) {
			f.a.Commit("g", "T", 0, 3)
			f.a.RecreateTopic("T")
			f.a.SendN("T", 0, 2)
		},
	} {
		t.Run(name, func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				f.a.SendN("T", 0, 3)
				f.broadcast()
				leave(f)
				f.requireLag(0)
			})
		})
	}
}

// The broker cannot tell a stray broadcaster from a change of mode, and the guards against loss go by the lag.
func TestBroadcasterThatHasLeftHidesNoBacklog(t *testing.T) {
	for name, next := range map[string]func(*fleet){
		"the group stays stopped": func(*fleet) {},
		"a member picks its own queues": func(f *fleet) {
			cd := Consumer(f, "g", 1)
			cd.ConsumeType = body.ConsumeActively
			f.a.Beat("c", cd)
			f.a.Do(PullRequest("g", "T", 0, 0, 0))
		},
		"an ordered pop is open": func(f *fleet) {
			f.a.Do(PopRequest("T", 0, 1, time.Hour, 0, func(h *codec.PopMessageRequestHeader) { h.Order = true }))
		},
	} {
		t.Run(name, func(t *testing.T) {
			twoBrokers(t, "", func(f *fleet) {
				f.a.SendN("T", 0, 3)
				f.a.Commit("g", "T", 0, 0)
				f.broadcast()()
				next(f)
				f.requireLag(3)
				p, err := f.plan("topic purge", "topic=T")
				require.NoError(f, err)
				require.EqualValues(f, 3, p.Loss.Unread)
			})
		})
	}
}

func TestResetOfAGroupThatIsClusteringAgainIsLag(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.a.SendN("T", 0, 3)
		f.broadcast()()
		f.a.Commit("g", "T", 0, 3)
		f.must("group reset", "group=g topic=T to=earliest")
		f.requireLag(3)
	})
}

func TestEachCountOfLagCoversTheQueuesThatAreRead(t *testing.T) {
	for _, c := range []struct{ read, write, lag int64 }{{2, 1, 3}, {1, 2, 0}} {
		twoBrokers(t, "", func(f *fleet) {
			f.a.CreateTopic("T", 2, 6)
			f.a.SendN("T", 1, 3)
			f.a.Commit("g", "T", 1, 0)
			Permitted(f, f.a.Call(codec.ReqUpdateAndCreateTopic, &codec.CreateTopicRequestHeader{Topic: "T", Perm: 6,
				DefaultTopic: codec.AutoCreateTopicKey, TopicFilterType: "SINGLE_TAG", ReadQueueNums: int32(c.read),
				WriteQueueNums: int32(c.write)}, nil))
			f.requireLag(c.lag)
		})
	}
}

func TestEachCountOfLagCoversATopicThatWasMadeAgain(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.a.SendN("T", 0, 3)
		f.a.Commit("g", "T", 0, 3)
		f.a.RecreateTopic("T")
		f.a.SendN("T", 0, 2)
		f.requireLag(2)
	})
}

func TestOpenPopsOfARemovedQueueAreLag(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.a.CreateTopic("T", 2, 6)
		f.a.SendN("T", 1, 3)
		popped, _ := PopAnswer(f.T, f.a.Do(PopRequest("T", 1, 3, time.Minute, 0, nil)))
		f.a.MustAck(popped[0])
		f.a.CreateTopic("T", 1, 6)
		require.EqualValues(f, 2, f.a.LagOf("g"))
		Elapse(2 * time.Minute)
		require.EqualValues(f, 2, f.a.LagOf("g"))
		require.Len(f, f.a.PopN("T", 2, time.Minute), 2)
	})
}

func TestBroadcasterHidesNoBacklogOfTheClusteringMembersBesideIt(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.a.SendN("T", 0, 3)
		f.a.Commit("g", "T", 0, 0)
		f.a.Beat("c", Consumer(f, "g", 1, "T *"))
		stop := f.broadcast()
		f.requireLag(3)
		stop()
		f.requireLag(3)
	})
}

func TestResetTurnsNoQueueAroundThatHasMovedSinceThePreview(t *testing.T) {
	run := func(params string, before, meanwhile codec.QueueOffset, want int64) {
		twoBrokers(t, "", func(f *fleet) {
			f.a.SendN("T", 0, 5)
			f.a.Commit("g", "T", 0, before)
			p, err := f.plan("group reset", "group=g topic=T "+params)
			require.NoError(f, err)
			f.a.SendN("T", 0, 3)
			f.a.Commit("g", "T", 0, meanwhile)
			require.NoError(f, p.Run(f.Context(), nil))
			assert.Equal(f, want, f.a.OffsetOfGroup("g", "T", 0), "%s, from %d to %d", params, before, meanwhile)
		})
	}
	run("to=latest", 2, 7, 7)
	run("to=latest", 2, 4, 5)
	run("to=latest", 99, 99, 5)
	run("queue=0 toOffset=3 onlyBack=true", 4, 1, 1)
	run("queue=0 toOffset=3 onlyBack=true", 4, 7, 3)
	run("queue=0 toOffset=3", 2, 7, 3)
}
