package clients_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/broker/conn"
	"skylark/broker/internal/servicetest"
	"skylark/broker/lock"
	"skylark/codec"
	"skylark/codec/body"
)

// restartCase is a group that a new master may restart, until a test changes something.
type restartCase struct {
	*servicetest.Env
	consumer    body.ConsumerData
	brokers     []*body.BrokerData
	client      conn.Client
	firstOffset int32 // the first queue that has one
}

func TestOnlyGroupsThatLoseNothingAreRestarted(t *testing.T) {
	for name, change := range map[string]func(*restartCase){
		"restarted":                  func(*restartCase) {},
		"restarted after a handover": func(c *restartCase) { c.pullAll(); c.Put("unread") },
		"restarted java 4":           func(c *restartCase) { c.client.Version = codec.Version498 },
		"restarted c++ from the first offset": func(c *restartCase) {
			c.client.Language, c.consumer.ConsumeFromWhere = codec.LanguageCPP, body.FromFirstOffset
		},
		"returns by itself": func(*restartCase) {},

		"no fixed address": func(c *restartCase) { c.Config.Override("masterAddrs", "") },
		"no notices":       func(c *restartCase) { c.Config.Override("notifyConsumerIdsChangedEnable", "false") },
		"c++":              func(c *restartCase) { c.client.Language = codec.LanguageCPP },
		"no offset":        func(c *restartCase) { c.firstOffset = 1 },
		"no retry offset":  func(c *restartCase) { c.consumer.ConsumeFromWhere = body.FromTimestamp },
		"broadcast":        func(c *restartCase) { c.consumer.MessageModel = body.Broadcasting },
		"pull":             func(c *restartCase) { c.consumer.ConsumeType = body.ConsumeActively },
		"two brokers":      func(c *restartCase) { c.brokers = append(c.brokers, &body.BrokerData{BrokerName: "b"}) },
		"rate limit": func(c *restartCase) {
			require.NoError(t, c.Groups.Update(&body.SubscriptionGroupConfig{GroupName: "g", ConsumeEnable: true,
				NotifyConsumerIDsChangedEnable: true, Attributes: map[string]string{"+max.receive.rate": "1"}}))
		},
		"orderly": func(c *restartCase) {
			c.Clients.Lock(c.Connect(), lock.Request{Group: "g", ClientID: "me", Queues: []body.MessageQueue{c.Self.Queue("T", 0)}})
		},
	} {
		servicetest.Run(t, "masterAddrs=default=m:1", func(t *testing.T, e *servicetest.Env) {
			c := restartCase{Env: e, brokers: []*body.BrokerData{{BrokerName: "a"}},
				client: conn.Client{Language: codec.LanguageJava, Version: codec.Version500},
				consumer: body.ConsumerData{GroupName: "g", ConsumeType: body.ConsumePassively,
					SubscriptionDataSet: []*body.SubscriptionData{{Topic: "T"}, {Topic: codec.RetryTopic("g")}}}}
			change(&c)
			member := c.join(t)
			for id := c.firstOffset; id < e.Topics.Get("T").Config.ReadQueueNums; id++ {
				require.NoError(t, e.Offsets.Commit(servicetest.Remote, "g", "T", id, 0))
			}
			e.Clients.RestartConsumers(func(string) (*body.TopicRouteData, error) {
				return &body.TopicRouteData{BrokerDatas: c.brokers}, nil
			})
			<-time.After(1100 * time.Millisecond)
			synctest.Wait()
			require.False(t, member.Notified(), name)
			if name == "returns by itself" {
				c.pullAll()
			}
			<-time.After(200 * time.Millisecond)
			synctest.Wait()
			restarted, quick, slow := strings.HasPrefix(name, "restarted"), e.Connect(), e.Connect()
			require.Equal(t, restarted, member.Notified(), name)
			ask := func(on *servicetest.Conn, dropped bool) {
				t.Helper()
				on.Rebalances = nil
				ids, err := e.Clients.RebalanceIDs(on, "g")
				require.NoError(t, err)
				require.Equal(t, dropped, ids[0] != "me", name)
				require.Equal(t, dropped, len(on.Rebalances) > 0, name)
			}
			ask(quick, restarted)
			ask(quick, restarted)
			ask(quick, false)
			ask(slow, restarted)
			<-time.After(time.Second)
			ask(slow, false)
			<-time.After(time.Second)
			ask(e.Connect(), false)
		})
	}
}

func (c *restartCase) join(t *testing.T) *servicetest.Conn {
	member := c.Connect()
	c.client.Conn = member
	_, err := c.Clients.Heartbeat(c.client,
		&body.HeartbeatData{ClientID: "me", ConsumerDataSet: []*body.ConsumerData{&c.consumer}})
	require.NoError(t, err)
	member.Rebalances = nil
	return member
}

func (c *restartCase) pullAll() {
	for id := range c.Topics.Get("T").Config.ReadQueueNums {
		c.Offsets.CommitPull("g", "T", id, 0)
	}
}
