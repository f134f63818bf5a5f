package broker

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

func (s *site) routedCreation(topics ...string) insight.MirrorChange {
	c := s.creation(topics...)
	c.Spec.RouteToSource = true
	return c
}

func (s *site) routeOf(topic string) (r body.TopicRouteData) {
	s.t.Helper()
	resp := s.dialTo(s.namesrv, client.Options{}).mustCall(codec.ReqGetRouteInfoByTopic,
		&codec.GetRouteInfoRequestHeader{Topic: topic}, nil)
	require.NoError(s.t, body.Decode(resp.Body, &r))
	return r
}

func (s *site) requireOwnRoute(topic string) {
	s.t.Helper()
	r := s.routeOf(topic)
	require.Len(s.t, r.BrokerDatas, 1)
	require.Equal(s.t, s.self.RouteAddr(), r.BrokerDatas[0].MasterAddr())
	require.NotZero(s.t, r.QueueDatas[0].Perm&codec.PermWrite)
}

func TestMirrorRoutesToItsSource(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		target.mirror(source.routedCreation())
		source.beat("c", consumer(t, "g", 1, "T *"))
		source.createTopic("T", 3, 6)
		elapse(settleTime)
		for _, topic := range []string{"T", codec.RetryTopic("g"), codec.AutoCreateTopicKey} {
			require.Equal(t, source.routeOf(topic), target.routeOf(topic))
		}
		last := source.routeOf("T")
		source.stop()
		target.stop()
		require.Equal(t, last, target.routeOf("T"))
		target.testBroker = start(t, target.s)
		elapse(time.Minute)
		require.Equal(t, last, target.routeOf("T"))
		target.mirror(insight.MirrorChange{Action: insight.ForceMirror})
		target.requireOwnRoute("T")
	})
}

func TestSwitchKeepsAProducerGoingAndInOrder(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		source.mustSend("T", 1, timedProps("a", time.Minute), "timer")
		target.mirror(source.routedCreation())
		target.tell(insight.PromoteMirror)
		var want []string
		for i := range 200 {
			began := time.Now()
			want = append(want, fmt.Sprint(i))
			source.mustSend("T", 0, "", want[i])
			require.Less(t, time.Since(began), time.Second)
			elapse(30 * time.Millisecond)
		}
		target.requireOwnRoute("T")
		require.Equal(t, want, texts(target.all("T", 0)))
		require.Less(t, int(source.store.MaxOffset("T", 0)), 100)
		require.Equal(t, want[190:], source.readFrom(190), "a late consumer reads the target's offsets")
		require.True(t, target.groups.Get("g").Config.ConsumeEnable)

		source.testBroker = source.kill()
		forbidden(t, source.send("T", 0, "", []byte("m")))
		elapse(2 * time.Minute)
		source.mustSend("T", 1, "", "forwarded again")
		require.Equal(t, []string{"timer", "forwarded again"}, texts(target.all("T", 1)))
		require.True(t, target.mirrorStatus().SourceIdle)

		target.tell(insight.DeleteMirror)
		source.deleteT()
		source.mirror(target.routedCreation())
		source.mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		source.requireOwnRoute("T")
		require.Equal(t, want[190:], source.readFrom(190), "the way back")
	})
}

func TestSwitchOutlastsACrashAtAnyStep(t *testing.T) {
	for after := time.Second; after < 3*time.Second; after += 200 * time.Millisecond {
		twoSites(t, "", func(t *testing.T, source, target *site) {
			source.sendN("T", 0, 5)
			target.mirror(source.routedCreation())
			target.tell(insight.PromoteMirror)
			source.sendN("New", 0, 1)
			elapse(after)
			target.testBroker = target.kill()
			elapse(settleTime)
			target.requireOwnRoute("T")
			target.requireOwnRoute("New")
			require.Equal(t, allFive, target.readFrom(0))
		})
	}
}

