package mirror_test

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
	"skylark/internal/testkit/short"
)

func routedCreation(s *Site, topics ...string) insight.MirrorChange {
	c := s.Creation(topics...)
	c.Spec.RouteToSource = true
	return c
}

func routeOf(s *Site, topic string) (r body.TopicRouteData) {
	s.T.Helper()
	resp := s.DialTo(s.Namesrv, client.Options{}).MustCall(codec.ReqGetRouteInfoByTopic,
		&codec.GetRouteInfoRequestHeader{Topic: topic}, nil)
	require.NoError(s.T, body.Decode(resp.Body, &r))
	return r
}

func requireOwnRoute(s *Site, topic string) {
	s.T.Helper()
	r := routeOf(s, topic)
	require.Len(s.T, r.BrokerDatas, 1)
	require.Equal(s.T, s.Self.RouteAddr(), r.BrokerDatas[0].MasterAddr())
	require.NotZero(s.T, r.QueueDatas[0].Perm&codec.PermWrite)
}

func TestMirrorRoutesToItsSource(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		target.Mirror(routedCreation(source))
		source.Beat("c", Consumer(t, "g", 1, "T *"))
		source.CreateTopic("T", 3, 6)
		Elapse(SettleTime)
		for _, topic := range []string{"T", codec.RetryTopic("g"), codec.AutoCreateTopicKey} {
			require.Equal(t, routeOf(source, topic), routeOf(target, topic))
		}
		last := routeOf(source, "T")
		source.Stop()
		target.Stop()
		require.Equal(t, last, routeOf(target, "T"))
		target.Instance = Start(t, target.Setup)
		Elapse(time.Minute)
		require.Equal(t, last, routeOf(target, "T"))
		target.Mirror(insight.MirrorChange{Action: insight.ForceMirror})
		requireOwnRoute(target, "T")
	})
}

func TestSwitchKeepsAProducerGoingAndInOrder(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		source.MustSend("T", 1, TimedProps("a", time.Minute), "timer")
		target.Mirror(routedCreation(source))
		target.Tell(insight.PromoteMirror)
		var want []string
		for i := range 200 {
			began := time.Now()
			want = append(want, fmt.Sprint(i))
			source.MustSend("T", 0, "", want[i])
			require.Less(t, time.Since(began), time.Second)
			Elapse(30 * time.Millisecond)
		}
		requireOwnRoute(target, "T")
		require.Equal(t, want, Texts(target.All("T", 0)))
		require.Less(t, int(source.Store().MaxOffset("T", 0)), 100)
		require.Equal(t, want[190:], source.ReadFrom(190), "a late consumer reads the target's offsets")
		require.True(t, target.Groups.Get("g").Config.ConsumeEnable)

		source.Instance = source.Kill()
		Forbidden(t, source.Send("T", 0, "", []byte("m")))
		Elapse(2 * time.Minute)
		source.MustSend("T", 1, "", "forwarded again")
		require.Equal(t, []string{"timer", "forwarded again"}, Texts(target.All("T", 1)))
		require.True(t, target.MirrorStatus().SourceIdle)

		target.Tell(insight.DeleteMirror)
		source.RemoveTopic("T")
		source.Mirror(routedCreation(target))
		source.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		requireOwnRoute(source, "T")
		require.Equal(t, want[190:], source.ReadFrom(190), "the way back")
	})
}

func TestSwitchOutlastsACrashAtAnyStep(t *testing.T) {
	for after := time.Second; after < 3*time.Second; after += short.Pick[time.Duration](600, 200) * time.Millisecond {
		TwoSites(t, "", func(t *testing.T, source, target *Site) {
			source.SendN("T", 0, 5)
			target.Mirror(routedCreation(source))
			target.Tell(insight.PromoteMirror)
			source.SendN("New", 0, 1)
			Elapse(after)
			target.Instance = target.Kill()
			Elapse(SettleTime)
			requireOwnRoute(target, "T")
			requireOwnRoute(target, "New")
			require.Equal(t, AllFive, target.ReadFrom(0))
		})
	}
}

