package operations_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/broker/internal/stale"
	"skylark/codec"
	"skylark/codec/body"
)

// Java's client asks a random broker of the topic for the group's members. If that one denies it, the client takes up no
// queue at all until its next rebalance, 20 s later, not even on the brokers where it has its rights.
func TestGroupThatOneBrokerDeniesMissesNothingOnTheOther(t *testing.T) {
	withOldTopic(t, func(f *fleet) {
		heartbeat := &body.HeartbeatData{ClientID: "c", ConsumerDataSet: []*body.ConsumerData{
			{GroupName: "new", MessageModel: body.Clustering, SubscriptionDataSet: []*body.SubscriptionData{{Topic: "T"}}}}}
		denied, allowed := f.a.AddUser("u"), f.b.AddUser("u", "Group:* Sub", "Topic:T Sub,Get")
		Permitted(f, allowed.CallJSON(codec.ReqHeartBeat, nil, heartbeat))
		Forbidden(f, denied.CallJSON(codec.ReqHeartBeat, nil, heartbeat))
		Forbidden(f, denied.Call(codec.ReqGetConsumerListByGroup,
			&codec.ConsumerGroupRequestHeader{ConsumerGroup: "new"}, nil))
		Elapse(5 * time.Second)
		f.b.SendN("T", 0, 3)
		Elapse(15 * time.Second)
		grant(f.a, "u")
		require.Equal(f, []string{"m0", "m1", "m2"}, beginPulling(f, "new", 0, true))
	})
}

func TestGroupThatTakesItsQueuesLateBeginsAtItsSubscription(t *testing.T) {
	sent := []string{"m0", "m1", "m2"}
	for name, tc := range map[string]struct {
		kind  body.ConsumeType
		model body.MessageModel
		topic string // of the first heartbeat
		delay time.Duration
		want  []string
	}{
		"at the next rebalance":       {body.ConsumePassively, body.Clustering, "T", 20 * time.Second, sent},
		"after more than an hour":     {body.ConsumePassively, body.Clustering, "T", overAnHour, sent},
		"a pull consumer":             {body.ConsumeActively, body.Clustering, "T", 20 * time.Second, sent},
		"at once":                     {body.ConsumePassively, body.Clustering, "T", time.Second, nil},
		"it has just added the topic": {body.ConsumePassively, body.Clustering, "U", time.Minute, nil},
		"the member broadcasts":       {body.ConsumePassively, body.Broadcasting, "T", time.Minute, nil},
		"a pull consumer's choice":    {body.ConsumeActively, body.Clustering, "T", overAnHour, nil},
	} {
		t.Run(name, func(t *testing.T) {
			withOldTopic(t, func(f *fleet) {
				member := f.b.Dial()
				beat := func(topic string) {
					data := Consumer(f, "new", time.Now().UnixMilli(), topic+" *")
					data.ConsumeType, data.MessageModel = tc.kind, tc.model
					member.Beat("c", data)
				}
				beat(tc.topic)
				f.b.SendN("T", 0, 3)
				for left := tc.delay; left > 0; left -= time.Minute {
					Elapse(min(left, time.Minute))
					beat(tc.topic)
				}
				beat("T")
				require.Equal(f, tc.want, beginPulling(f, "new", 0, true))
			})
		})
	}
}

func TestGroupThatPopsLateBeginsAtItsSubscription(t *testing.T) {
	withOldTopic(t, func(f *fleet) {
		f.b.Dial().Beat("c", Consumer(f, "new", 1, "T *"))
		f.b.SendN("T", 0, 3)
		Elapse(20 * time.Second)
		require.Equal(f, []string{"m0", "m1", "m2"}, beginPopping(f, "new", 0))
	})
}

func TestDeletedGroupIsNotLedBackToItsMembersSubscription(t *testing.T) {
	for name, tc := range map[string]struct {
		begin func(*fleet) []string
		want  []string
	}{
		"pull": {func(f *fleet) []string { return beginPulling(f, "G", 0, true) }, nil},
		"pop":  {func(f *fleet) []string { return beginPopping(f, "G", 0) }, []string{"m2"}},
	} {
		t.Run(name, func(t *testing.T) {
			withOldTopic(t, func(f *fleet) {
				member := f.b.Dial()
				member.Beat("c", Consumer(f, "G", 1, "T *"))
				f.b.SendN("T", 0, 3)
				f.b.Commit("G", "T", 0, 5)
				Elapse(time.Minute)
				f.b.MustCall(codec.ReqDeleteSubscriptionGroup,
					&codec.DeleteSubscriptionGroupRequestHeader{GroupName: "G", CleanOffset: true}, nil)
				member.Beat("c", Consumer(f, "G", 1, "T *"))
				Elapse(20 * time.Second)
				require.Equal(f, tc.want, tc.begin(f))
			})
		})
	}
}

