package serve

import (
	"log/slog"
	"slices"

	"skylark/config"
	"skylark/internal/vfs"
)

func (f *flags) addLocalProxy(enabled bool) {
	f.set.BoolVar(&f.proxy, "enable-proxy", enabled, "also serve gRPC clients, on grpcServerPort (8081)")
	f.set.StringVar(&f.proxyFile, "proxyConfigPath", "", "`FILE` of the gRPC port's settings, like rmq-proxy.json")
	f.alias("pc", "proxyConfigPath")
}

// takeProxySettings removes the key=value arguments that only a proxy knows from args, and returns them.
func takeProxySettings(args *config.File, brokerSet, proxySet *config.Set) *config.File {
	return &config.File{Name: args.Name, Entries: takeEntries(args, func(e config.Entry) bool {
		_, ofBroker := brokerSet.Lookup(e.Key)
		_, ofProxy := proxySet.Lookup(e.Key)
		return ofProxy && !ofBroker
	})}
}

// loadLocalProxy returns the settings of a broker's gRPC port, from -pc and from its part of the arguments. Without -pc it
// reads conf/rmq-proxy.json, unless ignoreHome is set. It returns nil without --enable-proxy.
func (f *flags) loadLocalProxy(args *config.File, brokerSet *config.Set, ignoreHome bool, log *slog.Logger) (
	set *config.Set, err error) {
	if !f.proxy {
		return nil, nil
	}
	set = config.NewProxySet()
	src := config.Sources{Args: takeProxySettings(args, brokerSet, set), IgnoreHome: ignoreHome}
	if f.proxyFile != "" || !ignoreHome {
		if src.File, err = config.LoadProxyFile(f.proxyFile); err != nil {
			return nil, err
		}
	}
	set.Override("proxyMode", config.ProxyModeLocal)
	if err := loadSources(set, "", src, log); err != nil {
		return nil, err
	}
	if addr := set.Proxy().NamesrvAddr; addr != "" && set.Given("namesrvAddr") { // as in Java, it overrides the broker's file
		args.Entries = slices.Insert(args.Entries, 0, config.Entry{Key: "namesrvAddr", Value: addr})
	}
	return set, set.Check(vfs.OS)
}
