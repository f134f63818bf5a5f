package rate

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/clock"
)

// offer asks for n tokens every so often, and returns how many it got.
func offer(b *Bucket, perSecond, n int64, every, during time.Duration) (got int64) {
	for range during / every {
		if b.Take(n, perSecond, clock.System, clock.System.Millis()) {
			got += n
		}
		<-time.After(every)
	}
	return got
}

func TestBucketHoldsItsRate(t *testing.T) {
	for _, c := range [][2]int64{{1, 1}, {7, 1}, {100, 1}, {1000, 32}, {1000, 1000}, {1000, 5000}, {1e12, 1e10}} {
		synctest.Test(t, func(t *testing.T) {
			var b Bucket
			for range 2 {
				require.InEpsilon(t, 10*c[0], offer(&b, c[0], c[1], time.Millisecond, 10*time.Second), 0.05, c)
			}
			<-time.After(24 * 365 * time.Hour)
			require.True(t, b.Take(c[0], c[0], clock.System, 1), "a second's worth passes")
			require.False(t, b.Take(1, c[0], clock.System, 1))
		})
	}
}

func TestBucketGivesEachTokenOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b Bucket
		var got atomic.Int64
		var senders sync.WaitGroup
		for range 4 {
			senders.Go(func() {
				for i := int64(0); b.Take(1, 100_000, clock.System, 1+i/1000); i++ {
					if got.Add(1); i%99 == 0 {
						b.Return(1)
						got.Add(-1)
					}
				}
			})
		}
		senders.Wait()
		require.EqualValues(t, 100_000, got.Load())
	})
}

func TestBucketRefusesNothingWithinItsRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b Bucket
		offer(&b, 100, 100, time.Second, time.Minute)
		offer(&b, 100, 1, 10*time.Millisecond, time.Minute)
		require.Zero(t, b.Refused())
	})
}

func TestLoweredRateLeavesNoLongDebt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b Bucket
		require.True(t, b.Take(1e6, 1e6, clock.System, 1))
		require.InDelta(t, 95, offer(&b, 10, 1, time.Millisecond, 10*time.Second), 5)
	})
}

func TestLineSkipsAndForgetsDroppedRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, began := NewPacer(clock.System, 1), time.Now()
		g := p.Take(32, 1)
		require.Equal(t, 1, g.N)
		g.Settle(1)
		for i := range 10 * minPrune {
			p.Join(Flow{Topic: fmt.Sprint(i)}, &Ticket{Want: 1, Gone: func() bool { return true }})
		}
		require.LessOrEqual(t, len(p.line.flows), minPrune)
		turn := make(chan bool)
		for _, used := range []int{0, 1} { // what the first does not use, the second gets at once
			ticket := &Ticket{Want: 32, Wake: func() { turn <- true }, Gone: func() bool { return false }}
			p.Join(Flow{}, ticket)
			g.Settle(0)
			<-turn
			g = ticket.Leave()
			require.Equal(t, 1, g.N, used)
			require.Equal(t, time.Second, time.Since(began))
		}
		require.False(t, p.Usage().Waiting)
	})
}