// pollAt is the pull of a running consumer that has consumed nothing.
func pollAt(group string, id int, at codec.QueueOffset) *codec.Command {
	return PullWith(group, "T", id, at, func(h *codec.PullMessageHeader) {
		h.SysFlag, h.SuspendTimeoutMillis = h.SysFlag|codec.PullFlagSuspend, 100
	})
}

// A client's route can change between its query for the end and its first pull, for example in a failover.
func TestLateGroupIsLedBackOnlyByItsFirstPullOnAConnection(t *testing.T) {
	for name, tc := range map[string]struct {
		kind  body.ConsumeType
		from  body.ConsumeFromWhere
		pulls []codec.QueueOffset
		want  codec.QueueOffset // after the last pull
	}{
		"it has found the end elsewhere": {body.ConsumePassively, body.FromLastOffset, []codec.QueueOffset{5}, 2},
		"it has not committed yet":       {body.ConsumePassively, body.FromLastOffset, []codec.QueueOffset{0, 5}, 5},
		"a pull consumer's choice":       {body.ConsumeActively, body.FromLastOffset, []codec.QueueOffset{5}, 5},
		"the first answer is lost":       {body.ConsumePassively, body.FromLastOffset, []codec.QueueOffset{5, 5}, 2},
		"it has followed":                {body.ConsumePassively, body.FromLastOffset, []codec.QueueOffset{5, 2, 5}, 5},
		"it began at the first message":  {body.ConsumePassively, body.FromFirstOffset, []codec.QueueOffset{5}, 5},
		"it began at a time":             {body.ConsumePassively, body.FromTimestamp, []codec.QueueOffset{5}, 5},
	} {
		t.Run(name, func(t *testing.T) {
			withOldTopic(t, func(f *fleet) {
				member, data := f.b.Dial(), Consumer(f, "new", 0, "T *")
				data.ConsumeType, data.ConsumeFromWhere = tc.kind, tc.from
				member.Beat("c", data)
				f.b.SendN("T", 0, 3)
				Elapse(20 * time.Second)
				var next codec.QueueOffset
				for _, at := range tc.pulls {
					_, h := member.Pulled(member.Do(pollAt("new", 0, at)))
					next = h.NextBeginOffset
				}
				require.Equal(f, tc.want, next)
			})
		})
	}
}

// A client sends no offset with its pulls while that is 0, and a reset makes it drop the messages that it holds.
func TestGroupThatWasToldTheFirstOffsetIsNotResetPastItsMessages(t *testing.T) {
	withOldTopic(t, func(f *fleet) {
		f.b.CreateGroup("G", nil)
		f.b.Commit("G", "T", 0, 2)
		f.b.CreateTopic("T", 3, 6)
		f.b.SendN("T", 2, 2) // while the group is stopped
		Elapse(time.Minute)
		data := Consumer(f, "G", 1, "T *")
		data.ConsumeType, data.ConsumeFromWhere = body.ConsumePassively, body.FromLastOffset
		member := subscribe(f, data, time.Second)
		f.b.SendN("T", 2, 2)
		var told codec.OffsetResponseHeader
		require.NoError(f, codec.DecodeHeader(member.Call(codec.ReqQueryConsumerOffset,
			&codec.QueryConsumerOffsetRequestHeader{ConsumerGroup: "G", Topic: "T", QueueID: 2}, nil), &told))
		require.Zero(f, told.Offset)
		require.Equal(f, codec.RespSuccess, member.Do(pollAt("G", 2, 0)).Code)
		Elapse(4 * time.Second)
		member.Close()
		member = subscribe(f, data, 0)
		require.Equal(f, codec.RespPullRetryImmediately, member.Do(pollAt("G", 2, 4)).Code)
		_, stored := f.b.Offsets.Query("G", "T", 2)
		require.False(f, stored, "the next member must get the first messages too")
	})
}

