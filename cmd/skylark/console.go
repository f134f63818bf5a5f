package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"os"
	"sync"
	"syscall"

	"skylark/broker"
	"skylark/client"
	"skylark/config"
	"skylark/internal/shared/export"
	"skylark/internal/shared/httpserver"
	"skylark/internal/shared/servertls"
	"skylark/internal/tool/cli"
	"skylark/internal/tool/clientflags"
	"skylark/internal/tool/console"
	"skylark/internal/tool/ops"
	"skylark/internal/vfs"
)

// runConsole serves the console alone, for any cluster.
func runConsole(args []string) error {
	f := flag.NewFlagSet("console", flag.ContinueOnError)
	namesrv := f.String("n", "", "name server `ADDRS` (default $NAMESRV_ADDR, or "+cli.DefaultNameServer+")")
	f.StringVar(namesrv, "namesrv", "", "the same as -n")
	listen := f.String("listen", "", "`ADDR` to serve on (default "+standaloneHTTPAddr+", or a free port if that is taken)")
	remote := f.Bool("allow-remote", false, "serve other hosts even if the brokers have no access control")
	hosts := f.String("allow-hosts", "", "DNS `NAMES` of the console, separated by commas")
	cert, key := f.String("https-cert", "", "PEM `FILE` of the console's certificate"), f.String("https-key", "", "its key `FILE`")
	timeout := f.Duration("timeout", ops.DefaultTimeout, "how long to wait for each response of a server")
	security := clientflags.Add(f)
	if err := f.Parse(args); errors.Is(err, flag.ErrHelp) {
		return err
	} else if err != nil || f.NArg() > 0 {
		return fmt.Errorf("%w: %w", errUsage, cmp.Or(err, fmt.Errorf("%q is no flag", f.Arg(0))))
	}
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	nameServers, listErr := cli.NameServers(*namesrv)
	user, toCluster, securityErr := security.Load()
	https, httpsErr := servertls.HTTPS(*cert, *key, "", log)
	if err := errors.Join(listErr, securityErr, httpsErr); err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	if user.AccessKey != "" {
		log.Warn("the access key is not used: everybody logs in with an account of their own")
	}
	signals, release := catchSignals()
	defer release()
	server, err := httpserver.Listen(httpserver.Options{Addr: cmp.Or(*listen, standaloneHTTPAddr), TLS: https, Log: log})
	if *listen == "" && errors.Is(err, syscall.EADDRINUSE) {
		log.Warn("the default port is taken", "error", err)
		server, err = httpserver.Listen(httpserver.Options{Addr: "127.0.0.1:0", TLS: https, Log: log})
	}
	if err != nil {
		return fmt.Errorf("--listen: %w", err)
	}
	c := console.New(console.Options{NameServers: func() []string { return nameServers }, Dialer: ops.Dialer(toCluster),
		AllowRemote: *remote, Hosts: ops.SplitList(*hosts), Timeout: max(*timeout, 0), Log: log})
	server.Mount(httpserver.Routes{Other: c})
	log.Info("console ready", "url", server.URL())
	<-signals
	server.Close()
	return c.Close()
}

// embeddedConsole is the console on a server's HTTP port. It reaches the cluster with that server's TLS settings.
func embeddedConsole(set *config.Set, nameServers func() []string, first export.Server, log *slog.Logger) *console.Console {
	o := console.Options{NameServers: nameServers, AllowRemote: set.Own().ConsoleAllowRemote,
		Hosts: ops.SplitList(set.Own().ConsoleAllowedHosts), Log: log}
	if b, ok := first.(*broker.Broker); ok {
		o.Direct = b.AdvertisedAddr()
	}
	// Loaded on first use, since most servers never show the console.
	load := sync.OnceValues(func() (*servertls.TLS, error) { return servertls.Load(set, vfs.OS, log) })
	o.Dialer = client.DialerFunc(func(ctx context.Context, network, addr string) (net.Conn, error) {
		secure, err := load()
		if err != nil {
			return nil, err
		}
		return secure.Dialer(&net.Dialer{}).DialContext(ctx, network, addr)
	})
	return console.New(o)
}
