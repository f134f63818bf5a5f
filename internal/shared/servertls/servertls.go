// Package servertls turns the tls.* settings of a server into the TLS of its listeners and outgoing connections.
//
// There are two sets of certificates. Java's tls.server.* and tls.client.* serve clients and Java servers. With
// tls.cluster.* servers authenticate each other on the same ports; a server asks for that set by ALPN.
package servertls

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"skylark/client"
	"skylark/config"
	"skylark/internal/shared/discovery"
	"skylark/internal/vfs"
	"skylark/reactor"
)

// reloadInterval is the least time between two looks at the files.
const reloadInterval = time.Second

// TLS holds the certificates of one server. It reloads them when a handshake needs them, so it has nothing to close.
type TLS struct {
	settings settings
	fs       vfs.FS
	log      *slog.Logger
	configs  atomic.Pointer[configs]

	reloading sync.Mutex
	checked   time.Time
	seen      *files // of the last attempt, good or bad
}

// Load reads the files that set names. Its errors name the key and the file.
func Load(set *config.Set, fs vfs.FS, log *slog.Logger) (*TLS, error) {
	t := &TLS{settings: settingsOf(set), fs: fs, log: log, checked: time.Now()}
	if err := t.load(); err != nil {
		return nil, err
	}
	return t, nil
}

func (t *TLS) load() error {
	t.seen = &files{fs: t.fs, content: map[string]string{}}
	c, err := t.settings.build(t.seen)
	if err == nil {
		t.configs.Store(c)
	}
	return err
}

// current returns the last good configurations. It may read files.
func (t *TLS) current() *configs {
	if t.reloading.TryLock() {
		defer t.reloading.Unlock()
		if time.Since(t.checked) >= reloadInterval {
			t.checked = time.Now()
			t.reload()
		}
	}
	return t.configs.Load()
}

func (t *TLS) reload() {
	if !t.seen.changed() {
		return
	}
	if err := t.load(); err != nil {
		t.log.Error("TLS files changed and cannot be used; the previous certificates stay", "error", err)
		return
	}
	t.log.Info("TLS certificates reloaded")
}

// Listening returns o with the TLS options of a request port.
func (t *TLS) Listening(o reactor.Options) reactor.Options {
	o.RequireTLS = t.settings.enforcing
	if t.configs.Load().server != nil {
		o.TLS = func(nc net.Conn) net.Conn {
			c := t.current()
			return &serverConn{Conn: tls.Server(nc, c.server), members: c.members}
		}
	}
	return o
}

// Dialer returns the dialer for requests to other servers. A nil dialer means TCP, both as base and as the result.
func (t *TLS) Dialer(base client.Dialer) client.Dialer {
	if t.configs.Load().client == nil {
		return base
	}
	if base == nil {
		base = client.NewDialer(client.ServerLinkTimeout)
	}
	return client.DialerFunc(func(ctx context.Context, network, address string) (net.Conn, error) {
		cfg := t.current().client.Clone()
		cfg.ServerName = discovery.HostName(address)
		return client.TLSDialer(base, cfg).DialContext(ctx, network, address)
	})
}

// ReplicationDialer is Dialer for a master's replication port, to which Java's TLS settings do not apply.
func (t *TLS) ReplicationDialer(base client.Dialer) client.Dialer {
	if t.settings.cluster < clusterConnect {
		return base
	}
	return t.Dialer(base)
}

// AcceptHTTP2 applies the settings to a gRPC connection. If that begins with a TLS handshake, it completes the handshake.
func (t *TLS) AcceptHTTP2(nc net.Conn, handshake bool) (net.Conn, error) {
	switch {
	case !handshake && t.settings.enforcing:
		return nil, reactor.ErrTLSRequired
	case !handshake:
		return nc, nil
	case !t.settings.listens:
		return nil, reactor.ErrTLSDisabled
	}
	cfg := t.current().server.Clone()
	cfg.NextProtos, cfg.GetConfigForClient, cfg.ClientAuth = []string{"h2"}, nil, min(cfg.ClientAuth, t.settings.clientAuth)
	c := tls.Server(nc, cfg)
	return c, c.Handshake()
}
