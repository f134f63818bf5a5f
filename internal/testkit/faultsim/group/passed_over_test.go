package group

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/protocol"
	"skylark/internal/shared/insight"
)

func TestPassedOverMessagesAreReportedByTheNextMaster(t *testing.T) {
	t.Parallel()
	for name, change := range masterChanges {
		t.Run(name, func(t *testing.T) {
			singleRun(t, majority, func(r *rig, master *machine) {
				var member *session
				for _, tags := range []string{"*", "rare"} {
					member = r.newSession(r.clients, tags)
					beat := &body.HeartbeatData{ClientID: tags, ConsumerDataSet: []*body.ConsumerData{{GroupName: consumers,
						ConsumeType: body.ConsumePassively, MessageModel: body.Clustering,
						SubscriptionDataSet: []*body.SubscriptionData{sure(body.NewSubscription(topic, tags, "TAG"))}}}}
					require.True(r.t, succeeded(member.callAt(master, request(codec.ReqHeartBeat, nil, beat))))
				}
				for range 3 {
					r.must(master, r.newMessage(plain, topic, 0).request())
				}
				r.awaitSync()
				member.callAt(master, protocol.NewPull(codec.PullMessageHeader{ConsumerGroup: []byte(consumers),
					Topic: []byte(topic), MaxMsgNums: 32, Subscription: []byte("rare")}))
				r.must(master, commit(consumers, at(3)))
				reported := func() *insight.PassedOver {
					var g insight.Group
					inspect := request(codec.ReqInspectGroup, &insight.GroupHeader{Group: consumers}, nil)
					require.True(r.t, decoded(r.must(master, inspect), &g))
					i := slices.IndexFunc(g.Queues, func(q insight.Queue) bool { return q.Topic == topic && q.ID == 0 })
					return g.Queues[i].PassedOver
				}
				master = change(r, master)
				require.Equal(r.t, &insight.PassedOver{Count: 3}, reported())
				r.must(master, reset(consumers, at(0)))
				master = r.mustHandOver(master)
				require.Nil(r.t, reported())
			})
		})
	}
}
