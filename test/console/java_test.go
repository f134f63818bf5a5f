package console

import (
	"context"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/testkit/javaoracle"
	"skylark/internal/testkit/launch"
	"skylark/test/internal/rig"
)

// TestJava runs the flows for which Java offers the data. They share its servers, each with topics and groups of its own.
// Each gets a process, because the Go client sends all traces of a process to the first cluster that it was given.
func TestJava(t *testing.T) {
	t.Setenv("NAMESRV", startJava(t))
	for _, flow := range []string{"Diagnosis", "Search", "StoryAndClients"} {
		t.Run(flow, func(t *testing.T) {
			out, err := exec.Command(os.Args[0], "-test.v", "-test.timeout=10m", "-test.run=^Test"+flow+"$").CombinedOutput()
			require.NoError(t, err, "%s", out)
			require.Contains(t, string(out), "--- PASS: Test"+flow)
		})
	}
}

// startJava runs a name server and a broker until the test ends.
func startJava(t *testing.T) (namesrv string) {
	port := freePorts(t)
	s := javaoracle.Server{CacheDir: rig.WorkDir(t), Dir: t.TempDir(), NamesrvPort: port, BrokerPort: port + 4,
		JVMFlags:   []string{"-XX:TieredStopAtLevel=1"},
		Properties: map[string]string{"osPageCacheBusyTimeOutMills": "60000"}}
	for _, start := range []func(context.Context) (*launch.Process, error){s.StartNamesrv, s.StartBroker} {
		p, err := start(t.Context())
		require.NoError(t, err)
		killAtEnd(t, "java", p)
	}
	c := &cluster{t: t, namesrv: local(port)}
	c.await("cluster list", "broker-a .* master")
	return c.namesrv
}
