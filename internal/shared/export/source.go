// Package export gathers the metrics of a process, and hands them to Prometheus, an OTLP collector or the log.
package export

import (
	"errors"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"skylark/config"
	"skylark/internal/budget"
	"skylark/internal/buildinfo"
	"skylark/internal/metrics"
	"skylark/internal/proxyproto"
	"skylark/internal/shared/goruntime"
)

// Server is a started broker, name server, controller or proxy.
type Server interface {
	// Ready returns why it cannot serve clients.
	Ready() error
	// Collect adds its metrics, and returns its node.
	Collect(*metrics.Scrape) metrics.Node
}

// Source is the servers of a process. The first one lends its labels to the figures of the process.
type Source struct {
	settings *config.MetricsConfig
	labels   []metrics.Label
	servers  []Server
	started  time.Time
	slots    chan struct{} // one for each running scrape
	failures atomic.Int64  // of pushes

	collecting sync.Mutex // scrapes take at most one core from the clients
	closed     bool
}

// NewSource returns the Source of one or more servers.
func NewSource(settings *config.MetricsConfig, servers ...Server) *Source {
	s := &Source{settings: settings, servers: servers, started: time.Now(), slots: make(chan struct{}, maxScrapes)}
	pairs, _ := config.MetricLabels(settings.MetricsLabel) // reported when it was loaded
	for _, p := range pairs {
		s.labels = append(s.labels, metrics.Label{Name: p.Key, Value: p.Value})
	}
	return s
}

// Ready returns the reasons of all servers that are not ready.
func (s *Source) Ready() (err error) {
	for _, server := range s.servers {
		err = errors.Join(err, server.Ready())
	}
	return err
}

// Leads returns why the process is not the master of a broker group.
func (s *Source) Leads() error {
	if broker, ok := s.servers[0].(interface{ Leads() error }); ok {
		return broker.Leads()
	}
	return errors.New("this server is no broker")
}

// Close waits until no scrape reads the servers, which may then stop.
func (s *Source) Close() {
	s.collecting.Lock()
	defer s.collecting.Unlock()
	s.closed = true
}

// collect returns nil after Close.
func (s *Source) collect(labels ...metrics.Label) *metrics.Scrape {
	s.collecting.Lock()
	defer s.collecting.Unlock()
	if s.closed {
		return nil
	}
	began := time.Now()
	scrape := &metrics.Scrape{Limit: s.settings.MetricsOtelCardinalityLimit, Labels: append(labels, s.labels...)}
	nodes := make([]metrics.Node, len(s.servers))
	for i, server := range s.servers {
		nodes[i] = server.Collect(scrape)
		nodes[i].Gauge("skylark_ready", "1 if the server is ready; /readyz has the reason for a 0.").Flag(server.Ready() == nil)
	}
	s.collectProcess(nodes[0])
	limited := nodes[0].Gauge("skylark_metrics_overflowed", "Metrics that have reached metricsOtelCardinalityLimit.")
	for _, f := range scrape.Families {
		limited.Flag(f.Overflowed())
	}
	nodes[0].Gauge("skylark_metrics_collect_seconds", "Time that it took to gather these.").Max(time.Since(began).Seconds())
	return scrape
}

func (s *Source) collectProcess(n metrics.Node) {
	version, commit := buildinfo.Read()
	n.With("version", version).With("commit", commit).Gauge("skylark_build_info", "Always 1.").Add(1)
	n.Counter("skylark_metrics_export_failures_total", "OTLP exports that failed.").Add(s.failures.Load())
	n.Gauge("skylark_buffer_used_bytes", "Memory that the connections hold.").Add(budget.Process.Used())
	n.Gauge("skylark_buffer_limit_bytes", "The memory budget, connectionBufferMaxBytes.").Add(budget.Process.Limit())
	n.Counter("skylark_buffer_evictions_total", "Connections closed to keep the budget.").Add(budget.Process.Evictions())
	headers := n.Counter("skylark_proxy_protocol_headers_total", "PROXY protocol headers on all ports.", "result")
	for result, count := range proxyproto.Counts {
		if count > 0 {
			headers.Add(count, result)
		}
	}
	r := goruntime.Read()
	n.Gauge("skylark_memory_bytes", "Memory of the Go runtime, without mapped files.").Add(int64(r.HeldBytes))
	n.Gauge("go_goroutines", "Goroutines that exist.").Add(int64(r.Goroutines))
	n.Counter("go_gc_cycles_total", "Garbage collections.").Add(int64(r.Cycles))
	n.Gauge("process_start_time_seconds", "When the servers had started, since 1970.").Add(s.started.Unix())
	var usage syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &usage) == nil {
		cpu := time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
		n.Counter("process_cpu_seconds_total", "User and system CPU time.").Max(cpu.Seconds())
	}
}
