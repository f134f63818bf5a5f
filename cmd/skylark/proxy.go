package main

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"time"

	"skylark/config"
	"skylark/internal/proxy"
)

// runProxy takes the flags of Java's mqproxy.
func runProxy(args []string) error {
	f, set := newFlags("proxy"), config.NewProxySet()
	log, err := f.loadProxyCommand(args, set)
	if err != nil {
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
	limitBuffers(set, log)
	p, err := proxy.Start(proxy.Options{Config: set, NewEngine: newEngine(set, log), Log: log})
	if err != nil {
		return err
	}
	f.monitor.attach(p.NameServers, p)
	return f.serve(log, func(context.Context) error {
		drain := time.Duration(set.Proxy().GrpcShutdownTimeSeconds) * time.Second
		ctx, cancel := context.WithTimeout(context.Background(), 2*drain+stopTimeout) // a drain takes at most half
		defer cancel()
		return p.Close(ctx)
	})
}

func (f *flags) loadProxyCommand(args []string, set *config.Set) (*slog.Logger, error) {
	var entries []config.Entry
	setting := func(short, key, usage string) {
		add := func(value string) error {
			entries = append(entries, config.Entry{Key: key, Value: value})
			return nil
		}
		f.set.Func(short, usage, add)
		f.set.Func(key, "the same as -"+short, add)
	}
	setting("pm", "proxyMode", "`MODE`: cluster, or local to run a broker in this process")
	setting("bc", "brokerConfigPath", "`FILE` of the broker's properties in local mode")
	f.set.StringVar(&f.file, "pc", "", "`FILE` of the settings in JSON (default conf/rmq-proxy.json)")
	f.set.StringVar(&f.file, "proxyConfigPath", "", "the same as -pc")
	f.set.Lookup("c").Usage = "the same as -pc"
	log, settings, err := f.parse(args)
	if err != nil {
		return nil, err
	}
	settings.Entries = append(settings.Entries, entries...)
	file, err := config.LoadProxyFile(f.file)
	if err != nil {
		return nil, err
	}
	return log, loadSources(set, "", config.Sources{File: file, Args: settings, Getenv: os.Getenv}, log)
}

// runLocalProxy runs a broker with a gRPC port. As in Java, the proxy's name servers replace those in the broker's file.
func runLocalProxy(f *flags, proxySet *config.Set, log *slog.Logger) error {
	p, set := proxySet.Proxy(), config.NewBrokerSet()
	file, args := p.BrokerConfigPath, &config.File{Name: "the proxy's settings"}
	if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) && !proxySet.Given("brokerConfigPath") {
		file = ""
	}
	if p.NamesrvAddr != "" {
		args.Entries = []config.Entry{{Key: "namesrvAddr", Value: p.NamesrvAddr}}
	}
	if err := loadSources(set, file, config.Sources{Args: args, Getenv: os.Getenv}, log); err != nil {
		return err
	}
	if done, err := f.checkAndPrint(set); err != nil || done {
		return err
	}
	return serveBroker(f, set, proxySet, log)
}
