package store

import (
	"fmt"
	iofs "io/fs"
	"path"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/queue"
	"skylark/store/internal/queuefile"
	"skylark/store/internal/queuekv"
)

// queueStores are the ways to keep the queues of a specimen other than the default.
var queueStores = map[string]func(o *Options){
	"many":    func(o *Options) { o.FewQueues = 2 },
	"kv":      func(o *Options) { o.KeyValueQueues = true },
	"kv-many": func(o *Options) { o.KeyValueQueues, o.FewQueues = true, 2 },
}

// eachQueueStore runs f on a stopped specimen that a rebuild has converted.
func eachQueueStore(t *testing.T, f func(t *testing.T, sp *specimen, fs *vfs.MemFS, o Options)) {
	sp := newSpecimen(t, 200, nil)
	for name, change := range queueStores {
		t.Run(name, func(t *testing.T) {
			fs := sp.stopped.CloneAll()
			o, _ := damageOptions(fs)
			change(&o)
			mustRebuild(t, o)
			f(t, sp, fs, o)
		})
	}
}

func mustRebuild(t *testing.T, o Options) {
	t.Helper()
	report, err := (&Offline{Options: o}).Rebuild()
	require.NoError(t, err)
	require.Empty(t, report.Findings)
	require.Equal(t, len(specimenQueues), report.Queues)
}

func TestRebuildConvertsBothWays(t *testing.T) {
	eachQueueStore(t, func(t *testing.T, sp *specimen, fs *vfs.MemFS, o Options) {
		s := openStore(t, o)
		sp.require(t, s, base.Range{}, "converted")
		closeStore(t, s)
		files, _ := damageOptions(fs)
		if o.KeyValueQueues {
			require.Empty(t, readTree(t, fs, "/store/consumequeue"))
			before := readTree(t, fs, "/store")
			_, err := Open(files)
			require.ErrorContains(t, err, "rebuild --store-type default")
			_, err = (&Offline{Options: files}).Verify()
			require.NoError(t, err)
			require.Equal(t, before, readTree(t, fs, "/store"))
		}
		mustRebuild(t, files)
		for _, dir := range []string{"/store/consumequeue", "/store/batchconsumequeue"} {
			require.Equal(t, readTree(t, sp.stopped, dir), readTree(t, fs, dir))
		}
		_, err := fs.Stat("/store/" + queuekv.DirName)
		require.ErrorIs(t, err, iofs.ErrNotExist)
	})
}

func TestQueueFilesStayUntilTheyAreConverted(t *testing.T) {
	sp := newSpecimen(t, 20, nil)
	o, lines := damageOptions(sp.stopped)
	o.KeyValueQueues = true
	sp.require(t, openStore(t, o), base.Range{}, "")
	require.Len(t, lines.with("rebuild --store-type defaultRocksDB"), 1)
}

func TestJavaRocksDBQueuesAreRebuilt(t *testing.T) {
	sp := newSpecimen(t, 200, nil)
	for i, dir := range []string{"/store/consumequeue", "/store/consumequeue_rocksdb"} {
		for j, state := range []*vfs.MemFS{sp.killed, sp.stopped} {
			fs := state.CloneAll()
			for _, name := range []string{queuefile.DirName, queuefile.BatchQueuesDirName, checkpoint.LogFile,
				checkpoint.QueuesFile} {
				require.NoError(t, fs.RemoveAll("/store/"+name))
			}
			require.NoError(t, fs.MkdirAll(dir))
			patch(t, fs, dir+"/CURRENT", 0, []byte("MANIFEST-000005\n"))
			patch(t, fs, "/store/lock", 0, []byte(checkpoint.JavaLockContent))
			o, _ := damageOptions(fs)
			o.KeyValueQueues = i == j
			report, err := (&Offline{Options: o}).Verify()
			require.NoError(t, err)
			require.True(t, report.NeedsRepair())
			sp.require(t, openStore(t, o), base.Range{}, dir)
			o.FS = fs.CrashClone(1)
			sp.require(t, openStore(t, o), base.Range{}, dir)
			_, err = o.FS.Stat(dir + "/CURRENT")
			require.ErrorIs(t, err, iofs.ErrNotExist)
		}
	}
}

