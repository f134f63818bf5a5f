package servertls

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/config"
	"skylark/internal/shared/discovery"
	"skylark/internal/testkit/testcert"
	"skylark/internal/vfs"
)

func TestResolvedAddressIsCheckedAgainstItsName(t *testing.T) {
	ca, set := testcert.NewAuthority(t), config.NewBrokerSet()
	server := httptest.NewUnstartedServer(nil)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{ca.Issue(t).Pair}}
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	set.Override("tls.enable", "true")
	set.Override("tls.test.mode.enable", "false")
	set.Override("tls.client.authServer", "true")
	s, err := Load(set, vfs.OS, slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	s.configs.Load().client.RootCAs, err = Authorities("in place of the system's", ca.CertPath)
	require.NoError(t, err)
	dial := func(host string) error {
		addrs, err := discovery.Resolve(t.Context(), func(context.Context, string) ([]string, error) {
			return []string{"127.0.0.2", "127.0.0.1"}, nil
		}, fmt.Sprint(host, ":", server.Listener.Addr().(*net.TCPAddr).Port))
		require.NoError(t, err)
		nc, err := s.Dialer(nil).DialContext(t.Context(), "tcp", addrs[0])
		if err == nil {
			err = nc.Close()
		}
		return err
	}
	require.NoError(t, dial("localhost"))
	require.ErrorContains(t, dial("other.example"), "not other.example")
	require.ErrorContains(t, dial("127.0.0.1"), "IP SANs")
}
