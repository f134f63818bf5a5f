//go:build interop

package archives

import (
	"math"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/testkit/launch"
	"skylark/test/internal/rig"
)

// The second replica joins when the oldest messages are in the tier only, and the master dies during an upload.
func TestNewMasterContinuesOnS3(t *testing.T) {
	s, dir, controller := startServer(t), t.TempDir(), rig.Local(freePort(t))
	require.NoError(t, os.WriteFile(dir+"/conf", rig.Properties(map[string]string{"controllerDLegerGroup": "g",
		"controllerDLegerPeers": "n0-" + controller, "controllerDLegerSelfId": "n0",
		"controllerStorePath": dir + "/data"}), 0o644))
	p, err := launch.Start(dir+"/log", rig.Binary(t), "controller", "-c", dir+"/conf")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, p.Kill()) })
	require.NoError(t, p.AwaitPort(t.Context(), controller))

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
	await(t, func() bool {
		req := codec.NewRequest(codec.ReqControllerGetSyncStateData)
		req.Body = []byte(`["broker-a"]`)
		answer, err := next.client.Do(t.Context(), controller, req)
		var all body.BrokerReplicasInfo
		return err == nil && body.Decode(answer.Body, &all) == nil && len(all.ReplicasInfoTable["broker-a"].InSyncReplicas) == 2
	})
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