func TestLateGroupThatFoundTheEndOfAStaticQueueElsewhereIsLedBack(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		Permitted(f, f.a.Do(StaticRequest(t, "T", 1, 2, func(_ *codec.CreateTopicRequestHeader, d *body.TopicQueueMappingDetail) {
			d.HostedQueues[0], d.HostedQueues[1] = d.HostedQueues[1], d.HostedQueues[0]
		})))
		f.a.MustSend("T", 0, "", "old")
		f.later()
		member := f.a.Dial()
		member.Beat("c", Consumer(f, "new", 0, "T *"))
		f.a.MustSend("T", 0, "", "owed")
		Elapse(20 * time.Second)
		_, h := member.Pulled(member.Do(pollAt("new", 0, 2)))
		require.EqualValues(f, 1, h.NextBeginOffset)
	})
}

func TestLateGroupThatFoundTheEndOfAMovedQueueElsewhereBeginsAtItsStart(t *testing.T) {
	afterAMove(t, func(f *fleet, c *StaticCluster) {
		end := func() codec.QueueOffset {
			var h codec.OffsetResponseHeader
			require.NoError(f, codec.DecodeHeader(c.B.Call(codec.ReqGetMaxOffset,
				&codec.GetMaxOffsetRequestHeader{Topic: "T", QueueID: 1}, nil), &h))
			return h.Offset
		}
		Elapse(time.Second)
		member := c.B.Dial()
		member.Beat("c", Consumer(f, "new", 0, "T *"))
		c.Send(c.B, "owed")
		Elapse(20 * time.Second)
		answer := member.Do(pollAt("new", 1, end()))
		_, h := member.Pulled(answer)
		require.Equal(f, codec.RespPullOffsetMoved, answer.Code, "only the former broker could explain its offset")
		require.Zero(f, h.NextBeginOffset)
	})
}

func keepBeating(data *body.ConsumerData, left time.Duration, conns ...*Peer) {
	for ; left > 0; left -= time.Minute {
		Elapse(min(left, time.Minute))
		for _, conn := range conns {
			conn.Beat("c", data)
		}
	}
}

func TestPromotedSlaveDoesNotLeadADeletedGroupBack(t *testing.T) {
	withOldQuorum(t, func(f *fleet, m *staticModel) {
		data, conns := Consumer(f, "G", 1, "T *"), []*Peer{}
		for _, replica := range m.replicas[0] {
			conns = append(conns, replica.Dial())
		}
		keepBeating(data, time.Second, conns...)
		f.b.SendN("T", 0, 3)
		f.b.Commit("G", "T", 0, 5)
		keepBeating(data, time.Minute, conns...)
		f.b.MustCall(codec.ReqDeleteSubscriptionGroup,
			&codec.DeleteSubscriptionGroupRequestHeader{GroupName: "G", CleanOffset: true}, nil)
		keepBeating(data, time.Second, conns...)
		m.failOver(0, func() {})
		f.b = m.c.A
		Elapse(20 * time.Second)
		require.NotNil(f, f.b.Clients.Consumers().Get("G"), "the member has stayed")
		require.Empty(f, beginPulling(f, "G", 0, true))
	})
}

func TestDeletionOfAGroupIsKeptWhileItHasMembers(t *testing.T) {
	withOldTopic(t, func(f *fleet) {
		data, member := Consumer(f, "G", 1, "T *"), f.b.Dial()
		member.Beat("c", data)
		f.b.SendN("T", 0, 3)
		Elapse(time.Second)
		f.b.MustCall(codec.ReqDeleteSubscriptionGroup,
			&codec.DeleteSubscriptionGroupRequestHeader{GroupName: "G", CleanOffset: true}, nil)
		keepBeating(data, 65*time.Minute, member)
		require.Empty(f, beginPulling(f, "G", 0, true))
		require.NotZero(f, f.b.Stale.GroupDeletedAt("G"))
		member.Close()
		Elapse(2 * time.Minute)
		require.Zero(f, f.b.Stale.GroupDeletedAt("G"))
	})
}

// subscribe connects a member of a group to f.b for some time, in which it takes no queue.
func subscribe(f *fleet, data *body.ConsumerData, stays time.Duration) *Peer {
	member := f.b.Dial()
	member.Beat("c", data)
	keepBeating(data, stays, member)
	return member
}

// storedGroups lists the groups whose attempts to begin T are stored.
func storedGroups(b *Instance, groups ...string) []string {
	return slices.DeleteFunc(groups, func(group string) bool {
		return b.Stale.Denials(stale.Subscriber{Group: group, Topic: "T"}) == nil
	})
}