// spoilQueues zeroes the start of every file that has entries.
func spoilQueues(t *testing.T, fs *vfs.MemFS, dir string) {
	names, _ := fs.List(dir)
	for _, name := range names {
		if strings.Contains(dir, "consumequeue") && (len(name) == 20 || path.Ext(name) == ".sst") {
			_ = fs.Corrupt(path.Join(dir, name), 0, 100, zeroOut) // a compaction may just have removed it
		}
		spoilQueues(t, fs, path.Join(dir, name))
	}
}

func TestDamagedQueueStoreCostsNothing(t *testing.T) {
	eachQueueStore(t, func(t *testing.T, sp *specimen, fs *vfs.MemFS, o Options) {
		spoilQueues(t, fs, "/store")
		for _, mend := range []func(){
			func() {
				s := openStore(t, o)
				sp.require(t, s, base.Range{}, "")
				closeStore(t, s)
			},
			func() {
				s := openStore(t, o)
				require.NoError(t, s.scrub.Pass(false))
				closeStore(t, s)
			},
			func() {
				_, err := (&Offline{Options: o}).Repair(func(*Report) bool { return true })
				require.NoError(t, err)
			},
		} {
			o.FS = fs.CloneAll()
			report, err := (&Offline{Options: o}).Verify()
			require.NoError(t, err)
			require.True(t, report.NeedsRepair())
			mend()
			report, err = (&Offline{Options: o}).Verify()
			require.NoError(t, err)
			require.Empty(t, report.Findings)
		}
	})
}

// The batch queue has lost its front, so only the memory of the store tells where its entries belong.
func TestQueuesLostUnderARunningStoreComeBack(t *testing.T) {
	eachQueueStore(t, func(t *testing.T, sp *specimen, fs *vfs.MemFS, o Options) {
		require.NoError(t, fs.Remove(logFile(0)))
		s := openStore(t, o)
		require.NoError(t, s.backend.RemoveAll())
		for cq := range fileQueues(s).Queues {
			cq.Uncache()
		}
		sp.require(t, s, base.Range{To: 16 << 10}, "")
	})
}

func TestCutOfLostQueuesKeepsWhatLiesBefore(t *testing.T) {
	eachQueueStore(t, func(t *testing.T, sp *specimen, _ *vfs.MemFS, o Options) {
		s := followerStore(t, o)
		require.NoError(t, s.backend.RemoveAll())
		for cq := range fileQueues(s).Queues {
			cq.Uncache()
		}
		require.NoError(t, s.TruncateLog(sp.messages[100].PhyOffset))
		for _, k := range specimenQueues {
			require.Len(t, consume(t, s, k), 25)
		}
	})
}

func TestLeastOffsetSurvivesACrashAfterExpiry(t *testing.T) {
	sp := newSpecimen(t, 200, nil)
	o, _ := damageOptions(sp.stopped)
	o.FewQueues = 2
	closeStore(t, openStore(t, o))
	require.NoError(t, fileQueues(openStore(t, o)).ExpireBefore(int64(sp.messages[160].PhyOffset), nil))
	o.FS = sp.stopped.CloneAll()
	s := openStore(t, o)
	for _, k := range specimenQueues {
		require.EqualValues(t, 40, s.MinOffset(k.Topic, k.QueueID))
	}
}

func TestScrubberFindsAWrongTagInEachQueueStore(t *testing.T) {
	eachQueueStore(t, func(t *testing.T, _ *specimen, _ *vfs.MemFS, o Options) {
		s := openStore(t, o)
		require.NoError(t, s.backend.Apply(queue.Change{Stream: queue.Stream{QueueKey: specimenQueues[0]}, Op: queue.Overwrite,
			Pos: 31*queue.RefBytes - 1, Data: []byte{1}}))
		require.NoError(t, s.scrub.Pass(false))
		require.EqualValues(t, 1, s.scrub.Counters()["rebuiltQueueEntries"])
		require.Equal(t, codec.TagsCode([]byte("t")), s.QueueEntries("T", 0, 30, 1)[0].TagsCode)
	})
}

