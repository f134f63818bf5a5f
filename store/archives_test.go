package store

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/objstore"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
)

// testBucket is a directory that can hang, and tells of reads and changes.
type testBucket struct {
	objstore.Dir
	down atomic.Bool
	// refusing fails each change at once; unanswered fails it after it was made.
	refusing, unanswered atomic.Bool
	denyingReads         atomic.Bool // fails each read at once
	observe              atomic.Pointer[func(op, name string)]
	listed               atomic.Pointer[func()] // runs before the next listing returns
}

func (b *testBucket) begin(ctx context.Context, op, name string) error {
	if f := b.observe.Load(); f != nil {
		(*f)(op, name)
	}
	if !b.down.Load() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	<-ctx.Done()
	return ctx.Err()
}

func (b *testBucket) Put(ctx context.Context, name string, data []byte) error {
	if err := b.begin(ctx, "put", name); err != nil {
		return err
	}
	return b.change(func() error { return b.Dir.Put(ctx, name, data) })
}

func (b *testBucket) change(do func() error) error {
	if b.refusing.Load() {
		return errors.New("SlowDown")
	}
	if err := do(); err != nil || !b.unanswered.Load() {
		return err
	}
	return context.DeadlineExceeded
}

func (b *testBucket) ReadAt(ctx context.Context, name string, dst []byte, offset int64) error {
	if b.denyingReads.Load() {
		return errors.New("AccessDenied")
	}
	return cmp.Or(b.begin(ctx, "read", name), b.Dir.ReadAt(ctx, name, dst, offset))
}

func (b *testBucket) List(ctx context.Context, visit func(string, int64)) error {
	err := cmp.Or(b.begin(ctx, "list", ""), b.Dir.List(ctx, visit))
	if f := b.listed.Swap(nil); f != nil {
		(*f)()
	}
	return err
}

func (b *testBucket) Delete(ctx context.Context, name string) error {
	return cmp.Or(b.begin(ctx, "delete", name), b.change(func() error { return b.Dir.Delete(ctx, name) }))
}

// archived is a store in virtual time whose topics T and U go to an archive.
type archived struct {
	*MessageStore
	t       *testing.T
	bucket  *testBucket
	options Options
}

const compacting, tiering = true, false

func openArchived(t *testing.T, disk vfs.FS, dir string, compact bool, change ...func(*Options, *testBucket)) archived {
	o := testOptions(disk, dir)
	b := &testBucket{Dir: objstore.Dir{FS: disk, Clock: clock.System, Root: "/archive"}}
	o.Tier = &ArchiveOptions{Bucket: b, JavaDir: "/java", SegmentBytes: 4096, TidyInterval: 5 * time.Second,
		Wanted: func() bool { return true },
		Policy: func(topic string) ArchivePolicy {
			return ArchivePolicy{Known: true, Selected: topic == "T" || topic == "U"}
		}}
	if compact {
		o.Tier.KeyTableBytes, o.Compaction, o.Tier = 600, o.Tier, nil
	}
	o.FlushDiskType, o.FlushIntervalConsumeQueue, o.Log = SyncFlush, time.Second, slog.New(slog.DiscardHandler)
	o.FileReservedTime, o.DeleteWhen, o.DeleteFileBatchMax, o.CleanResourceInterval = time.Millisecond, "-", 100, time.Second
	for _, f := range change {
		f(&o, b)
	}
	s, err := Open(o)
	require.NoError(t, err)
	require.NoError(t, s.Start())
	t.Cleanup(func() { require.NoError(t, s.Close()) })
	return archived{s, t, b, o}
}

