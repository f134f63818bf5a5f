package cluster

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/servicetest"
)

const (
	controllerMode = "enableControllerMode=true\ncontrollerAddr=c:1\n"
	quorumOf       = controllerMode + "haAckRule=majority\ntotalReplicas="
)

func TestWhatSendOKMeans(t *testing.T) {
	f := func(conf, want string) {
		servicetest.Run(t, conf, func(t *testing.T, e *servicetest.Env) {
			node := &Node{o: Options{Config: e.Config}}
			require.Equal(t, "in the master's page cache"+want, node.SendOKMeans(), conf)
		})
	}
	f("", "; no replica is awaited")
	f("brokerRole=SYNC_MASTER", " and received by 1 slave")
	f("brokerRole=SYNC_MASTER\nhaAckRule=java5", "; no replica is awaited")
	f(controllerMode+"brokerRole=SYNC_MASTER", "; no replica is awaited")
	f(controllerMode+"allAckInSyncStateSet=true", " and received by the whole SyncStateSet, of at least 1 with the master")
	f(quorumOf+"3", " and received by 1 of the slaves, a majority with the master")
	f(quorumOf+"4", " and received by 2 of the slaves, a majority with the master")
}

func TestQuorumKeepsOnlyShorterTimeouts(t *testing.T) {
	for millis, want := range map[string]time.Duration{"300": 300 * time.Millisecond, "60000": quorumMaxLag} {
		servicetest.Run(t, quorumOf+"3\nhaMaxTimeSlaveNotCatchup="+millis, func(t *testing.T, e *servicetest.Env) {
			node := &Node{o: Options{Config: e.Config}}
			require.Equal(t, want, node.haLive().MaxTimeSlaveNotCatchup)
		})
	}
}
