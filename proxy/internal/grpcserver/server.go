// Package grpcserver serves the MessagingService of RocketMQ 5 over a backend.Backend. It keeps no durable state: receipts
// and transaction ids carry all that another proxy needs. See docs/manual/proxy.md.
package grpcserver

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/tap"

	"skylark/config"
	"skylark/internal/budget"
	"skylark/internal/clock"
	"skylark/internal/fanout"
	"skylark/internal/latency"
	"skylark/internal/shared/backend"
	"skylark/internal/shared/servertls"
)

const (
	// maxStreams bounds the concurrent requests of a connection.
	maxStreams = 2048
	// streamWindowBytes is what a client may send of a request that nobody reads yet. Reading widens the window.
	streamWindowBytes = 64 << 10
	connWindowBytes   = 4 << 20
	maxMetadataBytes  = 16 << 10
	// streamWorkers keep their grown stacks between requests. Further requests get new goroutines.
	streamWorkers    = 128
	handshakeTimeout = 10 * time.Second
	// A connection is pinged after pingInterval of silence, and closed if it stays silent for pingTimeout.
	pingInterval, pingTimeout = time.Minute, 20 * time.Second
	// maxInflations bounds the bodies that are decompressed at the same time.
	maxInflations = 2
)

// Options lists everything that the package uses.
type Options struct {
	Backend backend.Backend
	// Scout is needed if Backend has topics with several brokers.
	Scout Scout
	// Config is a set of config.NewProxySet. It is read once.
	Config *config.Set
	TLS    *servertls.TLS
	Log    *slog.Logger
	// Budget defaults to budget.Process.
	Budget *budget.Budget
	// Healthy, if not nil, decides what the health service reports until the server stops.
	Healthy func() bool
	// MaxMessageBytes, if not nil, replaces maxMessageSize with a limit that may change.
	MaxMessageBytes func() int
	// TrustsProxy is reactor.Options.TrustsProxy.
	TrustsProxy func(netip.Addr) bool
}

// Server is the gRPC port.
type Server struct {
	o           Options
	cfg         *config.ProxyConfig
	delayLevels []time.Duration
	grpc        *grpc.Server
	health      *health.Server
	port        int
	latency     *latency.Recorder
	traces      *traceWriter
	methods     []string // by their request codes in latency

	draining context.Context // ends when Close begins
	drain    context.CancelFunc
	running  context.Context // ends when Close has run out of time
	abort    context.CancelFunc
	tasks    sync.WaitGroup

	connections atomic.Int64
	clients     clientTable
	leases      atomic.Int64
	lentBytes   atomic.Int64
	nextQueue   [64]atomic.Uint32 // by the hash of a topic
	inflations  chan struct{}

	nextSharedWarning atomic.Int64 // ms
	lastHeaderWarning atomic.Int64 // s
}

// New returns a server. The caller must close it.
func New(o Options) *Server {
	o.Log, o.Budget = o.Log.With("part", "grpc"), cmp.Or(o.Budget, budget.Process)
	s := &Server{o: o, cfg: o.Config.Proxy(), health: health.NewServer(), inflations: make(chan struct{}, maxInflations)}
	s.delayLevels, _ = config.DelayLevels(s.cfg.MessageDelayLevel) // checked when it was loaded
	s.latency = latency.NewRecorder(clock.System, 0)
	s.traces = newTraceWriter(o.Backend, o.Log)
	s.clients.byKey = map[clientKey]*client{}
	s.draining, s.drain = context.WithCancel(context.Background())
	s.running, s.abort = context.WithCancel(context.Background())
	s.grpc = grpc.NewServer(
		grpc.Creds(acceptor{insecure.NewCredentials(), s}), grpc.ConnectionTimeout(handshakeTimeout),
		grpc.ForceServerCodecV2(wireCodec{encoding.GetCodecV2("proto")}), grpc.InTapHandle(s.endOnDrain),
		grpc.MaxRecvMsgSize(s.cfg.GrpcMaxInboundMessageSize), grpc.MaxHeaderListSize(maxMetadataBytes),
		grpc.MaxConcurrentStreams(maxStreams), grpc.NumStreamWorkers(streamWorkers),
		grpc.StaticStreamWindowSize(streamWindowBytes), grpc.StaticConnWindowSize(connWindowBytes),
		grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionIdle: millis(s.cfg.GrpcClientIdleTimeMills),
			Time: pingInterval, Timeout: pingTimeout}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: time.Second, PermitWithoutStream: true}),
	)
	s.grpc.RegisterService(s.service(), nil)
	healthpb.RegisterHealthServer(s.grpc, s.health)
	return s
}

