package serve

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"syscall"

	"skylark/config"
	"skylark/internal/shared/export"
	"skylark/internal/shared/httpserver"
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
	if e.pusher, err = export.Push(e.source, log); err != nil {
		log.Error("metrics are not exported", "error", err)
	}
	return e.source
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