func TestOrderedQueueHasOneHolderThroughASwitch(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		q := body.MessageQueue{Topic: "T", BrokerName: "broker-a", QueueID: 1} // ordered pops leave a locked queue alone
		source.CreateGroup("g", func(g *body.SubscriptionGroupConfig) { g.ConsumeMessageOrderly = true })
		source.SendN("T", 0, 1)
		target.Mirror(routedCreation(source))
		require.Len(t, source.Lock("g", "first", q), 1)
		open := source.PopOrdered("", 1)
		target.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		require.Equal(t, routeOf(source, "T"), routeOf(target, "T"), "a consumer still has a message")
		source.MustAck(open[0])
		Elapse(SettleTime)
		requireOwnRoute(target, "T")
		require.Equal(t, 1, target.OffsetOf("T"))

		require.Empty(t, target.Lock("g", "second", q))
		require.Len(t, target.Lock("g", "first", q), 1)
		target.Unlock("g", "first", q)
		require.Len(t, target.Lock("g", "second", q), 1)
		require.Empty(t, source.Lock("g", "first", q))
		source.Stop()
		Elapse(2 * time.Minute)
		require.Len(t, target.Lock("g", "second", q), 1)
	})
}

func TestSendBackWithTheSourcesOffsetRetriesNoOtherMessage(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		target.Mirror(routedCreation(source))
		target.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		at := LogOffset(t, target.MustSend("T", 0, "UNIQ_KEY\x01here\x02", "m"))
		named := func(id string) *codec.Command {
			return target.SendBack("g", at, 1, func(h *codec.ConsumerSendMsgBackRequestHeader) { h.OriginMsgID = id })
		}
		require.Contains(t, named("there").Remark, "mirror's source")
		Permitted(t, named("here"))
	})
}

func TestMirrorListsClientsThatHaveNotAskedForARoute(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		target.Mirror(routedCreation(source))
		source.Beat("reader", Consumer(t, "g", 1, "T *"))
		source.Dial().Produce("writer", "p")
		ids := func() (ids []string) {
			var list insight.MirrorList
			require.NoError(t, json.Unmarshal(target.Call(codec.ReqListMirrors, &insight.MirrorHeader{Clients: true}, nil).Body,
				&list))
			require.Empty(t, list.Mirrors[0].StragglersUnknown)
			for _, c := range list.Mirrors[0].Stragglers {
				ids = append(ids, c.ClientID)
			}
			return ids
		}
		require.Equal(t, []string{"writer", "reader"}, ids())
		routeOf(target, codec.AutoCreateTopicKey)
		require.Equal(t, []string{"reader"}, ids())
		routeOf(target, "T")
		require.Empty(t, ids())
	})
}

func TestMirrorRefusesRoutesThatCannotWork(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		source.CreateTopic("U", 1, 6)
		require.Contains(t, target.TryMirror(routedCreation(source, "T")).Remark, "must include U")
		target.CreateTopic("Own", 1, 6)
		require.Contains(t, target.TryMirror(routedCreation(source)).Remark, "would collide")
		target.RemoveTopic("Own")
		target.Mirror(routedCreation(source))
		require.Contains(t, source.TryMirror(routedCreation(target)).Remark, "loop")
		require.Contains(t, target.TryMirror(insight.MirrorChange{Action: insight.PromoteMirror, Topics: []string{"T"}}).Remark,
			"switched together")
		target.Tell(insight.DeleteMirror)
		require.Equal(t, target.Self.RouteAddr(), routeOf(target, "T").BrokerDatas[0].MasterAddr())
	})
}

