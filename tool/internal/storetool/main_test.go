package storetool

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/cmdline"
	"skylark/internal/tablelog"
	"skylark/internal/vfs"
	"skylark/store"
)

const (
	firstFile   = "00000000000000000000"
	recordBytes = 113
	indexShape  = "maxHashSlotNum=64\nmaxIndexNum=1000\nmappedFileSizeCommitLog=1048576\n"
)

// newStore writes 100 messages of recordBytes into two queues, and returns the directory and a configuration file.
func newStore(t *testing.T) (dir, conf string) {
	dir, conf = t.TempDir(), filepath.Join(t.TempDir(), "broker.conf")
	require.NoError(t, os.WriteFile(conf, []byte(indexShape+"mappedFileSizeConsumeQueue=2000\n"), 0o600))
	s := open(t, dir)
	for i := range 100 {
		r := s.Put(&codec.Message{Topic: "T", QueueID: int32(i % 2), Body: fmt.Appendf(nil, "message\x1b %03d", i),
			Properties: fmt.Appendf(nil, "KEYS\x01%03d\x02", i)})
		require.EqualValues(t, (i+1)*recordBytes, r.EndOffset)
	}
	require.NoError(t, s.Close())
	return dir, conf
}

func open(t *testing.T, dir string) *store.MessageStore {
	o := store.DefaultOptions(dir)
	o.MappedFileSizeCommitLog, o.MappedFileSizeConsumeQueue, o.MaxHashSlotNum, o.MaxIndexNum = 1<<20, 2000, 64, 1000
	o.Log = slog.New(slog.DiscardHandler)
	s, err := store.Open(o)
	require.NoError(t, err)
	require.NoError(t, s.Start())
	return s
}

const exitIntact, exitUsage = 0, 2

func run(t *testing.T, want int, input string, args ...string) (stdout, stderr string) {
	t.Helper()
	var out, errs strings.Builder
	root := cmdline.Root(Command(strings.NewReader(input)))
	code := cmdline.Main(t.Context(), root, append([]string{"store"}, args...), &out, &errs)
	require.Equal(t, want, code, "%s%s", &out, &errs)
	return out.String(), errs.String()
}

func kinds(t *testing.T, want int, args ...string) (kinds []store.FindingKind) {
	t.Helper()
	out, _ := run(t, want, "", append(args, "-json")...)
	var report store.Report
	require.NoError(t, json.Unmarshal([]byte(out), &report))
	for _, f := range report.Findings {
		kinds = append(kinds, f.Kind)
	}
	return kinds
}

func zero(t *testing.T, pattern string, at, n int) {
	names, err := filepath.Glob(pattern)
	require.NoError(t, err)
	data, err := os.ReadFile(names[0])
	require.NoError(t, err)
	clear(data[at : at+n])
	require.NoError(t, os.WriteFile(names[0], data, 0o600))
}

func files(t *testing.T, dir string) map[string]string {
	all := make(map[string]string)
	require.NoError(t, filepath.WalkDir(dir, func(name string, _ os.DirEntry, err error) error {
		data, _ := os.ReadFile(name) // a directory has none
		all[name] = string(data)
		return err
	}))
	return all
}

func TestVerifyAndRepair(t *testing.T) {
	dir, conf := newStore(t)
	out, progress := run(t, exitIntact, "", "verify", dir)
	require.Contains(t, out, "100 records")
	require.Contains(t, progress, "reading the log")

	zero(t, dir+"/commitlog/"+firstFile, 10*recordBytes+90, 1)
	zero(t, dir+"/consumequeue/T/1/"+firstFile, 400, 100)
	zero(t, dir+"/index/*", 40, 256)
	zero(t, dir+"/queueCheckpoint", 0, 4)
	before := files(t, dir)
	require.Equal(t, []store.FindingKind{store.DamagedCheckpoint, store.DamagedLog, store.DamagedQueue, store.DamagedIndex},
		kinds(t, exitDamaged, "verify", dir, "-c", conf))
	for _, answer := range []string{"", "no\n"} {
		out, _ = run(t, exitDamaged, answer, "repair", dir)
		require.Contains(t, out, `1 of topic "T", queue 0, from offset 5`)
	}
	run(t, exitDamaged, "", "dump", dir)
	_, why := run(t, exitFailed, "", "rebuild", "-c", conf, dir)
	require.Contains(t, why, "`skylark store repair")
	require.True(t, maps.Equal(before, files(t, dir)), "nothing is changed without confirmation")

	run(t, exitIntact, "yes\n", "repair", "-c", conf, dir)
	require.Equal(t, []store.FindingKind{store.LostMessages}, kinds(t, exitIntact, "verify", "-c", conf, dir))
	s := open(t, dir)
	defer s.Close()
	require.Len(t, s.QueueEntries("T", 1, 0, 100), 50)
	found, _, _ := s.QueryByKey("T", "077", 1, 0, 1<<60)
	require.Len(t, found, 1)
	_, why = run(t, exitFailed, "", "repair", "-yes", dir)
	require.Contains(t, why, "used by another broker")
}

