// Package netconf translates a server's network settings into the options of its event loops.
package netconf

import (
	"log/slog"
	"time"

	"skylark/config"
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
		LowWatermarkBytes:  own.OutboundLowWatermark,
		SocketSndBuf:       server.ServerSocketSndBufSize,
		SocketRcvBuf:       server.ServerSocketRcvBufSize,
		Backlog:            server.ServerSocketBacklog,
		Log:                log,
	}
}
