//go:build interop

package deploy

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/test/internal/rig"
)

// startAPIServer runs etcd and Kubernetes' API server, and points kubectl and Helm to it. Nothing runs pods.
func (s *site) startAPIServer() {
	for _, program := range []string{"etcd", "kube-apiserver", "kubectl", "helm"} {
		if _, err := exec.LookPath(program); err != nil {
			rig.Missing(s.t, program+" is not installed")
		}
	}
	etcd, port := "http://"+rig.Local(s.port()), s.port()
	s.start("etcd", "--data-dir %s/etcd --unsafe-no-fsync --listen-client-urls %s --advertise-client-urls %[2]s "+
		"--listen-peer-urls http://%s", s.dir, etcd, rig.Local(s.port()))
	s.run("secure init --dir secure")
	require.NoError(s.t, os.WriteFile(s.dir+"/tokens", []byte("secret,admin,1,system:masters\n"), 0o600))
	s.start("env", "-C %s kube-apiserver --etcd-servers %s --bind-address 127.0.0.1 --advertise-address 127.0.0.1 "+
		"--endpoint-reconciler-type none --secure-port %d --token-auth-file tokens --authorization-mode RBAC "+
		"--tls-cert-file secure/server.pem --tls-private-key-file secure/server.key --service-account-issuer test "+
		"--service-account-key-file secure/server.pem --service-account-signing-key-file secure/server.key "+
		"--service-cluster-ip-range 10.96.0.0/24", s.dir, etcd, port)
	require.NoError(s.t, os.WriteFile(s.dir+"/kubeconfig", fmt.Appendf(nil, `
current-context: c
contexts: [{name: c, context: {cluster: c, user: u, namespace: mq}}]
clusters: [{name: c, cluster: {server: "https://127.0.0.1:%d", certificate-authority: secure/ca.pem}}]
users: [{name: u, user: {token: secret}}]`, port), 0o600))
	s.t.Setenv("KUBECONFIG", s.dir+"/kubeconfig")
	s.t.Setenv("KUBECACHEDIR", s.dir+"/cache")
	require.Eventually(s.t, func() bool { return exec.Command("kubectl", "get", "--raw", "/readyz").Run() == nil }, 2*waitLimit,
		time.Second)
}

func TestChartOnAnAPIServer(t *testing.T) {
	s := newSite(t)
	s.startAPIServer()
	chart := s.checkout("deploy/helm/skylark")
	s.output("sh", "-ec", `kubectl create namespace mq
		kubectl label namespace mq pod-security.kubernetes.io/warn=restricted
		(cd secure; kubectl create secret generic keys --from-file=ca.pem,server.pem,server.key,broker.conf)
		for values in secretName=keys secureSecret=keys,outside.host=nodes.invalid; do
			helm template "$1" "$0" --set $values >objects.yaml
			kubectl create --dry-run=server --validate=strict --warnings-as-errors -f objects.yaml
		done`, chart, strings.Repeat("long", 13))
	refusal := func(args ...string) string {
		out, err := exec.Command("helm", args...).CombinedOutput()
		require.Error(t, err, "%s", out)
		return string(out)
	}
	require.Contains(t, refusal("install", "mq.eu", chart), `the release name "mq.eu" must`)
	require.Contains(t, refusal("install", "mq", chart, "--set", "secureSecret=keys,proxy.configFile=f"), "proxy.configFile")

	s.output("sh", "-ec", `git -C "$0" archive 0baa829 deploy/helm | tar x`, s.checkout("."))
	s.output("helm", "install", "mq", "deploy/helm/skylark")
	s.output("helm", "upgrade", "mq", chart, "--reuse-values")
	require.Contains(t, refusal("upgrade", "mq", chart, "--set", "broker.replicas=5"), "config set totalReplicas 5")
	s.output("helm", "upgrade", "mq", chart, "--set", "broker.replicas=5,broker.config.totalReplicas=5")
	require.Equal(t, "5", s.output("kubectl", "get", "statefulset", "mq-broker", "-o", "jsonpath={.spec.replicas}"))
}
