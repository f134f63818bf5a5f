package httpserver

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/testkit/testcert"
)

func TestLifecycle(t *testing.T) {
	s, err := Listen(Options{Addr: "127.0.0.1:0", Log: slog.New(slog.DiscardHandler)})
	require.NoError(t, err)
	defer s.Close()
	expect := func(method, path string, status int, text string) {
		t.Helper()
		req, err := http.NewRequest(method, s.URL()+path, nil)
		require.NoError(t, err)
		resp, err := http.DefaultClient.Do(req)
		require.NoError(t, err)
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		require.Equal(t, status, resp.StatusCode)
		require.Contains(t, string(body), text)
	}
	expect("GET", "healthz", 200, "ok")
	expect("GET", "readyz", 503, "starting")
	s.Mount(Routes{Ready: func() error { return errors.New("the disk is full") }})
	expect("GET", "readyz", 503, "not ready: the disk is full")
	expect("GET", "page", 404, "")
	expect("POST", "readyz", 405, "takes GET")

	s.Mount(Routes{Other: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.Drain()
		<-r.Context().Done()
		fmt.Fprint(w, "canceled")
	})})
	expect("GET", "readyz", 200, "ok")
	expect("POST", "page", 200, "canceled")
	expect("GET", "readyz", 503, "stopping")
	expect("GET", "healthz", 200, "ok")
}

// Kubernetes restarts a server whose probe gets no answer.
func TestIdleConnectionsMakeRoomForAProbe(t *testing.T) {
	f := func(request string) {
		t.Helper()
		s, err := Listen(Options{Addr: "127.0.0.1:0", Log: slog.New(slog.DiscardHandler)})
		require.NoError(t, err)
		defer s.Close()
		for range maxConnections + 100 {
			c, err := net.Dial("tcp", s.Addr().String())
			require.NoError(t, err)
			defer c.Close()
			_, err = io.WriteString(c, request)
			require.NoError(t, err)
		}
		probe := http.Client{Timeout: headerTimeout / 2, Transport: &http.Transport{DisableKeepAlives: true}}
		resp, err := probe.Get(s.URL() + "healthz")
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		require.Equal(t, http.StatusOK, resp.StatusCode)
	}
	f("")
	f("GET /healthz HT")
	f("GET /healthz HTTP/1.1\r\nHost: h\r\n\r\n")
	f("GET /healthz HTTP/1.1\r\nHost: h\r\nContent-Length: 1\r\n\r\n")
}

func TestPlainProbesAtAnHTTPSPort(t *testing.T) {
	var logged strings.Builder
	s, err := Listen(Options{Addr: "127.0.0.1:0", Log: slog.New(slog.NewTextHandler(&logged, nil)),
		TLS: &tls.Config{Certificates: []tls.Certificate{testcert.NewAuthority(t).Pair}}})
	require.NoError(t, err)
	f := func(path string, status int) {
		t.Helper()
		resp, err := http.Get("http://" + s.Addr().String() + path)
		require.NoError(t, err)
		require.NoError(t, resp.Body.Close())
		require.Equal(t, status, resp.StatusCode)
	}
	f("/healthz", 200)
	f("/readyz", 503)
	s.Mount(Routes{Metrics: http.NotFoundHandler(), Other: http.NotFoundHandler()})
	f("/readyz", 200)
	f("/masterz", 503)
	s.Mount(Routes{Leads: func() error { return nil }, Metrics: http.NotFoundHandler(), Other: http.NotFoundHandler()})
	f("/masterz", 200)
	f("/metrics", 400)
	f("/api/v1/session", 400)
	s.Close()
	require.Empty(t, logged.String())
}
