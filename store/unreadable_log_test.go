package store

import (
	"context"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/testkit/errorfs"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/mapped"
	"skylark/store/internal/recovery"
)

// badPage is the last page of the first log file. It is a page of this machine, because only a whole one can fault.
var badPage = base.Range{From: 3 * int64(os.Getpagesize()), To: 4 * int64(os.Getpagesize())}

// badDisk holds a stopped store. Like bad sectors, its pages fault in a mapping and fail a read until they are written.
type badDisk struct {
	specimen
	o         Options
	file      string
	good      []byte     // the first log file
	pages     base.Range // the end of that file
	pageBytes int64
	written   sync.Map // the offsets of the pages that are good again
	bad       atomic.Bool
}

func newBadDisk(t *testing.T) *badDisk { return newBadPages(t, badPage, badPage.Len()) }

// inject fails a read of a bad page, and a write of a part of one, because the kernel must read the page for that.
func (d *badDisk) inject(op errorfs.Op) error {
	if op.Path != d.file || !d.bad.Load() || op.Kind != errorfs.OpRead && op.Kind != errorfs.OpWrite {
		return nil
	}
	touched, left := base.Range{From: op.Off, To: op.Off + op.N}, false
	for p := d.pages.From; p < d.pages.To; p += d.pageBytes {
		switch _, good := d.written.Load(p); {
		case good:
		case !touched.Overlaps(base.Range{From: p, To: p + d.pageBytes}):
			left = true
		case op.Kind == errorfs.OpWrite && touched.From <= p && touched.To >= p+d.pageBytes:
			d.written.Store(p, true)
		default:
			return syscall.EIO
		}
	}
	if !left {
		d.bad.Store(false)
	}
	return nil
}

func newBadPages(t *testing.T, pages base.Range, pageBytes int64) *badDisk {
	dir := t.TempDir()
	d := &badDisk{file: dir + "/commitlog/" + mapped.OffsetFileName(0), pages: pages, pageBytes: pageBytes}
	d.o, _ = damageOptions(errorfs.Wrap(vfs.OS, errorfs.Func(d.inject)))
	d.o.RootDir, d.o.CommitLogDir, d.o.FlushDiskType = dir, dir+"/commitlog", AsyncFlush
	d.o.FlushIntervalConsumeQueue, d.o.MappedFileSizeCommitLog = time.Second, pages.To
	s := openStore(t, d.o)
	for _, m := range newSpecimen(t, 400+int(pages.To-16<<10)/200, nil).messages {
		mustPut(t, s, m)
		d.messages = append(d.messages, m)
	}
	awaitDispatch(t, s)
	closeStore(t, s)
	var err error
	d.good, err = os.ReadFile(d.file)
	require.NoError(t, err)
	return d
}

// startAndFail starts the store, and then lets the pages fail.
func (d *badDisk) startAndFail(t *testing.T, source RepairSource) *MessageStore {
	s, err := Open(d.o)
	require.NoError(t, err)
	t.Cleanup(func() { closeStore(t, s) })
	s.SetRepairSource(source)
	require.NoError(t, s.Start())
	d.bad.Store(true)
	require.NoError(t, os.Truncate(d.file, d.pages.From)) // which raises SIGBUS
	return s
}

// requireWaits checks that consumers stop at the page, even when the store no longer waits for a replica.
func (d *badDisk) requireWaits(t *testing.T, s *MessageStore) {
	for range 2 {
		for _, m := range d.messages {
			if extent(m).Overlaps(d.pages) {
				var res GetResult
				s.Get(&GetRequest{Topic: m.Topic, QueueID: m.QueueID, Offset: m.QueueOffset, MaxMsgs: 32, AllowCold: true}, &res)
				res.Messages.Release()
				require.Zero(t, res.Count)
				require.Equal(t, m.QueueOffset, res.NextOffset, res.Status)
			}
		}
		elapse(2 * recovery.ReplicaTimeout)
	}
}

func TestConsumersWaitAtAnUnreadablePageUntilTheDiskRecovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newBadDisk(t)
		s := d.startAndFail(t, nil)
		d.requireWaits(t, s)
		f, err := os.OpenFile(d.file, os.O_WRONLY, 0)
		require.NoError(t, err)
		defer f.Close()
		_, err = f.WriteAt(d.good[badPage.From:], badPage.From)
		require.NoError(t, err)
		d.bad.Store(false)
		d.require(t, s, base.Range{}, "")
	})
}

func TestUnreadablePageIsRestoredFromAReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newBadDisk(t)
		var up atomic.Bool
		s := d.startAndFail(t, func(_ context.Context, from PhyOffset, n int, accept func([]byte) bool) error {
			if up.Load() && accept(d.good[from:][:n]) {
				return nil
			}
			return ErrNotFound
		})
		d.requireWaits(t, s)
		up.Store(true)
		elapse(2 * recovery.MaxRestoreDelay)
		d.require(t, s, base.Range{}, "")
	})
}

func TestRepairDiscardsOnlyAnUnreadablePage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newBadDisk(t)
		d.bad.Store(true)
		_, err := (&Offline{Options: d.o}).Repair(func(*Report) bool { return true })
		require.NoError(t, err)
		require.False(t, d.bad.Load(), "the page is written whole")
		require.Positive(t, d.require(t, openStore(t, d.o), badPage, ""))
	})
}

// TestRepairDiscardsLargeUnreadablePages: a kernel for arm64 may have pages of 16 or 64 KiB.
func TestRepairDiscardsLargeUnreadablePages(t *testing.T) {
	f := func(pages base.Range, pageBytes int64) {
		synctest.Test(t, func(t *testing.T) {
			d := newBadPages(t, pages, pageBytes)
			d.bad.Store(true)
			_, err := (&Offline{Options: d.o}).Repair(func(*Report) bool { return true })
			require.NoError(t, err)
			require.False(t, d.bad.Load(), "the pages are written whole")
			require.Positive(t, d.require(t, openStore(t, d.o), pages, ""))
		})
	}
	f(base.Range{From: 48 << 10, To: 64 << 10}, 16<<10)
	f(base.Range{From: 64 << 10, To: 384 << 10}, 64<<10)
}

// TestManyUnreadablePagesAreRestoredFromAReplica: a long range is written in pieces, and none may end inside a page.
func TestManyUnreadablePagesAreRestoredFromAReplica(t *testing.T) {
	f := func(end, pageBytes int64) {
		synctest.Test(t, func(t *testing.T) {
			d := newBadPages(t, base.Range{From: 64 << 10, To: end}, pageBytes)
			s := d.startAndFail(t, func(_ context.Context, from PhyOffset, n int, accept func([]byte) bool) error {
				if accept(d.good[from:][:n]) {
					return nil
				}
				return ErrNotFound
			})
			m := d.messages[slices.IndexFunc(d.messages, func(m *codec.Message) bool { return extent(m).Overlaps(d.pages) })]
			var res GetResult
			s.Get(&GetRequest{Topic: m.Topic, QueueID: m.QueueID, Offset: m.QueueOffset, MaxMsgs: 1, AllowCold: true}, &res)
			res.Messages.Release()
			elapse(2 * recovery.MaxRestoreDelay)
			require.False(t, d.bad.Load(), "the pages are written whole")
			d.require(t, s, base.Range{}, "")
		})
	}
	f(128<<10, 4<<10)
	f(384<<10, 4<<10)
	f(1280<<10, 64<<10)
}
