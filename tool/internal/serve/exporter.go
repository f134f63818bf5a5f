package serve

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"strconv"
	"strings"
	"syscall"

	"skylark/config"
	"skylark/controller"
	"skylark/internal/shared/export"
	"skylark/internal/shared/httpserver"
	"skylark/proxy"
)

// exporter does what metricsExporterType asks for. Each field may be nil.
type exporter struct {
	source     *export.Source
	prometheus *httpserver.Server
	pusher     *export.Pusher
}

// listen binds Java's Prometheus port. As there, a broker binds it on brokerIP1, if that is an address of this host.
func (e *exporter) listen(set *config.Set, log *slog.Logger) (err error) {
	c := set.Metrics()
	if c.MetricsExporterType != config.MetricsProm {
		return nil
	}
	bind := func(host string) {
		addr := net.JoinHostPort(strings.Trim(host, "[]"), strconv.Itoa(c.MetricsPromExporterPort))
		e.prometheus, err = httpserver.Listen(httpserver.Options{Addr: addr, Log: log})
	}
	brokerIP, _ := set.Lookup("brokerIP1")
	bind(cmp.Or(c.MetricsPromExporterHost, brokerIP, set.Server().BindAddress))
	if c.MetricsPromExporterHost == "" && errors.Is(err, syscall.EADDRNOTAVAIL) {
		bind(set.Server().BindAddress)
	}
	if errors.Is(err, syscall.EADDRINUSE) && !set.Given("metricsPromExporterPort") {
		log.Warn("the Prometheus port is taken; choose another with metricsPromExporterPort", "error", err)
	} else if err != nil {
		return fmt.Errorf("metricsPromExporterHost and metricsPromExporterPort: %w", err)
	}
	return nil
}

func (e *exporter) start(set *config.Set, log *slog.Logger, servers []export.Server) *export.Source {
	e.source = export.NewSource(set.Metrics(), servers...)
	if e.prometheus != nil { // Java serves the page under any path
		e.prometheus.Mount(httpserver.Routes{Ready: e.source.Ready, Leads: e.source.Leads, Metrics: e.source, Other: e.source})
		log.Info("Prometheus port open", "url", e.prometheus.URL()+"metrics")
	}
	var err error
	if e.pusher, err = export.Push(e.source, instanceID(set, servers[0]), log); err != nil {
		log.Error("metrics are not exported", "error", err)
	}
	return e.source
}

// instanceID names the process to an OTLP collector. It stays the same across restarts, so that the series do too.
func instanceID(set *config.Set, server export.Server) string {
	host, _ := os.Hostname() // without it, the address and the port remain
	port := strconv.Itoa(set.Server().ListenPort)
	switch server.(type) {
	case *proxy.Proxy:
		port = strconv.Itoa(set.Proxy().GrpcServerPort)
	case *controller.Controller: // its port is in the list of peers
		port = set.Controller().ControllerDLegerSelfId
	}
	bound := strings.Trim(set.Server().BindAddress, "[]")
	if bound == "" || net.ParseIP(bound).IsUnspecified() {
		return host + ":" + port
	}
	return host + "/" + net.JoinHostPort(bound, port)
}

// stop may be called more than once.
func (e *exporter) stop() {
	if e.prometheus != nil {
		e.prometheus.Close()
	}
	if e.pusher != nil {
		e.pusher.Close()
	}
	if e.source != nil {
		e.source.Close()
	}
	*e = exporter{}
}
