package replication_test

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/reactor/mem"
)

// virtualQuorum is three replicas with SYNC_FLUSH in virtual time. The first is the master.
type virtualQuorum struct {
	*Guided
	replicas []*Instance
	network  *mem.Network
}

// masterHAPort is where the first master replicates.
const masterHAPort = 3000

func startVirtualQuorum(t *testing.T, conf string) *virtualQuorum {
	network := mem.NewNetwork()
	dial := client.DialerFunc(func(ctx context.Context, _, addr string) (net.Conn, error) { return network.Dial(ctx, addr) })
	q := &virtualQuorum{Guided: StartGuidedOn(t, network, dial), network: network}
	q.replicas = q.VirtualQuorum(network, conf+PopConf+"serverChannelMaxIdleTimeSeconds=1000000\n", masterHAPort)
	return q
}

// failOver stops the first master, and returns the next.
func (q *virtualQuorum) failOver() *Instance {
	q.replicas[0].HangUpAndStop()
	leads := func(b *Instance) bool { return !b.Self.IsSlave() }
	q.replicas[1].Eventually(func() bool { return slices.ContainsFunc(q.replicas[1:], leads) })
	next := q.replicas[1+slices.IndexFunc(q.replicas[1:], leads)]
	q.InSync(next, 2)
	return next
}

// retryBytes is larger than all else that the first master replicates.
const retryBytes = 8 << 10

// fromCopy applies a fate to the first master's replication, from its next copy of a retry on.
func (q *virtualQuorum) fromCopy(fate mem.Fate) (begun *atomic.Bool) {
	begun = new(atomic.Bool)
	q.network.SetHook(func(from, _ netip.AddrPort, size int) mem.Fate {
		if from.Port() != masterHAPort || size < retryBytes && !begun.Load() {
			return mem.Fate{}
		}
		begun.Store(true)
		return fate
	})
	return begun
}

// retryMove is a change of a group's consumers. join is one sign of life of the new ones.
type retryMove struct {
	from, to string
	join     func(*Instance)
}

func eachRetryMove(t *testing.T, retries int, test func(t *testing.T, q *virtualQuorum, move retryMove, want []string)) {
	pull, pop, dead := codec.RetryTopic("g"), codec.PopRetryTopicV1("T", "g"), codec.DLQTopic("g")
	pushes := func(b *Instance) { b.Beat("push", Consumer(b.T, "g", 1, "T *", pull+" *")) }
	pops := func(b *Instance) { b.PopN("Other", 1, time.Hour) } // that takes no retry
	broadcasts := func(b *Instance) {
		cd := Consumer(b.T, "g", 1, "T *")
		cd.MessageModel = body.Broadcasting
		b.Beat("all", cd)
	}
	moves := map[string]retryMove{"push to pop": {pull, pop, pops}, "pop to push": {pop, pull, pushes},
		"push to broadcast": {pull, dead, broadcasts}}
	if !testing.Short() { // the others already have its source and its destination
		moves["pop to broadcast"] = retryMove{pop, dead, broadcasts}
	}
	for name, move := range moves {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := startVirtualQuorum(t, "")
				m := q.replicas[0]
				m.CreateTopic("T", 1, 6)
				m.CreateTopic("Other", 1, 6)
				m.CreateGroup("g", nil)
				var want []string
				for i := range retries {
					want = append(want, fmt.Sprint(i))
					at := LogOffset(t, m.MustSend("T", 0, "", fmt.Sprint(i, strings.Repeat(" ", retryBytes))))
					if move.from == pull {
						Permitted(t, m.SendBack("g", at, 1, nil))
					} else {
						m.WaitQueue("T", 0, i+1)
						require.Len(t, m.PopN("T", 1, 20*time.Second), 1)
					}
				}
				m.WaitQueue(move.from, 0, len(want))
				Elapse(time.Second)
				test(t, q, move, want)
			})
		})
	}
}

// until keeps the new consumers alive until something has happened.
func (move retryMove) until(b *Instance, done func() bool) {
	b.T.Helper()
	for i := 0; !done(); i++ {
		require.Less(b.T, i, 15*60*10, "nothing has happened in 15 minutes")
		if i%200 == 0 {
			move.join(b)
		}
		Elapse(100 * time.Millisecond)
	}
}

func (move retryMove) requireArrival(b *Instance, want []string) {
	b.T.Helper()
	move.until(b, func() bool { return int(b.Committed("g", move.from)) == len(want) })
	var got []string
	for _, text := range Texts(b.All(move.to, 0)) {
		got = append(got, strings.TrimSpace(text))
	}
	require.ElementsMatch(b.T, want, got)
}

func TestRetriesStayUntilTheirCopiesAreConfirmed(t *testing.T) {
	eachRetryMove(t, 20, func(t *testing.T, q *virtualQuorum, move retryMove, want []string) {
		m := q.replicas[0]
		move.until(m, q.fromCopy(mem.Fate{Lost: true}).Load)
		Elapse(6 * time.Second)
		require.LessOrEqual(t, m.Committed("g", move.from), codec.QueueOffset(0))
		move.requireArrival(q.failOver(), want)

		q.network.SetHook(nil) // the former master drops its copies, and leads again
		m = Start(t, m.Setup)
		m.Eventually(func() bool { _, err := q.HandOver(1); return err == nil })
		move.requireArrival(m, want)
	})
}

func TestHandoverDuringAMoveRepeatsNoRetry(t *testing.T) {
	eachRetryMove(t, 300, func(t *testing.T, q *virtualQuorum, move retryMove, want []string) {
		move.until(q.replicas[0], q.fromCopy(mem.Fate{Delay: 20 * time.Millisecond}).Load)
		require.Less(t, int(q.replicas[0].Committed("g", move.from)), len(want), "the move is under way")
		said, err := q.HandOver(2)
		require.NoError(t, err, said)
		move.requireArrival(q.replicas[1], want)
	})
}