// limitedFS counts the opens of queue files, and refuses them, or their mappings, as a kernel does at its limits.
type limitedFS struct {
	vfs.FS
	opens                     atomic.Int64
	noDescriptors, noMappings atomic.Bool
}

type unmappable struct{ vfs.File }

func (unmappable) Map(int64, bool) (vfs.Mapping, error) { return nil, syscall.ENOMEM }

func (l *limitedFS) Open(name string) (vfs.File, error)   { return l.open(name, l.FS.Open) }
func (l *limitedFS) Create(name string) (vfs.File, error) { return l.open(name, l.FS.Create) }
func (l *limitedFS) OpenReadWrite(name string) (vfs.File, error) {
	return l.open(name, l.FS.OpenReadWrite)
}

func (l *limitedFS) open(name string, open func(string) (vfs.File, error)) (vfs.File, error) {
	if !strings.Contains(name, "consumequeue") {
		return open(name)
	}
	if l.opens.Add(1); l.noDescriptors.Load() {
		return nil, syscall.EMFILE
	}
	f, err := open(name)
	if err == nil && l.noMappings.Load() {
		f = unmappable{f}
	}
	return f, err
}

func TestKernelLimitsLoseNoMessage(t *testing.T) {
	for _, keyValue := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			fs, k := &limitedFS{FS: vfs.NewMem()}, base.QueueKey{Topic: "T"}
			o, _ := damageOptions(fs)
			o.KeyValueQueues, o.MappedFileSizeConsumeQueue = keyValue, 1000*queue.RefBytes
			s := openStore(t, o)
			for i := range 500 {
				fs.noMappings.Store(i > 100)
				mustPut(t, s, testMessage("T", 0, "x"))
			}
			s.flushQueues.flush(s.flushQueues.thorough)
			fs.noDescriptors.Store(true)
			mustPut(t, s, testMessage("U", 0, "x"))
			awaitDispatch(t, s)
			for range 2 {
				s.flushQueues.flush(s.flushQueues.thorough)
			}
			require.Len(t, consume(t, s, base.QueueKey{Topic: "U"}), 1)
			var res GetResult
			s.Get(&GetRequest{Topic: "T", Offset: 450, MaxMsgs: 1, AllowCold: true}, &res)
			res.Messages.Release()
			require.EqualValues(t, 450+res.Count, res.NextOffset, "nothing is skipped")
			fs.noDescriptors.Store(false)
			require.Len(t, consume(t, s, k), 500)
			closeStore(t, s)
			require.Len(t, consume(t, openStore(t, o), k), 500)
		})
	}
}

func TestIdleQueuesAreLeftAlone(t *testing.T) {
	const topics = 300
	mem := vfs.NewMem()
	o, _ := damageOptions(mem)
	o.FewQueues, o.MessageIndexEnable = 8, false
	s := openStore(t, o)
	for i := range 2 * topics {
		mustPut(t, s, testMessage(fmt.Sprint("T", i%topics), 0, "x"))
	}
	awaitDispatch(t, s)
	s.flushQueues.flush(s.flushQueues.thorough)
	_, mappings := mem.Handles()
	require.Less(t, mappings, topics/4)
	require.NoError(t, s.DeleteTopic("T7"))
	_, err := mem.Stat("/store/" + checkpoint.DeletionsFile)
	require.NoError(t, err, "a deletion does not write all marks again")
	mustPut(t, s, testMessage("T7", 0, "new"))
	crashed := mem.CrashClone(1)
	closeStore(t, s)
	for _, state := range []*vfs.MemFS{mem, crashed} {
		fs := &limitedFS{FS: state}
		o.FS = fs
		s = openStore(t, o)
		require.Equal(t, []string{"new"}, bodies(t, s, "T7", 0))
		require.EqualValues(t, 2, mustPut(t, s, testMessage("T299", 0, "x")).QueueOffset)
		s.expireEntries(nil)
		closeStore(t, s)
		require.Less(t, fs.opens.Load(), int64(topics/4))
		s = openStore(t, o)
		fs.opens.Store(0)
		require.NoError(t, s.scrub.Pass(false))
		require.EqualValues(t, topics, fs.opens.Load(), "the scrubber reads each queue once")
	}
}