func TestOrderedQueueHasOneHolderThroughASwitch(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		q := body.MessageQueue{Topic: "T", BrokerName: "broker-a"}
		source.createGroup("g", func(g *body.SubscriptionGroupConfig) { g.ConsumeMessageOrderly = true })
		source.sendN("T", 0, 1)
		target.mirror(source.routedCreation())
		require.Len(t, source.lock("g", "first", q), 1)
		open := source.popOrdered("", 1)
		target.mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		require.Equal(t, source.routeOf("T"), target.routeOf("T"), "a consumer still has a message")
		source.mustAck(open[0])
		elapse(settleTime)
		target.requireOwnRoute("T")
		require.Equal(t, 1, target.offsetOf("T"))

		require.Empty(t, target.lock("g", "second", q))
		require.Len(t, target.lock("g", "first", q), 1)
		target.unlock("g", "first", q)
		require.Len(t, target.lock("g", "second", q), 1)
		require.Empty(t, source.lock("g", "first", q))
		source.stop()
		elapse(2 * time.Minute)
		require.Len(t, target.lock("g", "second", q), 1)
	})
}

func TestSendBackWithTheSourcesOffsetRetriesNoOtherMessage(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		target.mirror(source.routedCreation())
		target.mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		at := logOffset(t, target.mustSend("T", 0, "UNIQ_KEY\x01here\x02", "m"))
		named := func(id string) *codec.Command {
			return target.sendBack("g", at, 1, func(h *codec.ConsumerSendMsgBackRequestHeader) { h.OriginMsgID = id })
		}
		require.Contains(t, named("there").Remark, "mirror's source")
		permitted(t, named("here"))
	})
}

func TestMirrorListsClientsThatHaveNotAskedForARoute(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		target.mirror(source.routedCreation())
		source.beat("reader", consumer(t, "g", 1, "T *"))
		source.dial().produce("writer", "p")
		ids := func() (ids []string) {
			var list insight.MirrorList
			require.NoError(t, json.Unmarshal(target.call(codec.ReqListMirrors, &insight.MirrorHeader{Clients: true}, nil).Body,
				&list))
			require.Empty(t, list.Mirrors[0].StragglersUnknown)
			for _, c := range list.Mirrors[0].Stragglers {
				ids = append(ids, c.ClientID)
			}
			return ids
		}
		require.Equal(t, []string{"writer", "reader"}, ids())
		target.routeOf(codec.AutoCreateTopicKey)
		require.Equal(t, []string{"reader"}, ids())
		target.routeOf("T")
		require.Empty(t, ids())
	})
}

func TestMirrorRefusesRoutesThatCannotWork(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		source.createTopic("U", 1, 6)
		require.Contains(t, target.tryMirror(source.routedCreation("T")).Remark, "must include U")
		target.createTopic("Own", 1, 6)
		require.Contains(t, target.tryMirror(source.routedCreation()).Remark, "would collide")
		target.removeTopic("Own")
		target.mirror(source.routedCreation())
		require.Contains(t, source.tryMirror(target.routedCreation()).Remark, "loop")
		require.Contains(t, target.tryMirror(insight.MirrorChange{Action: insight.PromoteMirror, Topics: []string{"T"}}).Remark,
			"switched together")
		target.tell(insight.DeleteMirror)
		require.Equal(t, target.self.RouteAddr(), target.routeOf("T").BrokerDatas[0].MasterAddr())
	})
}

