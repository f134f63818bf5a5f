package client

import (
	"context"
	"crypto/tls"
	"net"

	"skylark/internal/tlsio"
	"skylark/internal/wording"
)

// TLSDialer returns a Dialer that completes a TLS handshake on each connection of d. An empty cfg.ServerName means the
// host that is dialed. If cfg is nil, TLSDialer returns d.
func TLSDialer(d Dialer, cfg *tls.Config) Dialer {
	if cfg == nil {
		return d
	}
	return DialerFunc(func(ctx context.Context, network, address string) (net.Conn, error) {
		nc, err := d.DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		named := cfg
		if host, _, err := net.SplitHostPort(address); err == nil && cfg.ServerName == "" {
			named = cfg.Clone()
			named.ServerName = host
		}
		tc := tlsio.Client(nc, named)
		if err := tc.HandshakeContext(ctx); err != nil {
			_ = nc.Close()
			return nil, wording.Errorf("TLS handshake: %w", err)
		}
		return tc, nil
	})
}
