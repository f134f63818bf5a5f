//go:build interop

package interop

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
)

// TestLogLimit runs real clients on a log that has lost its start to commitLogMaxBytes. The gRPC group had not read it.
func TestLogLimit(t *testing.T) {
	if *flagTarget != "skylark" || *flagNamesrv != "" || *flagClients != "" {
		t.Skip("it needs a Skylark of its own, and no -clients")
	}
	w := newWork(t)
	w.settings = liteProperties + "commitLogMaxBytes=134217728\ncleanResourceInterval=200\n"
	sys := startSystem(t, w)
	prepareProxy(t, sys, "cut")
	send := func(topic string, bytes int) {
		_, err := sys.Client.Send(t.Context(), sys.broker, &codec.SendMessageHeader{ProducerGroup: []byte("p"),
			Topic: []byte(topic)}, make([]byte, bytes))
		require.NoError(t, err)
	}
	send("cut_simple", 1)
	require.NoError(t, sys.Client.CommitOffset(t.Context(), sys.broker, "cut_g_simple", "cut_simple", 0, 0))
	for range 130 {
		send("cut_late", 1<<20)
	}
	require.Eventually(t, func() bool {
		first, _ := sys.Client.MinOffset(t.Context(), sys.broker, "cut_simple", 0)
		return first == 1
	}, readyTimeout, 50*time.Millisecond)
	runClient(t, w, sys, grpcClient, w.build(t, grpcClient), "simple", "ENDPOINT="+sys.grpc, "PREFIX=cut").
		report(t, grpcClient.name, tally{})
	for _, c := range clients {
		if c.name == "java-5.5" || c.name == "go-remoting" {
			runClient(t, w, sys, c, w.build(t, c), "send-sync|filter-tag").report(t, c.name, tally{})
		}
	}
}
