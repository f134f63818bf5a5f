package grpcserver

import (
	"cmp"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"
	"google.golang.org/protobuf/encoding/protowire"

	"skylark/internal/metrics"
)

// Collect begins the metrics of a proxy with those of its gRPC port.
func (s *Server) Collect(scrape *metrics.Scrape, mode string) metrics.Node {
	n := scrape.Node("proxy", cmp.Or(s.cfg.ProxyName, metrics.Hostname())).
		With("cluster", s.cfg.ProxyClusterName).With("proxy_mode", mode)
	n.Gauge("rocketmq_proxy_up", "1 while the proxy serves.").Flag(s.draining.Err() == nil)
	n.Gauge("skylark_grpc_connections", "Open gRPC connections.").Add(s.connections.Load())
	n.Counter("skylark_trace_records_total", "Trace records stored for gRPC clients.").Add(s.traces.written.Load())
	n.Counter("skylark_trace_dropped_total", "Trace records that found no room or no broker.").Add(s.traces.dropped.Load())
	n.RPCLatency("grpc", s.latency, func(i int) string { return s.methods[i] },
		func(code int) string { return v2.Code(code).String() })
	return n
}

// noteStatus keeps the code of an encoded response. Field 1 of every response is its status, whose field 1 is the code.
func (c *call) noteStatus(response []byte) {
	status, _ := protowire.ConsumeBytes(fieldOne(response))
	if code, n := protowire.ConsumeVarint(fieldOne(status)); n > 0 {
		c.status.Store(int32(code))
	}
}

// fieldOne returns the encoded value of a message's field 1, or nil.
func fieldOne(message []byte) []byte {
	for {
		num, _, n := protowire.ConsumeField(message)
		if n < 0 {
			return nil
		} else if num == 1 {
			return message[1:n]
		}
		message = message[n:]
	}
}
