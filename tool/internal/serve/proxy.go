package serve

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"time"

	"github.com/spf13/cobra"

	"skylark/config"
	"skylark/proxy"
)

// newProxy declares the flags of Java's mqproxy.
func newProxy() *cobra.Command {
	var entries []config.Entry
	f := newServer("proxy", "Run a proxy for gRPC and remoting clients (also as mqproxy)",
		func(f *flags, settings *config.File, log *slog.Logger) error {
			settings.Entries = append(settings.Entries, entries...)
			return runProxy(f, settings, log)
		})
	setting := func(short, key, usage string) {
		f.set.Func(key, usage, func(value string) error {
			entries = append(entries, config.Entry{Key: key, Value: value})
			return nil
		})
		f.alias(short, key)
	}
	setting("pm", "proxyMode", "`MODE`: cluster, or local to run a broker in this process")
	setting("bc", "brokerConfigPath", "`FILE` of the broker's properties in local mode")
	f.set.StringVar(&f.file, "proxyConfigPath", "", "`FILE` of the settings in JSON (default conf/rmq-proxy.json)")
	f.alias("pc", "proxyConfigPath")
	f.set.Lookup("configFile").Usage = "the same `FILE` as --proxyConfigPath"
	return f.cmd
}

func runProxy(f *flags, settings *config.File, log *slog.Logger) error {
	file, err := config.LoadProxyFile(f.file)
	if err != nil {
		return err
	}
	set := config.NewProxySet()
	if err := loadSources(set, "", config.Sources{File: file, Args: settings, Getenv: os.Getenv}, log); err != nil {
		return err
	}
	done, err := f.checkAndPrint(set)
	if err == nil && set.Proxy().ProxyMode == config.ProxyModeLocal {
		return runLocalProxy(f, set, log)
	}
	if err != nil || done {
		return err
	}
	if set.Given("brokerConfigPath") {
		log.Warn("configuration: brokerConfigPath has no effect in cluster mode")
	}
	end, err := f.startProcess(set, log, 0)
	if err != nil {
		return err
	}
	defer end()
	p, err := proxy.Start(proxy.Options{Config: set, NewEngine: newEngine(set, log), Log: log})
	if err != nil {
		return err
	}
	f.monitor.attach(p.NameServers, p)
	f.leave = p.Leave
	log.Info(proxyStarted)
	return f.serve(log, nil, func(context.Context) error {
		drain := time.Duration(set.Proxy().GrpcShutdownTimeSeconds) * time.Second
		ctx, cancel := context.WithTimeout(context.Background(), 2*drain+stopTimeout) // a drain takes at most half
		defer cancel()
		return p.Close(ctx)
	})
}

// runLocalProxy runs a broker with a gRPC port. As in Java, the proxy's name servers replace those in the broker's file.
func runLocalProxy(f *flags, proxySet *config.Set, log *slog.Logger) error {
	p, set := proxySet.Proxy(), config.NewBrokerSet()
	args := &config.File{Name: "the proxy's settings"}
	f.file = p.BrokerConfigPath
	if _, err := os.Stat(f.file); errors.Is(err, fs.ErrNotExist) && !proxySet.Given("brokerConfigPath") {
		f.file = ""
	}
	if p.NamesrvAddr != "" {
		args.Entries = []config.Entry{{Key: "namesrvAddr", Value: p.NamesrvAddr}}
	}
	if done, err := f.load(set, args, log); err != nil || done {
		return err
	}
	return serveBroker(f, set, proxySet, log)
}
