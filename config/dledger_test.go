package config

import (
	"testing"

	"github.com/stretchr/testify/require"
)

const dLedgerMember = "enableDLegerCommitLog=true\ndLegerGroup=g\ndLegerSelfId=n1\nstorePathRootDir=/s\n" +
	"dLegerPeers=n0-my-host:1; n1-b:2;n2-c:3;\n"

func TestDLedgerMemberIsAQuorumReplica(t *testing.T) {
	set := NewBrokerSet()
	warnings, err := set.Load(mustParse(t, dLedgerMember+
		"brokerRole=SLAVE\nbrokerId=-1\ntotalReplicas=1\nbindAddress=127.0.0.1"))
	require.NoError(t, err)
	require.Empty(t, warnings)
	require.Equal(t, "my-host:1;b:2;c:3", set.Broker().ControllerAddr)
	require.Equal(t, 3, set.Store().TotalReplicas)
	embedded := set.EmbeddedController()
	require.Equal(t, "/s/controller", embedded.Controller().ControllerStorePath)
	require.Equal(t, "127.0.0.1", embedded.Server().BindAddress)

	_, err = set.Apply(map[string]string{"haAckRule": "auto"}, nil)
	require.ErrorContains(t, err, "want majority")
	_, err = NewBrokerSet().Load(mustParse(t, set.Describe()))
	require.NoError(t, err)
	require.Nil(t, NewBrokerSet().EmbeddedController())
}

func TestDLedgerMistakes(t *testing.T) {
	for line, want := range map[string]string{
		"dLegerPeers=":              "want the members",
		"dLegerPeers=n0-a:1,n1-b:2": "is not id-host:port",
		"dLegerPeers=n0-a:1;n1-a:1": "repeats",
		"dLegerSelfId=n3":           "n0, n1, n2",
		"dLegerGroup=":              "want a name",
		"dLegerPeers=n1-a:10912":    "haListenPort=10912",
	} {
		_, err := NewBrokerSet().Load(mustParse(t, dLedgerMember+line))
		require.ErrorContains(t, err, want, line)
	}
}
