package cli

import (
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/skylarktest"
)

func TestMirror(t *testing.T) {
	t.Parallel()
	source, s := newShell(t, skylarktest.WithCredentials("root", "secret"), skylarktest.WithTLS()), newShell(t)
	source.flags = " --access-key root --secret-key secret --tls-ca " + source.sys.CAFile()
	source.ok("topic create orders -q 1 --type FIFO")
	source.ok("topic create audit -q 1")
	sent := source.send("audit", "hello")
	create := "mirror create move --from " + source.sys.NamesrvAddr() + " --source-ca " + source.sys.CAFile() +
		" --source-access-key root --source-secret-key "
	s.expect(ExitUsage, "mirror create move", "--from")
	s.expect(ExitUsage, create+"wrong", "a right is missing")
	s.expect(ExitUsage, create+"secret --map broker-a=other", "broker-a has no counterpart")
	s.expect(ExitNotFound, create+"secret --map broker-b=broker-a", "did you mean broker-a")
	s.ok(create+"secret --topics orders,nothing* --dry-run", "mirror 1 topic from broker-a +planned", "matches nothing")
	require.NotContains(t, s.ok("mirror list"), "move")

	source.ok("group create billing")
	s.ok(create + "secret --topics orders --groups billing --pop-hold 0s")
	require.NotContains(t, s.ok("mirror promote move --dry-run", "stop its producers yourself"), "write permission")
	s.ok("mirror delete move --yes")

	s.input = "secret\n"
	s.ok(create+"-", "mirror 2 topics")
	s.await("message list audit", sent.ID)
	s.ok("topic list", "^orders +FIFO +1 +R ")
	s.expect(ExitNotFound, "mirror status mvoe", "did you mean move")
	s.ok("mirror pause move")
	s.ok("mirror list", "^move +paused")
	s.expect(ExitUsage, "mirror promote move", "paused")
	s.ok("mirror resume move --rate 500")
	for _, line := range []string{"mirror status move -o json", "audit list -o json", "export"} {
		require.NotContains(t, s.ok(line), "secret")
	}
	s.expect(ExitNotFound, "mirror promote move --topics order", "did you mean orders")
	s.ok("mirror promote move --topics orders")
	source.ok("topic list", "^orders +FIFO +1 +R ", "^audit .* RW ")
	s.ok("topic list", "^orders +FIFO +1 +RW ", "^audit .* R ")
	s.expect(ExitUsage, "mirror delete move", "--yes")
	s.expect(ExitUsage, "mirror promote move --force", "answers, and will go on", "--yes")
	s.ok("mirror promote move --force --yes", "^audit +broker-a +0 +1 +1 ")
	s.ok("mirror status move", "state: +detached")
	s.ok("mirror delete move")
	s.send("audit", "again")
}
