//go:build interop

package deploy

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"skylark/internal/testkit/launch"
	"skylark/test/internal/rig"
)

// startCluster runs all four roles. The proxy finds the name server through an address server.
func (s *site) startCluster() (namesrv string, slave *launch.Process) {
	port, controller, prom := s.port(), rig.Local(s.port()), s.port()
	namesrv = rig.Local(port)
	s.start(rig.Binary(s.t), "namesrv bindAddress=127.0.0.1 listenPort=%d kvConfigPath=%s/kv.json metricsExporterType=PROM "+
		"metricsPromExporterPort=%d", port, s.dir, prom)
	s.targets = append(s.targets, rig.Local(prom))
	addresses := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, namesrv) }))
	s.t.Cleanup(addresses.Close)
	proxy, _ := s.server("proxy namesrvDomain=%s grpcServerPort=%d remotingListenPort=%d", addresses.Listener.Addr(), s.port(),
		s.port())
	s.await(proxy, "/readyz", "has listed a broker")
	broker := func() (string, *launch.Process) {
		return s.server("broker -n %s brokerName=a brokerIP1=127.0.0.1 listenPort=%d storePathRootDir=%s "+
			"enableControllerMode=true controllerAddr=%s syncBrokerMetadataPeriod=500 "+
			smallBroker, namesrv, s.port(), s.t.TempDir(), controller)
	}
	master, _ := broker()
	s.await(master, "/readyz", "no role yet")
	s.server("controller controllerDLegerGroup=g controllerDLegerPeers=n0-%s controllerDLegerSelfId=n0 controllerStorePath=%s",
		controller, s.t.TempDir())
	s.await(master, "/readyz", "^ok")
	_, slave = broker()
	for _, addr := range s.targets {
		s.await(addr, "/readyz", "^ok")
	}
	return namesrv, slave
}

// startMirror has the cluster copy a topic from a system that Prometheus does not watch.
func (s *site) startMirror(namesrv string) {
	port, status := s.port(), rig.Local(s.port())
	s.start(rig.Binary(s.t), "standalone --data %s --namesrv-port %d --enable-proxy=false brokerName=a bindAddress=127.0.0.1 "+
		"listenPort=%d httpListenAddr=%s"+smallBroker, s.t.TempDir(), port, s.port(), status)
	s.await(status, "/readyz", "^ok")
	s.run("admin topic create Copied -n %s", rig.Local(port))
	s.run("admin mirror create standby --from %s --topics Copied -n %s", rig.Local(port), namesrv)
}

// queries returns those of the dashboard, and those of the alerts without their thresholds.
func queries(t *testing.T) (all []string) {
	type query struct{ Expr, Query string }
	var files struct {
		Panels     []struct{ Targets []query }
		Templating struct{ List []query }
		Groups     []struct{ Rules []query }
	}
	formats := map[string]func([]byte, any) error{"dashboard.json": json.Unmarshal, "alerts.yml": yaml.Unmarshal}
	for name, decode := range formats {
		text, err := os.ReadFile("../../deploy/monitoring/" + name)
		require.NoError(t, err)
		require.NoError(t, decode(text, &files))
	}
	variables := strings.NewReplacer("$__rate_interval", "5m", "$cluster", "DefaultCluster", "$topic", ".+", "$group", ".+")
	for _, p := range files.Panels {
		for _, q := range p.Targets {
			all = append(all, variables.Replace(q.Expr))
		}
	}
	for _, v := range files.Templating.List[1:] {
		all = append(all, regexp.MustCompile(`label_values\((\w+), (\w+)\)`).ReplaceAllString(v.Query, `$1{$2!=""}`))
	}
	for _, r := range files.Groups[0].Rules {
		all = append(all, regexp.MustCompile(` (>|==) [\d.]+( and |$)`).ReplaceAllString(r.Expr, "$2"))
	}
	require.Greater(t, len(all), 40)
	return all
}

func TestEveryQueryReturnsData(t *testing.T) {
	s := newSite(t)
	namesrv, slave := s.startCluster()
	rules := s.checkout("deploy/monitoring/alerts.yml")
	require.NoError(t, os.WriteFile(s.dir+"/prometheus.yml", fmt.Appendf(nil, `
global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: [%q]
scrape_configs: [{job_name: skylark, static_configs: [{targets: ["%s"]}]}]
`, rules, strings.Join(s.targets, `","`)), 0o600))
	prometheus := rig.Local(s.port())
	s.start("prometheus", "--config.file=%s/prometheus.yml --storage.tsdb.path=%[1]s/tsdb --web.listen-address=%s", s.dir,
		prometheus)
	returnsData := func(query string) {
		t.Helper()
		s.await(prometheus, "/api/v1/query?query="+url.QueryEscape(query), `"value":\[[\d.]+,"\d`)
	}
	const produce = "bench produce -n %s -t Orders --count 1000 --size 100 --warmup 0s --timeout 1m "
	s.run(produce, namesrv)
	s.run("bench pop -n %s -t Orders", namesrv)
	returnsData("sum(up) == 5")
	returnsData("sum(rocketmq_messages_out_total) >= 1000")
	s.run(produce+"--delay 1h", namesrv)
	s.run(produce+"--transaction", namesrv)
	s.startMirror(namesrv)
	for _, query := range append(queries(t), `sum(rocketmq_messages_in_total{topic="Orders"}) == 3000`,
		"sum(rocketmq_consumer_lag_messages) == 1000", "role == 3", "active_broker_num == 2", "election_total >= 1",
		`request_total{request_type="controller_broker_heartbeat"} > 0`, "dledger_op_latency_count > 0",
		"dledger_disk_usage > 0", "rocketmq_proxy_up == 1", `rocketmq_rpc_latency_count{node_type="nameserver"} > 0`) {
		returnsData(query)
	}
	require.NoError(t, slave.Stop())
	returnsData(`ALERTS{alertname="SkylarkDown"}`)
}

// A broker finds most damage while it starts, and increase() does not see the first value of a series.
func TestAlertsSeeWhatPrecedesTheFirstScrape(t *testing.T) {
	s := newSite(t)
	s.output("promtool", "test", "rules", s.checkout("test/deploy/testdata/alerts_test.yml"))
}