func (s archived) wait(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

func (s archived) set(topic, key, value string) PutResult {
	m := testMessage(topic, 0, value)
	m.Properties = codec.AppendProperty(nil, codec.PropKeys, key)
	return mustPut(s.t, s.MessageStore, m)
}

// fill puts messages with keys of their own, a millisecond apart, and returns their bodies.
func (s archived) fill(topic, prefix string, n int) (values []string) {
	for i := range n {
		values = append(values, fmt.Sprint(prefix, i, strings.Repeat(".", 200)))
		s.set(topic, fmt.Sprint(prefix, i), values[i])
		s.wait(time.Millisecond)
	}
	return values
}

// expire reports whether all that was put has left the log.
func (s archived) expire() bool {
	end := s.MaxPhyOffset()
	for i := 0; i < 3 && !s.Following(); i++ {
		s.set("Other", "k", strings.Repeat("x", 8000))
	}
	s.DeleteExpiredFiles()
	s.wait(30 * time.Second)
	return s.MinPhyOffset() >= end
}

func (s archived) get(topic string, at QueueOffset) (res GetResult) {
	s.Get(&GetRequest{Topic: topic, Offset: at, MaxMsgs: 32, AllowCold: true}, &res)
	return res
}

func (s archived) read(topic string) (values []string, recs []codec.Record) {
	for at := s.MinOffset(topic, 0); at < s.MaxOffset(topic, 0); {
		res := s.get(topic, at)
		require.Greater(s.t, res.NextOffset, at, "%v: %v", res.Status, res.Err)
		for b := res.Messages.AppendTo(nil); len(b) > 0; {
			rec, err := codec.ParseRecord(b, true)
			require.NoError(s.t, err)
			values, recs, b = append(values, string(rec.Body)), append(recs, rec), b[rec.TotalSize:]
		}
		res.Messages.Release()
		at = res.NextOffset
	}
	return values, recs
}

func (s archived) requireValues(topic string, want []string) []codec.Record {
	s.t.Helper()
	values, recs := s.read(topic)
	require.Equal(s.t, want, values)
	return recs
}

func (s archived) segments(topic string) (files []string) {
	names, _ := s.bucket.FS.List(s.bucket.Root + "/" + topic + "/0")
	for _, name := range names {
		files = append(files, s.bucket.Root+"/"+topic+"/0/"+name)
	}
	return files
}

func (s archived) copyLog(from archived) {
	s.Follow()
	for at := max(s.MaxPhyOffset(), from.MinPhyOffset()); at < from.MaxPhyOffset(); at = s.MaxPhyOffset() {
		seg, _ := from.ReadLog(at, 1<<20)
		require.NoError(s.t, s.AppendLog(at, seg.Bytes))
		seg.Owner.Release()
	}
	s.wait(time.Second)
}

func inBothArchives(t *testing.T, f func(t *testing.T, disk *vfs.MemFS, compact bool)) {
	for _, compact := range []bool{compacting, tiering} {
		synctest.Test(t, func(t *testing.T) { f(t, vfs.NewMem(), compact) })
	}
}

func TestArchivedMessagesAreFound(t *testing.T) {
	inBothArchives(t, func(t *testing.T, disk *vfs.MemFS, compact bool) {
		s := openArchived(t, disk, "/s", compact)
		s.fill("U", "u", 20)
		want := s.fill("T", "old", 60)
		require.True(t, s.expire())
		want = append(want, s.fill("T", "new", 3)...)
		s = openArchived(t, disk.CrashClone(1), "/s", compact)
		var foreign atomic.Bool
		s.bucket.observe.Store(new(func(_, name string) { foreign.CompareAndSwap(false, strings.HasPrefix(name, "U/")) }))
		recs := s.requireValues("T", want)
		require.False(t, foreign.Load(), "another topic was downloaded")
		for _, rec := range recs {
			require.Equal(t, rec.StoreTimestamp, s.StoreTimeOf("T", 0, rec.QueueOffset))
			require.Equal(t, rec.QueueOffset, s.OffsetByTime("T", 0, rec.StoreTimestamp, BoundaryLower))
			require.Equal(t, rec.QueueOffset, s.OffsetByTime("T", 0, rec.StoreTimestamp, BoundaryUpper))
			raw, _, err := s.FindRecord(rec.PhyOffset)
			require.NoError(t, err)
			key, _ := rec.Property(codec.PropKeys)
			found, _, _ := s.QueryByKey("T", string(key), 9, 0, math.MaxInt64)
			found, err = s.QueryArchived(found, "T", string(key), 9, 0, math.MaxInt64)
			require.NoError(t, err)
			require.Equal(t, [][]byte{raw}, found)
		}
		require.NoError(t, s.DeleteTopic("T"))
		want = s.fill("T", "again", 2)
		require.True(t, s.expire())
		s.requireValues("T", want)
		require.Len(t, s.segments("T"), 1)
	})
}

// The queue still points into a log file for a moment after that was deleted.
func TestReadDuringExpirySkipsNothing(t *testing.T) {
	inBothArchives(t, func(t *testing.T, disk *vfs.MemFS, compact bool) {
		s := openArchived(t, disk, "/s", compact, func(o *Options, _ *testBucket) { o.DeleteCommitLogFilesInterval = time.Hour })
		want := s.fill("T", "m", 120)
		require.False(t, s.expire())
		require.NotZero(t, s.MinPhyOffset())
		s.requireValues("T", want)
	})
}

func TestCompactionSurvivesACrashAtEveryStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, rnd := vfs.NewMem(), rand.New(rand.NewPCG(1, 2))
		s, want := openArchived(t, disk, "/s", compacting), map[string]QueueOffset{}
		for i := range 300 {
			key, value := fmt.Sprint(rnd.IntN(60)), strings.Repeat("v", 40*rnd.IntN(5))
			if want[key] = s.set("T", key, value).QueueOffset; value == "" {
				delete(want, key)
			}
			if i == 150 {
				require.True(t, s.expire())
			}
		}
		var crashes []*vfs.MemFS
		s.bucket.observe.Store(new(func(op, _ string) {
			if op != "read" {
				crashes = append(crashes, disk.CrashClone(rnd.Uint64()))
			}
		}))
		require.True(t, s.expire())
		require.NoError(t, s.Close())
		require.Greater(t, len(crashes), 15)
		for _, disk := range append(crashes, disk) {
			s := openArchived(t, disk, "/s", compacting)
			check := func() int {
				_, recs := s.read("T")
				got := map[string]QueueOffset{}
				for _, rec := range recs {
					key, _ := rec.Property(codec.PropKeys)
					if got[string(key)] = rec.QueueOffset; len(rec.Body) == 0 {
						delete(got, string(key))
					}
				}
				require.Equal(t, want, got)
				return len(recs)
			}
			check()
			require.True(t, s.expire())
			require.Equal(t, len(want), check())
			require.NoError(t, s.Close())
		}
	})
}

func TestTierOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		s := openArchived(t, disk, "/s", tiering)
		want := s.fill("T", "a", 30)
		require.True(t, s.expire())
		s.bucket.down.Store(true)
		want = append(want, s.fill("T", "b", 30)...)
		require.False(t, s.expire())
		require.Equal(t, GetUnavailable, s.get("T", 0).Status)
		require.NoError(t, s.Close())

		start := s.segments("T")
		s = openArchived(t, volumes{disk, "/s/commitlog"}, "/s", tiering, func(_ *Options, b *testBucket) { b.down.Store(true) })
		logStart := s.MinPhyOffset()
		s.wait(time.Minute)
		require.Equal(t, logStart, s.MinPhyOffset(), "a full disk deletes nothing that is not uploaded")
		res := s.get("T", 3)
		require.Equal(t, []any{GetUnavailable, QueueOffset(3), QueueOffset(0)}, []any{res.Status, res.NextOffset, res.MinOffset})
		require.Contains(t, s.RuntimeInfo()["tieredState"], "failing")
		s.bucket.down.Store(false)
		s.wait(time.Minute)
		require.Greater(t, s.MinPhyOffset(), logStart)
		s.requireValues("T", want)
		require.Subset(t, s.segments("T"), start)
		require.NoError(t, s.Close())

		s = openArchived(t, disk, "/s", tiering, func(_ *Options, b *testBucket) { b.Root = "/unmounted" })
		require.ErrorContains(t, s.get("T", 0).Err, "mount it")
	})
}

