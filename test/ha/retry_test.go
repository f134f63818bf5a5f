//go:build interop

package ha

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/testkit/javaoracle"
	"skylark/test/internal/rig"
)

// A route still names a broker that has become a slave. The real producers must go on to the other broker.
func TestProducersRetryElsewhere(t *testing.T) {
	c := newSite(t)
	// The slave knows no name server: a registration of its own would end the stale one.
	master, slave := c.node(ours, 0).start(), c.node(ours, 1, "namesrvAddr=").start()
	topic := &body.TopicConfig{TopicName: "T", ReadQueueNums: 2, WriteQueueNums: 2, Perm: 6, TopicFilterType: body.SingleTag}
	require.NoError(t, c.Client.CreateTopic(t.Context(), master.Addr(), topic))
	req := codec.NewRequest(codec.ReqRegisterBroker)
	codec.EncodeHeader(req, &codec.RegisterBrokerRequestHeader{BrokerName: "stale", BrokerAddr: slave.Addr(),
		ClusterName: "other", HAServerAddr: slave.Addr()})
	var err error
	var registration body.RegisterBrokerBody
	registration.TopicConfigSerializeWrapper.TopicConfigTable = map[string]*body.TopicConfig{"T": topic, "U": {TopicName: "U"}}
	req.Body, err = body.Encode(&registration)
	require.NoError(t, err)

	for version, code := range map[string]int{java49: codec.RespServiceNotAvailable, java55: codec.RespSystemBusy} {
		jars, err := javaoracle.Jars(t.Context(), rig.WorkDir(t), version)
		require.NoError(t, err)
		_, err = c.Client.Do(t.Context(), c.Namesrv, req)
		require.NoError(t, err)
		out, err := exec.CommandContext(t.Context(), "java", "-XX:TieredStopAtLevel=1", "-Duser.home="+t.TempDir(),
			"-cp", jars+"/*", "testdata/Send.java", c.Namesrv).CombinedOutput()
		require.NoError(t, err, "%s: %s", version, out)
		require.Contains(t, string(out), fmt.Sprintln("refused with", code))
		require.Equal(t, 20, strings.Count(string(out), "SEND_OK"))
	}
}
