package replicas

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// That is the usual case when a whole cluster starts.
func TestControllerThatIsSilentAtTheStartIsAskedAgainInASecond(t *testing.T) {
	n := newNode(t, newGroup(t), Options{})
	n.m.votes.enabled = true
	n.m.Tick(n.now)
	for _, r := range n.m.Work().Requests {
		a := &Answer{Kind: r.Kind, Err: errNetwork}
		if r.To == n.g.leader {
			a = n.g.answer(&r)
		}
		n.m.Answer(n.now, r.ID, a)
	}
	n.settle()
	require.Equal(t, "c1", n.m.Leader())
	require.NotContains(t, n.m.votes.controllers, "c2")

	n.now = n.now.Add(time.Second)
	n.m.Tick(n.now)
	n.settle()
	require.Contains(t, n.m.votes.controllers, "c2")
}
