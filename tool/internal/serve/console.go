package serve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"skylark/broker"
	"skylark/client"
	"skylark/config"
	"skylark/internal/cmdline"
	"skylark/internal/cmdline/clientflags"
	"skylark/internal/ops"
	"skylark/internal/shared/export"
	"skylark/internal/shared/httpserver"
	"skylark/internal/shared/servertls"
	"skylark/internal/vfs"
	"skylark/namesrv"
	"skylark/tool/internal/cli"
	"skylark/tool/internal/console"
)

type consoleFlags struct {
	namesrv, listen, hosts, cert, key string
	contexts                          string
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
	f.StringVar(&o.contexts, "context", "", "`NAMES` of the contexts to switch between, separated by commas, or '*' for all")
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
	clusters, listErr := o.clusters(cmd.Flags(), log)
	https, httpsErr := servertls.HTTPS(o.cert, o.key, "", log)
	if err := errors.Join(listErr, httpsErr); err != nil {
		return fmt.Errorf("%w: %w", errUsage, err)
	}
	signals, release := catchSignals(nil)
	defer release()
	server, err := httpserver.Listen(httpserver.Options{Addr: cmp.Or(o.listen, standaloneHTTPAddr), TLS: https, Log: log})
	if o.listen == "" && errors.Is(err, syscall.EADDRINUSE) {
		log.Warn("the default port is taken", "error", err)
		server, err = httpserver.Listen(httpserver.Options{Addr: "127.0.0.1:0", TLS: https, Log: log})
	}
	if err != nil {
		return fmt.Errorf("--listen: %w", err)
	}
	var c interface {
		http.Handler
		io.Closer
	}
	if len(clusters) > 1 {
		c = console.NewSwitch(clusters)
	} else {
		c = console.New(clusters[0])
	}
	server.Mount(httpserver.Routes{Other: c})
	log.Info("console ready", "url", server.URL())
	<-signals
	server.Close()
	return c.Close()
}

// clusters returns the options for each chosen context, or else for the one cluster of the flags.
func (o *consoleFlags) clusters(given *pflag.FlagSet, log *slog.Logger) (list []console.Options, err error) {
	all, names := clientflags.UserContexts(), ops.SplitList(o.contexts)
	if o.contexts == "*" {
		if names = all.Names(); len(names) == 0 {
			return nil, errors.New("there is no context; see skylark admin context set --help")
		}
	}
	if len(names) <= 1 {
		one, err := o.cluster(cmp.Or(names...), o.security, log)
		return []console.Options{one}, err
	}
	given.Visit(func(f *pflag.Flag) {
		if f.Name == "namesrv" || f.Name == "profile" || strings.HasPrefix(f.Name, "tls") {
			err = fmt.Errorf("--%s does not go with several contexts; each has its own", f.Name)
		}
	})
	for i, name := range names {
		if !slices.Contains(names[:i], name) {
			one, oneErr := o.cluster(name, clientflags.Add(pflag.NewFlagSet("", pflag.ContinueOnError)), log.With("context", name))
			list, err = append(list, one), errors.Join(err, oneErr)
		}
	}
	return list, err
}

func (o *consoleFlags) cluster(name string, security *clientflags.Flags, log *slog.Logger) (console.Options, error) {
	c, err := clientflags.UserContexts().Choose(name, o.namesrv != "")
	if err != nil {
		return console.Options{}, err
	}
	security.Enter(c)
	nameServers, listErr := cli.NameServers(cmp.Or(o.namesrv, c.Namesrv))
	user, toCluster, securityErr := security.Load()
	if user.AccessKey != "" {
		log.Warn("the access key is not used: everybody logs in with an account of their own")
	}
	return console.Options{Name: c.Name, Cluster: c.Cluster, NameServers: func() []string { return nameServers },
		Dialer: ops.Dialer(toCluster), AllowRemote: o.remote, Hosts: ops.SplitList(o.hosts), Timeout: max(o.timeout, 0),
		Log: log}, errors.Join(listErr, securityErr)
}

// embeddedConsole is the console on a server's HTTP port. It reaches the cluster with that server's TLS settings.
func embeddedConsole(set *config.Set, nameServers func() []string, first export.Server, log *slog.Logger) *console.Console {
	o := console.Options{NameServers: nameServers, AllowRemote: set.Own().ConsoleAllowRemote,
		Hosts: ops.SplitList(set.Own().ConsoleAllowedHosts), Log: log}
	if b, ok := first.(*broker.Broker); ok {
		o.Direct = b.AdvertisedAddr()
	}
	_, o.InNameServer = first.(*namesrv.NameServer)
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
