package standalone_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/config"
	"skylark/controller"
	"skylark/internal/shared/servertls"
	"skylark/internal/testkit/freeport"
	"skylark/internal/testkit/testcert"
	"skylark/internal/vfs"
	"skylark/namesrv"
	"skylark/reactor/gnet"
	"skylark/standalone"
)

const waitLimit = 20 * time.Second

type keys = map[string]string

var (
	quiet     = slog.New(slog.DiscardHandler)
	anonymous = &tls.Config{InsecureSkipVerify: true}
	enforcing = keys{"tls.server.mode": "enforcing", "tls.test.mode.enable": "false"}
)

func with(set *config.Set, all ...keys) *config.Set {
	for _, settings := range all {
		for key, value := range settings {
			set.Override(key, value)
		}
	}
	return set
}

func load(t *testing.T, all ...keys) *servertls.TLS {
	s, err := servertls.Load(with(config.NewBrokerSet(), all...), vfs.OS, quiet)
	require.NoError(t, err)
	return s
}

func member(t *testing.T, ca *testcert.Cert, mode string) keys {
	settings := ca.Settings(t, "tls.cluster")
	settings["tls.cluster.mode"] = mode
	return settings
}

func startNamesrv(t *testing.T, log *slog.Logger, all ...keys) *namesrv.NameServer {
	dir := t.TempDir()
	set := with(config.NewNamesrvSet(), append(all, keys{"kvConfigPath": dir + "/kv", "configStorePath": dir + "/conf"})...)
	ns, err := namesrv.New(namesrv.Options{Config: set, Log: log, NewEngine: gnet.New, Listen: []string{"127.0.0.1:0"}})
	require.NoError(t, err)
	require.NoError(t, ns.Start())
	t.Cleanup(func() { require.NoError(t, ns.Close(context.Background())) })
	return ns
}

// call sends an empty request on a new connection.
func call(t *testing.T, addr any, o client.Options, code int) error {
	o.Log, o.CallTimeout, o.ConnectTimeout = quiet, waitLimit, waitLimit
	c := client.New(o)
	defer c.Close()
	_, err := c.Do(t.Context(), fmt.Sprint(addr), codec.NewRequest(code))
	return err
}

func TestWhoMayConnect(t *testing.T) {
	ca := testcert.NewAuthority(t)
	files := ca.Settings(t, "tls.server")
	clients := map[string]*tls.Config{"plain": nil, "anonymous": anonymous, "known": ca.Issue(t).Client(),
		"stranger": testcert.NewAuthority(t).Issue(t).Client(),
		"TLS1.1":   {InsecureSkipVerify: true, MinVersion: tls.VersionTLS10, MaxVersion: tls.VersionTLS11}}
	f := func(admitted string, all ...keys) {
		t.Helper()
		ns := startNamesrv(t, quiet, all...)
		for name, cfg := range clients {
			err := call(t, ns.Addr(), client.Options{TLS: cfg}, codec.ReqGetBrokerClusterInfo)
			require.Equal(t, strings.Contains(admitted, name), err == nil, "%s: %v", name, err)
		}
	}
	auth := func(need, verify string) keys {
		return keys{"tls.server.need.client.auth": need, "tls.server.authClient": verify}
	}
	f("plain anonymous known stranger")
	f("plain", keys{"tls.server.mode": "disabled"})
	f("plain", keys{"tls.test.mode.enable": "false"})
	f("anonymous known stranger", keys{"tls.server.mode": "ENFORCING"})
	f("anonymous known", enforcing, files, auth("optional", "true"))
	f("known", enforcing, files, auth("REQUIRE", "true"))
	f("known stranger", enforcing, files, auth("require", "false"))
	f("plain known", keys{"tls.server.mode": "disabled"}, member(t, ca, "accept"))
}

func TestOutgoingConnectionsCheckTheServer(t *testing.T) {
	ca, other := testcert.NewAuthority(t), testcert.NewAuthority(t)
	ns := startNamesrv(t, quiet, enforcing, ca.Settings(t, "tls.server"), keys{"tls.server.need.client.auth": "require"})
	dial := func(all ...keys) error {
		return call(t, ns.Addr(), client.Options{Dialer: load(t, all...).Dialer(nil)}, codec.ReqGetBrokerClusterInfo)
	}
	checking := keys{"useTLS": "true", "tls.test.mode.enable": "false", "tls.client.authServer": "true"}
	require.NoError(t, dial(checking, ca.Settings(t, "tls.client")))
	require.ErrorContains(t, dial(checking, other.Settings(t, "tls.client")), "unknown authority")
	require.ErrorContains(t, dial(checking), "x509")
	require.ErrorContains(t, dial(member(t, other, "connect")), "unknown authority")

	byName := &tls.Config{RootCAs: x509.NewCertPool()}
	byName.RootCAs.AddCert(ca.Pair.Leaf)
	require.ErrorContains(t, call(t, ns.Addr(), client.Options{TLS: byName}, 0), "certificate for 127.0.0.1")
}

