package ha

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/internal/testkit/errorfs"
	"skylark/internal/vfs"
	"skylark/store"
)

// newQuorum returns three replicas in sync, and their master.
func newQuorum(t *testing.T, voters ...int64) (*switchGroup, *switchReplica) {
	live := switchLive()
	live.Majority, live.MaxTimeSlaveNotCatchup = 3, time.Second
	g := newSwitchGroup(t, 3, live)
	g.all[0].ha.SetVoters(voters)
	return g, g.begin()
}

func TestHungVoterDelaysNobody(t *testing.T) {
	f := func(delays bool, voters ...int64) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			g, m := newQuorum(t, voters...)
			defer g.stop()
			g.freeze(g.all[2])
			began := time.Now()
			put := putWait(m)
			require.Equal(t, store.PutOK, put.Status)
			require.Equal(t, delays, time.Since(began) > 0)
			require.Equal(t, put.EndOffset, m.ha.ConfirmOffset())
			<-time.After(2 * confirmMillis * time.Millisecond)
			require.Equal(t, put.EndOffset, g.all[1].DispatchedWhere())
		})
	}
	f(false, 1, 2, 3)
	f(true, 1, 2)
	f(true, 1, 3)
	f(true)
}

// The set keeps a majority that has everything, and a master without one refuses sends and confirms nothing.
func TestSetKeepsAMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, m := newQuorum(t, 1, 2, 3)
		defer g.stop()
		thaw := g.freeze(g.all[2])
		confirmed := putWait(m).EndOffset
		g.all[1].stop(t)
		g.all[1] = nil
		fill(t, m.MessageStore, 1, "alone")
		<-time.After(5 * time.Second)
		set, _ := m.ha.SyncStateSet()
		require.Equal(t, []int64{1, 2, 3}, set, "only 1 and 2 have the last confirmed message")
		require.Equal(t, store.InSyncReplicasNotEnough, putWait(m).Status)
		require.Equal(t, confirmed, m.ha.ConfirmOffset())
		thaw()
		g.await("3 replaces 2", func() bool { set, _ = m.ha.SyncStateSet(); return len(set) == 2 })
		require.Equal(t, []int64{1, 3}, set)
		require.Equal(t, store.PutOK, putWait(m).Status)
	})
}

func TestVoteFences(t *testing.T) {
	f := func(voters ...int) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			g, m := newQuorum(t, 1, 2, 3)
			defer g.stop()
			end := m.MaxPhyOffset()
			for _, i := range voters {
				v, err := g.all[i].ha.Vote(t.Context(), g.epoch+1)
				require.NoError(t, err)
				require.Equal(t, Vote{End: end, LogEpoch: g.epoch, Confirmed: end, Intact: true,
					Master: i == 0, Hides: i == 0}, v)
				require.ErrorIs(t, g.all[i].ha.BecomeSlave(t.Context(), int64(i+1), g.epoch), ErrOldEpoch)
			}
			require.NotEqual(t, store.PutOK, putWait(m).Status)
			fill(t, m.MessageStore, 1, "late")
			<-time.After(5 * time.Second)
			require.Equal(t, end, m.ha.ConfirmOffset())
		})
	}
	f(1, 2)
	f(0)
}

// What only a restarted master has needs a copy like any other message.
func TestWaitForAnOlderEpoch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		live := switchLive()
		live.Majority = 3
		g := newSwitchGroup(t, 2, live)
		defer g.stop()
		m := g.begin()
		g.all[1].stop(t)
		g.all[1] = nil
		synctest.Wait()
		fill(t, m.MessageStore, 3, "alone")
		g.restart(1)
		m = g.elect(1)
		status := make(chan store.PutStatus, 1)
		require.False(t, m.ha.Copied(m.MaxPhyOffset(), func(s store.PutStatus) { status <- s }))
		g.follow(g.start(2))
		require.Equal(t, store.PutOK, <-status)
	})
}