func TestDamagedSegments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		s := openArchived(t, disk, "/s", tiering)
		want := s.fill("T", "m", 80)
		s.wait(5 * time.Second)
		files := s.segments("T")
		require.NoError(t, disk.Remove(files[2]))
		require.NoError(t, vfs.WriteFileAtomic(disk, files[4], []byte("cut"), false))
		require.True(t, s.expire(), "they are uploaded again")
		info, err := disk.Stat(files[1])
		require.NoError(t, err)
		require.NoError(t, disk.Corrupt(files[1], info.Size()-20, 20, zeroOut))
		require.NoError(t, disk.Corrupt(files[0], 0, 100, zeroOut))
		s.requireValues("T", want[1:])
		require.Equal(t, "2", s.RuntimeInfo()["tieredDamagedBlocks"])
	})
}

func TestNewMasterContinuesTheTier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		old := openArchived(t, disk, "/old", tiering)
		idle, want := old.fill("U", "u", 5), old.fill("T", "a", 30)
		require.True(t, old.expire())
		want = append(want, old.fill("T", "b", 30)...)
		next := openArchived(t, disk, "/next", tiering)
		next.copyLog(old)
		old.fill("T", "lost", 30)
		old.wait(5 * time.Second)
		require.NoError(t, old.Close())

		require.NoError(t, next.Lead())
		idle, want = append(idle, next.fill("U", "v", 1)...), append(want, next.fill("T", "c", 10)...)
		require.True(t, next.expire())
		written, _ := strconv.Atoi(next.RuntimeInfo()["tieredWrittenBytes"])
		require.Less(t, written, 20*330, "what the old master has uploaded is not uploaded again")
		next.requireValues("U", idle)
		next.requireValues("T", want)
		want = append(want, next.fill("T", "d", 40)...)
		require.True(t, next.expire())
		openArchived(t, disk.CloneAll(), "/next", tiering).requireValues("T", want)
	})
}

// A slave that lacks an archived queue may have its next record, which is not confirmed and so has no entry yet.
func TestNewMasterNumbersBehindUnconfirmedRecordsOfAnArchivedQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		old := openArchived(t, disk, "/old", tiering)
		want := old.fill("T", "a", 30)
		require.True(t, old.expire())
		confirmed := old.MaxPhyOffset()
		old.bucket.refusing.Store(true)
		want = append(want, old.fill("T", "unconfirmed", 1)...)
		next := openArchived(t, disk, "/next", tiering, func(o *Options, _ *testBucket) { o.ConfirmedOnly = true })
		next.copyLog(old)
		require.NoError(t, old.Close())
		next.ConfirmTo(confirmed)
		next.wait(time.Second)

		require.NoError(t, next.Lead())
		require.EqualValues(t, 31, next.set("T", "k", "new").QueueOffset)
		next.ConfirmTo(next.MaxPhyOffset())
		next.wait(time.Second)
		next.requireValues("T", append(want, "new"))
	})
}

func TestSlaveUploadsOnlyWhatItMisses(t *testing.T) {
	for _, root := range []string{"/archive", "/unshared"} {
		synctest.Test(t, func(t *testing.T) {
			disk := vfs.NewMem()
			master := openArchived(t, disk, "/m", tiering)
			slave := openArchived(t, disk, "/s", tiering, func(_ *Options, b *testBucket) { b.Root = root })
			want := master.fill("T", "m", 120)
			slave.copyLog(master)
			slave.wait(5 * time.Second)
			slave.expire()
			require.NotZero(t, slave.MinPhyOffset())
			slave.requireValues("T", want)
			require.Equal(t, root == "/archive", slave.RuntimeInfo()["tieredWrittenBytes"] == "0")
		})
	}
}

func TestSmallUploadsAreMerged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openArchived(t, vfs.NewMem(), "/s", tiering)
		var want []string
		for i := range 5 {
			want = append(want, s.fill("T", fmt.Sprint(i), 1)...)
			s.wait(3 * time.Second)
			require.Len(t, s.segments("T"), 1)
		}
		require.True(t, s.expire())
		s.requireValues("T", want)
	})
}

