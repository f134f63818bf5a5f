//go:build interop

package deploy

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/test/internal/rig"
)

// advertised returns the addresses of all brokers at a port of a name server.
func (s *site) advertised(namesrv string) (addrs []string) {
	c := client.New(client.Options{})
	defer c.Close()
	info, err := client.NewNameServers(c, []string{namesrv}).ClusterInfo(s.t.Context())
	require.NoError(s.t, err)
	for _, b := range info.BrokerAddrTable {
		addrs = slices.AppendSeq(addrs, maps.Values(b.BrokerAddrs))
	}
	return addrs
}

func TestStandaloneServesTwoNetworks(t *testing.T) {
	s := newSite(t)
	inside, outside, port := s.port(), s.port(), s.port()
	command := fmt.Sprintf("standalone --data %s --namesrv-port %d listenPort=%d grpcServerPort=%d networkPorts=out=%d %s",
		s.dir, inside, port, s.port(), outside, smallBroker)
	web, p := s.server("%s", command)
	s.await(web, "/masterz", "^ok")
	s.await(web, "/metrics", `brokers_without_address\{.*network="out".*\} 1`)
	addr := fmt.Sprint("localhost:", port)
	s.run("admin config set networkAddrs out=%s -y -n %s", addr, rig.Local(inside))
	s.await(web, "/metrics", `brokers_without_address\{.*network="out".*\} 0`)
	require.NoError(t, p.Stop())

	web, _ = s.server("%s", command)
	s.await(web, "/metrics", `broker_address_info\{.*address="`+addr+`".*\} 1`)
	require.Equal(t, []string{addr}, s.advertised(rig.Local(outside)))
	require.Equal(t, []string{rig.Local(port)}, s.advertised(rig.Local(inside)))
	s.sendAndReceive(rig.Binary(t), rig.Local(outside))
}
