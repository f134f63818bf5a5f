package cli

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/ops"
)

func TestPurgeAndRetention(t *testing.T) {
	s := newShell(t)
	s.ok("topic create orders -q 1 --attributes reserve.time=100")
	s.ok("group create billing")
	s.send("orders", "a")
	s.send("orders", "b")
	last := s.send("orders", "c")
	s.call(ops.Request(codec.ReqUpdateConsumerOffset,
		&codec.UpdateConsumerOffsetRequestHeader{ConsumerGroup: "billing", Topic: "orders", CommitOffset: 1}))

	s.ok("topic update orders --attributes reserve.time=200")
	s.input = s.ok("export", `reserve.time: "200"`)
	s.ok("apply -", "nothing to change")
	for _, shorter := range []string{"199", "", "-1"} {
		s.expect(ExitUsage, "topic update orders --attributes reserve.time="+shorter, "drops 0 messages", "--yes")
	}
	s.input = "topics: [{name: orders, attributes: {reserve.time: 1}}]"
	s.expect(ExitUsage, "apply -", "drops 0 messages", "--yes")
	for _, bad := range []string{"-2", "876001", "2d"} {
		s.expect(ExitUsage, "topic update orders --attributes reserve.time="+bad, "reserve.time .* 1 to 876000")
	}

	s.expect(ExitUsage, "topic purge orders --before 2999-01-01", "in the future")
	s.expect(ExitUsage, "topic purge orders --before soon", "not a time")
	s.expect(ExitUsage, "topic purge TBW102 -y", "belongs to the broker")
	s.ok("topic purge orders --before 1h -y", "drops 0 messages")
	s.expect(ExitUsage, "topic purge orders", "drops 3 messages, 2 unread by billing", "--yes")
	require.Equal(t, &ops.Loss{Messages: 3, Unread: 2}, result[ops.Plan](s, "topic purge orders -y").Loss)
	s.ok("topic get orders", "messages: +0")
	s.expect(ExitNotFound, "message get "+last.OffsetID)
	s.send("orders", "d")
	require.NotContains(t, s.ok("message list orders"), last.ID)
}
