package serve

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"skylark/config"
	"skylark/internal/budget"
	"skylark/internal/shared/goruntime"
	"skylark/reactor"
	"skylark/reactor/engines"
)

// startProcess sets up what belongs to the process and not to a server in it: signals, collector, profiles, HTTP port.
// A server is stopped cleanly also by a signal that comes while it starts. stop ends it with a line about what collector
// and scheduler did.
func (f *flags) startProcess(set *config.Set, log *slog.Logger, reserved int64) (stop func(), err error) {
	stopPprof, err := startPprof(f.pprof, log)
	if err != nil {
		return nil, err
	}
	if err := f.monitor.listen(set, log); err != nil {
		stopPprof()
		f.monitor.close()
		return nil, err
	}
	tuner := goruntime.Tune(goruntime.Options{Log: log, Reserved: reserved})
	limitBuffers(set, log)
	f.hurry = make(chan struct{})
	first, release := catchSignals(f.hurry)
	f.signals = first
	starting, cancel := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	f.starting = starting
	return func() {
		f.monitor.close()
		release()
		cancel()
		tuner.Close()
		stopPprof()
		log.LogAttrs(context.Background(), slog.LevelInfo, "go runtime, whole run", goruntime.Read().Attrs()...)
	}, nil
}

// errReopen says that a server has stopped cleanly in order to be opened again.
var errReopen = errors.New("the server must be opened again")

// runAndReopen runs a server, and does so anew from its command line for as long as it asks for that and no signal came.
func (f *flags) runAndReopen(run func(*flags, *config.File, *slog.Logger) error, settings *config.File, log *slog.Logger,
) error {
	for {
		life, args := *f, *settings // run changes both
		args.Entries = slices.Clone(args.Entries)
		err := run(&life, &args, log)
		if life.signals == nil || !errors.Is(err, errReopen) && !errors.Is(err, context.Canceled) {
			return err
		}
		if sig := <-life.signals; sig != nil { // it came while the server started, or closed to reopen
			log.Info("stopped", "signal", sig.String())
			return nil
		}
		if !errors.Is(err, errReopen) {
			return err
		}
	}
}

// reservedBytes is the memory outside of Go's heap that a broker takes at its start: the transient store pool.
func reservedBytes(set *config.Set) int64 {
	if s := set.Store(); s.TransientStorePoolEnable {
		return int64(s.TransientStorePoolSize) * int64(s.MappedFileSizeCommitLog)
	}
	return 0
}

// catchSignals takes SIGTERM and SIGINT. The first one is in first, a later one ends the process at once, unless
// somebody waits for it on hurry, which may be nil. After release, first gives nil if it holds no signal.
func catchSignals(hurry chan<- struct{}) (first <-chan os.Signal, release func()) {
	raw, kept := make(chan os.Signal, 2), make(chan os.Signal, 1)
	signal.Notify(raw, syscall.SIGTERM, syscall.SIGINT)
	go func() {
		kept <- <-raw
		close(kept)
		for range raw {
			select {
			case hurry <- struct{}{}:
			default:
				fmt.Fprintln(os.Stderr, "skylark: second signal, not waiting for a clean stop")
				os.Exit(1)
			}
		}
	}()
	return kept, func() {
		signal.Stop(raw)
		close(raw)
	}
}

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

// leaveUntilHurried runs f.leave, which another signal cuts short.
func (f *flags) leaveUntilHurried() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		select {
		case <-f.hurry:
			cancel()
		case <-ctx.Done():
		}
	}()
	f.leave(ctx)
}
