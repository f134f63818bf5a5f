package serve

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/broker"
	"skylark/client"
	"skylark/config"
	"skylark/internal/ops"
	"skylark/internal/vfs"
	"skylark/namesrv"
	"skylark/tool/internal/secureinit"
)

func TestTakenHTTPPort(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	set := config.NewBrokerSet()
	set.Override("httpListenAddr", l.Addr().String())
	var out strings.Builder
	log, err := newLogger(&out, "info", true)
	require.NoError(t, err)
	require.ErrorContains(t, new(monitor).listen(set, log), "httpListenAddr")
	require.NoError(t, (&monitor{optional: true}).listen(set, log.With("took", time.Second)))
	var line struct{ Level, Took, Error string }
	require.NoError(t, json.Unmarshal([]byte(out.String()), &line))
	require.Equal(t, "WARN 1s", line.Level+" "+line.Took)
	require.Contains(t, line.Error, "in use")
}

func TestHTTPS(t *testing.T) {
	dir := t.TempDir()
	require.NoError(t, secureinit.Write(secureinit.Options{Dir: dir, Admin: "admin", Days: 1}))
	set, log := config.NewNamesrvSet(), slog.New(slog.DiscardHandler)
	set.Override("httpListenAddr", "127.0.0.1:0")
	set.Override("tls.http.certPath", dir+"/server.pem")
	var m monitor
	require.ErrorContains(t, m.listen(set, log), "tls.http.keyPath")
	set.Override("tls.http.keyPath", dir+"/server.key")
	require.NoError(t, m.listen(set, log))
	defer m.close()

	authority, err := os.ReadFile(dir + "/ca.pem")
	require.NoError(t, err)
	trust := &tls.Config{RootCAs: x509.NewCertPool()}
	trust.RootCAs.AppendCertsFromPEM(authority)
	c := http.Client{Transport: &http.Transport{TLSClientConfig: trust, DisableKeepAlives: true}}
	resp, err := c.Get(m.http.URL() + "healthz")
	require.NoError(t, err)
	defer resp.Body.Close()
	require.Equal(t, http.StatusOK, resp.StatusCode)
	require.NotNil(t, resp.TLS)
}

// A name server's console knows only that name server, and the others would keep a deleted topic's route.
func TestConsoleOfANameServerDeletesAllRoutes(t *testing.T) {
	log, anyPort := slog.New(slog.DiscardHandler), []string{"127.0.0.1:0"}
	var servers []*namesrv.NameServer
	var addrs []string
	for range 2 {
		set := config.NewNamesrvSet()
		ns, err := namesrv.New(namesrv.Options{Config: set, FS: vfs.NewMem(), Listen: anyPort, NewEngine: newEngine(set, log),
			Log: log})
		require.NoError(t, err)
		require.NoError(t, ns.Start())
		t.Cleanup(func() { require.NoError(t, stopNow(ns.Close)) })
		servers, addrs = append(servers, ns), append(addrs, ns.Addr().String())
	}
	set := config.NewBrokerSet()
	for setting := range strings.FieldsSeq("brokerIP1=127.0.0.1 mappedFileSizeCommitLog=1048576 timerWheelEnable=false " +
		"maxHashSlotNum=100 maxIndexNum=400 namesrvAddr=" + strings.Join(addrs, ";")) {
		key, value, _ := strings.Cut(setting, "=")
		set.Override(key, value)
	}
	b, err := broker.New(broker.Options{Config: set, FS: vfs.NewMem(), Listen: anyPort, NewEngine: newEngine(set, log),
		Log: log, AwaitRegistration: true})
	require.NoError(t, err)
	require.NoError(t, b.Start())
	defer func() { require.NoError(t, stopNow(b.Close)) }()

	pages := embeddedConsole(config.NewNamesrvSet(), itself(servers[0].Addr()), servers[0], log)
	defer pages.Close()
	post := func(path, body string) {
		t.Helper()
		req := httptest.NewRequest("POST", "http://localhost/api/v1/"+path+"?confirm=true", strings.NewReader(body))
		req.RemoteAddr = "127.0.0.1:1"
		req.Header.Set("Content-Type", "application/json")
		resp := httptest.NewRecorder()
		pages.ServeHTTP(resp, req)
		require.Equal(t, http.StatusOK, resp.Code, "%s", resp.Body)
		require.NotContains(t, resp.Body.String(), "warnings")
	}
	c := ops.NewClient(nil, time.Minute)
	defer c.Close()
	routes := func(topic string) (n int) {
		for _, addr := range addrs {
			if _, err := client.NewNameServers(c, []string{addr}).Route(t.Context(), topic); err == nil {
				n++
			}
		}
		return n
	}
	create := func(topic string) {
		post("topic/create", `{"topic":"`+topic+`"}`)
		require.Eventually(t, func() bool { return routes(topic) == 2 }, time.Minute, time.Millisecond)
	}
	create("orders")
	post("topic/delete", `{"topic":"orders"}`)
	require.Zero(t, routes("orders"))

	// A tool that was given one name server leaves the route at the other, and the console finds it there.
	create("left")
	session := ops.NewSession(ops.Target{Client: c, NameServers: addrs[:1]})
	plan, err := session.DeleteTopic(t.Context(), &ops.TopicArgs{Topic: "left"})
	require.NoError(t, err)
	require.NoError(t, plan.Run(t.Context(), nil))
	require.Equal(t, 1, routes("left"))
	post("topic/delete", `{"topic":"left"}`)
	require.Zero(t, routes("left"))
}