// With SYNC_FLUSH a copy counts only when it is on a disk, the master's included.
func TestMajorityWaitsForDisks(t *testing.T) {
	f := func(slow int) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			live := switchLive()
			live.Majority = 3
			g := newSwitchGroup(t, 0, live)
			defer g.stop()
			flushed := make(chan struct{})
			for i := range 2 {
				g.changeHA = func(o *SwitchOptions) {
					o.FlushedWhere = func() store.PhyOffset {
						select {
						case <-flushed:
						default:
							if i == slow {
								return 0
							}
						}
						return o.Log.MaxPhyOffset()
					}
					o.AwaitFlush = func(end store.PhyOffset) store.PutStatus {
						if i == slow && end > 0 {
							<-flushed
						}
						return store.PutOK
					}
				}
				g.start(int64(i + 1))
			}
			m := g.elect(1)
			g.inSync(m, 2)
			answers := putsUnderWay(m)
			waiting, confirmed := len(answers) == 0, m.ha.ConfirmOffset()
			close(flushed)
			require.True(t, waiting)
			require.Zero(t, confirmed)
			for range cap(answers) {
				require.Equal(t, store.PutOK, <-answers)
			}
		})
	}
	f(0)
	f(1)
}

// Proxies and consumers leave a slave that has no link, so one whose disk hangs must not claim one.
func TestSlaveWhoseFlushHangsIsNotConnected(t *testing.T) {
	var hangs atomic.Bool
	recovered := make(chan struct{})
	disk := &errorfs.Rule{Ops: errorfs.OpMsync, Path: "/r2/commitlog/*", Hook: func(errorfs.Op) error {
		if hangs.Load() {
			<-recovered
		}
		return nil
	}}
	live := switchLive()
	live.Majority = 3
	g := newSwitchGroupOn(t, errorfs.Wrap(vfs.NewMem(), disk), "", 0, live, func(o *store.Options) {
		o.FlushDiskType, o.SyncFlushTimeout = store.SyncFlush, 100*time.Millisecond
	})
	defer g.stop()
	endHang := sync.OnceFunc(func() { close(recovered) })
	defer endHang()
	g.changeHA = func(o *SwitchOptions) { o.AwaitFlush = o.Log.(*store.MessageStore).AwaitFlush }
	g.start(1)
	slave, m := g.start(2), g.elect(1)
	g.inSync(m, 2)
	hangs.Store(true)
	require.Equal(t, store.PutOK, m.Append(waitMessage()).Status)
	g.await("the slave gives up its link", func() bool { return !slave.ha.Status().Activated })
	endHang()
	g.same(m)
}

// A replica that has joined the set is a witness at once, also after a power cut.
func TestWitnessIsSavedBeforeTheFirstAck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := newQuorum(t, 1, 2, 3)
		defer g.stop()
		data, err := vfs.ReadFile(g.fs, "/r2/epochFileCheckpoint"+witnessSuffix)
		require.NoError(t, err)
		require.Contains(t, string(data), `"intact":true`)
	})
}

// endLog is a log of which only the end is known.
type endLog struct {
	SwitchLog
	end store.PhyOffset
}

func (l endLog) MaxPhyOffset() store.PhyOffset { return l.end }

func TestWitness(t *testing.T) {
	f := func(want bool, file string, end store.PhyOffset, crashed, buffered bool) {
		t.Helper()
		fsys := vfs.NewMem()
		require.NoError(t, fsys.MkdirAll("/proc/sys/kernel/random"))
		require.NoError(t, vfs.WriteFileAtomic(fsys, bootIDPath, []byte("now\n"), false))
		if file != "" {
			require.NoError(t, vfs.WriteFileAtomic(fsys, "/e"+witnessSuffix, []byte(file), false))
		}
		w := openWitness(&SwitchOptions{Log: endLog{end: end}, Epochs: &Epochs{fs: fsys, path: "/e"},
			Crashed:  crashed,
			Buffered: buffered})
		require.Equal(t, want, w.intact.Load())
	}
	file := func(flushed bool, boot string, end store.PhyOffset) string {
		return fmt.Sprintf(`{"intact":true,"flushed":%v,"bootId":%q,"end":%d}`, flushed, boot, end)
	}
	f(true, file(false, "before", 100), 100, false, false)     // a clean stop
	f(false, file(false, "now", 100), 99, false, false)        // a shorter log after it
	f(true, file(false, "now", running), 100, true, false)     // kill -9
	f(false, file(false, "now", running), 100, true, true)     // kill -9 with write buffers
	f(false, file(false, "before", running), 100, true, false) // a power cut
	f(true, file(true, "before", running), 100, true, false)   // a power cut with SYNC_FLUSH
	f(false, file(true, "now", running), 0, true, false)       // the log was removed
	f(false, "", 0, false, false)                              // the disk was wiped
	f(true, "", 100, false, false)                             // an older release stopped cleanly
	f(false, "", 100, true, false)
	f(false, `{"intact":false,"end":100}`, 100, false, false) // a restart does not end the doubt
	f(false, "damaged", 100, false, false)
}