func TestMirrorCopiesUsers(t *testing.T) {
	TwoSites(t, ACLConf, func(t *testing.T, source, target *Site) {
		source.AddUser("alice", "Topic:T Pub")
		source.AddUser("bob", "Topic:T Pub")
		Permitted(t, target.PutUser(codec.ReqAuthCreateUser, "bob", body.UserInfo{Password: "another"}))
		Permitted(t, source.PutUser(codec.ReqAuthCreateUser, "copier", body.UserInfo{Password: "hush-copier", UserType: "Super"}))
		c := source.Creation()
		c.Action, c.Login = insight.CopyUsers, &insight.MirrorLogin{AccessKey: "copier", SecretKey: "hush-copier"}
		for range 2 {
			require.JSONEq(t, `{"warnings": ["user bob is not copied: one of that name exists here, with another password"]}`,
				string(target.TryMirror(c).Body))
		}
		target.Instance = target.Kill()
		target.CreateTopic("T", 1, 6)
		require.True(t, target.As("alice").MaySend("T"))
		require.False(t, target.As("alice").MaySend("U"))
	})
}

func TestForcedSwitchLeadsBackAConsumerThatWasAhead(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		source.SendN("T", 0, 2)
		source.Commit("g", "T", 0, 1)
		target.Mirror(routedCreation(source))
		source.Stop()
		target.Mirror(insight.MirrorChange{Action: insight.ForceMirror})
		target.SendN("T", 0, 5)
		target.Instance = target.Kill()
		member := func(id string) *Peer { p := target.Dial(); p.Beat(id, Consumer(t, "g", 1, "T *")); return p }
		for _, id := range []string{"first", "second"} {
			require.Equal(t, append([]string{"m1"}, AllFive...), member(id).ReadFrom(4), "from the group's offset")
		}
		Elapse(2 * time.Minute)
		late := member("late")
		require.Equal(t, codec.RespTopicNotExist, late.Call(codec.ReqUpdateConsumerOffset,
			&codec.UpdateConsumerOffsetRequestHeader{ConsumerGroup: "g", Topic: "T", CommitOffset: 4}, nil).Code)
		require.Equal(t, append([]string{"m1"}, AllFive...), late.ReadFrom(4))
		late.Commit("g", "T", 0, 7)
		require.Empty(t, member("third").ReadFrom(7))
	})
}

func TestTransactionEndsAcrossASwitch(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		target.Mirror(routedCreation(source))
		first, second := source.SendHalf("T", "p", "first"), source.SendHalf("T", "p", "second")
		target.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		source.MustEnd(first, codec.SysFlagTransactionCommit)
		target.MustEnd(second, codec.SysFlagTransactionCommit)
		Elapse(time.Second)
		require.Equal(t, []string{"first", "second"}, Texts(target.All("T", 1)))
	})
}

// beginStuckSwitch promotes a mirror that is 50 s behind.
func beginStuckSwitch(source, target *Site) {
	c := routedCreation(source)
	c.Spec.Rate = 1
	target.Mirror(c)
	source.SendN("T", 0, 50)
	target.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
}

func TestPauseTakesAStuckSwitchBack(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		beginStuckSwitch(source, target)
		require.NotZero(t, source.Send("T", 1, "", []byte("m")).Code)
		target.Mirror(insight.MirrorChange{Action: insight.PauseMirror})
		source.MustSend("T", 0, "", "back")
		require.Equal(t, []string{"back"}, source.ReadFrom(50))
		require.Equal(t, routeOf(source, "T"), routeOf(target, "T"))
		target.Mirror(insight.MirrorChange{Action: insight.ResumeMirror, Rate: new(int64(0))})
		target.Mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		requireOwnRoute(target, "T")
		require.Equal(t, []string{"back"}, target.ReadFrom(50))
	})
}

func TestAbortedSwitchLeavesAnotherFenceAlone(t *testing.T) {
	TwoSites(t, "", func(t *testing.T, source, target *Site) {
		beginStuckSwitch(source, target)
		target.Mirror(insight.MirrorChange{Action: insight.PauseMirror})
		Permitted(t, source.UpdateConfig("startAcceptSendRequestTimeStamp=4102444800000\n"))
		Elapse(2 * time.Minute)
		require.Equal(t, codec.RespSystemError, source.Send("T", 1, "", []byte("m")).Code)
	})
}
