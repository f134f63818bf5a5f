package group

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// absentee is a broadcasting consumer that sends one heartbeat and never returns.
var absentee = insight.Reader{Group: "absentees", Topic: topic, Client: "away"}

// greetAsAbsentee returns the last answer. The requests follow the heartbeat.
func (r *rig) greetAsAbsentee(m *machine, requests ...*codec.Command) *codec.Command {
	s := r.newSeededSession(r.observerMachine, absentee.Client, r.credentials(), 0)
	answer := s.callAt(m, request(codec.ReqHeartBeat, nil, &body.HeartbeatData{ClientID: absentee.Client,
		ConsumerDataSet: []*body.ConsumerData{{GroupName: absentee.Group, MessageModel: body.Broadcasting,
			ConsumeType:         body.ConsumePassively,
			SubscriptionDataSet: []*body.SubscriptionData{sure(body.NewSubscription(topic, "*", "TAG"))}}}}))
	defer s.client.Drop(m.addr())
	if !succeeded(answer) {
		r.fatalf("refused without a fault: a heartbeat gets %s", outcome(answer))
	}
	for _, req := range requests {
		answer = s.callAt(m, req)
	}
	return answer
}

func (r *rig) expectAbsentee(master *machine) {
	var readers insight.Readers
	if r.fetch(master, codec.ReqListReaders, &readers); !slices.Contains(readers.List, absentee) {
		r.fatalf("reader lost: %v lists only %v", master, readers.List)
	}
}

func TestShrinkWaitsForAnOfflineBroadcasterThroughAChangeOfMaster(t *testing.T) {
	t.Parallel()
	for name, change := range masterChanges {
		t.Run(name, func(t *testing.T) {
			shrinkWithAbsentee(t, func(r *rig, master *machine) {
				r.greetAsAbsentee(master)
				elapse(time.Second)
				r.expireLog(master)
				change(r, master)
			})
		})
	}
}

func TestShrinkWaitsForABroadcasterThatOnlyASlaveHasSeen(t *testing.T) {
	shrinkWithAbsentee(t, func(r *rig, master *machine) {
		slave := r.others(master)[0]
		r.greetAsAbsentee(slave)
		slave.stop()
		slave.start()
		r.awaitSync()
	})
}

func (r *rig) pullAsAbsentee(m *machine) int {
	return r.greetAsAbsentee(m, pull(absentee.Group, slot{topic: topic})).Code
}

func TestServedBroadcasterOutlastsTheReplicaThatServedIt(t *testing.T) {
	t.Parallel()
	for name, atSlave := range map[string]bool{"master": false, "slave": true} {
		t.Run(name, func(t *testing.T) {
			shrinkWithAbsentee(t, func(r *rig, m *machine) {
				r.must(m, r.newMessage(plain, topic, 0).request())
				if elapse(time.Second); atSlave {
					m = r.others(m)[0]
				}
				require.Equal(r.t, codec.RespSuccess, r.pullAsAbsentee(m))
				m.kill()
			})
		})
	}
}

func TestReplicaThatIsCutOffServesNoNewBroadcaster(t *testing.T) {
	t.Parallel()
	for name, atSlave := range map[string]bool{"master": false, "slave": true} {
		t.Run(name, func(t *testing.T) {
			shrinkWithAbsentee(t, func(r *rig, m *machine) {
				r.must(m, r.newMessage(plain, topic, 0).request())
				want := codec.RespServiceNotAvailable
				if elapse(time.Second); atSlave {
					m, want = r.others(m)[0], codec.RespPullRetryImmediately
				}
				r.isolate(m)
				require.Equal(r.t, want, r.pullAsAbsentee(m))
				elapse(time.Minute)
				r.net.heal()
				r.awaitSync()
				elapse(20 * time.Second)
				m.kill()
			})
		})
	}
}

func TestShrinkWaitsForABroadcasterWhoseGroupOnlyASlaveHad(t *testing.T) {
	shrinkWithAbsentee(t, func(r *rig, master *machine) {
		r.must(master, request(codec.ReqDeleteSubscriptionGroup,
			&codec.DeleteSubscriptionGroupRequestHeader{GroupName: absentee.Group}, nil))
		elapse(time.Second)
		r.greetAsAbsentee(r.others(master)[0])
	})
}

func TestNewMasterGivesRunningReadersTimeToConnect(t *testing.T) {
	singleRun(t, majority+"flushConsumerOffsetInterval=600000\n", func(r *rig, master *machine) {
		starting := func() bool {
			var readers insight.Readers
			r.fetch(master, codec.ReqListReaders, &readers)
			return readers.Starting
		}
		elapse(time.Minute)
		master = r.failOver(master)
		elapse(30 * time.Second)
		require.True(r.t, starting())
		elapse(11 * time.Second)
		require.False(r.t, starting())
	})
}

func shrinkWithAbsentee(t *testing.T, history func(r *rig, master *machine)) {
	const createsGroups = "autoCreateSubscriptionGroup=true\n"
	singleRun(t, majority+syncFlush+guarded+registers+expiring+slavesServe+createsGroups, func(r *rig, master *machine) {
		defer r.startNameServer().end(false)
		r.must(master, putTopic(topic, 2))
		r.must(master, putGroup(absentee.Group, 16))
		elapse(time.Second)
		history(r, master)
		elapse(time.Minute)
		r.must(r.awaitService(), r.newMessage(plain, topic, 1).request())
		w := &world{rig: r}
		_, _, err := w.run("topic update", topic, "--queues=1")
		require.ErrorContains(r.t, err, "(absentees: 1); absentees/away must return")
		_, warnings, err := w.run("topic update", topic, "--queues=1", "--abandon=absentees/*")
		require.NoError(r.t, err)
		require.Contains(r.t, warnings, "the offline clients absentees/away are given up, and may miss messages")
	})
}
