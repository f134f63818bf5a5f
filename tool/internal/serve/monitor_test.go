package serve

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/config"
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