func TestRebuild(t *testing.T) {
	dir, conf := newStore(t)
	queues := files(t, dir+"/consumequeue")
	require.NoError(t, os.RemoveAll(dir+"/consumequeue/T/1"))
	require.Empty(t, kinds(t, exitIntact, "rebuild", "-c", conf, dir))
	require.Equal(t, queues, files(t, dir+"/consumequeue"))

	require.NoError(t, os.WriteFile(conf, []byte(indexShape+"mappedFileSizeConsumeQueue=400\n"), 0o600))
	require.Empty(t, kinds(t, exitIntact, "rebuild", "-c", conf, dir))
	require.Len(t, files(t, dir+"/consumequeue/T/0"), 1+3, "converted to files of 20 entries")
}

func TestDump(t *testing.T) {
	dir, _ := newStore(t)
	args := []string{"dump", dir, "-topic", "T", "-queue", "1", "-from", "200", "-limit", "1", "-body"}
	out, _ := run(t, exitIntact, "", args...)
	require.Regexp(t, `^339 \S+ topic="T" queue=1 offset=1 size=113 "KEYS"="003" body="message\\x1b 003"\n$`, out)
	out, _ = run(t, exitIntact, "", append(args, "-json")...)
	var record dumpedRecord
	require.NoError(t, json.Unmarshal([]byte(out), &record))
	require.Equal(t, "message\x1b 003", string(record.Body))
}

func TestWrongUsage(t *testing.T) {
	for _, args := range [][]string{{}, {"check", "d"}, {"verify"}, {"verify", "a", "b"}, {"verify", "-yes", "d"}} {
		run(t, exitUsage, "", args...)
	}
	dir := t.TempDir()
	out, _ := run(t, exitFailed, "", "repair", "-yes", "-json", dir)
	require.Contains(t, out, "is no store")
	require.Len(t, files(t, dir), 1)
}

func TestRepairMergesJournalsIntoJavasFiles(t *testing.T) {
	dir, _ := newStore(t)
	j := tablelog.Journal{FS: vfs.OS, File: filepath.Join(dir, "config", tablelog.TopicsFile)}
	require.NoError(t, os.MkdirAll(filepath.Dir(j.File), 0o700))
	change := tablelog.Delta[tablelog.Topic]{Set: map[string]tablelog.Topic{"late": {TopicName: "late"}}}
	require.NoError(t, j.Save(&change, tablelog.SmallTable+1, nil))
	require.Equal(t, []store.FindingKind{"incomplete-table"}, kinds(t, exitDamaged, "verify", dir))
	run(t, exitDamaged, "no\n", "repair", dir)
	require.NoFileExists(t, j.File)
	run(t, exitIntact, "yes\n", "repair", dir)
	require.Contains(t, files(t, dir)[j.File], `"topicName":"late"`)
}

func TestRebuildConvertsTheQueueStore(t *testing.T) {
	dir, conf := newStore(t)
	before := files(t, dir+"/consumequeue")
	_, errs := run(t, exitUsage, "", "rebuild", dir, "-store-type", "pebble")
	require.Contains(t, errs, "want default or defaultRocksDB")
	run(t, exitIntact, "", "rebuild", dir, "-c", conf, "-store-type", "defaultRocksDB")
	out, _ := run(t, exitIntact, "", "dump", dir, "-topic", "T", "-queue", "1", "-json")
	require.Equal(t, 50, strings.Count(out, "\n"))

	zero(t, dir+"/consumequeue_kv/*.sst", 0, 50)
	require.Contains(t, kinds(t, exitDamaged, "verify", dir), store.DamagedQueue)
	run(t, exitIntact, "", "repair", dir, "-c", conf, "-yes")
	require.NoDirExists(t, dir+"/consumequeue/T")

	run(t, exitIntact, "", "rebuild", dir, "-c", conf)
	require.NoDirExists(t, dir+"/consumequeue_kv")
	require.Equal(t, before, files(t, dir+"/consumequeue"))
}

