package serve

import (
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/spf13/cobra"

	"skylark/broker"
	"skylark/config"
	"skylark/internal/shared/s3"
	"skylark/standalone"
)

type standaloneFlags struct {
	data, host, nsFile string
	nsPort             int
}

func newStandalone() *cobra.Command {
	var s standaloneFlags
	f := newServer("standalone", "Run a name server and a broker in one process", s.run)
	f.addLocalProxy(true)
	f.set.StringVar(&s.data, "data", "data", "`DIR` in which all data is stored")
	f.set.StringVar(&s.host, "host", "", "`HOST` advertised to clients (default 127.0.0.1, or brokerIP1 of the file)")
	f.set.IntVar(&s.nsPort, "namesrv-port", 0, "`PORT` of the name server (default 9876, or listenPort of --namesrv-conf)")
	f.set.StringVar(&s.nsFile, "namesrv-conf", "", "`FILE` of properties of the name server")
	return f.cmd
}

func (s *standaloneFlags) run(f *flags, settings *config.File, log *slog.Logger) error {
	set, ns := config.NewBrokerSet(), config.NewNamesrvSet()
	proxySet, err := f.loadLocalProxy(settings, set, true, log)
	if err != nil {
		return err
	}
	ports := takeEntries(settings, func(e config.Entry) bool { return e.Key == "networkPorts" })
	if err := loadStandaloneBroker(set, f.file, s.data, settings, log); err != nil {
		return err
	}
	nsSettings := &config.File{Name: settings.Name}
	if s.nsPort != 0 {
		if len(ports) == 0 {
			nsSettings.Name = "--namesrv-port"
		}
		nsSettings.Entries = []config.Entry{{Key: "listenPort", Value: strconv.Itoa(s.nsPort)}}
	}
	nsSettings.Entries = append(nsSettings.Entries, ports...)
	src := config.Sources{Args: nsSettings}
	if err := loadKept(ns, s.nsFile, filepath.Join(s.data, "namesrv", "namesrv.properties"), src, log); err != nil {
		return err
	}
	// Java leaves these two off and its samples turn them on.
	if s.nsFile == "" && !ns.Given("orderMessageEnable") {
		ns.Override("orderMessageEnable", "true")
	}
	if f.file == "" && !set.Given("enablePropertyFilter") {
		set.Override("enablePropertyFilter", "true")
	}
	warnReplaced := watch(set, log, "storePathRootDir", "namesrvAddr", "advertiseAddr")
	warnReplacedInNamesrv := watch(ns, log, "kvConfigPath", "enableControllerInNamesrv", "reactor", "connectionBufferMaxBytes")
	if err := settleStandalone(set, ns, s.data, s.host); err != nil {
		return err
	}
	warnReplaced()
	warnReplacedInNamesrv()
	warnOfOpenNamesrv(set, ns, log)
	inheritMonitoring(set, log, ns, proxySet)
	if f.monitor.optional = !set.Given("httpListenAddr") && set.Own().HttpListenAddr == ""; f.monitor.optional {
		set.Override("httpListenAddr", standaloneHTTPAddr)
	}
	if done, err := f.checkAndPrint(set); err != nil || done {
		return err
	}
	end, err := f.startProcess(set, log, reservedBytes(set))
	if err != nil {
		return err
	}
	defer end()
	sys, err := standalone.Start(standalone.Options{Namesrv: ns, Broker: set, NewEngine: newEngine(set, log), Log: log,
		OpenBucket: s3.Open, Proxy: f.standaloneProxy(proxySet), Starting: f.starting})
	if err != nil {
		return err
	}
	f.monitor.attach(sys.Broker().NameServers, sys.Broker(), sys.NameServer())
	log.Info("ready", "namesrv", sys.NamesrvAddr(), "broker", sys.BrokerAddr(), "data", s.data, "grpc", sys.GRPCAddr())
	f.outdated = sys.Broker().Outdated()
	return f.serve(log, nil, sys.Close)
}

// takeEntries removes the matching entries from f and returns them.
func takeEntries(f *config.File, matches func(config.Entry) bool) []config.Entry {
	taken := slices.DeleteFunc(slices.Clone(f.Entries), func(e config.Entry) bool { return !matches(e) })
	f.Entries = slices.DeleteFunc(f.Entries, matches)
	return taken
}

