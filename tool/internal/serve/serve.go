package serve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"runtime/pprof"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"skylark/broker"
	"skylark/config"
	"skylark/internal/shared/s3"
	"skylark/namesrv"
)

// stopTimeout bounds a clean stop after SIGTERM or SIGINT.
const stopTimeout = 30 * time.Second

const proxyStarted = "rocketmq-proxy startup successfully"

func newBroker() *cobra.Command {
	f := newServer("broker", "Run a broker (also as mqbroker)", runBroker)
	f.addLocalProxy(false)
	return f.cmd
}

func runBroker(f *flags, settings *config.File, log *slog.Logger) error {
	set := config.NewBrokerSet()
	proxySet, err := f.loadLocalProxy(settings, set, false, log)
	if err != nil {
		return err
	}
	if done, err := f.load(set, settings, log); err != nil || done {
		return err
	}
	return serveBroker(f, set, proxySet, log)
}

// serveBroker runs a broker, with a gRPC port unless proxySet is nil.
func serveBroker(f *flags, set, proxySet *config.Set, log *slog.Logger) error {
	inheritMonitoring(set, log, proxySet)
	end, err := f.startProcess(set, log, reservedBytes(set))
	if err != nil {
		return err
	}
	defer end()
	o := broker.Options{Config: set, OpenBucket: s3.Open, NewEngine: newEngine(set, log), Log: log}
	o.EmbeddedController, o.Starting = true, f.starting
	if proxySet != nil {
		o.Proxy = &broker.ProxyOptions{Config: proxySet}
	}
	b, err := broker.New(o)
	if err != nil {
		return err
	}
	if err := b.Start(); err != nil {
		return err
	}
	go func() { // these are the words for which RocketMQ's guides and test recipes wait
		<-b.Registered()
		log.Info(fmt.Sprintf("The broker[%s, %s] boot success", set.Broker().BrokerName, b.AdvertisedAddr()))
		if proxySet != nil {
			log.Info(proxyStarted)
		}
	}()
	f.leave, f.outdated = b.Leave, b.Outdated()
	return f.serveWithController(set, log, b)
}

func runNamesrv(f *flags, settings *config.File, log *slog.Logger) error {
	set := config.NewNamesrvSet()
	if done, err := f.load(set, settings, log); err != nil || done {
		return err
	}
	end, err := f.startProcess(set, log, 0)
	if err != nil {
		return err
	}
	defer end()
	ns, err := namesrv.New(namesrv.Options{Config: set, ConfigFile: f.file, NewEngine: newEngine(set, log), Log: log})
	if err != nil {
		return err
	}
	if err := ns.Start(); err != nil {
		return err
	}
	if !set.Namesrv().EnableControllerInNamesrv {
		f.monitor.attach(itself(ns.Addr()), ns)
		return f.serve(log, nil, ns.Close)
	}
	c, err := startController(set, f.file, log)
	if err != nil {
		return errors.Join(err, stopNow(ns.Close))
	}
	f.monitor.attach(itself(ns.Addr()), ns, c)
	// A controller that has failed leaves the routes alone: the name server goes on and answers for it with the reason.
	return f.serve(log, nil, func(ctx context.Context) error { return errors.Join(c.Close(ctx), ns.Close(ctx)) })
}

// serve waits for SIGTERM, SIGINT or the end of failed, which may be nil, and then stops cleanly. It writes the CPU profile.
func (f *flags) serve(log *slog.Logger, failed <-chan struct{}, stop func(context.Context) error) (result error) {
	if f.profile != "" {
		file, err := os.Create(f.profile)
		if err == nil {
			err = pprof.StartCPUProfile(file)
		}
		if err != nil {
			f.monitor.drain()
			return errors.Join(fmt.Errorf("--cpuprofile: %w", err), stopNow(stop))
		}
		defer func() { result = errors.Join(result, file.Close()) }()
		defer pprof.StopCPUProfile()
	}
	select {
	case sig := <-f.signals:
		log.Info("stopping", "signal", sig.String())
		if f.leave != nil {
			f.monitor.unready()
			f.leaveUntilHurried()
		}
	case <-failed:
		log.Error("stopping after a failure")
	case <-f.outdated:
		log.Info("reopening with the store's new defaults")
		result = errReopen
	}
	f.monitor.drain()
	return cmp.Or(stopNow(stop), result)
}

// newLogger writes text or JSON lines to w, with a level for each part: "info,store=debug".
func newLogger(w io.Writer, levels string, asJSON bool) (*slog.Logger, error) {
	h := &partHandler{parts: map[string]slog.Level{}}
	for word := range strings.SplitSeq(levels, ",") {
		part, text, hasPart := strings.Cut(strings.TrimSpace(word), "=")
		if !hasPart {
			part, text = "", part
		}
		var level slog.Level
		if err := level.UnmarshalText([]byte(text)); err != nil {
			return nil, fmt.Errorf("log level %q: %w", word, err)
		}
		h.parts[part] = level
	}
	h.level = h.parts[""]
	h.Handler = slog.NewTextHandler(w, nil) // only h decides which levels are enabled
	if asJSON {
		h.Handler = slog.NewJSONHandler(w, &slog.HandlerOptions{ReplaceAttr: readable})
	}
	return slog.New(h), nil
}

// readable gives durations, addresses and enumerations the form that they have in a text log.
func readable(_ []string, a slog.Attr) slog.Attr {
	if _, ok := a.Value.Any().(fmt.Stringer); ok && a.Value.Kind() != slog.KindTime {
		return slog.String(a.Key, a.Value.String())
	}
	return a
}

// partHandler gives loggers made With("part", name) the level of that part.
type partHandler struct {
	slog.Handler
	parts map[string]slog.Level
	level slog.Level
}

// Enabled implements slog.Handler.
func (h *partHandler) Enabled(_ context.Context, l slog.Level) bool { return l >= h.level }

// WithAttrs implements slog.Handler.
func (h *partHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	out := &partHandler{Handler: h.Handler.WithAttrs(attrs), parts: h.parts, level: h.level}
	for _, a := range attrs {
		if l, ok := h.parts[a.Value.String()]; ok && a.Key == "part" {
			out.level = l
		}
	}
	return out
}

// WithGroup implements slog.Handler.
func (h *partHandler) WithGroup(name string) slog.Handler {
	return &partHandler{Handler: h.Handler.WithGroup(name), parts: h.parts, level: h.level}
}
