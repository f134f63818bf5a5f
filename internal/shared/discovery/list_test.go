package discovery

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/config"
	"skylark/internal/clock"
)

func TestAddressServer(t *testing.T) {
	var page atomic.Value
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if page.Load() == "moved" || r.URL.Path != "/rocketmq/nsaddr" {
			http.Redirect(w, r, "/elsewhere", http.StatusFound)
		}
		fmt.Fprint(w, page.Load())
	}))
	defer server.Close()
	configured := ""
	list := New(Options{Configured: func() string { return configured }, Clock: clock.System,
		AddressServer: AddressServerURL(server.Listener.Addr().String(), ""), Log: slog.New(slog.DiscardHandler),
		LookupHost: func(_ context.Context, host string) ([]string, error) {
			return map[string][]string{"all": {"127.0.0.3", "127.0.0.2"}}[host], nil
		}})
	answer := func(text string) []string {
		page.Store(text)
		list.nextLookup = time.Time{}
		return list.Refresh(t.Context())
	}
	require.Empty(t, answer("moved"))
	require.ErrorContains(t, list.Missing(), "status 302")
	require.Equal(t, []string{"a:1", "b:1"}, answer("\ufeff b:1; a:1;\r\n<!-- cached -->"))
	for _, bad := range []string{"", "moved", "<html>", "c:1,d:1", strings.Repeat("c:1;", maxAnswerBytes)} {
		answer(bad)
		require.Equal(t, []string{"a:1", "b:1"}, list.Addrs())
		require.NoError(t, list.Missing())
	}
	answer("b:1\nall:2\n")
	require.Equal(t, []string{"127.0.0.2:2", "127.0.0.3:2", "b:1"}, list.Addrs())
	require.Equal(t, "all", HostName("127.0.0.3:2"))
	configured = "c:3"
	require.Equal(t, []string{"c:3"}, list.Addrs())
}

// An answer gives valid addresses or an error.
func FuzzParseAnswer(f *testing.F) {
	f.Add("a:1;[::1]:2\r\nb:3")
	f.Fuzz(func(t *testing.T, page string) {
		addrs, err := parseAnswer(page)
		require.Equal(t, err == nil, len(addrs) > 0)
		for _, addr := range addrs {
			require.NoError(t, config.CheckAddr(addr))
		}
	})
}
