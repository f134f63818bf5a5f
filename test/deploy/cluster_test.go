//go:build interop

package deploy

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"skylark/test/internal/rig"
)

// runContainers runs the command lines of containers, by host name, as processes. Each host gets a loopback address.
// published are the addresses at which the brokers would be reached from outside.
func (s *site) runContainers(commands map[string][]string, published []string) {
	namesrv, web, outside := s.port(), s.port(), s.port()
	renames := []string{":9876", fmt.Sprint(":", namesrv), ":9878", fmt.Sprint(":", s.port()),
		"=9877", fmt.Sprint("=", outside)}
	ips := map[string]string{}
	for host := range commands {
		ips[host] = fmt.Sprint("127.0.0.", len(ips)+2)
		renames = append(renames, host, ips[host])
	}
	ports := map[string]string{"namesrv": fmt.Sprint("listenPort=", namesrv),
		"broker": fmt.Sprint(smallBroker, "listenPort=", s.port()),
		"proxy":  fmt.Sprint("grpcServerPort=", s.port(), " remotingListenPort=", s.port())}
	var entry string
	for host, args := range commands {
		home := s.t.TempDir()
		line := strings.NewReplacer(append(renames, "/data", home)...).Replace(strings.Join(args[1:], " "))
		s.start("env", "HOME=%s %s %s %s %s bindAddress=%s httpListenAddr=%[6]s:%d", home, rig.Binary(s.t), args[0], line,
			ports[args[0]], ips[host], web)
		if args[0] == "namesrv" {
			entry = ips[host]
		}
	}
	for host, args := range commands {
		addr := fmt.Sprint(ips[host], ":", web)
		s.await(addr, "/readyz", "^ok")
		s.run("doctor --probe http://%s/healthz", addr)
		s.await(addr, "/metrics", map[string]string{"namesrv": `in_sync_replicas\{.*\} 3`,
			"broker": `name_servers_registered\{.*\} 3`, "proxy": `proxy_brokers\{.*\} 1`}[args[0]])
	}
	s.sendAndReceive(rig.Binary(s.t), fmt.Sprint(entry, ":", namesrv))
	require.ElementsMatch(s.t, published, s.advertised(fmt.Sprint(entry, ":", outside)))
}

func TestComposeFormsACluster(t *testing.T) {
	s := newSite(t)
	text, err := os.ReadFile(s.checkout("deploy/compose.yaml"))
	require.NoError(t, err)
	var file struct {
		Services map[string]struct{ Command, Ports []string }
	}
	require.NoError(t, yaml.Unmarshal(text, &file))
	commands := map[string][]string{}
	var published []string
	for name, service := range file.Services {
		commands[name] = service.Command
		if addr, ok := strings.CutSuffix(service.Ports[0], ":10911"); ok {
			require.Contains(t, service.Command, "networkAddrs=outside="+addr)
			published = append(published, addr)
		}
	}
	s.runContainers(commands, published)
}

func TestChartFormsACluster(t *testing.T) {
	if _, err := exec.LookPath("helm"); err != nil {
		rig.Missing(t, "helm is not installed")
	}
	s := newSite(t)
	chart := s.checkout("deploy/helm/skylark")
	s.output("helm", "lint", "--strict", chart)
	rendered := s.output("helm", "template", "mq", chart, "-n", "ns", "--set-json", "broker.config.maxMessageSize=8388608",
		"--set", "outside.host=nodes.invalid")
	var published []string
	commands := map[string][]string{}
	for text := range strings.SplitSeq(rendered, "\n---") {
		var object struct {
			Metadata struct{ Name string }
			Spec     struct {
				Replicas int
				Ports    []struct {
					Port     int
					NodePort int `yaml:"nodePort"`
				}
				Template struct {
					Spec struct{ Containers []struct{ Args []string } }
				}
			}
		}
		require.NoError(t, yaml.Unmarshal([]byte(text), &object))
		if ports := object.Spec.Ports; len(ports) == 1 && ports[0].Port == 10911 {
			published = append(published, fmt.Sprint("nodes.invalid:", ports[0].NodePort))
		}
		for i := range object.Spec.Replicas {
			name, args := object.Metadata.Name, strings.Join(object.Spec.Template.Spec.Containers[0].Args, " ")
			pod := fmt.Sprint(name, "-", i)
			args = strings.NewReplacer("$(POD_NAME)", pod, "$(POD_INDEX)", strconv.Itoa(i)).Replace(args)
			commands[pod+"."+name+".ns.svc.cluster.local"] = strings.Fields(args)
		}
	}
	s.runContainers(commands, published)
}
