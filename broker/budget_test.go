package broker

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/budget"
	"skylark/reactor"
	"skylark/reactor/gnet"
)

func TestParkedPullsCountInTheBudget(t *testing.T) {
	limit := budget.New(1 << 20)
	b := start(t, setup{conf: "flushDiskType=SYNC_FLUSH\n", engine: func(o reactor.Options) reactor.Engine {
		o.Budget = limit
		return gnet.New(o)
	}})
	b.createTopic("T", 2, 6)
	modest := b.begin(pullRequest("G", "T", 0, 0, time.Hour))
	b.eventually(func() bool { return b.Parked() == 1 })
	greedy := b.dial()
	for range 4000 {
		_ = greedy.Send(pullRequest("G", "T", 1, 0, time.Hour)) // fails once the broker has closed the connection
	}
	b.eventually(func() bool { return greedy.Err() != nil && b.Parked() == 1 })
	b.mustSend("T", 0, "", "x")
	require.Equal(t, []string{"x"}, bodies(t, await(t, modest)))
	b.eventually(func() bool { return limit.Used() == 0 })
}
