package serve

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"syscall"

	"skylark/config"
	"skylark/internal/shared/export"
	"skylark/internal/shared/httpserver"
	"skylark/internal/shared/servertls"
	"skylark/tool/internal/console"
)

// standaloneHTTPAddr is the default of httpListenAddr in a standalone system.
const standaloneHTTPAddr = "127.0.0.1:8082"

// monitor is what a process shows of its servers.
type monitor struct {
	// optional makes a taken HTTP port a warning.
	optional bool

	set  *config.Set
	log  *slog.Logger
	http *httpserver.Server // nil without httpListenAddr

	console  *console.Console // nil without the port, and in a controller
	exporter exporter
}

// inheritMonitoring gives a broker's set the monitoring keys of the other servers in its process.
func inheritMonitoring(set *config.Set, log *slog.Logger, others ...*config.Set) {
	for _, other := range others {
		for _, key := range set.InheritMonitoring(other) {
			log.Warn("configuration: " + key + " is given twice in this process; the broker's value counts")
		}
	}
}

// listen binds the HTTP port, before the servers start.
func (m *monitor) listen(set *config.Set, log *slog.Logger) error {
	m.set, m.log = set, log
	if err := m.exporter.listen(set, log); err != nil {
		return err
	}
	own := set.Own()
	secure, err := servertls.HTTPS(own.TlsHttpCertPath, own.TlsHttpKeyPath, own.TlsHttpKeyPassword, log)
	if err != nil {
		return err
	}
	if own.HttpListenAddr == "" {
		if secure != nil {
			log.Warn("configuration: tls.http.certPath has no effect without httpListenAddr")
		}
		return nil
	}
	m.http, err = httpserver.Listen(httpserver.Options{Addr: own.HttpListenAddr, TLS: secure, Log: log})
	if m.optional && errors.Is(err, syscall.EADDRINUSE) {
		log.Warn("HTTP is not served, because the port is taken; choose another with httpListenAddr", "error", err)
	} else if err != nil {
		return fmt.Errorf("httpListenAddr: %w", err)
	}
	return nil
}

// attach begins to show the started servers. nameServers returns the current list; it is nil for a controller.
func (m *monitor) attach(nameServers func() []string, servers ...export.Server) {
	source := m.exporter.start(m.set, m.log, servers)
	if m.http == nil {
		return
	}
	var pages http.Handler
	if nameServers != nil {
		m.console = embeddedConsole(m.set, nameServers, servers[0], m.log)
		pages = m.console
	}
	m.http.Mount(httpserver.Routes{Ready: source.Ready, Leads: source.Leads, Metrics: source, Other: pages})
	m.log.Info("HTTP port open", "url", m.http.URL())
}

// unready makes the readiness probe fail.
func (m *monitor) unready() {
	if m.http != nil {
		m.http.Leave()
	}
}

// drain runs before the servers stop.
func (m *monitor) drain() {
	if m.http != nil {
		m.http.Drain()
	}
	m.exporter.stop()
}

func (m *monitor) close() {
	m.exporter.stop()
	if m.http != nil {
		m.http.Close()
	}
	if m.console != nil {
		_ = m.console.Close() // only connections
	}
}

// itself is the list of name servers of a name server that listens on addr.
func itself(addr netip.AddrPort) func() []string {
	if addr.Addr().IsUnspecified() {
		addr = netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), addr.Port())
	}
	return func() []string { return []string{addr.String()} }
}
