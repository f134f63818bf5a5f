package relay

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/config"
	"skylark/internal/clock"
	"skylark/internal/fanout"
	"skylark/internal/linger"
	"skylark/reactor"
	"skylark/reactor/rpc"
)

// A remoting client asks the proxy to which it sends for its routes too, for as long as that connection lasts. So only the
// proxy that stops can move it in time, by naming another proxy in the routes.

const (
	// BalancerDelay is how long a load balancer may go on choosing a proxy that is not ready.
	BalancerDelay = 5 * time.Second
	probeInterval = 500 * time.Millisecond
	probeTimeout  = 2 * time.Second
	// routeAddrField has the address that a peer puts into its own routes.
	routeAddrField = "skylarkRouteAddr"
)

// Leave names some of the peers in all routes, and serves until the clients have moved, no peer is left, or ctx ends.
func (s *Server) Leave(ctx context.Context, peers []string) {
	s.peers.Store(new([]string))
	var probed time.Time
	found, left := time.Now(), time.Now()
	linger.While(ctx, clock.System, func() bool {
		if len(peers) == 0 || !s.routed.Remain(clock.System, left) {
			return false
		}
		if time.Since(probed) < probeInterval {
			return true
		}
		ready, err := s.readyPeers(ctx, peers)
		if probed = time.Now(); len(ready) > 0 {
			if found = probed; len(*s.peers.Swap(&ready)) == 0 {
				left = found
				s.o.Log.Info("the stop waits until clients have moved; a second signal ends the wait", "to", ready)
			}
			return true
		}
		waits := (err != nil || IsBalancer(peers)) && time.Since(found) < BalancerDelay
		if !waits && err != nil {
			s.o.Log.Warn("no address of proxyPeerAddrs takes the clients", "error", err)
		}
		return waits
	})
}

// IsBalancer reports whether the peers stand behind one address, which may also lead to this proxy.
func IsBalancer(peers []string) bool { return len(peers) == 1 }

// readyPeers returns the route addresses of the peers that take clients, other than this proxy's own. The error is about
// those that may still run. It uses new connections each time, so that a load balancer chooses anew.
func (s *Server) readyPeers(ctx context.Context, peers []string) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	c, ready, errs := client.New(s.o.Cluster.ClientOptions()), make([]string, len(peers)), make([]error, len(peers))
	defer c.Close()
	fanout.Range(len(peers), len(peers), func(i int) {
		resp, err := c.Call(ctx, peers[i], codec.NewRequest(codec.ReqHandover))
		if err == nil && resp.Code == codec.RespRequestCodeNotSupported {
			ready[i] = cmp.Or(resp.Get(routeAddrField), peers[i])
		} else if !errors.Is(err, syscall.ECONNREFUSED) {
			errs[i] = err
		}
	})
	own := config.WithPort(s.o.Config.RemotingAccessAddr, int(s.Addr().Port()))
	return slices.DeleteFunc(ready, func(addr string) bool { return addr == "" || addr == own }), errors.Join(errs...)
}

// peerProbe answers readyPeers. A proxy that can take clients does not know the request, as in all releases.
type peerProbe struct{ server *Server }

func (p peerProbe) Process(r *rpc.Request) { p.ProcessOnLoop(r) }

func (p peerProbe) ProcessOnLoop(r *rpc.Request) bool {
	if p.server.peers.Load() != nil || p.server.o.Cluster.Ready() != nil {
		r.ReplyError(codec.RespServiceNotAvailable, "the proxy takes no further clients")
	} else {
		resp := codec.NewResponse(r.Cmd, codec.RespRequestCodeNotSupported, "a proxy has no role to hand over")
		resp.Set(routeAddrField, r.Conn().Context().(*session).routeAddr())
		r.Reply(resp)
	}
	return true
}

// routeAddr returns the address to which the client should send.
func (s *session) routeAddr() string {
	if peers := s.server.peers.Load(); peers != nil && len(*peers) > 0 {
		return (*peers)[s.conn.ID()%uint64(len(*peers))]
	}
	local := s.conn.LocalAddr()
	return config.WithPort(cmp.Or(s.server.o.Config.RemotingAccessAddr, local.String()), int(local.Port()))
}

// dismiss deals with a request that comes while the port closes. Java's client would use up its attempts on refusals from
// this connection. If that ends instead, it repeats the request on a new one.
func (s *session) dismiss(r *rpc.Request) {
	if r.Cmd.Language != codec.LanguageJava {
		r.ReplyError(codec.RetryCode(r.Cmd), "the proxy is stopping")
		return
	}
	s.dismissed.Do(func() {
		go func() {
			s.active.waitForZero(s.ctx)
			s.conn.Close(reactor.ErrStopped)
		}()
	})
}
