package operations_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// Java's client before 5.0 takes any error code for "no offset", and asks for the end, which needs no right to the group.
func TestOldJavaConsumerKeepsItsOffsetWhileItsGroupIsDenied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, ACLConf)
		b.CreateTopic("T", 1, 6)
		b.CreateGroup("g", nil)
		b.SendN("T", 0, 3)
		b.Commit("g", "T", 0, 1)
		u := b.AddUser("u", "Topic:T Sub,Get")
		Permitted(t, u.Call(codec.ReqGetMaxOffset, &codec.GetMaxOffsetRequestHeader{Topic: "T"}, nil))
		query := Request(codec.ReqQueryConsumerOffset,
			&codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: "g", Topic: "T"}, nil)
		query.Language, query.Version = codec.LanguageJava, codec.Version498
		answer := u.Do(query)
		require.Equal(t, codec.RespSuccess, answer.Code, "the client would skip to the end")
		require.Regexp(t, "^unknown: .*no permission", answer.Get("offset"))
	})
}

func TestMemberCheckHasFewDenialsAndOnlyRecentOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := VirtualBroker(t, ACLConf)
		u := b.AddUser("u", "Group:g Sub")
		for i := range 100 {
			Forbidden(t, u.Do(PullRequest("g", fmt.Sprint("T", i), 0, 0, 0)))
		}
		denials := func() []insight.Denial {
			var check insight.MemberCheck
			b.MustCall(codec.ReqInspectGroup, &insight.GroupHeader{Group: "g", Members: new(true)}, &check)
			return check.Denials
		}
		Elapse(59 * time.Second)
		require.Len(t, denials(), 16)
		Elapse(2 * time.Second)
		require.Empty(t, denials())
	})
}

func TestDenialsOfOneUserLeaveRoomForThoseOfOthers(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		f.b.CreateTopic("T", 1, 6)
		f.b.MustSend("T", 0, "", "old")
		f.later()
		Elapse(time.Minute)
		f.beginOnA("new")
		deny := func(u *Peer, group string) {
			Forbidden(f, u.Call(codec.ReqQueryConsumerOffset,
				&codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: group, Topic: "T"}, nil))
		}
		u, noisy := f.b.AddUser("u"), f.b.AddUser("noisy")
		for i := range 8400 {
			if deny(noisy, fmt.Sprint("random", i)); i == 4200 {
				deny(u, "new")
			}
		}
		f.b.MustSend("T", 0, "", "m")
		Elapse(10 * time.Minute)
		require.Equal(f, []string{"m"}, beginPulling(f, "new", 0, true))
	})
}

func TestGroupThatABrokerDeniesAtItsStartMissesNothingThere(t *testing.T) {
	for name, denied := range map[string]func(u *Peer) *codec.Command{
		"heartbeat": func(u *Peer) *codec.Command {
			return u.CallJSON(codec.ReqHeartBeat, nil, &body.HeartbeatData{ClientID: "c", ConsumerDataSet: []*body.ConsumerData{
				{GroupName: "new", MessageModel: body.Clustering, SubscriptionDataSet: []*body.SubscriptionData{{Topic: "T"}}}}})
		},
		"offset query": func(u *Peer) *codec.Command {
			return u.Call(codec.ReqQueryConsumerOffset,
				&codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: "new", Topic: "T"}, nil)
		},
		"pop": func(u *Peer) *codec.Command {
			return u.Do(PopRequest("T", 0, 1, time.Minute, 0, func(h *codec.PopMessageRequestHeader) { h.ConsumerGroup = "new" }))
		},
	} {
		t.Run(name, func(t *testing.T) {
			twoBrokers(t, "initPopOffsetByCheckMsgInMem=false\n", func(f *fleet) {
				f.b.CreateTopic("T", 3, 6)
				for i := range 6 {
					f.b.MustSend("T", i%3, "", "old")
				}
				f.later()
				Elapse(time.Minute)
				f.beginOnA("new")
				f.b.AddUser("u")
				for i := range 3 {
					Forbidden(f, denied(f.b.As("u")))
					for id := range 3 {
						f.b.MustSend("T", id, "", fmt.Sprint("m", i))
					}
					Elapse(40 * time.Minute)
				}
				require.Equal(f, []string{"m0", "m1", "m2"}, beginPulling(f, "new", 0, true))
				require.Equal(f, []string{"m0", "m1", "m2"}, beginPopping(f, "new", 1))
				require.Empty(f, beginPulling(f, "other", 0, true))
				Elapse(time.Hour)
				require.Empty(f, beginPulling(f, "new", 2, true), "an attempt long ago gives no history")
			})
		})
	}
}
