package registry_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/broker/internal/registry"
	"skylark/broker/internal/servicetest"
	"skylark/broker/topic"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/namesrv"
)

// startWithRoutes returns a running registrar and the tables of its name server. A registration gets there if passes, which
// may wait, returns true.
func startWithRoutes(t *testing.T, e *servicetest.Env, passes func(topics int) bool) (*registry.Registrar,
	*namesrv.RouteInfoManager) {
	routes := namesrv.NewRouteInfoManager(config.NewNamesrvSet().Namesrv)
	r := e.Registrar(func(_ string, req, resp *codec.Command) {
		var b body.RegisterBrokerBody
		if req.Code != codec.ReqRegisterBroker || !assert.NoError(t, body.Decode(req.Body, &b)) {
			return
		}
		w := b.TopicConfigSerializeWrapper
		if !passes(len(w.TopicConfigTable)) {
			resp.Code = codec.RespSystemBusy
			return
		}
		routes.Register(&namesrv.Registration{BrokerIdentity: namesrv.BrokerIdentity{Cluster: "c", Name: "b", Addr: "b:1"},
			DataVersion: w.DataVersion, Topics: w.TopicConfigTable}, time.Now())
	})
	<-r.Start()
	t.Cleanup(func() { r.Close(t.Context()) })
	return r, routes
}

func setQueues(t *testing.T, e *servicetest.Env, r *registry.Registrar, name string, queues int32) {
	c := e.Topics.Get("T").Config
	c.TopicName, c.ReadQueueNums, c.WriteQueueNums = name, queues, queues
	require.NoError(t, e.Topics.Update(c))
	r.RegisterTopics([]*topic.Topic{e.Topics.Get(name)})
}

func TestChangeThatANameServerMissedArrivesAfterALaterOne(t *testing.T) {
	servicetest.Run(t, "namesrvAddr=127.0.0.1:9876\n", func(t *testing.T, e *servicetest.Env) {
		var busy atomic.Bool
		r, routes := startWithRoutes(t, e, func(int) bool { return !busy.Swap(false) })
		busy.Store(true)
		setQueues(t, e, r, "T", 9)
		setQueues(t, e, r, "U", 1)
		time.Sleep(time.Second) // virtual
		synctest.Wait()
		require.EqualValues(t, 9, routes.Route("T").QueueDatas[0].ReadQueueNums)
	})
}

func TestTableThatAChangeOvertookIsSentAgain(t *testing.T) {
	servicetest.Run(t, "namesrvAddr=127.0.0.1:9876\n", func(t *testing.T, e *servicetest.Env) {
		var slow atomic.Bool
		r, routes := startWithRoutes(t, e, func(topics int) bool {
			if topics > 1 && slow.Swap(false) {
				time.Sleep(100 * time.Millisecond) // virtual
			}
			return true
		})
		slow.Store(true)
		go r.Renew()
		synctest.Wait()
		setQueues(t, e, r, "T", 9)
		time.Sleep(time.Second) // virtual; the next periodic registration is far later
		synctest.Wait()
		require.EqualValues(t, 9, routes.Route("T").QueueDatas[0].ReadQueueNums)
	})
}
