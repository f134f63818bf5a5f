package replication_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/client"
)

// With fixed roles, the HA port takes any slave, and the stranger's access control hides its settings.
func TestFixedSlaveCopiesNoStrangerThatDeniesItEverything(t *testing.T) {
	stranger := StartReplica(t, ACLConf+"brokerName=broker-b\n")
	stranger.MustSend("T", 0, "", "foreign")
	slave := StartSlaveOf(t, stranger, "")
	require.Eventually(t, func() bool {
		return slave.Cluster.Linked() || strings.Contains(slave.Log.String(), client.ErrOtherBroker.Error())
	}, time.Minute, 10*time.Millisecond)
	require.False(t, slave.Cluster.Linked())
	require.Zero(t, slave.Store().MaxPhyOffset())
}
