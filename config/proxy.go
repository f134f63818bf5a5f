package config

import (
	"cmp"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// Values of proxyMode.
const (
	ProxyModeCluster = "CLUSTER"
	ProxyModeLocal   = "LOCAL"
)

// ProxyHome returns the directory whose conf/ holds the proxy's files: RMQ_PROXY_HOME, ROCKETMQ_HOME or the current one.
func ProxyHome() string { return cmp.Or(os.Getenv("RMQ_PROXY_HOME"), os.Getenv(EnvRocketmqHome), ".") }

// DefaultProxyConfig returns the settings of a proxy without a file.
func DefaultProxyConfig() *ProxyConfig {
	c := withDefaults[ProxyConfig]()
	c.NamesrvAddr = os.Getenv(EnvNamesrvAddr)
	c.MessageDelayLevel = defaultDelayLevels
	c.BrokerConfigPath = filepath.Join(ProxyHome(), "conf", "broker.conf")
	c.TlsKeyPath = filepath.Join(ProxyHome(), "conf", "tls", "rocketmq.key")
	c.TlsCertPath = filepath.Join(ProxyHome(), "conf", "tls", "rocketmq.crt")
	return c
}

// NewProxySet holds what a proxy has: ProxyConfig, AuthConfig, NettyServerConfig, NettyClientConfig and OwnConfig.
// Load copies ProxyConfig's certificate settings to the tls.* keys that all servers use.
func NewProxySet() *Set {
	idle := withDefaults[idleProxyConfig]()
	s := newSet(inProxy, DefaultNettyServerConfig(), DefaultNettyClientConfig(), DefaultAuthConfig(), DefaultOwnConfig(),
		idle, snapshot{}.metrics(), DefaultProxyConfig())
	s.settle = settleProxy
	s.check = checkProxy
	return s
}

// Proxy is Get[ProxyConfig].
func (s *Set) Proxy() *ProxyConfig { return Get[ProxyConfig](s) }

func settleProxy(sn snapshot, rep *report) {
	p, own := pick[ProxyConfig](sn), pick[OwnConfig](sn)
	own.TlsTestModeEnable = own.TlsTestModeEnable && p.TlsTestModeEnable
	take := func(key, path string, into *string) {
		switch given := rep.given(key); {
		case given && own.TlsTestModeEnable:
			rep.warn(key, path, "has no effect: a self-signed certificate is used until tlsTestModeEnable is false")
		case given, !p.TlsTestModeEnable && *into == "":
			*into = path
		}
	}
	take("tlsCertPath", p.TlsCertPath, &own.TlsServerCertPath)
	take("tlsKeyPath", p.TlsKeyPath, &own.TlsServerKeyPath)
	own.TlsServerKeyPassword = cmp.Or(own.TlsServerKeyPassword, p.TlsKeyPassword)
}

func checkProxy(sn snapshot, rep *report) {
	checkServer(sn, rep)
	p := pick[ProxyConfig](sn)
	rep.addrs("namesrvAddr", p.NamesrvAddr)
	for _, e := range []Entry{{Key: "grpcAccessAddr", Value: p.GrpcAccessAddr},
		{Key: "remotingAccessAddr", Value: p.RemotingAccessAddr}, {Key: "namesrvDomain", Value: p.NamesrvDomain}} {
		if e.Value != "" && CheckAddr(WithPort(e.Value, 1)) != nil {
			rep.add(e.Key, e.Value, "want one host or host:port")
		}
	}
	if p.NamesrvDomain != "" && p.NamesrvAddr != "" && p.ProxyMode == ProxyModeCluster {
		rep.warn("namesrvAddr", p.NamesrvAddr, "has no effect: the address server of namesrvDomain gives the list")
	}
	if port := p.GrpcServerPort; port != 0 && port == p.RemotingListenPort && p.ProxyMode == ProxyModeCluster {
		rep.add("grpcServerPort", strconv.Itoa(port), "want a port other than remotingListenPort")
	}
	if p.ProxyMode == ProxyModeLocal {
		warnOfClusterKeys(sn, rep)
	}
	if _, err := DelayLevels(p.MessageDelayLevel); err != nil {
		rep.add("messageDelayLevel", p.MessageDelayLevel, err)
	}
}

// clusterKeys matches the keys of the remoting port and of the connections to brokers.
var clusterKeys = regexp.MustCompile(`^(remoting|reactor|outbound|server|connect|innerClient|enableAclRpc)|Cache|Domain|Whitelist$`)

func warnOfClusterKeys(sn snapshot, rep *report) {
	for obj, f := range sn.fields {
		if rep.given(f.key) && clusterKeys.MatchString(f.key) && declared(f.key, inProxy).effect == works {
			rep.warn(f.key, f.shown(obj), "has no effect in local mode, where the broker's own ports and settings apply")
		}
	}
}

// WithPort returns addr as host:port. It adds port if addr is only a host.
func WithPort(addr string, port int) string {
	if host := strings.Trim(addr, "[]"); !strings.Contains(host, ":") || net.ParseIP(host) != nil {
		return net.JoinHostPort(host, strconv.Itoa(port))
	}
	return addr
}
