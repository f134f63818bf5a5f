package store

import (
	"fmt"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/queuetable"
	"skylark/store/internal/testutil"
)

// testClock is the real clock moved ahead by hand.
type testClock struct {
	clock.Clock
	mu    sync.Mutex
	ahead time.Duration
}

func newTestClock() *testClock { return &testClock{Clock: clock.System} }

func (c *testClock) advance(millis int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ahead += time.Duration(millis) * time.Millisecond
	// To the start of a second, so that what follows is in the same one.
	now := time.Now().Add(c.ahead)
	c.ahead += now.Truncate(time.Second).Add(time.Second).Sub(now)
}

func (c *testClock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Now().Add(c.ahead)
}

func (c *testClock) Millis() int64 { return c.Now().UnixMilli() }

// arrivals collects what consumers are told.
type arrivals struct {
	mu    sync.Mutex
	calls int
	list  []Arrival
}

func (a *arrivals) add(batch []Arrival) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.calls++
	for _, arrival := range batch {
		arrival.Properties = append([]byte(nil), arrival.Properties...)
		a.list = append(a.list, arrival)
	}
}

func (a *arrivals) get() []Arrival {
	a.mu.Lock()
	defer a.mu.Unlock()
	return append([]Arrival(nil), a.list...)
}

// TestArrivals: every message that can be consumed is announced once, in the order of the log, with what a parked pull
// wants to know, and can be read by then.
func TestArrivals(t *testing.T) {
	var got arrivals
	o := testOptions(vfs.NewMem(), "/store")
	var s *MessageStore
	var unreadable int
	o.Listener.Arrived = func(batch []Arrival) {
		got.add(batch)
		for _, a := range batch {
			if s.MaxOffset(a.Topic, a.QueueID) <= a.QueueOffset {
				unreadable++
			}
		}
	}
	s = openStore(t, o)
	var want []Arrival
	for i := range 500 { // several files
		m := testMessage(fmt.Sprint("Topic", i%3), int32(i%2), fmt.Sprint(i))
		m.Properties = codec.AppendProperty(m.Properties, codec.PropTags, fmt.Sprint("tag", i%5))
		r := mustPut(t, s, m)
		want = append(want, Arrival{Topic: m.Topic, QueueID: m.QueueID, QueueOffset: r.QueueOffset,
			TagsCode: codec.TagsCode([]byte(fmt.Sprint("tag", i%5))), StoreTimestamp: r.StoreTimestamp,
			Properties: m.Properties})
		if i%10 == 0 {
			half := testMessage("Topic0", 0, "half")
			half.SysFlag = codec.SysFlagTransactionPrepared
			mustPut(t, s, half)
		}
	}
	require.Eventually(t, func() bool { return len(got.get()) == len(want) }, testutil.Wait, testutil.Tick)
	require.Equal(t, want, got.get())
	require.Zero(t, unreadable)
}

// TestArrivalsComeInRuns: what came in while the service was busy is one run.
func TestArrivalsComeInRuns(t *testing.T) {
	var got arrivals
	o := testOptions(vfs.NewMem(), "/store")
	first, goOn := make(chan struct{}), make(chan struct{})
	var once sync.Once
	o.Listener.Arrived = func(batch []Arrival) {
		once.Do(func() {
			close(first)
			<-goOn
		})
		got.add(batch)
	}
	s := openStore(t, o)
	mustPut(t, s, testMessage("Topic", 0, "first"))
	<-first
	for i := range 50 {
		mustPut(t, s, testMessage("Topic", 0, fmt.Sprint(i)))
	}
	close(goOn)
	require.Eventually(t, func() bool { return len(got.get()) == 51 }, testutil.Wait, testutil.Tick)
	got.mu.Lock()
	defer got.mu.Unlock()
	require.Equal(t, 2, got.calls)
}

