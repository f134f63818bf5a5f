package localproxy

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/forward"
	"skylark/broker/internal/admit"
	"skylark/broker/internal/servicetest"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/backend"
	"skylark/reactor"
)

func newBackend(e *servicetest.Env) *Backend {
	layer := admit.New(admit.Options{Config: e.Config, Self: e.Self, Gate: forward.New(forward.Options{}),
		ActsAsMaster: func() bool { return false }})
	return New(Options{Config: e.Config, Self: e.Self, Topics: e.Topics, Statics: e.Statics, Delivery: e.Delivery,
		Admit: layer})
}

func TestRouteHasThisBrokerWithItsPermission(t *testing.T) {
	servicetest.Run(t, "brokerPermission=4", func(t *testing.T, e *servicetest.Env) {
		b := newBackend(e)
		route, err := b.Topic(t.Context(), "T", false)
		require.NoError(t, err)
		require.Equal(t, []body.QueueData{{BrokerName: "a", ReadQueueNums: 2, WriteQueueNums: 2, Perm: 4}}, route.Brokers)
		_, err = b.Topic(t.Context(), "U", true)
		servicetest.Refused(t, codec.RespTopicNotExist, err)
	})
}

func TestOnlyTheNamedMasterServes(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		b := newBackend(e)
		end := func(name string) error {
			return b.EndTransaction(t.Context(), &backend.Call{}, name, &codec.EndTransactionRequestHeader{})
		}
		require.NoError(t, end("a"))
		servicetest.Refused(t, codec.RespMessageIllegal, end("b"))
		require.True(t, b.Healthy())
		e.Store.Follow()
		require.ErrorIs(t, end("a"), admit.ErrSlave)
		require.False(t, b.Healthy())
	})
}

func TestPeerDeliversOnlyWholeFrames(t *testing.T) {
	var codes []int
	p := newPeer(servicetest.Remote, func(cmd *codec.Command) error {
		codes = append(codes, cmd.Code)
		return nil
	})
	frames := codec.NewRequest(40).AppendTo(codec.NewRequest(39).AppendTo(nil))
	require.NoError(t, p.Send(frames))
	require.ErrorIs(t, p.Send(frames[:len(frames)-1]), reactor.ErrClosed)
	require.Equal(t, []int{39, 40, 39}, codes)
}
