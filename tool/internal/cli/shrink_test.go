package cli

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/ops"
)

func TestRemovedQueuesAreDrainedFirst(t *testing.T) {
	s := newShell(t)
	s.ok("topic create T -q 4")
	s.ok("group create g")
	s.ok("group reset g T --to earliest -y")
	for _, queue := range []int{1, 3, 3} {
		s.put("T", queue, []byte("m"), 0)
	}
	s.await("topic update T -q 2 --dry-run", `first drains 2 unread messages .*\(g: 2\)`)
	queues := func() [2]int32 {
		c := result[ops.Topic](s, "topic get T").Configs[0]
		return [2]int32{*c.Queues, *c.WriteQueues}
	}
	plan, err := s.session().UpdateTopic(t.Context(),
		&ops.TopicUpdate{TopicSpec: ops.TopicSpec{Name: "T", Queues: new(int32(2))}, Grace: "0s"})
	require.NoError(t, err)
	waits := 0
	plan.Waiting = func(string) {
		require.Equal(t, [2]int32{4, 2}, queues())
		s.ok("group reset g T -q 3 --to latest -y")
		if waits++; waits == 1 { // from a producer with the old route
			s.put("T", 3, []byte("late"), 0)
		}
	}
	require.NoError(t, plan.Run(t.Context(), nil))
	require.Equal(t, 2, waits)
	require.Equal(t, [2]int32{2, 2}, queues())
	s.ok("topic update T -q 1 --no-drain -y", "hides 1 unread")
	require.Equal(t, [2]int32{1, 1}, queues())
}