func TestJavaFilesAreImportedOnce(t *testing.T) {
	inBothArchives(t, func(t *testing.T, disk *vfs.MemFS, compact bool) {
		s := openArchived(t, disk, "/s", compact, func(o *Options, _ *testBucket) { o.Tier, o.Compaction = nil, nil })
		want := s.fill("T", "m", 40)
		dir := map[bool]string{compacting: "/java/T/0/", tiering: "/java/T/0/COMMIT_LOG/"}[compact]
		require.NoError(t, disk.MkdirAll(dir))
		for name, at := range map[string]QueueOffset{"b.delete": 0, "a": 20} {
			res := s.get("T", at)
			data := append(res.Messages.AppendTo(nil), make([]byte, 200)...)
			res.Messages.Release()
			require.NoError(t, vfs.WriteFileAtomic(disk, dir+name, data, false))
		}
		require.True(t, s.expire())
		require.NoError(t, s.Close())
		guessed := disk.CloneAll() // the queue is gone, and goes on at a consumer's offset
		for _, name := range []string{"consumequeue", "queueCheckpoint", "queueCheckpoint.bak"} {
			require.NoError(t, guessed.RemoveAll("/s/"+name))
		}
		s = openArchived(t, guessed, "/s", compact, func(o *Options, _ *testBucket) { o.Tier, o.Compaction = nil, nil })
		require.NoError(t, errors.Join(s.queues.StartAt(base.QueueKey{Topic: "T"}, 7, 1), s.Close()))
		s = openArchived(t, guessed, "/s", compact)
		s.requireValues("T", slices.Concat(want, s.fill("T", "new", 1)))

		s = openArchived(t, disk, "/s", compact)
		raw, _, err := s.FindRecord(s.requireValues("T", want)[7].PhyOffset)
		require.NoError(t, err)
		require.Contains(t, string(raw), want[7])
		require.NoError(t, s.DeleteTopic("T"))
		require.True(t, s.expire())
		require.NoError(t, s.Close())
		openArchived(t, disk, "/s", compact).requireValues("T", nil)
	})
}

func TestExpiryMakesQueueOffsetsDurable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, plain := vfs.NewMem(), func(o *Options, _ *testBucket) { o.Tier = nil }
		s := openArchived(t, disk, "/s", tiering, plain)
		s.fill("T", "m", 50)
		require.True(t, s.expire())
		for seed := range uint64(8) {
			require.EqualValues(t, 50, openArchived(t, disk.CrashClone(seed), "/s", tiering, plain).MaxOffset("T", 0))
		}
	})
}

func TestSegmentsOfSeveralBlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openArchived(t, vfs.NewMem(), "/s", tiering, func(o *Options, _ *testBucket) {
			o.MappedFileSizeCommitLog, o.MaxMessageSize, o.Tier.SegmentBytes = 1<<20, 1<<20, 2<<20
		})
		var want []string
		for i := range 20 {
			want = append(want, strings.Repeat(string(rune('a'+i)), 300<<10))
			s.set("T", want[i][:1], want[i])
			s.wait(time.Millisecond)
		}
		s.wait(3 * time.Second)
		s.expire()
		require.Greater(t, s.MinPhyOffset(), PhyOffset(4<<20))
		for i, rec := range s.requireValues("T", want) {
			require.EqualValues(t, i, s.OffsetByTime("T", 0, rec.StoreTimestamp, BoundaryLower))
			raw, _, err := s.FindRecord(rec.PhyOffset)
			require.NoError(t, err)
			require.True(t, bytes.Contains(raw, rec.Body))
		}
	})
}

func TestDroppedLogTakesCompactedMessagesAlong(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openArchived(t, vfs.NewMem(), "/s", compacting)
		s.fill("T", "old", 5)
		require.True(t, s.expire())
		s.Follow()
		require.NoError(t, s.DropLog(false))
		require.Empty(t, s.segments("T"))
		pull := func(int64) ([]byte, int64, error) { return nil, 0, io.EOF }
		require.ErrorIs(t, s.FetchCompacted("T", 0, 0, 3, 1, pull), io.EOF)
	})
}

