package serve

import (
	"log/slog"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	collectorpb "go.opentelemetry.io/proto/slim/otlp/collector/metrics/v1"
	"google.golang.org/grpc"

	"skylark/config"
	"skylark/controller"
	"skylark/internal/metrics"
	"skylark/internal/shared/export"
	"skylark/proxy"
)

// replica has the labels that all replicas of a broker share.
type replica struct{}

func (replica) Ready() error { return nil }

func (replica) Collect(s *metrics.Scrape) metrics.Node { return s.Node("broker", "broker-a") }

func TestPushesNameTheirProcess(t *testing.T) {
	resources := make(chan map[string]string, 1)
	collector := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		var req collectorpb.ExportMetricsServiceRequest
		if err := stream.RecvMsg(&req); err != nil {
			return err
		}
		resource := map[string]string{}
		for _, a := range req.ResourceMetrics[0].Resource.Attributes {
			resource[a.Key] = a.Value.GetStringValue()
		}
		resources <- resource
		return stream.SendMsg(&collectorpb.ExportMetricsServiceResponse{})
	}))
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	go collector.Serve(l)
	defer collector.Stop()
	host, err := os.Hostname()
	require.NoError(t, err)

	f := func(set *config.Set, settings, instance string) {
		t.Helper()
		for _, pair := range strings.Fields(settings + " metricsExporterType=OTLP_GRPC metricsGrpcExporterTarget=http://" +
			l.Addr().String()) {
			key, value, _ := strings.Cut(pair, "=")
			set.Override(key, value)
		}
		var e exporter
		e.start(set, slog.New(slog.DiscardHandler), []export.Server{replica{}})
		e.stop()
		require.Len(t, resources, 1)
		require.Equal(t, map[string]string{"service.name": "skylark", "service.instance.id": instance}, <-resources)
	}
	f(config.NewBrokerSet(), "", host+":10911")
	f(config.NewBrokerSet(), "listenPort=10921 bindAddress=::", host+":10921")
	f(config.NewBrokerSet(), "bindAddress=127.0.0.2", host+"/127.0.0.2:10911")
	f(config.NewBrokerSet(), "bindAddress=::1", host+"/[::1]:10911")
	f(config.NewNamesrvSet(), "", host+":9876")

	require.Equal(t, host+":8081", instanceID(config.NewProxySet(), new(proxy.Proxy)))
	set := config.NewControllerSet()
	set.Override("controllerDLegerSelfId", "n1")
	require.Equal(t, host+":n1", instanceID(set, new(controller.Controller)))
}
