package migratetool

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"

	"skylark/internal/cmdline"
)

// javaStore makes a store with some files, and returns it with its configuration file.
func javaStore(t *testing.T, settings string, files map[string]string) (root, conf string) {
	root, conf = filepath.Join(t.TempDir(), "it's a store"), filepath.Join(t.TempDir(), "broker.conf")
	settings = "storePathRootDir=" + root + "\nmappedFileSizeCommitLog=1048576\n" + settings
	require.NoError(t, os.WriteFile(conf, []byte(settings), 0o644))
	all := fstest.MapFS{}
	for name, text := range files {
		all[name] = &fstest.MapFile{Data: []byte(text)}
	}
	require.NoError(t, os.CopyFS(root, all))
	return root, conf
}

// runCheck also makes sure that the store stays as it is.
func runCheck(t *testing.T, root, conf string) (r report) {
	t.Helper()
	listing := func() (all []string) {
		require.NoError(t, filepath.Walk(root, func(name string, info fs.FileInfo, err error) error {
			all = append(all, fmt.Sprint(name, info.Size(), info.ModTime()))
			return err
		}))
		return all
	}
	var out bytes.Buffer
	before, code := listing(), execute(t, []string{"check", "-json", "-c", conf}, &out, t.Output())
	require.Equal(t, before, listing())
	require.NoError(t, json.Unmarshal(out.Bytes(), &r))
	require.Equal(t, r.Ready, code == 0)
	return r
}

func withTables(more ...string) map[string]string {
	files := map[string]string{"config/topics.json": `{"topicConfigTable":{"T":{"topicName":"T"}}}`,
		"config/consumerOffset.json": `{"offsetTable":{"T@g":{0:7}}}`}
	for _, name := range more {
		files[name] = "garbage"
	}
	return files
}

func TestReadyStore(t *testing.T) {
	root, conf := javaStore(t, "brokerNam=x", withTables("rocksdbstore/CURRENT", "consumequeue/CURRENT"))
	r := runCheck(t, root, conf)
	require.Empty(t, r.Steps)
	var text strings.Builder
	r.print(&text)
	for _, want := range []string{"1 topic and", "1 subscription\n", "rebuilds them", "did you mean brokerName", "Ready"} {
		require.Contains(t, text.String(), want)
	}
}

func TestObstaclesAreListed(t *testing.T) {
	f := func(settings string, files map[string]string, want string) {
		t.Helper()
		root, conf := javaStore(t, settings, files)
		require.Contains(t, fmt.Sprint(runCheck(t, root, conf).Steps), want)
	}
	f("", nil, "holds no store")
	f("listenPort=x", nil, "broker.conf:3: listenPort=x")
	f("", withTables("dledger-n0/checkpoint"), "skylark store import -c ")
	f("", withTables("config/topics.json"), "topics.json")
	f("", map[string]string{"commitlog/00000000000000000000": strings.Repeat("x", 2<<20)}, "mappedFileSizeCommitLog")
	f("storeType=defaultRocksDB", map[string]string{"config/x": ""}, "were not exported")
	f("timerStopEnqueue=true", withTables(), "holds all new timer messages")
	f("enableControllerMode=true\ncontrollerAddr=127.0.0.1:1", withTables("brokerIdentity"), "brokerIdentity")
}

func TestLastCommandOfAStepClearsIt(t *testing.T) {
	for setting, file := range map[string]string{
		"storeType=defaultRocksDB": "config/metadata/CURRENT", "configManagerVersion=v2": "config/rdb/CURRENT",
		"popConsumerKVServiceInit=true": "kvStore/CURRENT", "timerRocksDBEnable=true": "rocksdbstore/CURRENT",
		"transRocksDBEnable=true": "rocksdbstore/CURRENT", "timerWheelSnapshotFlush=true": "timerwheel.52",
	} {
		root, conf := javaStore(t, setting, withTables(file))
		steps := runCheck(t, root, conf).Steps
		require.Len(t, steps, 1, setting)
		require.NoError(t, exec.Command("sh", "-c", steps[0].Commands[len(steps[0].Commands)-1]).Run(), setting)
		require.Empty(t, runCheck(t, root, conf).Steps, setting)
	}
}

func TestSharedDirectoryIsMovedOnceAfterAllWaiting(t *testing.T) {
	root, conf := javaStore(t, "timerRocksDBEnable=true\ntransRocksDBEnable=true", withTables("rocksdbstore/CURRENT"))
	steps := runCheck(t, root, conf).Steps
	require.Len(t, steps, 2)
	require.Equal(t, 1, strings.Count(fmt.Sprint(steps), " mv "))
	require.NotContains(t, steps[0].Commands, "# stop the Java broker")
	require.NoError(t, exec.Command("sh", "-c", steps[1].Commands[len(steps[1].Commands)-1]).Run())
	require.Empty(t, runCheck(t, root, conf).Steps)
}

func TestWrongUse(t *testing.T) {
	_, conf := javaStore(t, "", withTables())
	for want, args := range map[string][]string{"Usage": {}, "want -c": {"check"}, "no such file": {"check", "-c", conf + "x"},
		"nothing to export": {"export", "-c", conf}} {
		var out strings.Builder
		require.GreaterOrEqual(t, execute(t, args, &out, &out), cmdline.ExitUsage)
		require.Contains(t, out.String(), want)
	}
}

func execute(t *testing.T, args []string, stdout, stderr io.Writer) int {
	return cmdline.Main(t.Context(), cmdline.Root(Command()), append([]string{"migrate"}, args...), stdout, stderr)
}
