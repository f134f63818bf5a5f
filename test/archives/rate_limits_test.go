//go:build interop

package archives

import (
	"maps"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/rate"
	"skylark/test/internal/rig"
)

// Java ignores the limits, and keeps them when it rewrites its tables. They hold again under Skylark.
func TestRateLimitsGoToJavaAndBack(t *testing.T) {
	rig.QuickJVMs()
	n := newNode(t, map[string]string{"userMaxSendRate": "1000", "timerWheelEnable": "false",
		"mappedFileSizeConsumeQueue": "600000", "maxHashSlotNum": "100000", "maxIndexNum": "400000"})
	secure := map[string]string{"authenticationEnabled": "true",
		"innerClientAuthenticationCredentials": `{"accessKey":"root","secretKey":"root-secret"}`}
	maps.Copy(secure, n.settings)
	require.NoError(t, os.WriteFile(n.dir+"/conf/broker.conf", rig.Properties(secure), 0o600))
	logIn := func(user string) {
		require.NoError(t, n.Client.Close())
		n.Client = client.New(client.Options{CallTimeout: waitLimit,
			Credentials: client.Credentials{AccessKey: user, SecretKey: user + "-secret"}})
	}
	logIn("root")
	n.start()
	n.createTopic("T", map[string]string{rate.SendRate: "1"})
	group := body.NewSubscriptionGroupConfig("limited")
	group.Attributes = map[string]string{"+" + rate.ReceiveRate: "1"}
	require.NoError(t, n.Client.CreateGroup(t.Context(), n.addr, group))
	user := codec.NewRequest(codec.ReqAuthCreateUser)
	user.Set("username", "ann")
	user.Body = []byte(`{"username":"ann","password":"ann-secret","attributes":{"max.send.bytes":"1"}}`)
	_, err := n.Client.Do(t.Context(), n.addr, user)
	require.NoError(t, err)
	n.fill("T", 0, 1, 1)
	require.NoError(t, n.process.Stop())
	pulled := func() int {
		r, err := n.Client.Pull(t.Context(), n.addr, client.PullRequest{Group: "limited", Topic: "T"})
		require.NoError(t, err)
		return int(r.NextBeginOffset)
	}

	java := n.startJava()
	n.fill("T", 1, 30, 1)
	await(t, func() bool { return pulled() == 30 })
	n.createTopic("T", nil)
	n.createTopic("U", nil)
	require.NoError(t, n.Client.CreateGroup(t.Context(), n.addr, body.NewSubscriptionGroupConfig("limited")))
	require.NoError(t, java.Stop())

	require.NoError(t, os.WriteFile(n.dir+"/conf/broker.conf", rig.Properties(secure), 0o600))
	n.start()
	require.Equal(t, sequence(0, 30), n.offsets("T"))
	require.Equal(t, 1, pulled())
	await(t, func() bool {
		err := n.trySend("T", 1, "k", "m")
		return err != nil && strings.Contains(err.Error(), "topic T is limited")
	})
	logIn("ann")
	n.fill("U", 0, 1, 1)
	require.ErrorContains(t, n.trySend("U", 0, "k", "m"), rate.SendBytes)
}
