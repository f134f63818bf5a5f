//go:build interop

package interop

import (
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/test/internal/rig"
)

const (
	// claimedSource is what HAProxy writes into its headers. Nothing connects to it.
	claimedSource = "192.0.2.7"
	trustLoopback = "proxyProtocolTrustedNetworks=127.0.0.1"
	proxyV1       = "send-proxy"
	proxyV2       = "send-proxy-v2 proxy-v2-options crc32c,unique-id check check-send-proxy"
)

// sendProxy starts an HAProxy that leads from port to target.
func sendProxy(t *testing.T, port int, target, version string) string {
	conf := filepath.Join(t.TempDir(), "haproxy.cfg")
	require.NoError(t, os.WriteFile(conf, fmt.Appendf(nil, `global
  maxconn 400
listen front
  bind %s
  timeout connect 1m
  timeout client 5m
  timeout server 5m
  unique-id-format %%rt
  tcp-request connection set-src ipv4(%s)
  server back %s %s
`, rig.Local(port), claimedSource, target, version), 0o600))
	rig.Serve(t, port, "haproxy", "-db", "-f", conf)
	return rig.Local(port)
}

// TestProxyProtocol puts HAProxy before every kind of port, and runs real clients through it.
func TestProxyProtocol(t *testing.T) {
	if *flagTarget != "skylark" || *flagNamesrv != "" || *flagClients != "" {
		t.Skip("it needs a Skylark of its own, and no -clients")
	}
	if _, err := exec.LookPath("haproxy"); err != nil {
		rig.Missing(t, "haproxy is not installed")
	}
	w, front, metrics := newWork(t), rig.FreePort(t), rig.Local(rig.FreePort(t))
	w.settings = liteProperties + fmt.Sprintf("%s\nadvertiseAddr=%s\nhttpListenAddr=%s\n", trustLoopback, rig.Local(front),
		metrics)
	sys := startSystem(t, w)
	sendProxy(t, front, rig.Local(int(netip.MustParseAddrPort(sys.Namesrv).Port())+brokerAbove), proxyV2)
	behind := func(target, version string) string { return sendProxy(t, rig.FreePort(t), target, version) }
	sys.Namesrv = behind(sys.Namesrv, proxyV1)
	relayPort := rig.FreePort(t)
	relay := rig.Local(relayPort)
	proxy := sys.Start(rig.Server{Role: "proxy",
		Settings: rig.Parse(fmt.Sprint(trustLoopback, " remotingListenPort=", relayPort))})
	require.NoError(t, proxy.AwaitPort(t.Context(), relay))
	controller := sys.Start(rig.Server{Role: "controller", Settings: rig.Parse(trustLoopback)}).Addr()

	for _, c := range clients {
		if c.name == "java-5.5" || c.name == "go-remoting" {
			runClient(t, w, sys, c, w.build(t, c), "send-sync|push-clustering").report(t, c.name, tally{})
		}
	}
	endpoints := map[string]string{"local": behind(sys.grpc, proxyV2), "cluster": behind(proxy.Addr(), proxyV1)}
	for mode, addr := range endpoints {
		prepareProxy(t, sys, mode)
		runClient(t, w, sys, grpcClient, w.build(t, grpcClient), "simple.*", "ENDPOINT="+addr, "PREFIX="+mode).
			report(t, grpcClient.name, tally{})
	}
	_, err := sys.Client.Do(t.Context(), behind(controller, proxyV2), codec.NewRequest(codec.ReqControllerGetMetadataInfo))
	require.NoError(t, err)
	route := codec.NewRequest(codec.ReqGetRouteInfoByTopic)
	route.Set("topic", "local_simple")
	_, err = sys.Client.Do(t.Context(), behind(relay, proxyV2), route)
	require.NoError(t, err)

	view := codec.NewRequest(codec.ReqViewMessageByID)
	view.Set("offset", "0")
	first, err := sys.Client.Do(t.Context(), sys.broker, view)
	require.NoError(t, err)
	rec, err := codec.ParseRecord(first.Body, false)
	require.NoError(t, err)
	require.Equal(t, claimedSource, rec.BornHost.Addr().String())

	resp, err := http.Get("http://" + metrics + "/metrics")
	require.NoError(t, err)
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.NotRegexp(t, `result="(invalid|untrusted|late)"`, string(page))
	for _, result := range []string{"accepted", "local"} {
		require.Regexp(t, `skylark_proxy_protocol_headers_total\{.*result="`+result+`".*\} [1-9]`, string(page))
	}
}
