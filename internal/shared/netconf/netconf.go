// Package netconf translates a server's network settings into the options of its event loops.
package netconf

import (
	"log/slog"
	"net/netip"
	"time"

	"skylark/config"
	"skylark/internal/proxyproto"
	"skylark/reactor"
)

// EngineOptions returns the options for serving the addresses in listen.
func EngineOptions(set *config.Set, log *slog.Logger, listen ...string) reactor.Options {
	server, own := set.Server(), set.Own()
	return reactor.Options{
		Listen:             listen,
		Loops:              own.ReactorLoops,
		MaxConnections:     own.MaxConnections,
		IdleTimeout:        time.Duration(server.ServerChannelMaxIdleTimeSeconds) * time.Second,
		LiveIdleTimeout:    set.IdleTimeout,
		MaxFrameBytes:      own.FrameMaxLength,
		HighWatermarkBytes: own.OutboundHighWatermark,
		LowWatermarkBytes:  max(own.OutboundLowWatermark, 1), // 0 would ask for the default
		SocketSndBuf:       server.ServerSocketSndBufSize,
		SocketRcvBuf:       server.ServerSocketRcvBufSize,
		Backlog:            server.ServerSocketBacklog,
		TrustsProxy:        TrustsProxy(set),
		Log:                log,
	}
}

// TrustsProxy returns a test for the current proxyProtocolTrustedNetworks.
func TrustsProxy(set *config.Set) func(netip.Addr) bool {
	return func(peer netip.Addr) bool {
		networks, _ := proxyproto.ParseNetworks(set.Own().ProxyProtocolTrustedNetworks) // checked when it was set
		return networks.Contains(peer)
	}
}
