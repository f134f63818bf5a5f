//go:build interop

package ha

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/testkit/javaoracle"
	"skylark/internal/testkit/launch"
	"skylark/test/internal/rig"
)

const (
	balancedQueues = 4
	password       = "steady-secret"
	balancerIP     = "127.0.0.2"
)

// balanced is three replicas whose network "outside" is HAProxy, with the configuration of the manual.
type balanced struct {
	*rig.Cluster
	inside, outside  string // name servers
	outsideProcess   *launch.Process
	fixed, fixedGRPC int
	logs             map[int]string // of the servers, by port
	replicas         []*balancedReplica
	secrets          string // the directory of "secure init", if that is used
}

type balancedReplica struct {
	*launch.Process
	port, outside, grpc, web int
}

// Real clients go on after a kill and after a handover, although their name server is gone.
func TestMasterAddress(t *testing.T) { testMasterAddress(t, false) }

// The same with enforced and mutual TLS, and a user whose policy depends on the address in HAProxy's PROXY headers.
func TestSecureMasterAddress(t *testing.T) { testMasterAddress(t, true) }

func testMasterAddress(t *testing.T, secure bool) {
	if _, err := exec.LookPath("haproxy"); err != nil {
		rig.Missing(t, "haproxy is not installed")
	}
	b := newBalanced(t, secure)
	clients := b.startClients()
	b.checkToolsFromOutside(clients[0].name)
	require.NoError(t, b.outsideProcess.Kill())
	b.awaitFlow(clients, time.Now().Add(3*time.Second)) // until the JVMs have calmed down

	master := b.master()
	began := time.Now()
	require.NoError(t, master.Kill())
	b.logResumption(clients, "kill", began, time.Now())
	log, err := os.ReadFile(b.logs[b.master().port])
	require.NoError(t, err)
	require.Regexp(t, `take their queues anew.* group=java4`, string(log))

	master, began = b.master(), time.Now()
	t.Log(b.run("admin handover --broker broker-a -n %s", b.inside))
	b.logResumption(clients, "handover", began, time.Now().Add(time.Second)) // by then HAProxy has cut the connections
	require.NotSame(t, master, b.master())
	end := time.Now()
	for _, c := range clients {
		b.Await(c.name+" has every message", func() bool { _, missing, _ := c.tally(end); return missing == 0 })
		sent, _, repeats := c.tally(end)
		failed := c.failures()
		t.Logf("%s: %d acknowledged, none lost, %d repeated; %d sends failed %.200q", c.name, sent, repeats, len(failed),
			failed[:min(len(failed), 1)])
	}
}

// Each kind of broker registers with each kind of name server.
func TestNetworksWithJavaServers(t *testing.T) {
	b := &balanced{Cluster: rig.New(t, client.Options{}), logs: map[int]string{}}
	inside, outside, own := b.port(), b.port(), b.port()
	b.server(inside, "namesrv networkPorts=outside=%d", outside)
	names := b.Start(rig.Server{Role: "namesrv", Kind: java55})
	java := b.Start(rig.Server{Role: "broker", Kind: java55, Namesrv: names.Addr() + ";" + rig.Local(inside)})
	b.server(own, balancedBroker+`-n %s brokerName=own networkAddrs=outside=own.invalid:1
		masterAddrs=outside=master.invalid:1`, java.Namesrv)
	wanted := map[int]string{names.Port: rig.Local(own), inside: rig.Local(own), outside: "master.invalid:1"}
	for port, want := range wanted {
		got := map[string]string{}
		b.Await("both brokers are registered", func() bool {
			route, err := client.NewNameServers(b.Client, []string{rig.Local(port)}).Route(t.Context(), codec.AutoCreateTopicKey)
			if err == nil {
				for _, data := range route.BrokerDatas {
					got[data.BrokerName] = data.MasterAddr()
				}
			}
			return len(got) == 2
		})
		require.Equal(t, map[string]string{"broker-a": java.Addr(), "own": want}, got)
	}
}

const balancedBroker = "broker brokerIP1=127.0.0.1 mappedFileSizeCommitLog=16777216 maxHashSlotNum=10000 maxIndexNum=400000 "

