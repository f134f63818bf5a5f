//go:build interop && linux

package failover

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/config"
)

const (
	guide        = "../../docs/manual/production.md"
	remotingPort = 8080
	logFileBytes = 1 << 20
)

// soakSettings are all that differs from the guide: small files, and frequent rounds of deletion and compaction.
var soakSettings = map[string]string{
	"mappedFileSizeCommitLog": fmt.Sprint(logFileBytes), "maxMessageSize": "65536", "mappedFileSizeConsumeQueue": "20000",
	"mappedFileSizeTimerLog": "106496", "maxHashSlotNum": "1000", "maxIndexNum": "20000", "deleteAtAnyHour": "true",
	"cleanResourceInterval": "1000", "compactionScheduleInternal": "20000",
}

// host is a machine of the production guide. Its servers share one address and one volume.
type host struct {
	node           *netNode
	disk           disk
	namesrv, proxy *server
	brokers        []*server // one of each broker group
}

func (h *host) String() string { return h.node.name }
func (h *host) servers() []*server {
	return slices.Concat([]*server{h.namesrv}, h.brokers, []*server{h.proxy})
}

// mount gives the host an empty volume, with room for the archives of the whole run.
func (h *host) mount() error { return h.disk.mount(diskBytes + int(flagSoak.Hours()*(128<<20))) }

// newGuideCluster starts the guide's three hosts with one or two broker groups, and returns each group's view of them.
func newGuideCluster(t *testing.T, groupCount int) (groups []*cluster) {
	c := newEmptyCluster(t, ours, shape{controllers: 3, brokers: 3, quorum: true, secure: true})
	var ips []string
	for i := range c.shape.brokers {
		name := fmt.Sprint("host-", i+1)
		h := &host{node: c.net.node(t, name), disk: disk(filepath.Join(c.dir, name, "volume"))}
		require.NoError(t, h.mount())
		t.Cleanup(func() { _ = h.disk.unmount() })
		c.hosts, ips = append(c.hosts, h), append(ips, h.node.ip())
	}
	require.NoError(t, run(os.Getenv(envBinary), "secure", "init", "--dir", c.secureFile(""),
		"--hosts", strings.Join(ips, " ")))
	c.connectAsAdministrator()
	for i, h := range c.hosts {
		c.configure(h, i+1)
		h.brokers = h.brokers[:groupCount]
		c.controllers = append(c.controllers, h.namesrv)
	}
	for i, b := range c.hosts[0].brokers {
		g := *c
		g.name = b.props["brokerName"]
		for _, h := range c.hosts {
			g.brokers = append(g.brokers, h.brokers[i])
		}
		groups = append(groups, &g)
	}
	all := serversOf(c.hosts...)
	t.Cleanup(func() { c.end(all) })
	for _, s := range c.controllers {
		require.NoError(t, s.start())
	}
	c.awaitReady(c.controllers)
	for _, s := range all {
		if !s.alive {
			require.NoError(t, s.start())
		}
	}
	c.awaitReady(all)
	return groups
}

func serversOf(hosts ...*host) (all []*server) {
	for _, h := range hosts {
		all = append(all, h.servers()...)
	}
	return all
}

// addrsOf joins the addresses of a port by semicolons.
func addrsOf(hosts []*host, port int) string {
	var all []string
	for _, h := range hosts {
		all = append(all, h.node.addr(port))
	}
	return strings.Join(all, ";")
}

func (c *cluster) secureFile(name string) string { return filepath.Join(c.dir, "secure", name) }

func (c *cluster) read(file string) string {
	data, err := os.ReadFile(file)
	require.NoError(c.t, err)
	return string(data)
}

// settingsOf reads a list of key=value.
func settingsOf(text, separator string) map[string]string {
	props := map[string]string{}
	for setting := range strings.SplitSeq(text, separator) {
		if key, value, ok := strings.Cut(setting, "="); ok {
			props[key] = value
		}
	}
	return props
}

// guideFile returns what the guide writes to a file on the nth host.
func (c *cluster) guideFile(name string, h *host, n int) string {
	text := c.read(guide)
	find := func(pattern string) string {
		m := regexp.MustCompile("(?s)" + pattern).FindStringSubmatch(text)
		require.NotNil(c.t, m, "%s has no %s", guide, pattern)
		return m[1]
	}
	file := strings.NewReplacer("$host", h.node.ip(), "$n", fmt.Sprint(n), "$(echo $HTTPS)", "$HTTPS").
		Replace(find(regexp.QuoteMeta(name) + `' <<END\n(.*?)\nEND`))
	file = os.Expand(file, func(variable string) string { return find(variable + `="(.*?)"`) })
	for i, other := range c.hosts {
		file = strings.ReplaceAll(file, fmt.Sprint("10.0.0.", i+1), other.node.ip())
	}
	return strings.NewReplacer("/var/lib/skylark", string(h.disk), "/etc/skylark", c.dir).Replace(file)
}

