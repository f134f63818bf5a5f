package proxy_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/protocol"
	"skylark/internal/testkit/grpcclient"
)

// The name server still lists b at an address that a broker of another cluster has inherited.
func TestRequestsForABrokerReachNoStrangerAtItsAddress(t *testing.T) {
	t.Parallel()
	for name, settings := range map[string]string{"open": "", "with access control": enforcing} {
		t.Run(name, func(t *testing.T) {
			s, other := newSystem(t, settings), newSystem(t, settings)
			other.addBroker("stranger", settings)
			other.addTopic("stranger", "OnlyB", "MIXED")
			_, err := other.direct("stranger").send("", "OnlyB", "")
			require.NoError(t, err)
			require.NoError(t, other.admin.CommitOffset(t.Context(), other.addr("stranger"), "G", "OnlyB", 0, 0))
			topic := body.TopicConfig{TopicName: "OnlyB", ReadQueueNums: 1, WriteQueueNums: 1, Perm: codec.PermRead | codec.PermWrite}
			var table body.RegisterBrokerBody
			table.TopicConfigSerializeWrapper.TopicConfigTable = map[string]*body.TopicConfig{"OnlyB": &topic, "Second": &topic}
			_, err = s.admin.ask(codec.ReqRegisterBroker, &codec.RegisterBrokerRequestHeader{BrokerName: "b",
				BrokerAddr: other.addr("stranger"), HAServerAddr: other.addr("stranger"), ClusterName: "DefaultCluster"}, &table)
			require.NoError(t, err)
			p := s.addProxy(settings)

			c := s.dial(p.RemotingAddr(), client.Options{Credentials: root})
			for range 2 { // the event loop relays the second round
				for _, broker := range []string{"b", ""} {
					_, err = c.send(broker, "OnlyB", "")
					assert.ErrorContains(t, err, "another broker", "a send for %q", broker)
				}
				assert.ErrorContains(t, c.commit("OnlyB", 1), "another broker")
				_, err = c.Do(t.Context(), c.addr, protocol.NewRequest(codec.ReqGetMaxOffset,
					&codec.TopicQueueRequestHeader{Topic: "OnlyB"}))
				assert.ErrorContains(t, err, "another broker")
			}
			g := s.grpcClient(p, grpcclient.Options{Topic: "OnlyB", Group: "G", Credentials: root})
			_, err = g.Send(t.Context(), g.NewMessage([]byte("hello")))
			assert.ErrorContains(t, err, "another broker")
			got, _ := g.Receive(t.Context(), "b", 1, time.Minute) // it may also end empty, as in a failover
			assert.Empty(t, got)

			end, err := other.admin.MaxOffset(t.Context(), other.addr("stranger"), "OnlyB", 0)
			require.NoError(t, err)
			assert.EqualValues(t, 1, end)
			assert.Zero(t, other.offsetAt("stranger", "OnlyB"))
		})
	}
}