func newBalanced(t *testing.T, secure bool) *balanced {
	var admin client.Options
	if secure {
		admin.Credentials = client.Credentials{AccessKey: "tester", SecretKey: password}
		admin.TLS = &tls.Config{InsecureSkipVerify: true}
	}
	b := &balanced{Cluster: rig.New(t, admin), logs: map[int]string{}}
	if secure {
		dir := filepath.Join(t.TempDir(), "secure")
		b.run("secure init --dir %s --hosts localhost,127.0.0.1", dir)
		b.secrets = dir
	}
	first, second, outside, controller := b.port(), b.port(), b.port(), rig.Local(b.port())
	b.inside, b.outside, b.fixed, b.fixedGRPC = rig.Local(first), rig.Local(outside), b.port(), b.port()
	b.server(first, `namesrv enableControllerInNamesrv=true controllerDLegerGroup=g controllerDLegerSelfId=n0
		controllerDLegerPeers=n0-%s`, controller)
	b.outsideProcess = b.server(second, "namesrv networkPorts=outside=%d", outside)
	for range 3 {
		r := &balancedReplica{port: b.port(), outside: b.port(), grpc: b.port(), web: b.port()}
		r.Process = b.server(r.port, balancedBroker+`--enable-proxy grpcServerPort=%d httpListenAddr=%s -n %s;%s
			brokerName=broker-a enableControllerMode=true controllerAddr=%s haAckRule=majority totalReplicas=3
			controllerHeartBeatTimeoutMills=10000 networkAddrs=outside=%s`,
			r.grpc, rig.Local(r.web), b.inside, rig.Local(second), controller, rig.Local(r.outside))
		b.replicas = append(b.replicas, r)
	}
	for _, r := range b.replicas {
		b.Await("a replica is ready", func() bool { return r.passes("/readyz") })
	}
	// With a host name, Java's client sends no heartbeat on a new connection.
	b.run("admin config set masterAddrs outside=localhost:%d -n %s --yes", b.fixed, b.inside)
	if secure {
		b.run("admin config set proxyProtocolTrustedNetworks %s -n %s", balancerIP, b.inside)
		b.run("admin user create tester --super --password %s -n %s", password, b.inside)
		b.run("admin user create steady --password %s --attributes max.connections=500 -n %s", password, b.inside)
		for _, resource := range []string{"Topic:*", "Group:*"} {
			b.run("admin policy set steady %s Pub,Sub --sources 127.0.0.1 -n %s", resource, b.inside)
		}
	}
	b.startHAProxy()
	return b
}

func (b *balanced) startHAProxy() {
	page, err := os.ReadFile("../../docs/manual/network.md")
	require.NoError(b, err)
	_, text, _ := strings.Cut(string(page), "```haproxy\n")
	text, _, _ = strings.Cut(text, "```")
	renames := []string{"10.0.0.9:10911", rig.Local(b.fixed), "10.0.0.9:10909", rig.Local(b.fixed - 2),
		"10.0.0.9:8081", rig.Local(b.fixedGRPC), "127.0.0.1:1 ", rig.Local(b.port()) + " "}
	for i, r := range b.replicas {
		host := fmt.Sprint("10.0.0.", i+1)
		renames = append(renames, host+":8081", rig.Local(r.grpc),
			host+":10911 check port 8082", fmt.Sprint(rig.Local(r.port), " check port ", r.web))
		text += fmt.Sprintf("listen replica%d\n bind %s\n server own %s\n", i, rig.Local(r.outside), rig.Local(r.port))
	}
	if b.secrets != "" {
		renames = append(renames, "default-server", "default-server send-proxy-v2 source "+balancerIP)
	}
	text = strings.NewReplacer(renames...).Replace(text)
	require.NotContains(b, text, "10.0.0.")
	file := filepath.Join(b.TempDir(), "haproxy.cfg")
	require.NoError(b, os.WriteFile(file, []byte(text), 0o644))
	rig.Serve(b, b.fixed, "haproxy", "-db", "-n", "500", "-f", file)
}

// startClients returns when messages flow, and every replica has had the heartbeats of the remoting consumers.
func (b *balanced) startClients() (clients []*steady) {
	start := func(name, entry string, program ...string) {
		b.run("admin topic create %s --type NORMAL --queues %d -n %s --yes", name, balancedQueues, b.outside)
		master := rig.Local(b.master().port)
		require.NoError(b, b.Client.CreateGroup(b.Context(), master, body.NewSubscriptionGroupConfig(name)))
		for id := range int32(balancedQueues) {
			require.NoError(b, b.Client.CommitOffset(b.Context(), master, name, name, id, 0))
		}
		clients = append(clients, startSteady(b, name, entry, program...))
		b.awaitFlow(clients, time.Now())
	}
	bin := filepath.Join(b.TempDir(), "steady")
	out, err := exec.Command("go", "build", "-C", "../interop/go-remoting", "-trimpath", "-o", bin, "./steady").CombinedOutput()
	require.NoError(b, err, "%s", out)
	start("java5", b.outside, b.java("rocketmq-tools", javaoracle.Version55, "steady/Remoting.java")...)
	start("java4", b.outside, b.java("rocketmq-tools", "4.9.8", "steady/Remoting.java")...)
	if b.secrets == "" { // this client has no TLS
		start("go", b.outside, bin)
	}
	for _, c := range clients {
		for _, r := range b.replicas {
			b.Await("a replica knows "+c.name, func() bool {
				req := codec.NewRequest(codec.ReqGetConsumerListByGroup)
				codec.EncodeHeader(req, &codec.ConsumerGroupRequestHeader{ConsumerGroup: c.name})
				_, err := b.Client.Do(b.Context(), rig.Local(r.port), req)
				return err == nil
			})
		}
	}
	start("grpc", rig.Local(b.fixedGRPC), b.java(javaoracle.SDK, javaoracle.VersionSDK, "steady/Grpc.java")...)
	return clients
}

