package export

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math"
	"time"

	collectorpb "go.opentelemetry.io/proto/slim/otlp/collector/metrics/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/protojson"

	"skylark/config"
	"skylark/internal/metrics"
	"skylark/internal/shared/servertls"
)

const exportMethod = "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export"

// Pusher exports at intervals, as metricsExporterType OTLP_GRPC and LOG ask.
type Pusher struct {
	source  *Source
	log     *slog.Logger
	conn    *grpc.ClientConn // nil: to the log
	headers metadata.MD
	encoder encoder
	failing bool
	cancel  context.CancelFunc
	done    chan struct{}
}

// Push starts a Pusher. It returns nil if the settings ask for none, or name no collector.
// instance must be unique to the process, because the replicas of a broker have the same labels.
func Push(s *Source, instance string, log *slog.Logger) (*Pusher, error) {
	c := s.settings
	p := &Pusher{source: s, log: log.With("part", "metrics"), headers: metadata.MD{}, done: make(chan struct{}),
		encoder: encoder{instance: instance, delta: c.MetricsInDelta, started: uint64(s.started.UnixNano()),
			sent: map[seriesID]sentSeries{}}}
	interval := c.MetricLoggingExporterIntervalInMills
	switch addr, secure, err := config.OTLPTarget(c.MetricsGrpcExporterTarget); {
	case c.MetricsExporterType == config.MetricsOTLPGRPC && err == nil: // an error was reported when it was loaded
		creds := insecure.NewCredentials()
		if secure {
			roots, err := servertls.Authorities("metricsGrpcExporterTrustCertPath", c.MetricsGrpcExporterTrustCertPath)
			if err != nil {
				return nil, err
			}
			creds = credentials.NewClientTLSFromCert(roots, "")
		}
		if p.conn, err = grpc.NewClient("passthrough:///"+addr, grpc.WithTransportCredentials(creds)); err != nil {
			return nil, fmt.Errorf("metricsGrpcExporterTarget: %w", err)
		}
		pairs, _ := config.SplitPairs(c.MetricsGrpcExporterHeader)
		for _, pair := range pairs {
			p.headers.Append(pair.Key, pair.Value)
		}
		interval = c.MetricGrpcExporterIntervalInMills
	case c.MetricsExporterType != config.MetricsLog:
		return nil, nil
	}
	var ctx context.Context
	ctx, p.cancel = context.WithCancel(context.Background())
	go p.run(ctx, millis(interval))
	return p, nil
}

func millis(n int64) time.Duration { return time.Duration(min(n, math.MaxInt32)) * time.Millisecond }

// lastPushTimeout bounds what a collector that hangs adds to a stop.
const lastPushTimeout = 3 * time.Second

func (p *Pusher) run(stopped context.Context, interval time.Duration) {
	defer close(p.done)
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	context.AfterFunc(stopped, func() { time.AfterFunc(lastPushTimeout, cancel) })
	t := time.NewTicker(interval)
	defer t.Stop()
	for last := false; !last; {
		select {
		case <-t.C:
		case <-stopped.Done():
			last = true
		}
		p.push(ctx)
	}
}

// Close exports once more and stops. It must precede Source.Close.
func (p *Pusher) Close() {
	p.cancel()
	<-p.done
	if p.conn != nil {
		_ = p.conn.Close() // fails only the second time
	}
}

func (p *Pusher) push(ctx context.Context) {
	var labels []metrics.Label
	if p.encoder.delta {
		labels = []metrics.Label{{Name: "aggregation", Value: "delta"}}
	}
	err := p.encoder.export(p.source.collect(labels...), uint64(time.Now().UnixNano()),
		func(req *collectorpb.ExportMetricsServiceRequest) error { return p.send(ctx, req) })
	if err != nil {
		p.source.failures.Add(1)
	}
	if err != nil && !p.failing {
		p.log.Warn("metrics are not exported", "target", p.source.settings.MetricsGrpcExporterTarget, "error", err)
	} else if err == nil && p.failing {
		p.log.Info("metrics are exported again")
	}
	p.failing = err != nil
}

func (p *Pusher) send(ctx context.Context, req *collectorpb.ExportMetricsServiceRequest) error {
	if p.conn == nil {
		for _, m := range req.ResourceMetrics[0].ScopeMetrics[0].Metrics {
			text, err := protojson.Marshal(m)
			if err != nil {
				return err
			}
			p.log.Info("metric", "name", m.Name, "otlp", json.RawMessage(text))
		}
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, millis(p.source.settings.MetricGrpcExporterTimeOutInMills))
	defer cancel()
	p.conn.ResetConnectBackoff() // the interval is the pause between attempts
	var resp collectorpb.ExportMetricsServiceResponse
	err := p.conn.Invoke(metadata.NewOutgoingContext(ctx, p.headers), exportMethod, req, &resp, grpc.WaitForReady(true))
	if partial := resp.GetPartialSuccess(); partial.GetRejectedDataPoints() > 0 { // these must not be sent again
		p.log.Warn("the collector rejected some metrics", "points", partial.RejectedDataPoints, "reason", partial.ErrorMessage)
	}
	return err
}