func TestBadFilesAreNamed(t *testing.T) {
	ca := testcert.NewAuthority(t)
	f := func(want string, bad keys) {
		t.Helper()
		set := with(config.NewBrokerSet(), member(t, ca, "accept"), bad, keys{"tls.cluster.keyPassword": "hunter2"})
		_, err := servertls.Load(set, vfs.OS, quiet)
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "hunter2")
	}
	f("tls.cluster.certPath=missing", keys{"tls.cluster.certPath": "missing"})
	f("not a complete PEM file", keys{"tls.cluster.keyPath": "tls_test.go"})
	f("does not match", keys{"tls.cluster.keyPath": ca.KeyPath})
	f("no valid certificate", keys{"tls.cluster.trustCertPath": ca.KeyPath})
	f("unknown authority", keys{"tls.cluster.trustCertPath": testcert.NewAuthority(t).CertPath})
	serverOnly := ca.Issue(t, x509.ExtKeyUsageServerAuth)
	f("incompatible key usage", keys{"tls.cluster.certPath": serverOnly.CertPath, "tls.cluster.keyPath": serverOnly.KeyPath})
}

type lineCounter struct{ atomic.Int32 }

func (c *lineCounter) Write(p []byte) (int, error) {
	c.Add(1)
	return len(p), nil
}

func TestReloadKeepsConnections(t *testing.T) {
	t.Parallel()
	ca := testcert.NewAuthority(t)
	old, renewed := ca.Issue(t), ca.Issue(t)
	var complaints lineCounter
	addr := startNamesrv(t, slog.New(slog.NewTextHandler(&complaints, &slog.HandlerOptions{Level: slog.LevelError})),
		enforcing, keys{"tls.server.certPath": old.CertPath, "tls.server.keyPath": old.KeyPath}).Addr().String()
	shows := func(c *testcert.Cert) bool {
		tc, err := tls.Dial("tcp", addr, anonymous)
		if err != nil {
			return false
		}
		defer tc.Close()
		return tc.ConnectionState().PeerCertificates[0].Equal(c.Pair.Leaf)
	}
	conn, err := client.Dial(t.Context(), addr, client.Options{TLS: anonymous, CallTimeout: waitLimit})
	require.NoError(t, err)
	defer conn.Close()

	require.NoError(t, os.Rename(renewed.CertPath, old.CertPath)) // the key does not match yet
	require.Eventually(t, func() bool { return shows(old) && complaints.Load() == 1 }, waitLimit, 50*time.Millisecond)
	require.NoError(t, os.Rename(renewed.KeyPath, old.KeyPath))
	require.Eventually(t, func() bool { return shows(renewed) }, waitLimit, 50*time.Millisecond)
	_, err = conn.Call(t.Context(), codec.NewRequest(codec.ReqGetBrokerClusterInfo))
	require.NoError(t, err)
}

