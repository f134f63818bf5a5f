package cli

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/skylarktest"
)

func TestDiskUseAndShorterRetention(t *testing.T) {
	s := newShell(t, skylarktest.WithProperty("mappedFileSizeCommitLog", "65536"))
	s.ok("topic create orders -q 1")
	s.ok("group create billing")
	require.NoError(t, s.client.CommitOffset(t.Context(), s.sys.BrokerAddr(), "billing", "orders", 0, 0))
	s.ok("message send orders later --delay 1h") // holds the log
	for range 5 {
		s.send("orders", strings.Repeat("x", 40000))
	}
	s.await("topic get orders", `log-bytes: +20\d{4}$`)
	s.ok("topic list", `^orders .* 20\d{4} +0$`)
	require.NotContains(t, s.ok("group diagnose billing"), "unread-expiring")

	s.expect(ExitUsage, "config set commitLogMaxBytes 131072", "drops 196608 bytes with 3 unread messages of group billing")
	s.ok("config set fileReservedTime 1", "0 unread messages")
	s.expect(ExitUsage, "config set deleteAtAnyHour true", "--yes")
	s.ok("config get commitLogMaxBytes", " 0$")
	s.ok("config set commitLogMaxBytes 131072 -y")
	s.ok("group diagnose billing", "no-consumer", "unread-expiring", "because of commitLogMaxBytes")
	s.ok("config set commitLogMaxBytes 262144")
	s.ok("config set commitLogMaxBytes 0")
}
