//go:build interop && linux

package failover

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"
	"golang.org/x/sys/unix"

	"skylark/client"
)

const (
	chartDomain = ".ns.svc.cluster.local"
	// endpointDelay is how late DNS and the proxies' Service learn of a change.
	endpointDelay = 2 * time.Second
)

// workload is a StatefulSet or a Deployment of the chart.
type workload struct {
	Replicas int
	Template struct {
		Spec struct {
			Containers []struct {
				Args  []string
				Probe struct {
					Delay int `yaml:"initialDelaySeconds"`
				} `yaml:"readinessProbe"`
			}
		}
	}
}

// rollout plays Kubernetes for the secure chart: each pod gets a namespace with a new address, and a name in /etc/hosts.
type rollout struct {
	*soak
	workloads map[string]workload
	pods      []*server
	service   *netNode
	endpoints atomic.Pointer[[]*server]
	names     *os.File
}

// TestChartRollout replays `helm upgrade` under default clients. All three workloads roll at once, the last pod first.
func TestChartRollout(t *testing.T) {
	if !*flagRestart {
		t.Skip("it needs -restart")
	}
	skipIfMissing(t)
	r := newRollout(t)
	nameServers, proxies := r.install()
	r.makeMaster(r.cluster, r.brokers[2])
	service := "mq-proxy" + chartDomain + ":"
	r.startDefaultClients(nameServers, fmt.Sprint(service, grpcPort), fmt.Sprint(service, remotingPort))
	began, moves := time.Now(), 0
	for i := len(r.brokers) - 1; i >= 0; i-- {
		before, stateful := r.master(), []*server{r.controllers[i], r.brokers[i]}
		old := stateful
		if i < len(proxies) { // a Deployment adds a pod before it removes one
			old, proxies[i] = append(old, proxies[i]), r.pod("proxy", i+len(proxies))
			r.schedule(proxies[i])
			next := slices.Clone(proxies)
			time.AfterFunc(endpointDelay, func() { r.endpoints.Store(&next) })
		}
		t.Logf("%v stopped within %v", old, r.stopTogether(old...))
		for _, s := range old {
			require.NoError(t, run("ip", "link", "set", s.node.link(), "down"))
		}
		ready := time.Now().Add(time.Duration(r.workloads["broker"].Template.Spec.Containers[0].Probe.Delay) * time.Second)
		if r.schedule(stateful...); r.master() != before {
			moves++
		}
		require.True(t, i == 0 || wait(r.ctx, time.Until(ready)))
	}
	assert.LessOrEqual(t, moves, 2, "moves of the master")
	r.addReplicas()
	r.checkNoSendFailed(began)
}

// addReplicas goes from three brokers to five, as the manual says.
func (r *rollout) addReplicas() {
	for i, s := range r.controllers {
		r.hosts[i].node = s.node
	}
	r.awaitWhole()
	require.NoError(r.t, r.admin("config", "set", "totalReplicas", "5", "--yes"))
	added := []*server{r.pod("broker", 3), r.pod("broker", 4)}
	for _, s := range added {
		s.args = append(s.args, "totalReplicas=5")
	}
	r.brokers = append(r.brokers, added...)
	r.schedule(added...)
	r.awaitWhole()
}

func (r *rollout) awaitWhole() {
	r.AwaitWithin(soakTimeout, "the group is whole", func() bool { return r.whole(len(r.brokers)) })
}

func newRollout(t *testing.T) *rollout {
	c := newEmptyCluster(t, ours, shape{controllers: 3, brokers: 3, quorum: true, secure: true})
	c.name, c.hosts = "broker-a", []*host{}
	r := &rollout{soak: &soak{cluster: c, groups: []*cluster{c}}, workloads: map[string]workload{},
		service: c.net.node(t, "service")}
	t.Cleanup(func() { c.end(r.pods) })
	elsewhere := filepath.Join(c.dir, "laptop")
	require.NoError(t, run(os.Getenv(envBinary), "secure", "init", "--dir", elsewhere, "--hosts", "mq-proxy"+chartDomain))
	require.NoError(t, os.Rename(elsewhere, c.secureFile("")))
	require.NoError(t, run("mount", "-o", "bind,ro", c.secureFile(""), c.secureFile("")))
	t.Cleanup(func() { _ = unix.Unmount(c.secureFile(""), unix.MNT_DETACH) })
	rendered, err := exec.Command("helm", "template", "mq", "../../deploy/helm/skylark", "-n", "ns",
		"--set", "secureSecret=keys,broker.config.mappedFileSizeCommitLog=16777216").Output()
	require.NoError(t, err)
	for text := range strings.SplitSeq(string(rendered), "\n---") {
		var object struct{ Spec workload }
		if require.NoError(t, yaml.Unmarshal([]byte(text), &object)); object.Spec.Replicas > 0 {
			r.workloads[object.Spec.Template.Spec.Containers[0].Args[0]] = object.Spec
		}
	}
	r.names, err = os.Create(filepath.Join(c.dir, "hosts"))
	require.NoError(t, err)
	require.NoError(t, unix.Mount(r.names.Name(), "/etc/hosts", "", unix.MS_BIND, "")) // mounts are private; see settleIn
	t.Cleanup(func() { _, _ = unix.Unmount("/etc/hosts", unix.MNT_DETACH), r.names.Close() })
	return r
}

