package cluster

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/servicetest"
	"skylark/client"
	"skylark/codec"
)

const memberSettings = "brokerName=a\nbrokerClusterName=DefaultCluster\n"

func TestWhoCountsAsAnOlderMember(t *testing.T) {
	f := func(name string, other peer, answer error, withoutState, withState bool) {
		servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
			r := newReplica(t, e, other)
			require.Equal(t, withoutState, r.isOlderMember(t.Context(), peerAddr, answer), name)
			require.NoError(t, r.o.State.Lead())
			r.snapshot(t, e)
			require.Equal(t, withState, r.isOlderMember(t.Context(), peerAddr, answer), name+", with state to lose")
		})
	}
	const settings, info = codec.ReqGetBrokerConfig, codec.ReqGetBrokerRuntimeInfo
	unknown := &client.ResponseError{Code: codec.RespRequestCodeNotSupported}
	denied := &client.ResponseError{Code: codec.RespNoPermission}
	java := peer{settings: memberSettings, info: `{"table":{}}`}
	current := peer{settings: memberSettings, info: `{"table":{"handoverForwardedTotal":"0"}}`}
	f("member that does not know the request", java, unknown, true, true)
	f("RocketMQ's denial", java, denied, true, true)
	f("Skylark's denial", current, denied, false, false)
	f("no answer", java, context.DeadlineExceeded, false, false)
	f("no broker", nil, unknown, false, false)
	f("other group", peer{settings: "brokerName=b\nbrokerClusterName=DefaultCluster"}, unknown, false, false)
	f("other cluster", peer{settings: "brokerName=a\nbrokerClusterName=other"}, unknown, true, false)
}
