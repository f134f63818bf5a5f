package cluster

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/servicetest"
)

func TestTermEndsEachPartOnceInReverseOrder(t *testing.T) {
	servicetest.Run(t, "", func(t *testing.T, e *servicetest.Env) {
		var ended []string
		node, failure := newNode(t, e), errors.New("disk full")
		term := node.newTerm()
		term.atEnd(func() { ended = append(ended, "state") })
		term.ends = append(term.ends, func() error { return failure })
		term.atEnd(func() { ended = append(ended, "mirrors") })

		require.ErrorIs(t, term.close(), failure)
		require.Equal(t, []string{"mirrors"}, ended)
		require.Same(t, term, node.term.Load())

		failure = nil
		require.NoError(t, term.close())
		require.Equal(t, []string{"mirrors", "state"}, ended)
		require.Nil(t, node.term.Load())
	})
}

func TestTermRunsItsPartsUntilTheMasterIsDeposed(t *testing.T) {
	servicetest.Run(t, controllerMode, func(t *testing.T, e *servicetest.Env) {
		r := newReplica(t, e, nil)
		for _, epoch := range []int32{1, 3} { // the second election continues the term
			require.NoError(t, r.elect(t, epoch))
			require.Equal(t, []string{"+engines", "+mirrors"}, r.parts.seen())
			require.True(t, r.o.State.Leading())
			require.False(t, r.Gate().On())
			require.EqualValues(t, epoch, e.Topics.DataVersion().StateVersion)
		}
		r.depose(t, 5, peerAddr)
		require.Equal(t, []string{"+engines", "+mirrors", "-mirrors", "-engines"}, r.parts.seen())
		require.False(t, r.o.State.Leading())
	})
}

func TestFailedTakeoverStartsNothingAndHoldsNoRequests(t *testing.T) {
	servicetest.Run(t, controllerMode, func(t *testing.T, e *servicetest.Env) {
		r := newReplica(t, e, nil)
		r.parts.renewErr = errors.New("unreadable")
		require.ErrorIs(t, r.elect(t, 1), r.parts.renewErr)
		require.Error(t, r.Leads())
		require.False(t, r.Gate().On())
		require.Empty(t, r.parts.seen())

		r.parts.renewErr = nil
		require.NoError(t, r.elect(t, 1))
		require.Equal(t, []string{"+engines", "+mirrors"}, r.parts.seen())
	})
}

func TestNewMasterStartsItsEnginesOnlyWhenItsLogIsConfirmed(t *testing.T) {
	runGroup(t, func(g *testGroup) {
		const conf = quorum + "flushDiskType=SYNC_FLUSH"
		m := g.elect(conf, conf, conf)
		a, b, c := m[0], m[1], m[2]
		g.block(b.addr, a.haAddr, c.haAddr)
		g.await("the end of the link", func() bool { return len(a.Slaves()) == 1 })
		g.mustSend(a, "x")
		g.isolate(a) // before c learns that the message is confirmed
		g.await("the election", func() bool { return c.Leads() == nil })
		require.True(g, c.Gate().On())
		pass(inheritWait + time.Millisecond)
		require.False(g, c.Gate().On(), "requests are held only for a while")
		require.Empty(g, c.parts.seen())

		g.heal()
		g.await("the engines", func() bool { return len(c.parts.seen()) == 2 })
		g.requireQueue(c, "x")
	})
}