// TestReputWaitsForFlush: with SYNC_FLUSH nobody sees what a power cut could take back.
func TestReputWaitsForFlush(t *testing.T) {
	fs := &slowSyncFS{FS: vfs.NewMem(), gate: make(chan struct{})}
	o := testOptions(fs, "/store")
	o.FlushDiskType = SyncFlush
	o.MessageIndexEnable = false
	s := openStore(t, o)
	r := s.Append(testMessage("Topic", 0, "x"))
	require.Equal(t, PutOK, r.Status)
	require.Zero(t, s.MaxOffset("Topic", 0))
	require.Zero(t, s.DispatchBehindBytes(), "nothing is confirmed")
	close(fs.gate)
	require.Eventually(t, func() bool { return s.MaxOffset("Topic", 0) == 1 }, testutil.Wait, testutil.Tick)
	require.GreaterOrEqual(t, s.FlushedWhere(), r.EndOffset)
}

// slowSyncFS holds the sync of log mappings back until gate is closed.
type slowSyncFS struct {
	vfs.FS
	gate chan struct{}
}

func (f *slowSyncFS) OpenReadWrite(name string) (vfs.File, error) {
	file, err := f.FS.OpenReadWrite(name)
	if err != nil {
		return nil, err
	}
	return slowSyncFile{file, f.gate}, nil
}

type slowSyncFile struct {
	vfs.File
	gate chan struct{}
}

func (f slowSyncFile) Map(size int64, writable bool) (vfs.Mapping, error) {
	m, err := f.File.Map(size, writable)
	if err != nil {
		return nil, err
	}
	return slowSyncMapping{m, f.gate}, nil
}

type slowSyncMapping struct {
	vfs.Mapping
	gate chan struct{}
}

func (m slowSyncMapping) Sync(off, n int64) error {
	<-m.gate
	return m.Mapping.Sync(off, n)
}

// TestReputSurvivesFullDisk: entries wait for room, none is lost, puts are refused meanwhile.
func TestReputSurvivesFullDisk(t *testing.T) {
	fs := vfs.NewMem()
	o := testOptions(fs, "/store")
	o.MessageIndexEnable = false
	s := openStore(t, o)
	mustPut(t, s, testMessage("Topic", 0, "0"))
	awaitDispatch(t, s)
	require.Eventually(t, func() bool { return s.cl.Alloc.Ready() != nil || s.MaxPhyOffset() < 4096 }, testutil.Wait,
		testutil.Tick)
	fs.SetLimit(fs.UsedBytes())
	for i := 1; i < 4; i++ { // queues of their own need files
		m := testMessage("Topic", int32(i), fmt.Sprint(i))
		m.WaitStoreMsgOK = false
		if r := s.Append(m); r.Status != PutOK {
			break
		}
	}
	require.Eventually(t, func() bool { return s.flags.Has(base.FlagLogicsQueueError) }, testutil.Wait, testutil.Tick)
	require.Positive(t, s.DispatchBehindBytes())
	require.Equal(t, ServiceNotAvailable, s.Put(testMessage("Topic", 0, "refused")).Status)
	fs.SetLimit(0)
	require.Eventually(t, func() bool { return !s.flags.Has(base.FlagLogicsQueueError) }, testutil.Wait, testutil.Tick)
	awaitDispatch(t, s)
	require.Equal(t, []string{"1"}, bodies(t, s, "Topic", 1))
	mustPut(t, s, testMessage("Topic", 0, "1"))
	awaitDispatch(t, s)
	require.Equal(t, []string{"0", "1"}, bodies(t, s, "Topic", 0))
}

// A slave takes no log while a queue cannot be written, so only the dispatch itself can end that.
func TestFailedDispatchIsRepeatedWhenNothingIsBehind(t *testing.T) {
	for name, event := range map[string]func(s *MessageStore, at PhyOffset) error{
		"the log is compared again": func(s *MessageStore, _ PhyOffset) error { s.ConfirmTo(0); return nil },
		"the record is cut off":     (*MessageStore).TruncateLog,
	} {
		synctest.Test(t, func(t *testing.T) {
			fs := vfs.NewMem()
			s := openStore(t, testOptions(fs, "/store"))
			at := mustPut(t, s, testMessage("Topic", 0, "0")).EndOffset
			s.ConfirmTo(at)
			end := mustPut(t, s, testMessage("Topic", 1, "1")).EndOffset
			synctest.Wait()
			fs.SetLimit(fs.UsedBytes())
			s.ConfirmTo(end)
			synctest.Wait()
			require.False(t, s.CanLead(), name)
			s.Follow()
			fs.SetLimit(0)
			require.NoError(t, event(s, at))
			<-time.After(2 * reputRetryInterval)
			require.NoError(t, s.flags.Refusal(base.FlagsThatStopCopies), name)
			s.ConfirmTo(end)
			synctest.Wait()
			require.Equal(t, s.MaxPhyOffset(), s.DispatchedWhere(), name)
		})
	}
}

