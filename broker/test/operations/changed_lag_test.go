package operations_test

import (
	"testing"
	"time"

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

func TestOffsetsOfAGroupThatBroadcastsAreNoLag(t *testing.T) {
	const reset = "group=g topic=T to=earliest"
	for name, leave := range map[string]func(*fleet){
		"reset": func(f *fleet) {
			defer f.broadcast()()
			f.must("group reset", reset)
			f.requireLag(0)
		},
		"reset while stopped": func(f *fleet) {
			f.broadcast()()
			f.must("group reset", reset)
		},
		"it was clustering": func(f *fleet) {
			f.a.Commit("g", "T", 0, 0)
			f.requireLag(3)
			defer f.broadcast()()
			f.requireLag(0)
		},
		"it was clustering, and is reset while stopped": func(f *fleet) {
			f.a.Commit("g", "T", 0, 2)
			f.broadcast()()
			f.must("group reset", reset)
		},
	} {
		for next, c := range map[string]struct {
			change func(*fleet)
			lag    int64
		}{
			"a clustering member comes and goes": {func(f *fleet) { f.a.Beat("c", Consumer(f, "g", 1, "T *")) }, 3},
			"a commit without a heartbeat": {func(f *fleet) {
				f.a.Do(PullRequest("g", "T", 0, 0, 0)) // it takes the reset
				f.a.Commit("g", "T", 0, 1)
			}, 2},
			"the topic is made again": {func(f *fleet) { f.a.RecreateTopic("T"); f.a.SendN("T", 0, 2) }, 0},
			"the group is made again": {func(f *fleet) {
				f.must("group delete", "group=g")
				f.a.CreateGroup("g", nil)
				f.a.Commit("g", "T", 0, 0)
			}, 3},
		} {
			t.Run(name+"/"+next, func(t *testing.T) {
				twoBrokers(t, "", func(f *fleet) {
					f.a.SendN("T", 0, 3)
					leave(f)
					f.requireLag(0)
					f.a = f.a.Restart()
					f.requireLag(0)
					c.change(f)
					f.a = f.a.Restart()
					f.requireLag(c.lag)
				})
			})
		}
	}
}

func TestSlaveKnowsWhichOffsetsAreNoLag(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.a.Stop()
		master, slave := f.startPair("", 3000)
		f.a = master
		master.CreateTopic("T", 1, 6)
		master.SendN("T", 0, 3)
		stop := f.broadcast()
		Elapse(time.Second)
		f.must("group reset", "group=g topic=T to=earliest")
		stop()
		Elapse(15 * time.Second)
		require.Zero(f, slave.LagOf("g"))
		master.Beat("c", Consumer(f, "g", 1, "T *"))
		Elapse(15 * time.Second)
		require.EqualValues(f, 3, slave.LagOf("g"))
	})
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
