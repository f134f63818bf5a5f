package messaging_test

import (
	"bytes"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
)

// A pull that is parked, and the message that wakes it, allocate nothing.
func TestParkedPullAllocatesNothing(t *testing.T) {
	if RaceEnabled {
		t.Skip("the race detector allocates")
	}
	b := StartBroker(t, "mappedFileSizeCommitLog=16777216\nmessageIndexEnable=false\n")
	b.CreateTopic("T", 1, 6)
	b.CreateGroup("g", nil)
	b.Do(PullRequest("g", "T", 0, 0, 0)) // the first waits for the list of readers
	const runs, warm = 300, 20
	pulls := NewLoop(t, b, Repeat(runs+warm+1, func(i int) *codec.Command {
		return PullRequest("g", "T", 0, codec.QueueOffset(i), time.Minute)
	})...)
	send := NewLoop(t, b, SendRequest("T", 0, BenchProps, bytes.Repeat([]byte("x"), 100)))
	frames, next := pulls.Frames, 0
	once := func() {
		for !b.Store().CanAppend(64 << 10) {
			runtime.Gosched()
		}
		pulls.Frames = frames[next : next+1]
		next++
		pulls.Turn()
		send.Turn()
		for b.Parked() > 0 {
			runtime.Gosched()
		}
	}
	for range warm {
		once()
	}
	require.Less(t, testing.AllocsPerRun(runs, once), 1.0)
}