// install starts all pods at once.
func (r *rollout) install() (nameServers string, proxies []*server) {
	var addrs []string
	for i := range r.workloads["broker"].Replicas {
		r.controllers, r.brokers = append(r.controllers, r.pod("namesrv", i)), append(r.brokers, r.pod("broker", i))
		addrs = append(addrs, fmt.Sprint(r.controllers[i].dnsName, ":", namesrvPort))
	}
	for i := range r.workloads["proxy"].Replicas {
		proxies = append(proxies, r.pod("proxy", i))
	}
	r.connectAsAdministrator()
	r.ns = client.NewNameServers(r.Client, addrs)
	r.schedule(r.pods...)
	for _, s := range r.controllers { // for admin
		r.hosts = append(r.hosts, &host{node: s.node})
	}
	r.endpoints.Store(new(slices.Clone(proxies)))
	r.balance(remotingPort)
	r.balance(grpcPort)
	return strings.Join(addrs, ";"), proxies
}

func (r *rollout) pod(role string, index int) *server {
	name := fmt.Sprint("mq-", role, "-", index)
	s := &server{c: r.cluster, name: name, role: role, kind: ours, id: index + 1, dir: filepath.Join(r.dir, name),
		port: map[string]int{"namesrv": controllerPort, "broker": brokerPort}[role], binary: os.Getenv(envBinary),
		dnsName: name + ".mq-" + role + chartDomain, props: map[string]string{"httpListenAddr": ":8082"}}
	require.NoError(r.t, os.MkdirAll(s.dir, 0o755))
	for _, arg := range r.workloads[role].Template.Spec.Containers[0].Args[1:] {
		s.args = append(s.args, strings.NewReplacer("$(POD_NAME)", name, "$(POD_INDEX)", fmt.Sprint(index), "/data", s.dir,
			"/etc/skylark-secure", r.secureFile("")).Replace(arg))
	}
	r.pods = append(r.pods, s)
	return s
}

// schedule starts pods at new addresses, publishes those a little later, and waits until the pods are ready.
func (r *rollout) schedule(pods ...*server) {
	for _, s := range pods {
		s.node = r.net.node(r.t, fmt.Sprint(s, "/", len(r.net.nodes)))
		require.NoError(r.t, s.start())
	}
	require.True(r.t, wait(r.ctx, endpointDelay))
	self, err := os.Hostname()
	require.NoError(r.t, err)
	text := fmt.Sprintf("127.0.0.1 localhost %s\n%s mq-proxy%s\n", self, r.service.ip(), chartDomain)
	for _, s := range r.pods {
		text += fmt.Sprintf("%-15s %s\n", s.node.ip(), s.dnsName) // the file never shrinks, so one write replaces it
	}
	_, err = r.names.WriteAt([]byte(text), 0)
	require.NoError(r.t, err)
	r.awaitReady(pods)
}

// balance is a port of the proxies' Service. As in Kubernetes, a connection stays with its pod.
func (r *rollout) balance(port int) {
	var l net.Listener
	r.net.inside(r.t, r.service, func() (err error) {
		l, err = net.Listen("tcp", r.service.addr(port))
		return err
	})
	r.t.Cleanup(func() { _ = l.Close() })
	pass := func(to, from net.Conn) {
		_, _ = io.Copy(to, from) // until either side ends
		_, _ = to.Close(), from.Close()
	}
	go func() {
		for in, err := l.Accept(); err == nil; in, err = l.Accept() {
			pods := *r.endpoints.Load()
			if out, err := net.Dial("tcp", pods[rand.IntN(len(pods))].node.addr(port)); err != nil {
				_ = in.Close()
			} else {
				go pass(in, out)
				go pass(out, in)
			}
		}
	}()
}