func TestLateGroupMissesNothingAtANewMaster(t *testing.T) {
	eachNewMaster(t, func(f *fleet, replace func()) {
		member := f.b.Dial()
		member.Beat("c", Consumer(f, "pulls", 1, "T *"), Consumer(f, "deleted", 1, "T *"))
		f.b.SendN("T", 0, 3)
		Elapse(5 * time.Second)
		member.Close()
		synctest.Wait()
		f.b.MustCall(codec.ReqDeleteSubscriptionGroup,
			&codec.DeleteSubscriptionGroupRequestHeader{GroupName: "deleted", CleanOffset: true}, nil)
		replace()
		subscribe(f, Consumer(f, "pulls", 2, "T *"), 5*time.Second).Close()
		replace()
		require.Equal(f, []string{"m0", "m1", "m2"}, beginPulling(f, "pulls", 0, true))
		require.Empty(f, beginPulling(f, "deleted", 0, true))
	})
}

func TestLateGroupPopsWhatWasSentBeforeARestart(t *testing.T) {
	withOldTopic(t, func(f *fleet) {
		subscribe(f, Consumer(f, "new", 1, "T *"), 5*time.Second).Close()
		f.b.SendN("T", 0, 3)
		f.b = f.b.Kill()
		Elapse(time.Minute)
		require.Equal(f, []string{"m0", "m1", "m2"}, beginPopping(f, "new", 0))
	})
}

func TestLateGroupMissesNothingAfterItsMembersRestart(t *testing.T) {
	sent := []string{"m0", "m1", "m2"}
	for name, tc := range map[string]struct {
		kind        body.ConsumeType
		model       body.MessageModel
		stays, away time.Duration
		want        []string
	}{
		"at once":                  {body.ConsumePassively, body.Clustering, 5 * time.Second, 0, sent},
		"after a long wait":        {body.ConsumePassively, body.Clustering, 75 * time.Minute, 59 * time.Minute, sent},
		"a pull consumer":          {body.ConsumeActively, body.Clustering, 5 * time.Second, 59 * time.Minute, sent},
		"it has given up":          {body.ConsumePassively, body.Clustering, time.Minute, 72 * time.Minute, nil},
		"it has only looked in":    {body.ConsumePassively, body.Clustering, 2 * time.Second, time.Minute, nil},
		"the member broadcasts":    {body.ConsumePassively, body.Broadcasting, time.Minute, 0, nil},
		"a pull consumer's choice": {body.ConsumeActively, body.Clustering, 72 * time.Minute, 0, nil},
	} {
		t.Run(name, func(t *testing.T) {
			withOldTopic(t, func(f *fleet) {
				data := Consumer(f, "new", 1, "T *")
				data.ConsumeType, data.MessageModel = tc.kind, tc.model
				member := subscribe(f, data, 0)
				f.b.SendN("T", 0, 3)
				keepBeating(data, tc.stays, member)
				member.Close()
				Elapse(tc.away)
				require.Empty(f, f.b.Stale.OwedTopics("new"), "no drain waits for it")
				subscribe(f, Consumer(f, "new", 2, "T *"), time.Second)
				require.Equal(f, tc.want, beginPulling(f, "new", 0, true))
			})
		})
	}
}

func TestSubscriptionIsStoredOnlyUntilEveryQueueIsBegun(t *testing.T) {
	withOldTopic(t, func(f *fleet) {
		begin := map[string]func(group string, id int32){
			"end": func(group string, id int32) { beginPulling(f, group, id, true) },
			"pop": func(group string, id int32) { beginPopping(f, group, id) },
			// Like a consumer from a timestamp, it leaves no offset.
			"no-commit": func(group string, id int32) { beginPulling(f, group, id, false) },
		}
		for name, begin := range begin {
			healthy, late := "healthy-"+name, "late-"+name
			f.b.Dial().Beat("c", Consumer(f, healthy, 1, "T *"), Consumer(f, late, 1, "T *"))
			Elapse(time.Second)
			begin(healthy, 0)
			begin(healthy, 1)
			begin(late, 0)
			Elapse(5 * time.Second)
			require.Equal(f, []string{late}, storedGroups(f.b, healthy, late))
			begin(late, 1)
			Elapse(time.Minute + time.Second)
			require.Empty(f, storedGroups(f.b, healthy, late))
		}
	})
}