func loadStandaloneBroker(set *config.Set, file, data string, settings *config.File, log *slog.Logger) error {
	src := config.Sources{Args: settings, Getenv: os.Getenv, IgnoreHome: true}
	return loadKept(set, file, filepath.Join(data, "broker.properties"), src, log)
}

// loadKept is loadSources. Without a file of the user it takes kept, which the first change by command creates.
func loadKept(set *config.Set, file, kept string, src config.Sources, log *slog.Logger) (err error) {
	if file == "" {
		if kept, err = filepath.Abs(kept); err != nil {
			return err
		}
		if _, err := os.Stat(kept); err == nil {
			file = kept
		}
		src.File = &config.File{Name: kept}
	}
	return loadSources(set, file, src, log)
}

// standaloneProxy lets the system start without its gRPC port, unless the user has asked for one.
func (f *flags) standaloneProxy(set *config.Set) *broker.ProxyOptions {
	if set == nil {
		return nil
	}
	asked := set.Given("grpcServerPort") || f.proxyFile != "" || f.set.Changed("enable-proxy")
	return &broker.ProxyOptions{Config: set, Optional: !asked, CreateTopics: true}
}

// settleStandalone puts all files under the data directory and, unless told otherwise, advertises the loopback address:
// a first try on one's own machine works whatever networks it has.
func settleStandalone(set, ns *config.Set, data, host string) error {
	if strings.ContainsFunc(data+host, unicode.IsControl) {
		return fmt.Errorf("%w: --data %q or --host %q contains a control character", errUsage, data, host)
	}
	dir, err := filepath.Abs(data)
	if err != nil {
		return err
	}
	nsDefaults := config.NewNamesrvSet().Namesrv()
	if ns.Namesrv().KvConfigPath == nsDefaults.KvConfigPath {
		ns.Override("kvConfigPath", filepath.Join(dir, "namesrv", "kvConfig.json"))
	}
	nsHost := ns.Server().BindAddress
	if nsHost == "" || net.ParseIP(nsHost).IsUnspecified() {
		nsHost = "127.0.0.1"
	}
	set.Override("namesrvAddr", net.JoinHostPort(nsHost, strconv.Itoa(ns.Server().ListenPort)))
	ns.Override("enableControllerInNamesrv", "false")
	ns.Override("connectionBufferMaxBytes", strconv.FormatInt(set.Own().ConnectionBufferMaxBytes, 10))
	ns.Override("reactor", set.Own().Reactor)
	settleStandaloneBroker(set, dir, host)
	return nil
}

// settleStandaloneBroker chooses the broker's store and the address that it advertises.
func settleStandaloneBroker(set *config.Set, dir, host string) {
	if set.Store().StorePathRootDir == config.NewBrokerSet().Store().StorePathRootDir {
		set.Override("storePathRootDir", filepath.Join(dir, "store"))
	}
	switch {
	case host != "":
		set.Override("advertiseAddr", net.JoinHostPort(host, strconv.Itoa(set.Server().ListenPort)))
	case set.Broker().BrokerIP1 == "" && set.Own().AdvertiseAddr == "":
		set.Override("brokerIP1", "127.0.0.1")
	}
}

// warnOfOpenNamesrv tells an operator who confines the broker to one address that the name server has a key of its own.
func warnOfOpenNamesrv(set, ns *config.Set, log *slog.Logger) {
	if addr := set.Server().BindAddress; addr != "" && !net.ParseIP(addr).IsUnspecified() && !ns.Given("bindAddress") {
		log.Warn(fmt.Sprintf("configuration: bindAddress=%s: the name server still listens on all addresses; "+
			"set bindAddress in the file of --namesrv-conf too", addr))
	}
}

// watch returns a function that warns of each key that the operator gave and that has been replaced since.
func watch(set *config.Set, log *slog.Logger, keys ...string) (warn func()) {
	given := map[string]string{}
	for _, key := range keys {
		given[key], _ = set.Lookup(key)
	}
	return func() {
		for _, key := range keys {
			if now, _ := set.Lookup(key); set.Given(key) && now != given[key] {
				log.Warn(fmt.Sprintf("configuration: %s=%s: has no effect; a standalone system uses %s", key, given[key], now))
			}
		}
	}
}
