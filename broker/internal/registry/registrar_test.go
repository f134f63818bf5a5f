package registry_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/servicetest"
	"skylark/broker/topic"
	"skylark/codec"
	"skylark/codec/body"
)

// A broker that may not be written to says so of every topic.
func TestRegistrationWithoutWritePermission(t *testing.T) {
	servicetest.Run(t, "namesrvAddr=ns1:9876\nbrokerPermission=4", func(t *testing.T, e *servicetest.Env) {
		sent := make(chan []byte, 1)
		e.Registrar(func(_ string, req, _ *codec.Command) { sent <- req.Body }).RegisterAll()
		var reg body.RegisterBrokerBody
		require.NoError(t, body.Decode(<-sent, &reg))
		table := reg.TopicConfigSerializeWrapper.TopicConfigTable
		for name, c := range table {
			require.Zero(t, c.Perm&codec.PermWrite, name)
		}
		require.EqualValues(t, codec.PermRead, table["T"].Perm)
		require.EqualValues(t, codec.PermRead|codec.PermWrite, e.Topics.Get("T").Config.Perm)
	})
}

func TestIsolatedBrokerStaysOutOfTheRoutes(t *testing.T) {
	servicetest.Run(t, "namesrvAddr=ns1:9876", func(t *testing.T, e *servicetest.Env) {
		r := e.Registrar(func(_ string, _, _ *codec.Command) {})
		e.Self.Isolated.Store(true)
		r.RegisterAll()
		require.EqualError(t, r.Ready(), "not registered with any name server of ns1:9876")
		e.Self.Isolated.Store(false)
		r.RegisterAll()
		require.NoError(t, r.Ready())
	})
}

func TestQueryPassesOverNameServersThatFail(t *testing.T) {
	servicetest.Run(t, "namesrvAddr=ns1:9876;ns2:9876;ns3:9876", func(t *testing.T, e *servicetest.Env) {
		members, err := e.Registrar(func(addr string, _, resp *codec.Command) {
			switch addr {
			case "ns1:9876":
				resp.Code = codec.RespSystemError
			case "ns2:9876":
				resp.Body = []byte("{")
			default:
				resp.Body = []byte(`{"brokerMemberGroup":{"brokerAddrs":{1:"slave:1"}}}`)
			}
		}).Members()
		require.NoError(t, err)
		require.Equal(t, map[int64]string{1: "slave:1"}, members)
	})
}

// A name server refuses a single topic that overtakes the first registration, whose table is older than the topic.
func TestRefusedTopicIsRegisteredWithTheTable(t *testing.T) {
	servicetest.Run(t, "namesrvAddr=127.0.0.1:9876\n", func(t *testing.T, e *servicetest.Env) {
		var tablesWithTopic atomic.Int32
		r := e.Registrar(func(_ string, req, resp *codec.Command) {
			var b body.RegisterBrokerBody
			if req.Code != codec.ReqRegisterBroker || body.Decode(req.Body, &b) != nil {
				return
			}
			if table := b.TopicConfigSerializeWrapper.TopicConfigTable; len(table) == 1 {
				resp.Code = codec.RespSystemError
			} else if table["U"] != nil {
				tablesWithTopic.Add(1)
			}
		})
		<-r.Start()
		defer r.Close(t.Context())
		c := e.Topics.Get("T").Config
		c.TopicName = "U"
		require.NoError(t, e.Topics.Update(c))
		r.RegisterTopics([]*topic.Topic{e.Topics.Get("U")})
		time.Sleep(time.Second) // virtual; the next periodic registration is far later
		synctest.Wait()
		require.EqualValues(t, 1, tablesWithTopic.Load())
	})
}

func TestHungNameServerDelaysNoClientBeyondItsTimeout(t *testing.T) {
	servicetest.Run(t, "namesrvAddr=ns1:9876;ns2:9876", func(t *testing.T, e *servicetest.Env) {
		r, began := e.Registrar(func(addr string, _, resp *codec.Command) {
			if resp.Body = []byte("{}"); addr == "ns1:9876" {
				<-t.Context().Done()
			}
		}), time.Now()
		_, err := r.Route("T")
		require.NoError(t, err)
		r.RegisterTopics([]*topic.Topic{e.Topics.Get("T")})
		require.Less(t, time.Since(began), 2*time.Second)
	})
}
