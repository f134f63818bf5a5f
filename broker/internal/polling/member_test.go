package polling

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/servicetest"
	"skylark/codec"
	"skylark/ha"
)

func TestMasterHoldsProgressBackFromASlaveThatLacksTheLog(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		slaves := []ha.SlaveStatus{{Remote: "127.0.0.2:1", Ack: e.Put("m").EndOffset - 1}}
		m := New(Options{Clock: e.Clock, Self: e.Self, Store: e.Store, Registrar: e.Registrar(nil),
			Slaves: func() []ha.SlaveStatus { return slaves }})
		servicetest.Refused(t, codec.RespSystemBusy, m.AwaitSlaves(netip.MustParseAddr("::ffff:127.0.0.2")))
		require.NoError(t, m.AwaitSlaves(netip.MustParseAddr("127.0.0.3")))
		slaves[0].Ack++
		require.NoError(t, m.AwaitSlaves(netip.MustParseAddr("127.0.0.2")))
	})
}

func TestSlaveTakesProgressOnlyWithItsLog(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		master := ha.Range{Max: e.Put("m").EndOffset}
		m := New(Options{Clock: e.Clock, Store: e.Store, Linked: func() bool { return false },
			MasterRange: func(context.Context) (*ha.Range, error) { return &master, nil }})
		require.NoError(t, m.AwaitMasterLog(t.Context()))
		master.Max++
		require.EqualError(t, m.AwaitMasterLog(t.Context()), "the log has not caught up with the master's within 2s")
		master.Max = 0
		require.EqualError(t, m.AwaitMasterLog(t.Context()),
			"the master's log ends at 0, before this one: it may have lost its store")
	})
}

func TestOneCopyServesAllEarlierRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, copied := New(Options{}), make(chan bool)
		for range 2 {
			go func() { copied <- m.RefreshTopics(t.Context()) }()
		}
		synctest.Wait()
		<-m.Requested()
		m.ServeRequested(func(Round) bool { return true })
		require.Equal(t, []bool{true, true}, []bool{<-copied, <-copied})
		require.False(t, m.RefreshTopics(t.Context()), "a later one needs another copy")
	})
}
