package clients_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/conn"
	"skylark/broker/internal/servicetest"
	"skylark/broker/lock"
	"skylark/codec"
	"skylark/codec/body"
)

func TestDisconnectFreesLocksAndNotifiesTheGroup(t *testing.T) {
	servicetest.Run(t, "queueLockReleaseOnClose=true", func(t *testing.T, e *servicetest.Env) {
		svc, queues := e.Clients, []body.MessageQueue{e.Self.Queue("T", 0)}
		join := func(id string) *servicetest.Conn {
			c := e.Connect()
			_, err := svc.Heartbeat(conn.Client{Conn: c}, &body.HeartbeatData{ClientID: id,
				ConsumerDataSet: []*body.ConsumerData{{GroupName: "g", MessageModel: body.Clustering}}})
			require.NoError(t, err)
			return c
		}
		first, second := join("first"), join("second")
		require.NotNil(t, e.Topics.Get(codec.RetryTopic("g")))
		require.Equal(t, queues, svc.Lock(first, lock.Request{Group: "g", ClientID: "first", Queues: queues}))
		want := lock.Request{Group: "g", ClientID: "second", Queues: queues}
		require.Empty(t, svc.Lock(second, want))

		second.Rebalances = nil
		svc.Disconnect(first, nil)
		require.Contains(t, second.Rebalances, "g")
		require.Equal(t, queues, svc.Lock(second, want))
		ids, err := svc.ConsumerIDs("g")
		require.NoError(t, err)
		require.Equal(t, []string{"second"}, ids)
	})
}