// java returns the command line that runs a program of testdata with a client library.
func (b *balanced) java(artifact, version, source string) []string {
	lib, err := javaoracle.Fetch(b.Context(), rig.WorkDir(b), artifact, javaoracle.Group, version, artifact)
	require.NoError(b, err)
	program := []string{"java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xmx256m", "-Duser.home=" + b.TempDir()}
	if b.secrets != "" {
		program = append(program, "-Dpassword="+password, "-Dtls.enable=true", "-Dtls.test.mode.enable=false",
			"-Dtls.client.authServer=true", "-Dtls.client.trustCertPath="+filepath.Join(b.secrets, "ca.pem"),
			"-Dcom.rocketmq.remoting.client.closeSocketIfTimeout=false") // as the manual advises
	}
	return append(program, "-cp", lib+"/*", "testdata/"+source)
}

func (b *balanced) checkToolsFromOutside(topic string) {
	list := b.run("admin cluster list -n %s", b.outside)
	for _, r := range b.replicas {
		const row = `%s +(master|slave) .* outside=%[1]s +outside=localhost:%d`
		require.Regexp(b, fmt.Sprintf(row, rig.Local(r.outside), b.fixed), list)
	}
	require.NotContains(b, list, "warning")
	refusal, err := b.command("admin config set networkAddrs outside=same.invalid:1 -y -n %s", b.outside).CombinedOutput()
	require.Error(b, err)
	require.Contains(b, string(refusal), "each broker needs its own")
	file := filepath.Join(b.TempDir(), "cluster.yaml")
	for from, to := range map[string]string{b.inside: b.outside, b.outside: b.inside} {
		require.NoError(b, os.WriteFile(file, []byte(b.run("admin export -n %s", from)), 0o644))
		require.NotContains(b, b.run("admin apply %s --dry-run -n %s", file, to), "planned")
	}
	found := b.run("admin message list %s --limit 1 -o json -n %s", topic, b.outside)
	id := regexp.MustCompile(`"offsetId": *"(\w+)"`).FindStringSubmatch(found)
	require.NotNil(b, id, found)
	require.Contains(b, b.run("admin message get %s -n %s", id[1], b.outside), topic)
}

// awaitFlow waits until each client has sent and received messages after a time.
func (b *balanced) awaitFlow(clients []*steady, after time.Time) {
	for _, c := range clients {
		b.Await(c.name+" goes on", func() bool { _, _, ok := c.resumed(after); return ok })
	}
}

// logResumption logs how long after the start of a fault each client had the first messages from after its end.
func (b *balanced) logResumption(clients []*steady, fault string, began, ended time.Time) {
	b.awaitFlow(clients, ended)
	for _, c := range clients {
		producer, consumer, _ := c.resumed(ended)
		took := ended.Sub(began)
		b.Logf("%s: %-7s producer %.2f s, consumer %.2f s", fault, c.name,
			(took + producer).Seconds(), (took + consumer).Seconds())
	}
}

func (b *balanced) master() *balancedReplica {
	masters := slices.DeleteFunc(slices.Clone(b.replicas), func(r *balancedReplica) bool { return !r.passes("/masterz") })
	require.Len(b, masters, 1)
	return masters[0]
}

func (r *balancedReplica) passes(probe string) bool {
	resp, err := http.Get("http://" + rig.Local(r.web) + probe)
	return err == nil && resp.Body.Close() == nil && resp.StatusCode == http.StatusOK
}

func (b *balanced) port() int { return rig.FreePort(b, -2, 1) }

func (b *balanced) command(format string, args ...any) *exec.Cmd {
	words := strings.Fields(fmt.Sprintf(format, args...))
	if b.secrets != "" && words[0] == "admin" {
		words = append(words, "--profile", filepath.Join(b.secrets, "admin.profile"))
	} else if b.secrets != "" { // each server saves its changes in its own file
		text, err := os.ReadFile(filepath.Join(b.secrets, words[0]+".conf"))
		require.NoError(b, err)
		file := filepath.Join(b.TempDir(), "server.conf")
		require.NoError(b, os.WriteFile(file, text, 0o600))
		words = slices.Insert(words, 1, "-c", file)
	}
	return exec.Command(rig.Binary(b), words...)
}

func (b *balanced) run(format string, args ...any) string {
	out, err := b.command(format, args...).CombinedOutput()
	require.NoError(b, err, "%s", out)
	return string(out)
}

func (b *balanced) server(port int, format string, args ...any) *launch.Process {
	cmd := b.command(format+" bindAddress=127.0.0.1 listenPort=%d", append(args, port)...)
	cmd.Dir = b.TempDir()
	cmd.Env = append(cmd.Environ(), "HOME="+cmd.Dir)
	b.logs[port] = filepath.Join(cmd.Dir, "log")
	p := rig.Keep(b, b.logs[port], cmd)
	require.NoError(b, p.AwaitPort(b.Context(), rig.Local(port)))
	return p
}
