package store

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/vfs"
	"skylark/store/internal/mapped"
	"skylark/store/internal/testutil"
)

// askedFS is a MemFS whose log is cold until somebody asks the disk for it.
type askedFS struct {
	*vfs.MemFS
	asked atomic.Int64
	// warmFrom, unless 0, is where the pages ahead of the writer begin, which are in memory.
	warmFrom int64
}

// advisedFile and advisedMapping see the hints of the log's files.
type advisedFile struct {
	vfs.File
	fs *askedFS
}

type advisedMapping struct {
	vfs.Mapping
	fs *askedFS
}

func newAskedFS() *askedFS { return &askedFS{MemFS: vfs.NewMem()} }

func (a *askedFS) OpenReadWrite(name string) (vfs.File, error) {
	f, err := a.MemFS.OpenReadWrite(name)
	if err != nil || !strings.Contains(name, "/commitlog/") {
		return f, err
	}
	return &advisedFile{f, a}, nil
}

func (f *advisedFile) Map(size int64, writable bool) (vfs.Mapping, error) {
	m, err := f.File.Map(size, writable)
	return &advisedMapping{m, f.fs}, err
}

func (m *advisedMapping) Advise(off, n int64, a vfs.Advice) error {
	for a == vfs.AdviseWillNeed { // several readers ask at once
		if old := m.fs.asked.Load(); m.fs.asked.CompareAndSwap(old, max(old, off+n)) {
			break
		}
	}
	return m.Mapping.Advise(off, n, a)
}

func (m *advisedMapping) Resident(off, n int64) (bool, error) {
	return off+n <= m.fs.asked.Load() || m.fs.warmFrom > 0 && off >= m.fs.warmFrom, nil
}

// coldStore has 8 MiB of one queue that are cold.
func coldStore(t *testing.T) (*MessageStore, *askedFS) {
	t.Helper()
	fs := newAskedFS()
	o := coldOptions(fs)
	s := openStore(t, o)
	for range 1200 {
		mustPut(t, s, testMessage("Topic", 0, strings.Repeat("x", 7000)))
	}
	awaitDispatch(t, s)
	end := s.MaxPhyOffset()
	closeStore(t, s)
	fs.warmFrom = int64(end)
	fs.asked.Store(0)
	return openStore(t, o), fs
}

// coldFile is a cold file that nobody else knows: the services of a store take references of its files now and then.
func coldFile(t *testing.T) (*mapped.File, *askedFS) {
	t.Helper()
	fs := newAskedFS()
	q := mapped.NewFileQueue(testutil.Settings(fs, "/"), "/commitlog", 16<<20)
	mf, err := q.CreateFile("/commitlog/0", 0)
	require.NoError(t, err)
	mf.SetPosition(mf.Size)
	t.Cleanup(func() {
		mf.ReleaseNow()
		require.Zero(t, q.Mappings())
	})
	return mf, fs
}

// TestReadAheadServesTheNextPulls: who begins on the disk waits once; what follows is in memory when it is asked for.
func TestReadAheadServesTheNextPulls(t *testing.T) {
	s, fs := coldStore(t)
	res := &GetResult{}
	get := func(allowCold bool) GetStatus {
		s.Get(&GetRequest{Topic: "Topic", Offset: res.NextOffset, MaxMsgs: 32, AllowCold: allowCold}, res)
		res.Messages.Release()
		return res.Status
	}
	require.Equal(t, GetCold, get(false))
	require.Equal(t, GetFound, get(true))
	require.Eventually(t, func() bool { return fs.asked.Load() >= mapped.ReadAheadBytes }, testutil.Wait, testutil.Tick)
	end := s.MaxOffset("Topic", 0)
	for res.NextOffset < end {
		require.Eventually(t, func() bool { return get(false) == GetFound }, testutil.Wait, testutil.Tick,
			"nobody reads ahead of %d", res.NextOffset)
	}
	require.GreaterOrEqual(t, fs.asked.Load(), int64(8<<20))
}

// TestReadAheadWithoutReaders: when too much waits, or the readers have ended, whoever needs the bytes reads them.
func TestReadAheadWithoutReaders(t *testing.T) {
	mf, _ := coldFile(t)
	f := func(r *mapped.ReadAheadService) {
		t.Helper()
		refs := mf.Refs()
		require.NoError(t, mf.Cache.Fetch(r, mf, 0, 100, 5000))
		require.True(t, mf.Cache.Resident(mf, 0, 100, 5000))
		require.False(t, mf.Cache.Resident(mf, 0, 100, 9000))
		require.Equal(t, refs, mf.Refs())
	}
	idle := mapped.NewReadAheadService()
	f(idle)
	full := mapped.NewReadAheadService()
	full.Ranges, full.Serving = make(chan mapped.ColdRange), true
	f(full)
	full.Close()
	f(full)
}

// TestReadAheadGivesReferencesBack: what waits when the store closes is asked for and let go.
func TestReadAheadGivesReferencesBack(t *testing.T) {
	mf, fs := coldFile(t)
	refs := mf.Refs()
	r := mapped.NewReadAheadService()
	r.Serving = true
	require.True(t, r.Ask(mf, 0, 1<<20))
	require.True(t, r.Ask(mf, 1<<20, 3<<20))
	require.Equal(t, refs+2, mf.Refs())
	r.Start()
	r.Close()
	require.Equal(t, refs, mf.Refs())
	require.EqualValues(t, 3<<20, fs.asked.Load())
}

func coldOptions(fs vfs.FS) Options {
	o := testOptions(fs, "/store")
	o.MappedFileSizeCommitLog, o.MappedFileSizeConsumeQueue = 16<<20, 20000
	o.MaxTransferBytesInMemory = 64 << 10
	o.Clock = newTestClock()
	return o
}

func TestTailOfAQuietLogCanBeCold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cold := func(name string, _, _ int64) (bool, error) { return !strings.Contains(name, "/commitlog/"), nil }
		s := openStore(t, coldOptions(vfs.NewMemWith(vfs.MemOptions{Resident: cold})))
		for offset, want := range []GetStatus{GetFound, GetCold} {
			mustPut(t, s, testMessage("Topic", 0, "m"))
			time.Sleep(time.Duration(offset) * time.Minute)
			synctest.Wait()
			var res GetResult
			s.Get(&GetRequest{Topic: "Topic", Offset: QueueOffset(offset), MaxMsgs: 1}, &res)
			res.Messages.Release()
			require.Equal(t, want, res.Status)
		}
	})
}

func TestColdReadReloadsTheWritersPages(t *testing.T) {
	old, _ := coldFile(t)
	active, fs := coldFile(t)
	active.Publish(15 << 20)
	r := mapped.NewReadAheadService()
	r.Active = func() *mapped.File { return active }
	r.Start()
	require.True(t, r.Ask(old, 0, 1))
	r.Close()
	require.Equal(t, active.Size, fs.asked.Load())
}
