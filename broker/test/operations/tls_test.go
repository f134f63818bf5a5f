package operations_test

import (
	"fmt"
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/codec"
	"skylark/internal/testkit/testcert"
)

func clusterTLSConf(t *testing.T, ca *testcert.Cert, mode string) string {
	conf := "tls.cluster.mode=" + mode + "\ntls.cluster.keyPassword=hush-key\n"
	for key, value := range ca.Settings(t, "tls.cluster") {
		conf += key + "=" + value + "\n"
	}
	return conf
}

func TestStartNamesOpenPorts(t *testing.T) {
	ca := testcert.NewAuthority(t)
	for _, conf := range []string{ACLConf, ACLConf + clusterTLSConf(t, ca, "connect")} {
		b := StartReplica(t, conf)
		require.Contains(t, b.Log.String(), fmt.Sprint(`to anybody" part=broker haListenPort=`, b.HAAddr()))
	}
	for _, conf := range []string{"", ACLConf + clusterTLSConf(t, ca, "require")} {
		require.NotContains(t, StartReplica(t, conf).Log.String(), "anybody")
	}
}

func TestOnlyMembersCopyTheLog(t *testing.T) {
	ca := testcert.NewAuthority(t)
	master := StartReplica(t, clusterTLSConf(t, ca, "require"))
	master.MustSend("T", 0, "", string(make([]byte, 100_000)))
	slave := StartBroker(t, clusterTLSConf(t, ca, "connect")+
		fmt.Sprintf("brokerRole=SLAVE\nbrokerId=1\nhaMasterAddress=%s\n", master.HAAddr()))
	slave.WaitQueue("T", 0, 1)

	outsider, err := net.Dial("tcp", master.HAAddr().String())
	require.NoError(t, err)
	defer outsider.Close()
	_, err = outsider.Write(make([]byte, 8)) // a slave's report of offset 0
	require.NoError(t, err)
	n, _ := io.CopyN(io.Discard, outsider, 1)
	require.Zero(t, n)

	settings := string(master.Call(codec.ReqGetBrokerConfig, nil, nil).Body)
	require.Contains(t, settings, "tls.cluster.mode=require")
	require.NotContains(t, settings+master.Log.String(), "hush-key")
}
