package serve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"skylark/broker"
	"skylark/client"
	"skylark/config"
	"skylark/internal/shared/export"
	"skylark/internal/shared/httpserver"
	"skylark/internal/shared/servertls"
	"skylark/internal/tool/cli"
	"skylark/internal/tool/clientflags"
	"skylark/internal/tool/cmdline"
	"skylark/internal/tool/console"
	"skylark/internal/tool/ops"
	"skylark/internal/vfs"
)

type consoleFlags struct {
	namesrv, listen, hosts, cert, key string
	remote                            bool
	timeout                           time.Duration
	security                          *clientflags.Flags
}

// Console returns `skylark console`.
func Console() *cobra.Command {
	var o consoleFlags
	cmd := cmdline.Leaf("console", "Serve the web console alone, also for a Java cluster", o.run)
	f := cmd.Flags()
	f.StringVarP(&o.namesrv, "namesrv", "n", "", "name server `ADDRS` (default $NAMESRV_ADDR, or "+cli.DefaultNameServer+")")
	f.StringVar(&o.listen, "listen", "", "`ADDR` to serve on (default "+standaloneHTTPAddr+", or a free port if that is taken)")
	f.BoolVar(&o.remote, "allow-remote", false, "serve other hosts even if the brokers have no access control")
	f.StringVar(&o.hosts, "allow-hosts", "", "DNS `NAMES` of the console, separated by commas")
	f.StringVar(&o.cert, "https-cert", "", "PEM `FILE` of the console's certificate")
	f.StringVar(&o.key, "https-key", "", "its key `FILE`")
	f.DurationVar(&o.timeout, "timeout", ops.DefaultTimeout, "how long to wait for each response of a server")
	o.security = clientflags.Add(f)
	return cmd
}

func (o *consoleFlags) run(cmd *cobra.Command) error {
	log := slog.New(slog.NewTextHandler(cmd.ErrOrStderr(), nil))
	nameServers, listErr := cli.NameServers(o.namesrv)
	user, toCluster, securityErr := o.security.Load()
	https, httpsErr := servertls.HTTPS(o.cert, o.key, "", log)
	if err := errors.Join(listErr, securityErr, httpsErr); err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	if user.AccessKey != "" {
		log.Warn("the access key is not used: everybody logs in with an account of their own")
	}
	signals, release := catchSignals()
	defer release()
	server, err := httpserver.Listen(httpserver.Options{Addr: cmp.Or(o.listen, standaloneHTTPAddr), TLS: https, Log: log})
	if o.listen == "" && errors.Is(err, syscall.EADDRINUSE) {
		log.Warn("the default port is taken", "error", err)
		server, err = httpserver.Listen(httpserver.Options{Addr: "127.0.0.1:0", TLS: https, Log: log})
	}
	if err != nil {
		return fmt.Errorf("--listen: %w", err)
	}
	c := console.New(console.Options{NameServers: func() []string { return nameServers }, Dialer: ops.Dialer(toCluster),
		AllowRemote: o.remote, Hosts: ops.SplitList(o.hosts), Timeout: max(o.timeout, 0), Log: log})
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
