package console

import (
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/testkit/javaoracle"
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
	c := newSite(t, "")
	for _, role := range []string{"namesrv", "broker"} {
		c.Start(rig.Server{Role: role, Kind: javaoracle.Version55, JVMFlags: []string{"-XX:TieredStopAtLevel=1"},
			Settings: rig.Settings{"osPageCacheBusyTimeOutMills": "60000"}})
	}
	c.AwaitAdmin("cluster list", "broker-a .* master")
	return c.Namesrv
}