// configure describes the servers of the nth host.
func (c *cluster) configure(h *host, n int) {
	describe := func(name, role string, port int) *server {
		s := &server{c: c, name: h.String() + "/" + name, role: role, kind: ours, node: h.node, id: n, port: port,
			dir: filepath.Join(c.dir, h.String(), name), binary: os.Getenv(envBinary)}
		require.NoError(c.t, os.MkdirAll(s.dir, 0o755))
		if role != "proxy" {
			s.props = settingsOf(c.read(c.secureFile(role+".conf"))+c.guideFile(role+".conf", h, n), "\n")
		}
		return s
	}
	h.namesrv, h.proxy = describe("namesrv", "namesrv", controllerPort), describe("proxy", "proxy", grpcPort)
	options := strings.Fields(strings.Split(c.guideFile("skylark-proxy", h, n), `"`)[1])
	h.proxy.args = append([]string{"-pc", c.secureFile("rmq-proxy.json")}, options...)
	h.proxy.props = settingsOf(strings.Join(options, " "), " ")

	a, b := describe("broker-a", "broker", brokerPort), describe("broker-b", "broker", brokerPort+10)
	maps.Copy(b.props, map[string]string{"brokerName": "broker-b", "listenPort": fmt.Sprint(b.port),
		"haListenPort": fmt.Sprint(b.port + 1), "httpListenAddr": ":8092", "storePathRootDir": h.disk.path("store-b")})
	h.brokers = []*server{a, b}
	for _, s := range h.brokers {
		maps.Copy(s.props, soakSettings)
		if *flagTier {
			s.props["messageStorePlugIn"], s.props["tieredStoreFilePath"] = config.TieredPlugIn, filepath.Join(c.dir, "tier")
		}
		maps.Copy(s.props, settingsOf(*flagConf, ";"))
	}
}

// connectAsAdministrator makes the test's own clients from the files of `skylark secure init`.
func (c *cluster) connectAsAdministrator() {
	profile := settingsOf(c.read(c.secureFile("admin.profile")), "\n")
	cert, err := tls.LoadX509KeyPair(c.secureFile("admin.pem"), c.secureFile("admin.key"))
	require.NoError(c.t, err)
	conf := &tls.Config{Certificates: []tls.Certificate{cert}, RootCAs: x509.NewCertPool(),
		ServerName: profile["tls-server-name"]}
	require.True(c.t, conf.RootCAs.AppendCertsFromPEM([]byte(c.read(c.secureFile("ca.pem")))))
	c.connect(client.Options{CallTimeout: javaTimeout, TLS: conf,
		Credentials: client.Credentials{AccessKey: profile["access-key"], SecretKey: profile["secret-key"]}})
	c.ns = client.NewNameServers(c.Client, strings.Split(addrsOf(c.hosts, namesrvPort), ";"))
	c.http = &http.Client{Timeout: callTimeout, Transport: &http.Transport{TLSClientConfig: conf}}
	c.t.Cleanup(c.http.CloseIdleConnections)
}

// admin runs `skylark admin` as the guide's fourth machine does.
func (c *cluster) admin(args ...string) error {
	return run("env", append([]string{"NAMESRV_ADDR=" + addrsOf(c.hosts, namesrvPort),
		"SKYLARK_PROFILE=" + c.secureFile("admin.profile"), os.Getenv(envBinary), "admin"}, args...)...)
}

// probe returns an error unless a server answers an HTTP path with 200.
func (c *cluster) probe(s *server, path string) error {
	resp, err := c.http.Get("https://" + s.node.ip() + s.props["httpListenAddr"] + path)
	if err != nil {
		return fmt.Errorf("%s: %w", s, err)
	}
	defer resp.Body.Close()
	why, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", s, why)
	}
	return err
}

func (c *cluster) awaitReady(servers []*server) {
	for _, s := range servers {
		require.NoError(c.t, c.until(func() error { return c.probe(s, "/readyz") }))
	}
}

// soakTimeout bounds each wait of the soak test. The guide waits as long for a server to be ready.
const soakTimeout = 2 * time.Minute

// until returns nil as soon as check does, or its last error after soakTimeout.
func (c *cluster) until(check func() error) error {
	ctx, cancel := context.WithTimeout(c.ctx, soakTimeout)
	defer cancel()
	for {
		if err := check(); err == nil || !wait(ctx, 10*tick) {
			return err
		}
	}
}
