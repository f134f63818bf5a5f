package messaging_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/internal/budget"
	"skylark/reactor"
	"skylark/reactor/gnet"
)

func TestParkedPullsCountInTheBudget(t *testing.T) {
	limit := budget.New(1 << 20)
	b := Start(t, Setup{Conf: "flushDiskType=SYNC_FLUSH\n", Engine: func(o reactor.Options) reactor.Engine {
		o.Budget = limit
		return gnet.New(o)
	}})
	b.CreateTopic("T", 2, 6)
	modest := b.Begin(PullRequest("G", "T", 0, 0, time.Hour))
	b.Eventually(func() bool { return b.Parked() == 1 })
	greedy := b.Dial()
	for range 4000 {
		_ = greedy.Conn.Send(PullRequest("G", "T", 1, 0, time.Hour)) // fails once the broker has closed the connection
	}
	b.Eventually(func() bool { return greedy.Err() != nil && b.Parked() == 1 })
	b.MustSend("T", 0, "", "x")
	require.Equal(t, []string{"x"}, Bodies(t, Await(t, modest)))
	b.Eventually(func() bool { return limit.Used() == 0 })
}
