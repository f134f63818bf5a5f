package budget

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

const mib = 1 << 20

type testConn struct {
	*Account
	closed, resumed atomic.Bool
}

func (c *testConn) Close(error)    { c.closed.Store(true) }
func (c *testConn) ResumeReading() { c.resumed.Store(true) }

func open(b *Budget) *testConn {
	c := &testConn{}
	c.Account = b.Open(c)
	return c
}

func (c *testConn) receive(length int) (wait bool) {
	return c.SetInput(Input{Capacity: length, Length: length, Frame: 4 * mib})
}

func TestLongestStallIsEvictedFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(16 * mib)
		moving, dripping, fresh, polling := open(b), open(b), open(b), open(b)
		require.True(t, polling.Park(mib))
		moving.Buffer(6 * mib)
		dripping.Buffer(3 * mib)
		time.Sleep(time.Second)
		moving.Moved(mib)
		time.Sleep(time.Second)
		dripping.Moved(1)
		fresh.Buffer(3 * mib)
		synctest.Wait()
		require.True(t, dripping.closed.Load())
		require.EqualValues(t, 1, b.Evictions())

		fresh.Buffer(4 * mib)
		require.True(t, fresh.Evicted(), "the limit holds although the evicted connection has not ended yet")
	})
}

func TestReservations(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(16 * mib)
		first, oldest, middle, newest := open(b), open(b), open(b), open(b)
		require.False(t, first.receive(8))
		require.EqualValues(t, 8, b.Used(), "a length field reserves nothing")
		require.False(t, first.receive(progressBytes))
		time.Sleep(time.Minute)
		require.False(t, first.closed.Load(), "nobody waits")

		for _, c := range []*testConn{oldest, middle, newest} {
			require.True(t, c.receive(progressBytes))
		}
		for i := range 10 {
			require.False(t, first.receive((i+2)*progressBytes))
			time.Sleep(stallTimeout / 2)
		}
		require.False(t, first.closed.Load(), "slow, but moving")
		time.Sleep(stallTimeout)
		require.True(t, first.closed.Load())
		previous := first
		for _, c := range []*testConn{oldest, newest, middle} {
			require.False(t, c.resumed.Load())
			previous.Account.Close()
			require.True(t, c.resumed.Load())
			require.False(t, c.receive(progressBytes))
			previous = c
		}
		previous.Account.Close()
		require.Zero(t, b.Used())
	})
}

func TestQueuedRequests(t *testing.T) {
	b := New(16 * mib)
	greedy, modest := open(b), open(b)
	require.True(t, greedy.Enqueue(8*mib))
	require.False(t, greedy.Enqueue(100))
	require.False(t, modest.Retain(100))
	require.True(t, modest.Enqueue(100))
	greedy.Account.Close()
	require.EqualValues(t, 8*mib+100, b.Used(), "requests outlive their connection")
	greedy.Dequeue(8 * mib)
	require.True(t, modest.Enqueue(mib))
}

func TestParkedRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(16 * mib)
		modest, greedy := open(b), open(b)
		require.True(t, modest.Park(mib))
		require.True(t, greedy.Park(14*mib))
		synctest.Wait()
		require.False(t, greedy.Park(2*mib))
		require.True(t, greedy.closed.Load())
		require.False(t, modest.closed.Load())
		greedy.Account.Close()
		greedy.Unpark(mib) // answered while the connection ended
		require.False(t, greedy.Park(1))
		require.EqualValues(t, mib, b.Used())
	})
}

func TestLimitHasRoomForFrames(t *testing.T) {
	require.EqualValues(t, 64*mib, New(0).SetLimit(mib, 16*mib))
	require.EqualValues(t, 100*mib, New(0).SetLimit(100*mib, 16*mib))
}

func TestPauseOfTheProcessEvictsNobody(t *testing.T) {
	defer func(old time.Time) { origin = old }(origin)
	synctest.Test(t, func(t *testing.T) {
		b := New(16 * mib)
		holder, waiter := open(b), open(b)
		defer waiter.Account.Close()
		require.False(t, holder.receive(progressBytes))
		require.True(t, waiter.receive(progressBytes))
		b.mu.Lock()
		origin = origin.Add(-time.Minute) // time passes while nothing runs
		b.mu.Unlock()
		time.Sleep(stallTimeout / 2)
		require.False(t, holder.closed.Load())
		time.Sleep(stallTimeout)
		require.True(t, holder.closed.Load())
	})
}
