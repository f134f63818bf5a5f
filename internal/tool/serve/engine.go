package serve

import (
	"log/slog"

	"skylark/config"
	"skylark/internal/budget"
	"skylark/reactor"
	"skylark/reactor/engines"
)

// newEngine makes the event loops that the key reactor names.
func newEngine(set *config.Set, log *slog.Logger) func(reactor.Options) reactor.Engine {
	return engines.ByName(set.Own().Reactor, log)
}

// limitBuffers sets the budget that the connections of all servers in the process share.
func limitBuffers(set *config.Set, log *slog.Logger) {
	own := set.Own()
	if n := budget.Process.SetLimit(own.ConnectionBufferMaxBytes, own.FrameMaxLength); n != own.ConnectionBufferMaxBytes {
		log.Warn("connectionBufferMaxBytes is raised to hold four frames of frameMaxLength", "bytes", n)
	}
}
