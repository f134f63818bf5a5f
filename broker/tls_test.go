package broker

import (
	"fmt"
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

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

func startWithHAPort(t *testing.T, conf string) *testBroker {
	return start(t, setup{conf: conf, prepare: func(b *Broker) { b.o.ListenHA = "127.0.0.1:0" }})
}

func TestStartNamesOpenPorts(t *testing.T) {
	ca := testcert.NewAuthority(t)
	for _, conf := range []string{aclConf, aclConf + clusterTLSConf(t, ca, "connect")} {
		b := startWithHAPort(t, conf)
		require.Contains(t, b.log.String(), fmt.Sprint(`to anybody" part=broker haListenPort=`, b.HAAddr()))
	}
	for _, conf := range []string{"", aclConf + clusterTLSConf(t, ca, "require")} {
		require.NotContains(t, startWithHAPort(t, conf).log.String(), "anybody")
	}
}

func TestOnlyMembersCopyTheLog(t *testing.T) {
	ca := testcert.NewAuthority(t)
	master := startWithHAPort(t, clusterTLSConf(t, ca, "require"))
	master.mustSend("T", 0, "", string(make([]byte, 100_000)))
	slave := startBroker(t, clusterTLSConf(t, ca, "connect")+
		fmt.Sprintf("brokerRole=SLAVE\nbrokerId=1\nhaMasterAddress=%s\n", master.HAAddr()))
	slave.waitQueue("T", 0, 1)

	outsider, err := net.Dial("tcp", master.HAAddr().String())
	require.NoError(t, err)
	defer outsider.Close()
	_, err = outsider.Write(make([]byte, 8)) // a slave's report of offset 0
	require.NoError(t, err)
	n, _ := io.CopyN(io.Discard, outsider, 1)
	require.Zero(t, n)

	settings := string(master.call(codec.ReqGetBrokerConfig, nil, nil).Body)
	require.Contains(t, settings, "tls.cluster.mode=require")
	require.NotContains(t, settings+master.log.String(), "hush-key")
}