func TestDispatchDoesNotExcuseAFailedFlushOfTheQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, err := Open(testOptions(vfs.NewMem(), "/store"))
		require.NoError(t, err)
		require.NoError(t, s.Start())
		defer s.Close()
		s.ConfirmTo(0)
		end := mustPut(t, s, testMessage("Topic", 0, "0")).EndOffset
		s.queuesFailed(syscall.EIO)
		s.ConfirmTo(end)
		synctest.Wait()
		require.ErrorIs(t, s.Put(testMessage("Topic", 0, "refused")).Err, syscall.EIO)
	})
}

// TestDispatchAllocatesNothing in the steady state. AllocsPerRun counts for the whole process, and on a busy machine the
// runtime starts a thread during a system call, which is 7 allocations. So there must be many more runs than that.
func TestDispatchAllocatesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := testOptions(vfs.NewMem(), "/store")
		o.MappedFileSizeCommitLog = 8 << 20
		o.MappedFileSizeConsumeQueue = 2 << 20
		s := openStore(t, o)
		const warm, runs = 10, 24 // a queue's file grows at 64 KiB, in run 10, and next at 256 KiB, in run 39
		for i := range (warm + runs + 2) * maxRunRecords {
			m := testMessage("Topic", int32(i%3), fmt.Sprint(i))
			m.Properties = codec.AppendProperty(m.Properties, codec.PropTags, "tag")
			m.WaitStoreMsgOK = false
			mustPut(t, s, m)
		}
		awaitDispatch(t, s)
		r := secondDispatch(t, s)
		for range warm {
			require.NoError(t, r.dispatchRun())
		}
		synctest.Wait() // the services of the store, which allocate, now rest until time passes
		require.Zero(t, testing.AllocsPerRun(runs, func() {
			if err := r.dispatchRun(); err != nil {
				t.Error(err)
			}
		}))
		require.Positive(t, r.behind(), "every run was a full one")
		for r.behind() > 0 {
			require.NoError(t, r.dispatchRun())
		}
		for cq := range r.table.(*queuetable.Table).Queues {
			require.Equal(t, s.MaxOffset(cq.Topic, cq.QueueID), QueueOffset(cq.Mark().MaxOffset))
		}
	})
}

// deafFlusher does not hear of puts.
type deafFlusher struct{ commitlog.Flusher }

func (deafFlusher) Appended() {}

// Retention and POP flush the log themselves, and may do so before the group commit has seen a put.
func TestReputFollowsAFlushByOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := testOptions(vfs.NewMem(), "/store")
		o.FlushDiskType = SyncFlush
		s := openStore(t, o)
		flusher := s.cl.Flusher
		synctest.Wait()
		s.cl.Flusher = deafFlusher{flusher} // delays the wake-up
		require.Equal(t, PutOK, s.Append(testMessage("Topic", 0, "x")).Status)
		synctest.Wait()
		require.NoError(t, s.cl.Files.Flush(0))
		s.cl.Flusher = flusher
		flusher.Appended()
		synctest.Wait()
		require.EqualValues(t, 1, s.MaxOffset("Topic", 0))
	})
}

// A slave's listener applies state records, for which it may need a lock that the caller of Dispatch holds.
func TestFollowerDoesNotDispatchInTheCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o, heard := testOptions(vfs.NewMem(), "/store"), make(chan struct{})
		o.Listener.Arrived = func([]Arrival) {
			select {
			case heard <- struct{}{}:
			case <-time.After(time.Minute):
				t.Error("Dispatch waits for the listener")
			}
		}
		s := openStore(t, o)
		mustPut(t, s, testMessage(codec.StateTopic, 0, "makes the queue's file"))
		<-heard
		synctest.Wait()

		var turn Turn // leaves the dispatch asleep
		turn.Reset(s)
		require.Equal(t, PutOK, turn.Append(testMessage(codec.StateTopic, 0, "m")).Status)
		s.cl.Follow()
		if s.Dispatch(); !t.Failed() {
			<-heard
		}
	})
}
