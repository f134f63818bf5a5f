package namesrv

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/networks"
)

// withNetworks gives f a connection to each port of a name server.
func withNetworks(t *testing.T, f func(t *testing.T, in, out *client.Conn)) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, nil, "networkPorts=out=9877\nsupportActingMaster=true")
		out, err := client.Dial(t.Context(), "10.0.0.1:9877", client.Options{Dialer: memDialer{r.net}})
		require.NoError(t, err)
		defer out.Close()
		f(t, r.dial(), out)
	})
}

const peersTopic = codec.SyncBrokerMemberGroupPrefix + "broker-a"

func (b brokerSays) advertise(addrs, masterAddrs string) *codec.Command {
	b.topics = []string{"T", peersTopic}
	req := b.register()
	req.Set(networks.ExtAddrs, addrs)
	req.Set(networks.ExtMasterAddrs, masterAddrs)
	return req
}

func wantAddrs(t *testing.T, c *client.Conn, want string) {
	t.Helper()
	for range 2 { // the second comes from the cache
		require.Equal(t, "map["+want+"]", fmt.Sprint(addrsOf(t, c, "T")["broker-a"]))
	}
}

func TestThePortChoosesTheAddresses(t *testing.T) {
	withNetworks(t, func(t *testing.T, in, out *client.Conn) {
		master := brokerSays{addr: "a:1"}
		ok(t, in, master.advertise("out=x:1;other=y:1", ""))
		ok(t, in, brokerSays{addr: "java:1", id: 2}.advertise("", ""))
		wantAddrs(t, in, "0:a:1 2:java:1")
		wantAddrs(t, out, "0:x:1 2:java:1")

		registration := master.advertise("out=x:2", "default=m:1;out=m:2")
		registration.Set(codec.ExtZoneName, "z")
		ok(t, in, registration)
		wantAddrs(t, in, "0:m:1 2:java:1")
		wantAddrs(t, out, "0:m:2 2:java:1")
		require.Contains(t, clusters(t, in), "0:a:1")
		require.Contains(t, clusters(t, out), "0:x:2")
		require.Equal(t, "a:1", ok(t, in, brokerSays{addr: "java:1", id: 2}.advertise("", "")).Get("masterAddr"))

		zoned, ofBroker := routeRequest("T"), routeRequest("T")
		zoned.Set(codec.ExtZoneMode, "true")
		zoned.Set(codec.ExtZoneName, "z")
		ofBroker.Set(networks.ExtDirect, "true")
		members := request(codec.ReqGetBrokerMemberGroup,
			&codec.GetBrokerMemberGroupRequestHeader{ClusterName: "DefaultCluster", BrokerName: "broker-a"})
		ok(t, in, registration)
		for req, want := range map[*codec.Command]string{zoned: "m:2", ofBroker: "a:1", members: "a:1",
			routeRequest(peersTopic): "a:1", request(codec.ReqGetSystemTopicListFromNS, nil): "x:2"} {
			require.Contains(t, string(ok(t, out, req).Body), `"`+want+`"`)
		}

		require.Contains(t, call(t, in, master.advertise("out=x", "")).Remark, `"x" is not host:port`)
		for _, addr := range []string{"x:3", "x:4"} {
			ok(t, in, master.advertise("out="+addr, ""))
			wantAddrs(t, out, "0:"+addr+" 2:java:1")
		}
	})
}

func TestFixedAddressOutlastsAnElection(t *testing.T) {
	withNetworks(t, func(t *testing.T, in, out *client.Conn) {
		ok(t, in, brokerSays{addr: "a:1"}.advertise("out=x:1", "out=m:1"))
		ok(t, in, brokerSays{addr: "b:1", id: 2}.advertise("out=x:2", "out=m:1"))
		ok(t, in, brokerSays{addr: "a:1", id: 1}.advertise("out=x:1", "out=m:1"))
		wantAddrs(t, out, "0:m:1 1:x:1 2:x:2")
		ok(t, in, brokerSays{addr: "b:1"}.advertise("out=x:2", "out=m:1"))
		<-time.After(vacancyTime / 2)
		ok(t, in, brokerSays{addr: "b:1"}.unregister())
		<-time.After(vacancyTime - time.Second)
		wantAddrs(t, out, "0:m:1 1:x:1")
		wantAddrs(t, in, "1:a:1")
		<-time.After(2 * time.Second)
		synctest.Wait()
		wantAddrs(t, out, "1:x:1")
	})
}

func TestActingMasterKeepsItsOwnAddress(t *testing.T) {
	withNetworks(t, func(t *testing.T, in, out *client.Conn) {
		ok(t, in, brokerSays{addr: "a:1", acting: true}.advertise("out=x:1", "out=m:1"))
		ok(t, in, brokerSays{addr: "b:1", acting: true, id: 1}.advertise("out=x:2", "out=m:1"))
		ok(t, in, brokerSays{addr: "a:1"}.unregister())
		wantAddrs(t, out, "0:x:2")
	})
}
