//go:build interop

package handover

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/testkit/javaoracle"
	"skylark/test/internal/rig"
)

const staticTopic = "HandoverStatic"

// startStaticCluster starts brokers named a, b and so on. mqadmin runs a command for staticTopic.
func startStaticCluster(t *testing.T, kinds ...string) (lives map[string]*life, mqadmin func(...string) string) {
	startNamesrv(t)
	root, lives := t.TempDir(), map[string]*life{}
	for i, kind := range kinds {
		name := string(rune('a' + i))
		d := &directory{root: filepath.Join(root, name), port: *flagPort + 10*(i+1), props: maps.Clone(brokerProperties)}
		d.props["brokerName"] = name
		require.NoError(t, os.Mkdir(d.root, 0o755))
		lives[name] = d.start(t, kind)
	}
	require.True(t, poll(time.Minute, func() bool { // a broker listens before it registers
		info, err := client.NewNameServers(lives["a"].client, []string{namesrvAddr()}).ClusterInfo(t.Context())
		return err == nil && len(info.BrokerAddrTable) == len(lives)
	}), "the name server lacks a broker")
	return lives, func(args ...string) string {
		t.Helper()
		args = append(args, "-n", namesrvAddr(), "-t", staticTopic)
		out, err := javaoracle.Mqadmin(t.Context(), rig.WorkDir(t), java55, root, args...)
		require.NoError(t, err, out)
		return out
	}
}

func staticClient(t *testing.T, source string) *exec.Cmd {
	lib, err := javaoracle.Jars(t.Context(), rig.WorkDir(t), java55)
	require.NoError(t, err)
	return exec.CommandContext(t.Context(), "java", "-Duser.home="+t.TempDir(), "-cp", lib+"/*", "testdata/"+source,
		namesrvAddr(), staticTopic)
}

func TestBroadcastOfAStaticQueue(t *testing.T) {
	_, mqadmin := startStaticCluster(t, skylark, skylark)
	mqadmin("updateStaticTopic", "-b", "a", "-qn", "1")
	app := staticClient(t, "StaticBroadcast.java")
	app.Stderr = t.Output()
	moved, errIn := app.StdinPipe()
	out, errOut := app.StdoutPipe()
	require.NoError(t, errors.Join(errIn, errOut, app.Start()))
	lines := bufio.NewScanner(out)
	next := func() string { lines.Scan(); return lines.Text() }
	require.Equal(t, "prompt: first", next())
	mqadmin("remappingStaticTopic", "-b", "b")
	require.NoError(t, moved.Close())
	require.Equal(t, "prompt: second, slow: first", next())
	require.NoError(t, app.Wait())
}

// Java's mqadmin moves a static topic between a Java broker and Skylark while Java's clients use it. Then Skylark takes the
// Java broker over, and the topic moves again. It has its own name server, because mqadmin changes every broker there.
func TestStaticTopic(t *testing.T) {
	lives, mqadmin := startStaticCluster(t, java55, skylark, skylark)
	awaitTraffic := func(l *life) {
		t.Helper()
		end := func() (sum codec.QueueOffset) {
			for id := range int32(4) {
				at, _ := l.client.MaxOffset(l.ctx, l.addr, staticTopic, id) // 0 if it is not the leader
				sum += at
			}
			return sum
		}
		before := end()
		require.True(t, poll(2*time.Minute, func() bool { return end() > before+40 }), "%s gets no messages", l)
	}
	mqadmin("updateStaticTopic", "-b", "a,b", "-qn", "4")

	var out bytes.Buffer
	load := staticClient(t, "StaticLoad.java")
	load.Stdout, load.Stderr = &out, &out
	stop, err := load.StdinPipe()
	require.NoError(t, errors.Join(err, load.Start()))
	awaitTraffic(lives["a"])
	for _, to := range []string{"c", "a", "takeover", "b,c", "a,b"} {
		if to == "takeover" {
			lives["a"].stop(t)
			lives["a"], to = lives["a"].dir.start(t, skylark), "a"
		} else {
			mqadmin("remappingStaticTopic", "-b", to)
		}
		awaitTraffic(lives[to[:1]])
	}
	_, err = io.WriteString(stop, "\n")
	require.NoError(t, errors.Join(err, load.Wait()), out.String())
	require.Equal(t, 2, strings.Count(out.String(), ", missing 0\n"), out.String())
	require.Equal(t, 4, strings.Count(mqadmin("topicStatus"), "__global__"))
	t.Log(out.String())
}
