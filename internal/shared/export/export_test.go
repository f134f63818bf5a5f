package export

import (
	"errors"
	"log/slog"
	"math"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/credentials"

	"skylark/config"
	"skylark/internal/metrics"
	"skylark/internal/testkit/testcert"

	collectorpb "go.opentelemetry.io/proto/slim/otlp/collector/metrics/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
)

// counting is a server with one counter for each of more topics than fit into a request.
type counting struct{ value int64 }

const topics = 2*batchPoints + 1

func (*counting) Ready() error { return nil }

func (c *counting) Collect(s *metrics.Scrape) metrics.Node {
	n := s.Node("broker", "b")
	f := n.Counter("sent_total", "Help.", "topic")
	for i := range topics {
		f.Add(c.value, strconv.Itoa(i))
	}
	return n
}

func sentTotal(req *collectorpb.ExportMetricsServiceRequest) (sum int64) {
	for _, m := range req.ResourceMetrics[0].ScopeMetrics[0].Metrics {
		for _, p := range m.GetSum().GetDataPoints() {
			if m.Name == "sent_total" {
				sum += int64(p.GetAsDouble())
			}
		}
	}
	return sum
}

func TestDeltasAddUpAcrossAFailedBatch(t *testing.T) {
	var got atomic.Int64
	var calls atomic.Int32
	collector := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		var req collectorpb.ExportMetricsServiceRequest
		token := metadata.ValueFromIncomingContext(stream.Context(), "token")
		if stream.RecvMsg(&req) != nil || !slices.Equal(token, []string{"a:b"}) || calls.Add(1) == 2 {
			return errors.New("refused")
		}
		got.Add(sentTotal(&req))
		return stream.SendMsg(&collectorpb.ExportMetricsServiceResponse{})
	}))
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	go collector.Serve(l)
	defer collector.Stop()

	c, server := config.NewBrokerSet().Metrics(), &counting{value: 5}
	c.MetricsExporterType, c.MetricsGrpcExporterTarget = config.MetricsOTLPGRPC, "http://"+l.Addr().String()
	c.MetricGrpcExporterIntervalInMills, c.MetricGrpcExporterTimeOutInMills = math.MaxInt64, 60_000
	c.MetricsInDelta, c.MetricsGrpcExporterHeader = true, "Token:a:b"
	p, err := Push(NewSource(c, server), "host:1", slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	defer p.Close()

	p.push(t.Context())
	require.EqualValues(t, 5*batchPoints, got.Load())
	server.value = 7
	p.push(t.Context())
	require.EqualValues(t, 7*topics, got.Load())
	server.value = 1 // the counters have begun again
	p.push(t.Context())
	require.EqualValues(t, 8*topics, got.Load())
	require.EqualValues(t, 1, p.source.failures.Load())
}

func TestCollectorWithAPrivateAuthority(t *testing.T) {
	ca := testcert.NewAuthority(t)
	collector := grpc.NewServer(grpc.Creds(credentials.NewServerTLSFromCert(&ca.Issue(t).Pair)),
		grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
			return stream.SendMsg(&collectorpb.ExportMetricsServiceResponse{})
		}))
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	go collector.Serve(l)
	defer collector.Stop()

	set := config.NewProxySet()
	set.Override("metricsExporterType", "OTLP_GRPC")
	set.Override("metricsGrpcExporterTarget", strings.Replace(l.Addr().String(), "127.0.0.1", "https://localhost", 1))
	set.Override("metricGrpcExporterTimeOutInMills", "60000")
	set.Override("metricsGrpcExporterTrustCertPath", ca.KeyPath)
	_, err = Push(NewSource(set.Metrics()), "host:1", slog.New(slog.DiscardHandler))
	require.ErrorContains(t, err, "metricsGrpcExporterTrustCertPath")
	set.Override("metricsGrpcExporterTrustCertPath", ca.CertPath)
	p, err := Push(NewSource(set.Metrics(), &counting{value: 1}), "host:1", slog.New(slog.DiscardHandler))
	require.NoError(t, err)
	p.Close()
	require.Zero(t, p.source.failures.Load())
}

func TestLogAndPage(t *testing.T) {
	c := config.NewNamesrvSet().Metrics()
	c.MetricsExporterType, c.MetricsLabel, c.MetricsOtelCardinalityLimit = config.MetricsLog, "a.b: c ,broken,le:1", 2
	source := NewSource(c, &counting{value: 1})
	var log strings.Builder
	p, err := Push(source, "host:1", slog.New(slog.NewJSONHandler(&log, nil)))
	require.NoError(t, err)
	p.Close()
	require.Contains(t, log.String(), `"otlp":{"name":"sent_total"`)
	require.HTTPBodyContains(t, source.ServeHTTP, "GET", "/", nil,
		`skylark_metrics_overflowed{node_type="broker",node_id="b",a_b="c"} 1`)
	source.Close()
	require.HTTPStatusCode(t, source.ServeHTTP, "GET", "/", nil, http.StatusServiceUnavailable)
}
