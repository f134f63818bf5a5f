package store

import (
	"maps"
	"path"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/mapped"
)

// snapshotTree returns every file and directory below dir.
func snapshotTree(t *testing.T, fs vfs.FS, dir string) map[string]string {
	tree := map[string]string{dir: "directory"}
	names, err := fs.List(dir)
	require.NoError(t, err)
	for _, name := range names {
		name = path.Join(dir, name)
		if data, err := vfs.ReadFile(fs, name); err == nil {
			tree[name] = string(data)
		} else {
			maps.Copy(tree, snapshotTree(t, fs, name))
		}
	}
	return tree
}

func requireRefused(t *testing.T, o Options, texts ...string) {
	t.Helper()
	before := snapshotTree(t, o.FS, "/")
	_, err := Open(o)
	for _, text := range texts {
		require.ErrorContains(t, err, text)
	}
	require.True(t, maps.Equal(before, snapshotTree(t, o.FS, "/")), "the refused start has changed files")
}

func TestWrongSettingChangesNothing(t *testing.T) {
	for _, messages := range []int{4, 200} {
		sp := newSpecimen(t, messages, nil)
		sp.states(t, func(state string, fs *vfs.MemFS) {
			f := func(text string, change func(o *Options)) {
				t.Helper()
				o, _ := damageOptions(fs)
				change(&o)
				requireRefused(t, o, text, "`skylark store ")
			}
			f("mappedFileSizeCommitLog=16384", func(o *Options) { o.MappedFileSizeCommitLog *= 2 })
			f("mappedFileSizeCommitLog=16384", func(o *Options) { o.MappedFileSizeCommitLog /= 2 })
			f("storePathCommitLog", func(o *Options) { o.CommitLogDir = "/not/mounted" })
			if state != "no queues" {
				f("mappedFileSizeConsumeQueue=800", func(o *Options) { o.MappedFileSizeConsumeQueue *= 2 })
				f("mappedFileSizeConsumeQueue=800", func(o *Options) { o.MappedFileSizeConsumeQueue /= 2 })
				f("mapperFileSizeBatchConsumeQueue", func(o *Options) { o.MappedFileSizeBatchConsumeQueue *= 2 })
				f("queue.type", func(o *Options) { o.QueueType = func(string) CQType { return SimpleCQ } })
			}
			sp.survives(t, fs, base.Range{}, state)
		})
	}
}

// The first release grew the last file when it was started with a larger size, and then refused both sizes.
func TestLogFileThatIsTooLongByZerosOpens(t *testing.T) {
	sp := newSpecimen(t, 100, nil)
	sp.states(t, func(state string, fs *vfs.MemFS) {
		require.NoError(t, mapped.EditFile(fs, logFile(16<<10), func(f vfs.File) error { return f.Truncate(32 << 10) }))
		sp.survives(t, fs, base.Range{}, state)
	})
}

func TestMissingLogIsRefusedUntilItIsGivenUp(t *testing.T) {
	sp := newSpecimen(t, 100, nil)
	for name, lost := range map[string]base.Range{"/store/commitlog": {From: 0, To: 32 << 10},
		logFile(16 << 10): {From: 16 << 10, To: 32 << 10}} {
		for _, fs := range []*vfs.MemFS{sp.stopped.CloneAll(), sp.killed.CloneAll()} {
			require.NoError(t, fs.RemoveAll(name))
			o, _ := damageOptions(fs)
			advice := "`skylark store repair /store`"
			if lost.From == 0 {
				advice = "`skylark store repair --commitlog /store/commitlog /store`"
			}
			requireRefused(t, o, name, advice)
			report, err := (&Offline{Options: o}).Repair(func(*Report) bool { return true })
			require.NoError(t, err)
			require.False(t, report.NeedsRepair(), "%+v", report)
			sp.survives(t, fs, lost, name)
		}
	}
}

func TestLogDirectoryIsLocked(t *testing.T) {
	dir := t.TempDir()
	first, second := testOptions(vfs.OS, dir+"/a"), testOptions(vfs.OS, dir+"/b")
	first.CommitLogDir, second.CommitLogDir = dir+"/log", dir+"/log"
	openStore(t, first)
	_, err := Open(second)
	require.ErrorIs(t, err, ErrLocked)
	require.ErrorContains(t, err, "storePathCommitLog")
	require.NoDirExists(t, second.RootDir)
}

func TestForeignFilesAreLeftAlone(t *testing.T) {
	sp := newSpecimen(t, 100, nil)
	sp.states(t, func(state string, fs *vfs.MemFS) {
		var foreign []string
		for dir, content := range snapshotTree(t, fs, "/store") {
			for _, name := range []string{".DS_Store", "7", "seventeen-letters", mapped.OffsetFileName(0) + ".bak"} {
				if content == "directory" {
					foreign = append(foreign, path.Join(dir, name))
					patch(t, fs, path.Join(dir, name), 0, []byte("foreign"))
				}
			}
		}
		sp.survives(t, fs, base.Range{}, state)
		o, _ := damageOptions(fs)
		_, err := (&Offline{Options: o}).Rebuild()
		require.NoError(t, err)
		tree := snapshotTree(t, fs, "/store")
		for _, name := range foreign {
			require.Equal(t, "foreign", tree[name], name)
		}
	})
}