func TestMirrorCopiesUsers(t *testing.T) {
	twoSites(t, aclConf, func(t *testing.T, source, target *site) {
		source.addUser("alice", "Topic:T Pub")
		source.addUser("bob", "Topic:T Pub")
		permitted(t, target.putUser(codec.ReqAuthCreateUser, "bob", body.UserInfo{Password: "another"}))
		permitted(t, source.putUser(codec.ReqAuthCreateUser, "copier", body.UserInfo{Password: "hush-copier", UserType: "Super"}))
		c := source.creation()
		c.Action, c.Login = insight.CopyUsers, &insight.MirrorLogin{AccessKey: "copier", SecretKey: "hush-copier"}
		for range 2 {
			require.JSONEq(t, `{"warnings": ["user bob is not copied: one of that name exists here, with another password"]}`,
				string(target.tryMirror(c).Body))
		}
		target.testBroker = target.kill()
		target.createTopic("T", 1, 6)
		require.True(t, target.as("alice").maySend("T"))
		require.False(t, target.as("alice").maySend("U"))
	})
}

func TestForcedSwitchLeadsBackAConsumerThatWasAhead(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		source.sendN("T", 0, 2)
		source.commit("g", "T", 0, 1)
		target.mirror(source.routedCreation())
		source.stop()
		target.mirror(insight.MirrorChange{Action: insight.ForceMirror})
		target.sendN("T", 0, 5)
		target.testBroker = target.kill()
		member := func(id string) *peer { p := target.dial(); p.beat(id, consumer(t, "g", 1, "T *")); return p }
		for _, id := range []string{"first", "second"} {
			require.Equal(t, append([]string{"m1"}, allFive...), member(id).readFrom(4), "from the group's offset")
		}
		elapse(2 * time.Minute)
		late := member("late")
		require.Equal(t, codec.RespTopicNotExist, late.call(codec.ReqUpdateConsumerOffset,
			&codec.UpdateConsumerOffsetRequestHeader{ConsumerGroup: "g", Topic: "T", CommitOffset: 4}, nil).Code)
		require.Equal(t, append([]string{"m1"}, allFive...), late.readFrom(4))
		late.commit("g", "T", 0, 7)
		require.Empty(t, member("third").readFrom(7))
	})
}

func TestTransactionEndsAcrossASwitch(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		target.mirror(source.routedCreation())
		first, second := source.sendHalf("T", "p", "first"), source.sendHalf("T", "p", "second")
		target.mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		source.mustEnd(first, codec.SysFlagTransactionCommit)
		target.mustEnd(second, codec.SysFlagTransactionCommit)
		elapse(time.Second)
		require.Equal(t, []string{"first", "second"}, texts(target.all("T", 1)))
	})
}

// beginStuckSwitch promotes a mirror that is 50 s behind.
func beginStuckSwitch(source, target *site) {
	c := source.routedCreation()
	c.Spec.Rate = 1
	target.mirror(c)
	source.sendN("T", 0, 50)
	target.mirror(insight.MirrorChange{Action: insight.PromoteMirror})
}

func TestPauseTakesAStuckSwitchBack(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		beginStuckSwitch(source, target)
		require.NotZero(t, source.send("T", 1, "", []byte("m")).Code)
		target.mirror(insight.MirrorChange{Action: insight.PauseMirror})
		source.mustSend("T", 0, "", "back")
		require.Equal(t, []string{"back"}, source.readFrom(50))
		require.Equal(t, source.routeOf("T"), target.routeOf("T"))
		target.mirror(insight.MirrorChange{Action: insight.ResumeMirror, Rate: new(int64(0))})
		target.mirror(insight.MirrorChange{Action: insight.PromoteMirror})
		target.requireOwnRoute("T")
		require.Equal(t, []string{"back"}, target.readFrom(50))
	})
}

func TestAbortedSwitchLeavesAnotherFenceAlone(t *testing.T) {
	twoSites(t, "", func(t *testing.T, source, target *site) {
		beginStuckSwitch(source, target)
		target.mirror(insight.MirrorChange{Action: insight.PauseMirror})
		permitted(t, source.call(codec.ReqUpdateBrokerConfig, nil, []byte("startAcceptSendRequestTimeStamp=4102444800000\n")))
		elapse(2 * time.Minute)
		require.Equal(t, codec.RespSystemError, source.send("T", 1, "", []byte("m")).Code)
	})
}