func TestPromotionInAnOutageReusesNoOffset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, down := vfs.NewMem(), func(_ *Options, b *testBucket) { b.down.Store(true) }
		old := openArchived(t, disk, "/old", tiering)
		old.fill("T", "m", 5)
		require.True(t, old.expire())
		next := openArchived(t, disk, "/next", tiering, down)
		next.copyLog(old)
		require.NoError(t, errors.Join(old.Close(), next.Lead()))
		require.Equal(t, ServiceNotAvailable, next.Put(testMessage("T", 0, "m")).Status)
		require.Equal(t, ServiceNotAvailable, next.PutAll([]*codec.Message{testMessage("T", 0, "m")})[0].Status, "in a turn")
		next.bucket.down.Store(false)
		next.wait(time.Minute)
		require.EqualValues(t, 5, next.set("T", "k", "m").QueueOffset)
		require.NoError(t, next.Close())
		openArchived(t, disk, "/next", tiering, down).set("U", "k", "a former master knows all its queues")
	})
}

func TestQueueInBothArchives(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		var want []string
		for i := range 4 {
			s := openArchived(t, disk, "/s", compacting, func(o *Options, b *testBucket) {
				o.Tier = new(*o.Compaction)
				o.Tier.KeyTableBytes, o.Tier.Bucket = 0, objstore.Dir{FS: disk, Clock: b.Clock, Root: "/tier"}
				[]*ArchiveOptions{o.Compaction, o.Tier}[i%2].Policy = func(string) ArchivePolicy { return ArchivePolicy{} }
			})
			want = append(want, s.fill("T", fmt.Sprint(i), 3)...)
			require.True(t, s.expire())
			for _, rec := range s.requireValues("T", want) {
				require.Equal(t, rec.QueueOffset, s.OffsetByTime("T", 0, rec.StoreTimestamp, BoundaryLower))
				require.Equal(t, rec.QueueOffset, s.OffsetByTime("T", 0, rec.StoreTimestamp, BoundaryUpper))
			}
			require.NoError(t, s.Close())
		}
	})
}

func TestHangingTierHoldsUpOneLookup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openArchived(t, vfs.NewMem(), "/s", tiering)
		read, unread := s.set("T", "k", "v").PhyOffset, s.set("U", "k", "v").PhyOffset
		require.True(t, s.expire())
		s.read("T")
		s.bucket.down.Store(true)
		go func() { _, _, _ = s.FindRecord(unread) }()
		synctest.Wait()
		began := time.Now()
		_, _, err := s.FindRecord(read)
		require.NoError(t, err)
		_, _, err = s.FindRecord(unread)
		require.Error(t, err)
		require.Zero(t, time.Since(began))
		s.bucket.down.Store(false)
		_, _, err = s.AwaitRecord(unread)
		require.NoError(t, err, "beside the one that hangs")
		s.wait(time.Minute)
	})
}

func TestVerifyAndRepairCompactedSegments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, inStore := vfs.NewMem(), func(_ *Options, b *testBucket) { b.Root = "/s/" + CompactedDir }
		s := openArchived(t, disk, "/s", compacting, inStore)
		want := s.fill("T", "m", 80)
		require.True(t, s.expire())
		s.wait(time.Minute)
		files, tool := s.segments("T"), Offline{Options: testOptions(disk, "/s")}
		require.NoError(t, s.Close())
		info, err := disk.Stat(files[1])
		require.NoError(t, err)
		require.NoError(t, disk.Corrupt(files[0], 0, 100, zeroOut))
		require.NoError(t, disk.Corrupt(files[1], info.Size()-20, 20, zeroOut))
		var damaged []string
		report, err := tool.Repair(func(plan *Report) bool {
			for _, f := range plan.Findings {
				require.Equal(t, DamagedSegment, f.Kind)
				damaged = append(damaged, f.File)
			}
			return true
		})
		require.NoError(t, err)
		require.Equal(t, files[:2], damaged)
		require.Empty(t, report.Findings)
		_, err = disk.Stat("/s/recovery" + files[0][len("/s"):])
		require.NoError(t, err)
		openArchived(t, disk, "/s", compacting, inStore).requireValues("T", want[1:])
	})
}
