package console

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/internal/testkit/launch"
	"skylark/test/internal/rig"
)

const waitLimit = 2 * time.Minute

func eventually(t testing.TB, check func(*assert.CollectT)) {
	t.Helper()
	require.EventuallyWithT(t, check, waitLimit, 50*time.Millisecond)
}

// freePorts returns the first of six.
func freePorts(t testing.TB) int { return rig.FreePort(t, 1, 2, 3, 4, 5) }

func skylark(args ...string) *exec.Cmd {
	return exec.Command(cmp.Or(os.Getenv("SKYLARK"), "../../bin/skylark"), args...)
}

// serve runs a server until the test ends, and waits for its HTTP port.
func serve(t testing.TB, port int, args ...string) *launch.Process {
	p := rig.Serve(t, port, rig.Binary(t), args...)
	eventually(t, func(t *assert.CollectT) {
		resp, err := http.Get("http://" + rig.Local(port) + "/readyz")
		require.NoError(t, err)
		resp.Body.Close()
		require.Equal(t, http.StatusOK, resp.StatusCode)
	})
	return p
}

// site is a cluster with its console.
type site struct {
	*rig.Cluster
	url     string
	process *launch.Process
}

func newSite(t *testing.T, namesrv string) *site {
	c := rig.New(t, client.Options{})
	c.Namesrv, c.AdminFlags = namesrv, "--timeout 1m"
	return &site{Cluster: c}
}

func brokerSettings(port int, extra []string) []string {
	return append([]string{"brokerName=broker-a", "brokerIP1=127.0.0.1", "brokerIP2=127.0.0.1", "bindAddress=127.0.0.1",
		"httpListenAddr=" + rig.Local(port), fmt.Sprint("listenPort=", port+4), fmt.Sprint("haListenPort=", port+5),
		"mappedFileSizeCommitLog=67108864", "diskMaxUsedSpaceRatio=95", "brokerFastFailureEnable=false",
		"osPageCacheBusyTimeOutMills=60000"}, extra...)
}

func standalone(t *testing.T, settings ...string) *site {
	port, dir := freePorts(t), t.TempDir()
	require.NoError(t, os.WriteFile(dir+"/namesrv.conf", fmt.Append(nil, "bindAddress=127.0.0.1\nlistenPort=", port+1), 0o600))
	args := []string{"standalone", "--data", dir, "--enable-proxy=false", "--namesrv-conf", dir + "/namesrv.conf"}
	c := newSite(t, rig.Local(port+1))
	c.url, c.process = "http://"+rig.Local(port)+"/", serve(t, port, append(args, brokerSettings(port, settings)...)...)
	return c
}

func (c *site) addBroker(settings ...string) *launch.Process {
	port := freePorts(c)
	args := []string{"broker", "-n", c.Namesrv, "storePathRootDir=" + c.TempDir()}
	return serve(c, port, append(args, brokerSettings(port, settings)...)...)
}

// separateConsole replaces the embedded console by a process of its own.
func (c *site) separateConsole(flags ...string) {
	port := freePorts(c)
	serve(c, port, append([]string{"console", "-n", c.Namesrv, "--listen", rig.Local(port)}, flags...)...)
	c.url = "http://" + rig.Local(port) + "/"
}
