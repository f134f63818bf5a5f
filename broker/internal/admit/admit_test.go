package admit

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/forward"
	"skylark/broker/internal/servicetest"
	"skylark/client"
	"skylark/codec"
)

func TestWhatASlaveServes(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		acting := false
		l := New(Options{Config: e.Config, Self: e.Self, ActsAsMaster: func() bool { return acting }})
		all := []int{codec.ReqGetMaxOffset, codec.ReqPullMessage, codec.ReqAckMessage, codec.ReqSendMessageV2,
			codec.ReqEndTransaction, codec.ReqConsumerSendMsgBack}
		served := func() []int {
			return slices.DeleteFunc(slices.Clone(all), func(code int) bool { return l.Stay(code) != nil })
		}
		require.Equal(t, all, served())
		e.Store.Follow()
		require.Equal(t, all[:1], served())
		e.Config.Override("slaveReadEnable", "true")
		require.Equal(t, all[:2], served())
		acting = true
		require.Equal(t, all[:3], served())
	})
}

func TestHandoverComesBeforeRoleAndRoleBeforeFlowControl(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		gate := forward.New(forward.Options{Clock: e.Clock, Log: e.Log, Client: client.New(client.Options{})})
		defer gate.Close()
		l := New(Options{Config: e.Config, Self: e.Self, Gate: gate, Stalled: func() bool { return true }})
		try := func(code int) error {
			denied, err := l.Admit(nil, code, nil)
			require.False(t, denied)
			return err
		}
		require.NoError(t, try(codec.ReqPullMessage))
		servicetest.Refused(t, codec.RespSystemBusy, try(codec.ReqSendMessageV2))
		e.Store.Follow()
		require.ErrorIs(t, try(codec.ReqSendMessageV2), ErrSlave)
		gate.Hold()
		require.ErrorIs(t, try(codec.ReqSendMessageV2), ErrMoving)
		require.NoError(t, try(codec.ReqGetBrokerHAStatus))
	})
}
