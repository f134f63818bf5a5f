package httpserver

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"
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
