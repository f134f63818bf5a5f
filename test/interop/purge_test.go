//go:build interop

package interop

import (
	"testing"

	"skylark/test/internal/rig"
)

// TestPurge has real consumers, running and new, pass purged messages. The clients have that scenario only if PURGE_WITH
// names the program that purges, since Java's broker cannot.
func TestPurge(t *testing.T) {
	if *flagTarget != "skylark" || *flagNamesrv != "" || *flagClients != "" {
		t.Skip("it needs a Skylark of its own, and no -clients")
	}
	w := newWork(t)
	w.settings = liteProperties
	sys := startSystem(t, w)
	prepareProxy(t, sys, "p")
	run := func(c client) {
		runClient(t, w, sys, c, w.build(t, c), "purge", "PURGE_WITH="+rig.Binary(t), "ENDPOINT="+sys.grpc, "PREFIX=p").
			report(t, c.name, tally{})
	}
	run(grpcClient)
	for _, c := range clients {
		if c.name == "java-5.5" || c.name == "go-remoting" {
			run(c)
		}
	}
}
