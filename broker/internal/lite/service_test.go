package lite

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/servicetest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/reactor"
)

const conf = "enableLmq=true\nenableMultiDispatch=true\n"

// newService has a parent topic P and an exclusive group g whose clients may have two lite topics. It lists the evictions.
func newService(t *testing.T, e *servicetest.Env) (*Service, *[]string) {
	parent, g := e.Topics.Get("T").Config, body.NewSubscriptionGroupConfig("g")
	parent.TopicName, parent.Attributes = "P", map[string]string{"message.type": "LITE"}
	g.Attributes = map[string]string{"+lite.bind.topic": "P", "+lite.sub.model": "Exclusive", "+lite.sub.client.quota": "2"}
	require.NoError(t, e.Topics.Update(parent))
	require.NoError(t, e.Groups.Update(g))
	var evicted []string
	return New(Options{Config: e.Config, Clock: e.Clock, Store: e.Store, Topics: e.Topics, Groups: e.Groups,
		Offsets: e.Offsets, MayMove: func() error { return nil }, IsMember: func(string, string) bool { return false },
		Evicted: func(_ reactor.Conn, h *codec.NotifyUnsubscribeLiteRequestHeader) {
			evicted = append(evicted, h.ClientID+" "+h.LiteTopic)
		}}), &evicted
}

func add(svc *Service, clientID string, names ...string) error {
	return svc.Subscribe(&body.LiteSubscription{Action: body.LitePartialAdd, Group: "g", Topic: "P", ClientID: clientID,
		LiteTopicSet: names}, nil)
}

func TestRefusedSubscriptionChangesNothing(t *testing.T) {
	servicetest.Run(t, conf+"maxLiteSubscriptionCount=3", func(t *testing.T, e *servicetest.Env) {
		svc, evicted := newService(t, e)
		require.NoError(t, add(svc, "c1", "a", "b", "a"))
		servicetest.Refused(t, codec.RespLiteSubscriptionQuotaExceeded, add(svc, "c1", "c"))
		servicetest.Refused(t, codec.RespLiteSubscriptionQuotaExceeded, add(svc, "c2", "a", "c", "d"))
		servicetest.Refused(t, codec.RespLiteSubscriptionQuotaExceeded, add(svc, "c2", "c", "d"))
		servicetest.Refused(t, codec.RespInvalidParameter, add(svc, "c2", "c", "no name"))
		servicetest.Refused(t, codec.RespInvalidParameter, add(svc, "", "c"))
		require.Equal(t, 2, svc.BrokerInfo().Subscriptions)
		require.Empty(t, *evicted)
	})
}

func TestExclusiveTopicGoesToItsLastSubscriber(t *testing.T) {
	servicetest.Run(t, conf, func(t *testing.T, e *servicetest.Env) {
		svc, evicted := newService(t, e)
		require.NoError(t, add(svc, "c1", "a", "b"))
		require.NoError(t, add(svc, "c2", "b"))
		require.Equal(t, []string{"c1 b"}, *evicted)
		info, err := svc.TopicInfo(&codec.LiteInfoRequestHeader{ParentTopic: "P", LiteTopic: "b"})
		require.NoError(t, err)
		require.Equal(t, []Member{{"c2", "g"}}, info.Subscribers)
	})
}

func TestLiteTopicsNeedLightQueues(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		svc, _ := newService(t, e)
		servicetest.Refused(t, codec.RespNoPermission, add(svc, "c1", "a"))
		_, err := svc.Admit("P", "a")
		servicetest.Refused(t, codec.RespNoPermission, err)
	})
}
