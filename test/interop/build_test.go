//go:build interop

package interop

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	remoting "skylark/client"
	"skylark/internal/testkit/javaoracle"
	"skylark/test/internal/rig"
)

// work is the directory for builds, logs and data.
type work struct {
	settings string           // lines for the broker, besides brokerProperties
	admin    remoting.Options // of the test's own client
	dir      string
	here     string // this package's directory
	runID    string // part of the names of topics and groups, so that runs against one system do not meet
	runs     atomic.Int64
	logs     string // directory of this test's logs
	home     string // the clients' home directory
	tmp      string // where they run
}

const noLogging = `<configuration><root level="OFF"/></configuration>` + "\n"

// nextRun is a run id that no program was given before.
func (w *work) nextRun() string {
	return w.runID + strconv.FormatInt(w.runs.Add(1), 36)
}

func newWork(t *testing.T) *work {
	here, err := os.Getwd()
	require.NoError(t, err)
	w := &work{dir: rig.WorkDir(t), here: here, runID: strconv.FormatInt(time.Now().Unix(), 36)}
	w.logs = rig.Scratch(t, w.sub("log"))
	w.home, w.tmp = t.TempDir(), t.TempDir()
	conf := filepath.Join(w.home, "conf")
	require.NoError(t, os.MkdirAll(conf, 0o755))
	for _, name := range []string{"logback.xml", "logback_tools.xml"} { // the 4.9 tools end without theirs
		require.NoError(t, os.WriteFile(filepath.Join(conf, name), []byte(noLogging), 0o644))
	}
	return w
}

func (w *work) sub(name string) string { return filepath.Join(w.dir, name) }

// TestBuild fetches the Java servers and builds the clients. It lets CI do that beside other work.
func TestBuild(t *testing.T) {
	w := newWork(t)
	for _, version := range []string{javaoracle.Version55, javaoracle.Version53, javaoracle.Version49} {
		_, err := javaoracle.Jars(t.Context(), w.dir, version)
		require.NoError(t, err)
	}
	for _, c := range append(chooseClients(t, "core"), grpcClient) {
		w.build(t, c)
	}
}

// building keeps parallel tests from making the same program at once.
var building sync.Mutex

// build makes the client's program and returns its command line.
func (w *work) build(t *testing.T, c client) []string {
	building.Lock()
	defer building.Unlock()
	if c.version == "" {
		bin := w.sub(c.name)
		w.execute(t, filepath.Join(w.here, c.name), "go", "build", "-trimpath", "-o", bin, ".")
		return []string{bin}
	}
	artifact := cmp.Or(c.artifact, "rocketmq-tools")
	lib, err := javaoracle.Fetch(t.Context(), w.dir, artifact, cmp.Or(c.group, javaoracle.Group), c.version, artifact)
	require.NoError(t, err)
	classes := w.compile(t, c, lib)
	program := []string{"java", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Xmx1g",
		"-Duser.home=" + w.home, "-Drocketmq.home.dir=" + w.home,
		"-Djava.io.tmpdir=" + w.tmp, // some mqadmin commands leave files there
		"-Dlogback.configurationFile=" + filepath.Join(w.home, "conf", "logback.xml"),
		"-Drocketmq.client.localOffsetStoreDir=" + filepath.Join(w.tmp, "offsets-"+w.runID)}
	program = append(program, c.jvmFlags...)
	return append(program, "-cp", classes+":"+lib+"/*", c.mainClass)
}

// compile runs javac when the sources are not those of the last build.
func (w *work) compile(t *testing.T, c client, lib string) string {
	sources := map[string]string{} // by file name
	sum := sha256.New()
	for _, d := range c.sources {
		root := filepath.Join(w.here, "java", d)
		require.NoError(t, filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(path, ".java") {
				return err
			}
			text, err := os.ReadFile(path)
			sum.Write(text)
			sources[d.Name()] = strings.ReplaceAll(string(text), javaoracle.Group, cmp.Or(c.group, javaoracle.Group))
			return err
		}))
	}
	classes := w.sub("classes-" + c.version + "-" + hex.EncodeToString(sum.Sum(nil)[:8]))
	if _, err := os.Stat(filepath.Join(classes, ".done")); err == nil {
		return classes
	}
	args := []string{"-J-XX:TieredStopAtLevel=1", "-nowarn", "-proc:none", "-d", classes, "-cp", lib + "/*"}
	dir := t.TempDir()
	for name, text := range sources {
		args = append(args, filepath.Join(dir, name))
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	w.execute(t, w.here, "javac", args...)
	require.NoError(t, os.WriteFile(filepath.Join(classes, ".done"), nil, 0o644))
	return classes
}

func (w *work) execute(t *testing.T, dir, name string, args ...string) {
	w.executeWith(t, nil, dir, name, args...)
}

// executeWith is execute with further environment variables.
func (w *work) executeWith(t *testing.T, env []string, dir, name string, args ...string) {
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s %s\n%s", name, strings.Join(args, " "), out)
}