func TestMissingLogFiles(t *testing.T) {
	without := func(files ...int) (dir, conf string) {
		dir, conf = newStore(t)
		s := open(t, dir)
		for range 4 { // one for each file
			require.Positive(t, s.Put(&codec.Message{Topic: "T", Body: make([]byte, 600<<10)}).EndOffset)
		}
		require.NoError(t, s.Close())
		for _, i := range files {
			require.NoError(t, os.RemoveAll(fmt.Sprintf("%s/commitlog/%020d", dir, i<<20)))
		}
		return dir, conf
	}
	dir, conf := without(1)
	require.Equal(t, []store.FindingKind{store.LostMessages}, kinds(t, exitDamaged, "verify", "-c", conf, dir))
	out, _ := run(t, exitIntact, "", "repair", "-yes", "-c", conf, dir) // so that a script goes on to start the broker
	require.Contains(t, out, "from a replica or a backup")
	require.Contains(t, out, "DAMAGED")

	dir, conf = without(0) // as retention does
	run(t, exitIntact, "", "verify", "-c", conf, dir)

	dir, conf = without(2, 3, 4, 5) // a repair gives up the end, and goes on after a gap
	run(t, exitIntact, "", "repair", "-yes", "-c", conf, dir)
	out, _ = run(t, exitIntact, "", "verify", "-c", conf, dir)
	require.Contains(t, out, "commit log file is missing")
}

func TestALogOutsideTheStoreIsNotTakenForLost(t *testing.T) {
	for _, leavesEmptyDirectory := range []bool{false, true} {
		dir, _ := newStore(t)
		log := filepath.Join(t.TempDir(), "log")
		require.NoError(t, os.Rename(dir+"/commitlog", log))
		if leavesEmptyDirectory {
			require.NoError(t, os.Mkdir(dir+"/commitlog", 0o700))
		}
		before := files(t, dir)
		for _, args := range [][]string{{"repair", "--yes"}, {"rebuild"}} {
			_, errs := run(t, exitFailed, "", append(args, dir)...)
			require.Contains(t, errs, "--commitlog "+dir+"/commitlog", args)
		}
		out, _ := run(t, exitDamaged, "", "verify", dir)
		require.Regexp(t, "-c FILE.*--commitlog "+regexp.QuoteMeta(dir), out)
		require.NotContains(t, out, "to apply these repairs")
		require.Contains(t, kinds(t, exitDamaged, "verify", dir), store.MissingLog)
		run(t, exitIntact, "", "dump", dir)
		require.Equal(t, before, files(t, dir))
		run(t, exitIntact, "", "verify", "--commitlog", log, dir)

		// It is really lost, and the operator follows the broker's advice.
		o, err := store.DetectOptions(store.DefaultOptions(dir))
		require.NoError(t, err)
		_, err = store.Open(o)
		require.Error(t, err)
		advice := regexp.MustCompile("`skylark store (.*)`").FindStringSubmatch(err.Error())
		require.NotNil(t, advice, err)
		out, _ = run(t, exitIntact, "yes\n", strings.Fields(advice[1])...)
		require.Contains(t, out, "give up its messages")
	}
	empty := t.TempDir()
	require.NoError(t, open(t, empty).Close())
	run(t, exitIntact, "", "verify", empty)
}

func TestDamagedTables(t *testing.T) {
	dir, _ := newStore(t)
	f := func(want int, namesAndTexts ...string) {
		t.Helper()
		require.NoError(t, os.RemoveAll(dir+"/config"))
		require.NoError(t, os.Mkdir(dir+"/config", 0o700))
		for file := range slices.Chunk(namesAndTexts, 2) {
			require.NoError(t, os.WriteFile(dir+"/config/"+file[0], []byte(file[1]), 0o600))
		}
		before := files(t, dir+"/config")
		require.Equal(t, want == exitDamaged, slices.Contains(kinds(t, want, "verify", dir), "damaged-table"))
		require.Equal(t, before, files(t, dir+"/config"))
	}
	f(exitDamaged, "topics.json", `{"topicConfigTable":{`)
	f(exitDamaged, "topics.json", `{"topicConfigTablf":{}}`)
	f(exitDamaged, "topics.json.bak", `{}`)
	f(exitDamaged, "subscriptionGroup.json", "", "subscriptionGroup.json.bak", `{}`)
	f(exitDamaged, "consumerOffset.json", `{"offsetTable":{"T@g":{0:"x"}}}`)
	f(exitDamaged, "users.json", "\x00\x00")
	f(exitDamaged, "timermetrics", "{")
	f(exitIntact, "delayOffset.json", `{"offsetTable":{1:2}}`, "delayOffset.json.bak", "{", "topics.json.damaged-1", "{")
	f(exitIntact, "queueLocks.json", `{"table":{{"queueId":0}:1}}`, "list.json", "[]", "timercheck", "\x00")
}
