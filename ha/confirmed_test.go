package ha

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/clock"
	"skylark/store"
)

// copiedAtOnce reports whether a wait for end succeeds without waiting.
func copiedAtOnce(r store.Replicas, end store.PhyOffset) bool {
	return r.Copied(end, func(store.PutStatus) {})
}

// A repeated send waits for the offset of its first copy, which an earlier master may have written.
func TestConfirmedOffsetNeedsNoWait(t *testing.T) {
	f := func(change func(*Live)) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			live := switchLive()
			change(&live)
			g := newSwitchGroup(t, 2, live)
			defer g.stop()
			old := g.begin()
			end := old.MaxPhyOffset()
			require.True(t, copiedAtOnce(g.all[1].ha, end), "on a slave")
			require.False(t, copiedAtOnce(g.all[1].ha, end+1))
			old.stop(t)
			g.all[0] = nil
			m := g.elect(2)
			require.True(t, copiedAtOnce(m.ha, end), "on a new master that is alone")
			require.True(t, copiedAtOnce(m.ha, 1))
		})
	}
	f(func(*Live) {})
	f(func(l *Live) { l.MinInSyncReplicas = 2 })
	f(func(l *Live) { l.AllAckInSyncStateSet = false })
	f(func(l *Live) { l.AllAckInSyncStateSet, l.InSyncReplicas = false, 2 })
	f(func(l *Live) { l.Majority = 3 })
}

func TestConfirmedOffsetOutlivesTheSlave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newVirtualGroup(t, Live{Rule: OneSlave})
		m := g.master("/m")
		defer m.stop(t)
		s := g.slave("/s", m, false)
		synctest.Wait()
		put := m.Put(waitMessage())
		require.Equal(t, store.PutOK, put.Status)
		s.stop(t)
		synctest.Wait()
		require.True(t, copiedAtOnce(m.ha, put.EndOffset))
		require.False(t, copiedAtOnce(m.ha, put.EndOffset+1))
	})
}

func TestSlowRangeQueryLeavesTimeToConnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newVirtualGroup(t, Live{})
		m := g.master("/m")
		defer m.stop(t)
		s, err := store.Open(g.options("/s"))
		require.NoError(t, err)
		s.Follow()
		require.NoError(t, s.Start())
		c := NewHAClient(ClientOptions{Log: s, Clock: clock.System, Slog: quietLog, Live: g.live.Load,
			MasterRange: func(ctx context.Context) (*Range, error) { <-ctx.Done(); return nil, ctx.Err() },
			Dial: func(ctx context.Context, _ string) (net.Conn, error) {
				if err := ctx.Err(); err != nil {
					return nil, err
				}
				return g.pipe.dial(ctx)
			}})
		defer (&testSlave{MessageStore: s, client: c}).stop(t)
		c.SetMaster(m.addr())
		c.Start()
		<-time.After(dialTimeout + time.Second)
		require.Equal(t, ClientTransfer, c.State())
	})
}
