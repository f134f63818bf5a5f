package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/ops"
	"skylark/skylarktest"
)

func TestDiskUseAndShorterRetention(t *testing.T) {
	t.Run("unread", func(t *testing.T) { checkShorterRetention(t, false) })
	t.Run("unacknowledged", func(t *testing.T) { checkShorterRetention(t, true) })
}

func checkShorterRetention(t *testing.T, popped bool) {
	s := newShell(t, skylarktest.WithProperty("mappedFileSizeCommitLog", "65536"))
	s.ok("topic create orders -q 1")
	s.ok("group create billing")
	require.NoError(t, s.client.CommitOffset(t.Context(), s.sys.BrokerAddr(), "billing", "orders", 0, 0))
	s.ok("message send orders later --delay 1h") // holds the log
	for range 5 {
		s.send("orders", strings.Repeat("x", 40000))
	}
	if popped {
		s.call(ops.Request(codec.ReqPopMessage, &codec.PopMessageRequestHeader{ConsumerGroup: "billing", Topic: "orders",
			MaxMsgNums: 5, InvisibleTime: 3600_000, BornTime: time.Now().UnixMilli()}))
	}
	s.await("topic get orders", `log-bytes: +20\d{4}$`)
	s.ok("topic list", `^orders .* 20\d{4} +0$`)
	require.NotContains(t, s.ok("group diagnose billing --window 1ms"), "unread-expiring")

	s.expect(ExitUsage, "config set commitLogMaxBytes 131072", "drops 196608 bytes with 3 unread messages of group billing")
	s.ok("config set fileReservedTime 1", "0 unread messages")
	s.expect(ExitUsage, "config set deleteAtAnyHour true", "--yes")
	s.ok("config get commitLogMaxBytes", " 0$")
	s.ok("config set commitLogMaxBytes 131072 -y")
	s.ok("group diagnose billing --window 1ms", "no-consumer", "unread-expiring", "because of commitLogMaxBytes")
	s.ok("config set commitLogMaxBytes 262144")
	s.ok("config set commitLogMaxBytes 0")
}
