//go:build interop

package archives

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/test/internal/rig"
)

// The second replica joins when the oldest messages are in the tier only, and the master dies during an upload.
func TestNewMasterContinuesOnS3(t *testing.T) {
	s, c := startServer(t), rig.New(t, client.Options{})
	controller := c.Start(rig.Server{Role: "controller", Port: freePort(t)}).Addr()
	l := startLink(t, s)
	replica := map[string]string{"enableControllerMode": "true", "controllerAddr": controller, "allAckInSyncStateSet": "true",
		"haMaxTimeSlaveNotCatchup": "60000", "controllerHeartBeatTimeoutMills": "60000", "tieredStoreGroupCommitCount": "10"}
	old, next := newNode(t, replica, tierAt(l.addr)), newNode(t, replica, tierAt(s.addr))
	awaitMaster := func(n *node) { await(t, func() bool { return n.trySend("BenchmarkTest", 0, "k", "probe") == nil }) }
	old.start()
	awaitMaster(old)
	for _, topic := range []string{"Busy", "Quiet"} {
		old.createTopic(topic, nil)
		old.fill(topic, 0, 100, math.MaxInt)
	}
	old.expire()
	next.start()
	c.AwaitInSync(controller, "broker-a", 2)
	await(t, func() bool { return next.info("replicaLacks") == "" })
	l.fault.Store(stalling)
	old.fill("Busy", 100, 200, math.MaxInt)
	await(t, func() bool { return l.hits.Load() > 0 })
	require.NoError(t, old.process.Kill())

	awaitMaster(next)
	next.fill("Busy", 200, 300, math.MaxInt)
	next.fill("Quiet", 100, 300, math.MaxInt)
	next.expire()
	for _, topic := range []string{"Busy", "Quiet"} {
		require.Equal(t, sequence(0, 300), next.offsets(topic))
		next.requireFound(topic, "k50", 50)
	}
}