func (s *Server) maxMessageBytes() int {
	if s.o.MaxMessageBytes != nil {
		return s.o.MaxMessageBytes()
	}
	return s.cfg.MaxMessageSize
}

// Start serves a TCP listener, which Close closes.
func (s *Server) Start(l net.Listener) {
	s.port = l.Addr().(*net.TCPAddr).Port
	s.reportHealth()
	s.tasks.Go(func() {
		if err := s.grpc.Serve(l); err != nil && !errors.Is(err, grpc.ErrServerStopped) {
			s.o.Log.Error("the gRPC port accepts no more connections", "error", err)
		}
	})
	s.every(time.Second, func() { s.reportHealth(); s.expireClients() })
	s.every(millis(s.cfg.RenewSchedulePeriodMillis), s.renewLeases)
	s.tasks.Go(func() { s.traces.run(s.running, s.draining.Done()) })
}

func (s *Server) every(period time.Duration, f func()) {
	s.tasks.Go(func() { clock.Every(clock.System.NewTicker(period), s.draining.Done(), f) })
}

func (s *Server) reportHealth() {
	state := healthpb.HealthCheckResponse_SERVING
	if s.o.Healthy != nil && !s.o.Healthy() {
		state = healthpb.HealthCheckResponse_NOT_SERVING
	}
	s.health.SetServingStatus("", state)
	s.health.SetServingStatus(serviceName, state)
}

// endOnDrain lets Close end the streams that never end by themselves. That saves each of them a second goroutine.
func (s *Server) endOnDrain(ctx context.Context, info *tap.Info) (context.Context, error) {
	if name := info.FullMethodName; name != "/"+serviceName+"/Telemetry" && name != healthpb.Health_Watch_FullMethodName {
		return ctx, nil
	}
	ctx, cancel := s.untilDrain(ctx)
	context.AfterFunc(ctx, cancel)
	return ctx, nil
}

// untilDrain returns a context that also ends when Close begins.
func (s *Server) untilDrain(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	stop := context.AfterFunc(s.draining, cancel)
	return ctx, func() { stop(); cancel() }
}

// Close tells clients to go elsewhere, answers long polls and finishes running requests. It cancels what is left after
// grpcShutdownTimeSeconds, or after half of ctx's time, so that the caller can use the rest.
func (s *Server) Close(ctx context.Context) {
	limit := time.Duration(s.cfg.GrpcShutdownTimeSeconds) * time.Second
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	defer s.abort()
	stop := context.AfterFunc(ctx, func() {
		s.o.Log.Warn("some requests did not finish in time", "limit", limit)
		s.abort()
		s.grpc.Stop()
	})
	defer stop()
	s.health.Shutdown()
	s.tasks.Go(s.grpc.GracefulStop)
	s.drain()
	s.tasks.Wait()
	fanout.Each(s.clients.all(), maxParallel, func(cl *client) {
		cl.leases.forgetPortable()
		cl.leave(notTried)
	})
	s.traces.flush(s.running, true)
}

// HasClients reports whether any producer or consumer is registered.
func (s *Server) HasClients() bool { return len(s.clients.all()) > 0 }

// maxParallel bounds the goroutines of one background task.
const maxParallel = 32

// millis converts a setting. It saturates at 100 years.
func millis(n int64) time.Duration {
	return time.Duration(min(n, 100*365*86_400_000)) * time.Millisecond
}
