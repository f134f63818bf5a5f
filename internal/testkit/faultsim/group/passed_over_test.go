package group

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/protocol"
	"skylark/internal/shared/insight"
)

// joinWithTags returns a new member of the group consumers.
func (r *rig) joinWithTags(master *machine, tags string) *session {
	member := r.newSession(r.clients, tags)
	beat := &body.HeartbeatData{ClientID: tags, ConsumerDataSet: []*body.ConsumerData{{GroupName: consumers,
		ConsumeType: body.ConsumePassively, MessageModel: body.Clustering,
		SubscriptionDataSet: []*body.SubscriptionData{sure(body.NewSubscription(topic, tags, "TAG"))}}}}
	require.True(r.t, succeeded(member.callAt(master, request(codec.ReqHeartBeat, nil, beat))))
	return member
}

// passOverThree lets a new member move the group over three new messages.
func (r *rig) passOverThree(master *machine) {
	member := r.joinWithTags(master, "rare")
	for range 3 {
		r.must(master, r.newMessage(plain, topic, 0).request())
	}
	elapse(time.Second)
	member.callAt(master, protocol.NewPull(codec.PullMessageHeader{ConsumerGroup: []byte(consumers),
		Topic: []byte(topic), MaxMsgNums: 32, Subscription: []byte("rare")}))
	r.must(master, commit(consumers, at(3)))
}

func (r *rig) passedOver(master *machine) *insight.PassedOver {
	var g insight.Group
	inspect := request(codec.ReqInspectGroup, &insight.GroupHeader{Group: consumers}, nil)
	require.True(r.t, decoded(r.must(master, inspect), &g))
	i := slices.IndexFunc(g.Queues, func(q insight.Queue) bool { return q.Topic == topic && q.ID == 0 })
	return g.Queues[i].PassedOver
}

func TestPassedOverMessagesAreReportedByTheNextMaster(t *testing.T) {
	t.Parallel()
	for name, change := range masterChanges {
		t.Run(name, func(t *testing.T) {
			singleRun(t, majority, func(r *rig, master *machine) {
				r.joinWithTags(master, "*")
				r.passOverThree(master)
				master = change(r, master)
				require.Equal(r.t, &insight.PassedOver{Count: 3}, r.passedOver(master))
				r.must(master, reset(consumers, at(0)))
				master = r.mustHandOver(master)
				require.Nil(r.t, r.passedOver(master))
			})
		})
	}
}

func TestNextMasterCountsWhatIsPassedOverBeforeTheOtherMemberIsBack(t *testing.T) {
	t.Parallel()
	for name, change := range masterChanges {
		t.Run(name, func(t *testing.T) {
			singleRun(t, majority, func(r *rig, master *machine) {
				members := []*session{r.joinWithTags(master, "*"), r.joinWithTags(master, "rare")}
				elapse(2 * time.Second)
				for _, member := range members { // no broker knows them afterwards, even if it leads again
					require.True(r.t, succeeded(member.callAt(master, request(codec.ReqUnregisterClient,
						&codec.UnregisterClientRequestHeader{ClientID: "c", ConsumerGroup: consumers}, nil))))
				}
				master = change(r, master)
				r.passOverThree(master)
				require.Nil(r.t, r.passedOver(master))
				r.joinWithTags(master, "*")
				require.Equal(r.t, &insight.PassedOver{Count: 3}, r.passedOver(master))
			})
		})
	}
}
