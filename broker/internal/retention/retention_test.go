package retention

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/escape"
	"skylark/broker/internal/receive"
	"skylark/broker/internal/servicetest"
	"skylark/codec"
)

func newService(t *testing.T, e *servicetest.Env) *Service {
	pops := receive.New(receive.Options{Locks: e.Locks,
		Config: e.Config, FS: e.FS, Clock: e.Clock, BaseLog: e.Log, Self: e.Self,
		Store: e.Store, Offsets: e.Offsets, Durable: e.Durable, Delivery: e.Delivery, Escape: &escape.Bridge{}}).Engine()
	pops.StandBy()
	t.Cleanup(pops.Close)
	return New(Options{Clock: e.Clock, Log: e.Log, Self: e.Self, Tasks: e.Tasks, Store: e.Store, Offsets: e.Offsets,
		Pop: pops, Delivery: e.Delivery, UnlessStarting: func(f func()) bool { f(); return true }})
}

func TestOnlyWaitingMessagesOfLiveTopicsCount(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		svc := newService(t, e)
		waiting := func(end codec.PhyOffset, all bool) int {
			n, err := svc.WaitingBefore(end, all)
			require.NoError(t, err)
			return n
		}
		delayed := &codec.Message{Topic: "T", Body: []byte("m")}
		e.Delivery.Engines().Schedule.Rewrite(delayed, 10)
		timed := &codec.Message{Topic: "T", Body: []byte("m"), Properties: []byte("TIMER_DELAY_SEC\x01600\x02")}
		_, err := e.Delivery.RewriteTimed(timed)
		require.NoError(t, err)
		ends := []codec.PhyOffset{e.Put("plain").EndOffset, e.Store.Append(delayed).EndOffset, e.Store.Append(timed).EndOffset}
		for want, end := range ends {
			require.Equal(t, want, waiting(end, true))
		}
		require.Equal(t, 1, waiting(ends[2], false), "one is enough to keep a file")
		require.NoError(t, e.Store.DeleteTopic("T"))
		require.Equal(t, 0, waiting(ends[2], true))
	})
}

func TestStartingBrokerGivesUpNoFile(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		e.Self.Ready.Store(false)
		_, err := newService(t, e).WaitingBefore(e.Put("m").EndOffset, false)
		require.ErrorIs(t, err, errNotCounted)
	})
}
