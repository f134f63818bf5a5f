package console

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/internal/testkit/freeport"
	"skylark/internal/testkit/launch"
)

const patience = 2 * time.Minute

func eventually(t *testing.T, check func(*assert.CollectT)) {
	t.Helper()
	require.EventuallyWithT(t, check, patience, 50*time.Millisecond)
}

// freePorts returns the first of six.
func freePorts(t *testing.T) int {
	first, err := freeport.Find(1, 2, 3, 4, 5)
	require.NoError(t, err)
	return first
}

func local(port int) string { return fmt.Sprintf("127.0.0.1:%d", port) }

func skylark(args ...string) *exec.Cmd {
	return exec.Command(cmp.Or(os.Getenv("SKYLARK"), "../../bin/skylark"), args...)
}

func killAtEnd(t *testing.T, name string, p *launch.Process) {
	t.Cleanup(func() {
		if _ = p.Kill(); t.Failed() {
			t.Logf("%s: %s", name, p.Tail())
		}
	})
}

// serve runs a server until the test ends, and waits for its HTTP port.
func serve(t *testing.T, port int, args ...string) *launch.Process {
	p, err := launch.Command(t.TempDir()+"/log", skylark(args...))
	require.NoError(t, err)
	killAtEnd(t, args[0], p)
	eventually(t, func(t *assert.CollectT) {
		resp, err := http.Get("http://" + local(port) + "/readyz")
		require.NoError(t, err)
		resp.Body.Close()
		require.Equal(t, http.StatusOK, resp.StatusCode)
	})
	return p
}

type cluster struct {
	t            *testing.T
	namesrv, url string
	process      *launch.Process
}

func brokerSettings(port int, extra []string) []string {
	return append([]string{"brokerName=broker-a", "brokerIP1=127.0.0.1", "brokerIP2=127.0.0.1", "bindAddress=127.0.0.1",
		"httpListenAddr=" + local(port), fmt.Sprint("listenPort=", port+4), fmt.Sprint("haListenPort=", port+5),
		"mappedFileSizeCommitLog=67108864", "diskMaxUsedSpaceRatio=95", "brokerFastFailureEnable=false",
		"osPageCacheBusyTimeOutMills=60000"}, extra...)
}

func standalone(t *testing.T, settings ...string) *cluster {
	port, dir := freePorts(t), t.TempDir()
	require.NoError(t, os.WriteFile(dir+"/namesrv.conf", fmt.Append(nil, "bindAddress=127.0.0.1\nlistenPort=", port+1), 0o600))
	args := []string{"standalone", "--data", dir, "--enable-proxy=false", "--namesrv-conf", dir + "/namesrv.conf"}
	return &cluster{t: t, namesrv: local(port + 1), url: "http://" + local(port) + "/",
		process: serve(t, port, append(args, brokerSettings(port, settings)...)...)}
}

func (c *cluster) addBroker(settings ...string) *launch.Process {
	port := freePorts(c.t)
	args := []string{"broker", "-n", c.namesrv, "storePathRootDir=" + c.t.TempDir()}
	return serve(c.t, port, append(args, brokerSettings(port, settings)...)...)
}

// separateConsole replaces the embedded console by a process of its own.
func (c *cluster) separateConsole(flags ...string) {
	port := freePorts(c.t)
	serve(c.t, port, append([]string{"console", "-n", c.namesrv, "--listen", local(port)}, flags...)...)
	c.url = "http://" + local(port) + "/"
}

func (c *cluster) try(args ...string) (string, error) {
	out, err := skylark(append([]string{"admin", "-n", c.namesrv, "--timeout", "1m"}, args...)...).CombinedOutput()
	return string(out), err
}

func (c *cluster) admin(line string) string {
	c.t.Helper()
	out, err := c.try(strings.Fields(line)...)
	require.NoError(c.t, err, out)
	return out
}

// await repeats a command of the CLI until its output matches.
func (c *cluster) await(line, pattern string) {
	c.t.Helper()
	eventually(c.t, func(t *assert.CollectT) {
		out, _ := c.try(strings.Fields(line)...)
		require.Regexp(t, pattern, out, line)
	})
}
