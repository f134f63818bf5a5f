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

func (r *rig) greetAsAbsentee(m *machine) {
	s := r.newSeededSession(r.observerMachine, absentee.Client, r.credentials(), 0)
	answer := s.callAt(m, request(codec.ReqHeartBeat, nil, &body.HeartbeatData{ClientID: absentee.Client,
		ConsumerDataSet: []*body.ConsumerData{{GroupName: absentee.Group, MessageModel: body.Broadcasting,
			ConsumeType:         body.ConsumePassively,
			SubscriptionDataSet: []*body.SubscriptionData{sure(body.NewSubscription(topic, "*", "TAG"))}}}}))
	if s.client.Drop(m.addr()); !succeeded(answer) {
		r.fatalf("refused without a fault: a heartbeat gets %s", outcome(answer))
	}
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

func shrinkWithAbsentee(t *testing.T, history func(r *rig, master *machine)) {
	singleRun(t, majority+syncFlush+guarded+registers+expiring, func(r *rig, master *machine) {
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
