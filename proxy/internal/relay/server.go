// Package relay is a proxy's remoting port. It answers route queries with its own address, and passes the other requests of
// producers and consumers to the broker that they name.
//
// Each client connection has its own connections to the brokers. The brokers therefore see every client, and groups, queue
// locks and check-backs work across any number of proxies that share nothing.
//
// Event loops relay most requests and responses, with one write for each read (direct.go, link_read.go). A request that
// may have to wait goes to the session's intake queue, which authorizes it and finds its broker, and then to that broker's
// lane, which connects. Requests keep their order, and a broker that is down delays only its own lane.
package relay

import (
	"cmp"
	"context"
	"log/slog"
	"net/netip"
	"sync/atomic"
	"time"

	"skylark/codec"
	"skylark/config"
	"skylark/internal/clock"
	"skylark/internal/latency"
	"skylark/internal/linger"
	"skylark/proxy/internal/upstream"
	"skylark/reactor"
	"skylark/reactor/rpc"
)

// Options lists everything that the package uses.
type Options struct {
	Config  *config.ProxyConfig
	Cluster *upstream.Cluster
	Engine  reactor.Engine // not started yet
	Log     *slog.Logger
}

// Server serves the port.
type Server struct {
	o             Options
	rpc           *rpc.Server
	loops         reactor.StreamReader // nil if the engine has none
	maxFrameBytes int
	routed        linger.Clients
	peers         atomic.Pointer[[]string] // that take the clients of a proxy that leaves; nil until then
	draining      atomic.Bool
	active        counter // requests other than long polls
}

// Start binds the port and serves it.
func Start(o Options) (*Server, error) {
	s := &Server{o: o, rpc: rpc.NewServer(clock.System, o.Log)}
	s.loops, _ = o.Engine.(reactor.StreamReader)
	s.maxFrameBytes = cmp.Or(o.Cluster.ClientOptions().MaxFrameBytes, codec.MaxFrameBytes)
	s.rpc.SetLatency(latency.NewRecorder(clock.System, 0))
	for code, r := range rules {
		s.rpc.Register(rpc.Route{Code: code, Processor: processor{s, r}, OnLoop: true})
	}
	s.rpc.Register(rpc.Route{Code: codec.ReqHandover, Processor: peerProbe{s}, OnLoop: true})
	s.rpc.SetListener(rpc.ConnListener{
		Opened: func(c reactor.Conn) error {
			c.SetContext(newSession(s, c))
			return nil
		},
		Closed: func(c reactor.Conn, _ error) { go c.Context().(*session).close() },
	})
	return s, o.Engine.Start(s.rpc)
}

// Latency returns the times of the requests.
func (s *Server) Latency() *latency.Recorder { return s.rpc.Latency() }

// Addr returns the bound address.
func (s *Server) Addr() netip.AddrPort { return s.o.Engine.Addrs()[0] }

// Close refuses new requests, waits for those in progress other than long polls, and closes the connections.
func (s *Server) Close(ctx context.Context) error {
	s.o.Engine.StopAccepting()
	s.rpc.Drain(0)
	s.draining.Store(true)
	drain, cancel := context.WithTimeout(ctx, time.Duration(s.o.Config.GrpcShutdownTimeSeconds)*time.Second)
	defer cancel()
	s.active.waitForZero(drain)
	defer s.rpc.Close()
	return s.o.Engine.Stop(ctx)
}

// processor takes the requests of one code.
type processor struct {
	server *Server
	rule   *rule
}

func (p processor) Process(r *rpc.Request) { p.ProcessOnLoop(r) }

func (p processor) ProcessOnLoop(r *rpc.Request) bool {
	if p.server.draining.Load() {
		r.Conn().Context().(*session).dismiss(r)
		return true
	}
	s := r.Conn().Context().(*session)
	if r.Cmd.Code != codec.ReqGetRouteInfoByTopic {
		p.server.routed.Use(&s.routed, r.Millis())
	}
	admitted, ok := s.admit(r, p.rule)
	if !ok {
		r.ReplyError(codec.RetryCode(r.Cmd), "[OVERLOAD]the proxy's buffers have reached connectionBufferMaxBytes")
		return true
	}
	if t := turnOf(r); !s.relayDirectly(&request{ticket: admitted, cmd: r.Cmd, arrived: t.now}, t, r.Turn()) {
		t.link = nil
		req := &request{ticket: admitted, cmd: r.Cmd.Clone(), arrived: t.now}
		s.intake.add(func() { s.serve(req) })
	}
	return true
}
