package operations_test

import (
	"net/netip"
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/latency"
	"skylark/internal/testkit/errorfs"
)

// A send that waits for a slow disk leaves a line that says so.
func TestSlowSendIsExplained(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := NewDisk(errorfs.OpMsync)
		b := Start(t, Setup{FS: d, Virtual: true, Conf: "flushDiskType=SYNC_FLUSH\n"})
		b.CreateTopic("T", 4, 6)
		b.MustSend("T", 0, "", "quick")
		release := d.Stall(t)
		answer := b.Begin(SendRequest("T", 3, "", []byte("x")))
		synctest.Wait()
		time.Sleep(1200 * time.Millisecond)
		release()
		require.Equal(t, codec.RespSuccess, Await(t, answer).Code)
		synctest.Wait()
		require.Regexp(t, regexp.MustCompile(`level=WARN msg="slow request" part=broker remote=\S+ code=310 class=send topic=T `+
			`queueId=3 total=1.2s stages="flush=1.2s" requests=1 queueDepth=0 notLogged=0`), b.Log.String())
		require.NotContains(t, b.Log.String(), "queueId=0 total")

		info := b.RuntimeInfo()
		require.Equal(t, "1", info["slowRequests"])
		require.Contains(t, info["latency_send"], "n=2 ")
		require.Contains(t, info["latency_send_flush"], "n=2 ")
		require.NotEmpty(t, info["goGcPauses"])
		require.NotEmpty(t, info["putLatency99"])
		Elapse(latency.ReportInterval)
		require.Regexp(t, regexp.MustCompile(`level=INFO msg="latency of the last minute".* sendSlow=1 .*gcPauseMax=`),
			b.Log.String())
	})
}

// The threshold is taken from the configuration; 0 means that nothing is slow.
func TestSlowRequestsSwitchedOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := NewDisk(errorfs.OpMsync)
		b := Start(t, Setup{FS: d, Virtual: true, Conf: "flushDiskType=SYNC_FLUSH\nslowRequestMillis=0\n"})
		b.CreateTopic("T", 4, 6)
		release := d.Stall(t)
		answer := b.Begin(SendRequest("T", 3, "", []byte("x")))
		time.Sleep(2 * time.Second)
		release()
		require.Equal(t, codec.RespSuccess, Await(t, answer).Code)
		synctest.Wait()
		require.NotContains(t, b.Log.String(), "slow request")
	})
}

// Every request is counted once, in its class, whoever answers it.
func TestRequestsAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Start(t, Setup{Virtual: true})
		b.CreateTopic("T", 1, 6)
		b.CreateGroup("g", nil)
		var slow latency.Span // after a slow request the stages of every turn are measured, and not those of a sample
		slow.Begin(b.Recorder, 0, 0, false)
		slow.Count(latency.Other, 0)
		time.Sleep(2 * time.Second)
		slow.End(netip.AddrPort{})
		before := b.Latency()
		const n = 64
		for i := range n {
			b.MustSend("T", 0, "", "x")
			synctest.Wait()
			answer := b.Do(PullRequest("g", "T", 0, codec.QueueOffset(i), 0))
			require.Equal(t, codec.RespSuccess, answer.Code, answer.Remark)
		}
		for i := range 3 { // parked, then woken by a send
			answer := b.Begin(PullRequest("g", "T", 0, codec.QueueOffset(n+i), time.Minute))
			synctest.Wait()
			require.Equal(t, 1, b.Parked())
			b.MustSend("T", 0, "", "x")
			require.Equal(t, codec.RespSuccess, Await(t, answer).Code)
		}
		expired := b.Begin(PullRequest("g", "T", 0, n+3, time.Second)) // not a slow request
		require.Equal(t, codec.RespPullNotFound, Await(t, expired).Code)
		synctest.Wait()
		s := b.Latency()
		s.Sub(before)
		require.EqualValues(t, n+3, s.Total[latency.Send].Count())
		require.EqualValues(t, n, s.Total[latency.Pull].Count())
		require.EqualValues(t, 4, s.Total[latency.Wake].Count())
		require.Zero(t, s.SlowCount())
		f := func(c latency.Class, stages ...latency.Stage) {
			t.Helper()
			for _, st := range stages {
				require.Positive(t, s.Stages[c][st].Count(), "%v %v", c, st)
			}
		}
		f(latency.Send, latency.Serve, latency.Append, latency.Write)
		f(latency.Pull, latency.Serve, latency.Read, latency.Write)
		require.Positive(t, s.Stages[latency.Send][latency.Dispatch].Count())
	})
}

// What waits in a business pool is told apart from what is served.
func TestQueueWaitIsAStage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := Start(t, Setup{Virtual: true})
		before := b.Latency()
		b.CreateTopic("T", 1, 6) // by the admin pool
		synctest.Wait()
		s := b.Latency()
		s.Sub(before)
		require.Positive(t, s.Total[latency.Other].Count())
		require.Positive(t, s.Stages[latency.Other][latency.Serve].Count())
	})
}
