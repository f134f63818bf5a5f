package serve

import (
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"net/netip"

	"skylark/internal/shared/httpserver"
)

// startPprof serves Go's profiles at /debug/pprof/ on a loopback address, for `go tool pprof http://ADDR/debug/pprof/profile`.
// A profile tells what goes through the process, so other addresses are refused. "" serves nothing.
func startPprof(addr string, log *slog.Logger) (stop func(), err error) {
	if addr == "" {
		return func() {}, nil
	}
	if err := loopback(addr); err != nil {
		return nil, err
	}
	server, err := httpserver.Listen(httpserver.Options{Addr: addr, Log: log})
	if err != nil {
		return nil, fmt.Errorf("--pprof: %w", err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/cmdline", pprof.Cmdline)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	server.Mount(httpserver.Routes{Other: mux})
	log.Info("pprof listens", "url", server.URL()+"debug/pprof/")
	return server.Close, nil
}

// loopback refuses addresses that others can reach.
func loopback(addr string) error {
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		return fmt.Errorf("%w: --pprof: %w", errUsage, err)
	}
	if ip, err := netip.ParseAddr(host); host == "localhost" || err == nil && ip.Unmap().IsLoopback() {
		return nil
	}
	return fmt.Errorf("%w: --pprof %s: only a loopback address, as 127.0.0.1:6060 (ssh -L reaches it)",
		errUsage, addr)
}
