package static

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/servicetest"
	"skylark/broker/lock"
	"skylark/broker/statictopic"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

// RocketMQ and earlier releases refuse a lock while they have the copy of another client's.
func TestOnlyABrokerThatKnowsCopiesRefusesALock(t *testing.T) {
	for _, knows := range []bool{false, true} {
		servicetest.Run(t, "namesrvAddr=ns:1\nbrokerName=a", func(t *testing.T, e *servicetest.Env) {
			r := e.Registrar(func(addr string, _, resp *codec.Command) {
				if resp.Body = []byte(`{"lockOKMQSet":[]}`); addr == "ns:1" {
					resp.Body = []byte(`{"brokerDatas":[{"brokerName":"b","brokerAddrs":{0:"b:1"}}]}`)
				} else if knows {
					resp.SetBool(SharedLockField, true)
				}
			})
			statics := statictopic.New(statictopic.Options{FS: e.FS, ConfigDir: "/", Clock: e.Clock, BrokerName: "a"})
			require.NoError(t, statics.Update(&body.TopicQueueMappingDetail{
				TopicQueueMappingInfo: body.TopicQueueMappingInfo{BrokerName: "a", Topic: "T", TotalQueues: 1,
					Scope: codec.MetadataScopeGlobal},
				HostedQueues: map[int32][]body.LogicQueueMappingItem{0: {{BrokerName: "b", EndOffset: -1},
					{BrokerName: "a", Gen: 1, LogicOffset: 1000, EndOffset: -1}}}}, false))
			svc := New(Options{Config: e.Config, Clock: e.Clock, Offsets: e.Offsets, Statics: statics, Registrar: r})
			defer svc.Close()
			refused := svc.ShareLock(&lock.Request{Group: "g", ClientID: "c",
				Queues: []body.MessageQueue{insight.LogicalQueue("T", codec.MetadataScopeGlobal, 0)}})
			require.Equal(t, knows, len(refused) > 0)
		})
	}
}