func TestEveryRequestBetweenServersNeedsACertificate(t *testing.T) {
	ca := testcert.NewAuthority(t)
	outsiders := []*tls.Config{nil, anonymous, testcert.NewAuthority(t).Issue(t).Client(),
		ca.Issue(t, x509.ExtKeyUsageServerAuth).Client()}
	members := []client.Options{{TLS: ca.Issue(t).Client()}, {Dialer: load(t, member(t, ca, "connect")).Dialer(nil)}}
	f := func(addr any, codes []int, public ...int) {
		for _, code := range codes {
			for _, cfg := range outsiders {
				err := call(t, addr, client.Options{TLS: cfg}, code)
				refused := client.IsResponse(err, codec.RespNoPermission)
				require.Equal(t, !slices.Contains(public, code), refused, "%d: %v", code, err)
			}
		}
	}
	ns := startNamesrv(t, quiet, member(t, ca, "require"))
	f(ns.Addr(), ns.RequestCodes(), codec.ReqGetRouteInfoByTopic, codec.ReqGetBrokerMemberGroup, codec.ReqGetBrokerClusterInfo,
		codec.ReqGetKVConfig, codec.ReqGetKVListByNamespace, codec.ReqGetAllTopicListFromNameserver, codec.ReqGetTopicsByCluster,
		codec.ReqGetSystemTopicListFromNS, codec.ReqGetUnitTopicList, codec.ReqGetHasUnitSubTopicList,
		codec.ReqGetHasUnitSubUnunitTopicList)

	port, err := freeport.Find()
	require.NoError(t, err)
	set := with(config.NewControllerSet(), member(t, ca, "require"), keys{"bindAddress": "127.0.0.1",
		"controllerDLegerGroup": "g", "controllerDLegerSelfId": "n0", "controllerStorePath": t.TempDir(),
		"controllerDLegerPeers": fmt.Sprint("n0-127.0.0.1:", port)})
	c, err := controller.New(controller.Options{Config: set, Log: quiet})
	require.NoError(t, err)
	require.NoError(t, c.Start())
	defer c.Close(context.Background())
	f(c.Addr(), c.RequestCodes())

	for _, o := range members {
		require.NoError(t, call(t, ns.Addr(), o, codec.ReqGetNamesrvConfig))
		require.NoError(t, call(t, c.Addr(), o, codec.ReqGetControllerConfig))
	}
}

func TestReplicationPort(t *testing.T) {
	ca, tcp := testcert.NewAuthority(t), &net.Dialer{}
	dialers := map[string]client.Dialer{
		"anonymous": client.TLSDialer(tcp, anonymous),
		"stranger":  client.TLSDialer(tcp, testcert.NewAuthority(t).Issue(t).Client()),
	}
	for _, mode := range []string{"off", "accept", "connect", "require"} {
		dialers[mode] = load(t, member(t, ca, mode), keys{"tls.enable": "true"}).ReplicationDialer(tcp)
	}
	for mode, admitted := range (keys{
		"accept": "off accept connect require", "connect": "off accept connect require", "require": "connect require",
	}) {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		l = load(t, member(t, ca, mode)).ReplicationListener(l)
		go func() {
			for nc, err := l.Accept(); err == nil; nc, err = l.Accept() {
				_, _ = io.CopyN(nc, nc, 2) // the client checks the echo
				_ = nc.Close()
			}
		}()
		for range 150 { // silent peers keep nobody out
			nc, err := tcp.Dial("tcp", l.Addr().String())
			require.NoError(t, err)
			defer nc.Close()
		}
		for name, d := range dialers {
			var echo []byte
			if nc, err := d.DialContext(t.Context(), "tcp", l.Addr().String()); err == nil {
				_, _ = nc.Write([]byte{0, 7})
				echo, _ = io.ReadAll(nc)
				_ = nc.Close()
			}
			require.Equal(t, strings.Contains(admitted, name), string(echo) == "\x00\x07", "%s to %s", name, mode)
		}
		require.NoError(t, l.Close())
	}
}

func TestStandaloneProtectsBothServers(t *testing.T) {
	set := with(config.NewBrokerSet(), keys{"tls.server.mode": "enforcing", "brokerIP1": "127.0.0.1",
		"mappedFileSizeCommitLog": "8388608", "maxHashSlotNum": "100", "maxIndexNum": "400", "timerWheelEnable": "false"})
	anyPort := []string{"127.0.0.1:0"}
	sys, err := standalone.Start(standalone.Options{Namesrv: config.NewNamesrvSet(), Broker: set, NamesrvListen: anyPort,
		BrokerListen: anyPort, NewEngine: gnet.New, FS: vfs.NewMem(), Log: quiet})
	require.NoError(t, err)
	defer sys.Close(context.Background())
	require.ErrorIs(t, call(t, sys.NamesrvAddr(), client.Options{}, codec.ReqGetBrokerClusterInfo), client.ErrClosed)
	require.ErrorIs(t, call(t, sys.BrokerAddr(), client.Options{}, codec.ReqGetBrokerConfig), client.ErrClosed)
	require.NoError(t, call(t, sys.BrokerAddr(), client.Options{TLS: anonymous}, codec.ReqGetBrokerConfig))

	c := client.New(client.Options{TLS: anonymous, CallTimeout: waitLimit})
	defer c.Close()
	info, err := client.NewNameServers(c, []string{sys.NamesrvAddr()}).ClusterInfo(t.Context())
	require.NoError(t, err)
	require.Len(t, client.Masters(info), 1)
}
