//go:build interop

package interop

import (
	"errors"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	remoting "skylark/client"
	"skylark/internal/testkit/grpcclient"
	"skylark/internal/testkit/javaoracle"
	"skylark/test/internal/rig"
)

// TestStory has real clients check their messages' stories and their own reports. Java's mqadmin reads the recorded trace.
func TestStory(t *testing.T) {
	g := startGRPC(t, map[string]string{"traceTopicEnable": "false", "recallMessageEnable": "true"}, nil, remoting.Options{})
	with := "STORY_WITH=" + rig.Binary(t)
	java := func(t *testing.T, c client, env ...string) string {
		r := runClient(t, g.work, g.sys, c, g.build(t, c), "story", append(env, with)...)
		r.report(t, c.name, tally{})
		return r.detail["story"]
	}
	admin := func(line string) string {
		out, err := exec.Command(rig.Binary(t), strings.Fields("admin --timeout 1m -n "+g.sys.Namesrv+" "+line)...).
			CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}
	var ids sync.Map // by mode
	var running sync.WaitGroup
	defer running.Wait()
	start := func(name string, f func(*testing.T)) { running.Go(func() { t.Run(name, f) }) }
	goSDK := g.buildGoSDK(t)
	for mode := range g.endpoints {
		for name, kind := range map[string]string{"story": "NORMAL", "retry": "NORMAL", "half": "TRANSACTION", "timer": "DELAY"} {
			admin("topic create " + mode + "_" + name + " -q 1 --attributes trace.enable=true --type " + kind)
		}
		admin("group create " + mode + "_g_story --max-retries 1")
		env := g.env(mode, "PREFIX="+mode, "NAMESRV="+g.sys.Namesrv, with)
		start("go-"+mode, func(t *testing.T) { g.executeWith(t, env, g.tmp, goSDK, "-test.run=TestStory", "-test.parallel=3") })
		start("java-"+mode, func(t *testing.T) {
			c := grpcClient
			c.name += "-" + mode
			ids.Store(mode, java(t, c, g.env(mode, "PREFIX="+mode)...))
		})
	}
	start("java-remoting", func(t *testing.T) { java(t, clients[0]) })
	running.Wait()
	for mode, id := range ids.Range {
		out, err := javaoracle.Mqadmin(t.Context(), g.dir, clients[0].version, t.TempDir(), "queryMsgTraceById",
			"-n", g.sys.Namesrv, "-i", id.(string))
		require.NoError(t, err, out)
		for _, line := range [][2]string{{"Pub", "success"}, {"Sub", "failed"}, {"Sub", "success"}} {
			require.Regexp(t, line[0]+" +"+mode.(string)+"(_g)?_story +127.0.0.1 .* "+line[1], out)
		}
	}

	silent, err := grpcclient.New(grpcclient.Options{Addr: g.sys.grpc, Topic: "local_story", Group: "G", Timeout: time.Minute})
	require.NoError(t, err)
	defer silent.Close()
	_, err = silent.Announce(t.Context())
	require.NoError(t, errors.Join(err, silent.Heartbeat(t.Context())))
	require.Regexp(t, "(?s)library: +5.*gave no thread dump", admin("client get --threads G "+silent.ID))
}
