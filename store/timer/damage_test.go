package timer

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/testkit/errorfs"
	"skylark/internal/vfs"
	"skylark/store"
)

// overwrite changes up to n bytes of a file.
func overwrite(t *testing.T, fsys vfs.FS, name string, at, n int64, change func(b []byte)) {
	t.Helper()
	data, err := vfs.ReadFile(fsys, "/data/"+name)
	require.NoError(t, err)
	b := data[at:min(at+n, int64(len(data)))]
	change(b)
	f, err := fsys.OpenReadWrite("/data/" + name)
	require.NoError(t, err)
	_, err = f.WriteAt(b, at)
	require.NoError(t, errors.Join(err, f.Close()))
}

// One flipped bit or zeroed page in any file, of a running or a stopped service, changes nothing of what is delivered.
func TestDamageLosesAndRepeatsNothing(t *testing.T) {
	rebuilds := 0
	for seed := range uint64(120) {
		synctest.Test(t, func(t *testing.T) {
			rng := rand.New(rand.NewPCG(seed, 3))
			o := setup{fs: newFS(t), window: 6, slots: 256}
			s := open(t, o)
			want := map[string]int{}
			for i := range 12 {
				s.put(fmt.Sprint("m", i), time.Duration(5+i)*time.Second)
				want[fmt.Sprint("m", i)] = 1
			}
			s.recall("recalled", s.put("recalled", 12*time.Second))
			after(8 * time.Second)
			running := seed%4 == 0
			if !running {
				s.stop()
			}
			name, at := fmt.Sprintf("timerlog/%020d", (1+rng.IntN(2))*testFile), rng.Int64N(testFile)
			switch seed % 4 {
			case 2:
				name, at = "timerwheel", (time.Now().Unix()+rng.Int64N(5))%256*slotBytes+rng.Int64N(slotBytes)
			case 3:
				name, at = "config/timercheck", rng.Int64N(markEnd+sealBytes)
			}
			if rng.IntN(4) == 0 {
				overwrite(t, o.fs, name, at/pageBytes*pageBytes, pageBytes, func(b []byte) { clear(b) })
			} else {
				overwrite(t, o.fs, name, at, 1, func(b []byte) { b[0] ^= 1 << rng.IntN(8) })
			}
			if !running {
				s = open(t, o)
			}
			after(10 * time.Second)
			require.Equal(t, want, counts(s.delivered()), "seed %d: %s at %d\n%s", seed, name, at, s.log)
			require.Zero(t, s.count("T"), "seed %d", seed)
			rebuilds += strings.Count(s.log.String(), "made anew")
			s.stop()
		})
	}
	require.Greater(t, rebuilds, 20)
}

func TestForeignMissingAndShortFiles(t *testing.T) {
	second := fmt.Sprintf("/data/timerlog/%020d", testFile)
	for name, content := range map[string]string{"/data/timerlog/.DS_Store": "7 bytes", "/data/timerlog/zz": "",
		"/data/timerwheel": "short", "/data/timerlog/7": "x", second: "short", fmt.Sprintf("/data/timerlog/%020d", 0): ""} {
		synctest.Test(t, func(t *testing.T) {
			o := setup{fs: newFS(t)}
			s := open(t, o)
			for i := range 25 {
				s.put(fmt.Sprint("m", i), 5*time.Second)
			}
			after(time.Second)
			s.stop()
			require.NoError(t, vfs.WriteFileAtomic(o.fs, name, []byte(content), false))
			s = open(t, o)
			after(6 * time.Second)
			require.Len(t, s.delivered(), 25, name)
			if path.Dir(name) == path.Dir(second) && len(name) < len(second) {
				data, err := vfs.ReadFile(o.fs, name)
				require.NoError(t, err)
				require.Equal(t, content, string(data))
			}
		})
	}
}

func TestCheckFindsJavasPrecision(t *testing.T) {
	o := Options{RootDir: "/data", FS: vfs.NewMem(), MappedFileSizeTimerLog: 1 << 20}
	unpackJava(t, o.FS)
	require.NoError(t, Check(o))
	o.Precision = 100 * time.Millisecond
	err := Check(o)
	require.EqualError(t, err, "timer: /data/timerwheel: messages wait in it with timerPrecisionMs=1000, the setting is 100; "+
		"restore the setting until they are delivered")
	require.ErrorIs(t, err, store.ErrCorrupt)
}

// Java rewrites its own numbers only and leaves a stale seal behind.
func TestJavasCheckpointOverridesTheSeal(t *testing.T) {
	cf := newCheckpointFile(newFS(t), "/data/config/timercheck")
	cp := Checkpoint{LastReadTimeMs: 5000}
	require.NoError(t, cf.write(&cp, mark{seal: seal{present: true}}))
	require.NoError(t, cf.Close())
	cp.LastReadTimeMs, cp.DataVersion = 9000, cp.DataVersion.Next(9500, 0)
	overwrite(t, cf.FS, "config/timercheck", 0, checkpointBytes, func(b []byte) { copy(b, cp.Encode()) })
	got, m, damaged, err := cf.load()
	require.NoError(t, err)
	require.Equal(t, cp, got)
	require.False(t, damaged || m.seal.present)
}

func TestRecallByBareKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := open(t, setup{fs: newFS(t), window: 4})
		for name, d := range map[string]time.Duration{"near": 2 * time.Second, "rolls": 9 * time.Second} {
			s.put(name, d)
			recall := s.message(name, d)
			recall.Properties = codec.AppendProperty(recall.Properties, codec.PropTimerDelUniqKey, name)
			s.must(recall)
		}
		s.put("kept", 2*time.Second)
		after(11 * time.Second)
		require.Equal(t, []string{"kept"}, s.delivered())
		require.Zero(t, s.count("T"))
	})
}

func TestClockSteps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, fsys := clock.NewStepped(clock.System), newFS(t)
		s := open(t, setup{fs: fsys, clock: c})
		s.put("forward", time.Hour)
		after(time.Second)
		c.Step(time.Hour)
		after(3 * time.Second)
		require.Equal(t, []string{"forward"}, s.delivered())

		c.Step(-time.Hour)
		s.put("before the checkpoint's time", 3*time.Second)
		after(100 * time.Millisecond)
		fsys = fsys.CloneAll()
		s.kill()
		s = open(t, setup{fs: fsys, clock: c})
		after(5 * time.Second)
		require.Len(t, s.delivered(), 2)

		const turn = testSlots * time.Second
		s.put("keeps its slot", 5*time.Second)
		after(time.Second)
		c.Step(-turn)
		s.put("wants the same slot", 4*time.Second-turn)
		after(6 * time.Second)
		require.Len(t, s.delivered(), 3)
		c.Step(turn)
		after(3 * time.Second)
		require.Equal(t, []string{"wants the same slot", "keeps its slot"}, s.delivered()[2:])
	})
}

func TestFailoverFromAFasterClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := prepare(t, setup{fs: newFS(t)})
		require.NoError(t, s.Load())
		s.put("delivered by the master", 2*time.Second)
		s.put("waits", 8*time.Second)
		after(time.Second)
		require.NoError(t, s.Follow(Checkpoint{LastReadTimeMs: time.Now().UnixMilli() + 4000, LastTimerQueueOffset: 2}))
		require.NoError(t, s.Start())
		s.put("new", 2*time.Second)
		after(9 * time.Second)
		require.Equal(t, []string{"new", "waits"}, s.delivered())
	})
}

func TestFailoverKeepsAMessageThatWasScheduledAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := setup{fs: newFS(t)}
		s := open(t, o)
		s.put("same id", time.Second)
		s.put("same id", 5*time.Second)
		after(3 * time.Second)
		s.stop()
		s = prepare(t, o)
		require.NoError(t, s.Load())
		require.NoError(t, s.Follow(s.Checkpoint()))
		s.stop()
		s = open(t, o)
		after(4 * time.Second)
		require.Len(t, s.delivered(), 2)
	})
}

// Linux reports a failed writeback once and keeps the pages in its cache, where the next start finds them.
func TestFailedSyncThenKillThenPowerCut(t *testing.T) {
	for _, file := range []string{"timerlog", "timerwheel", "timercheck"} {
		synctest.Test(t, func(t *testing.T) {
			fsys := newFS(t)
			s := open(t, setup{fs: fsys})
			s.put("a", 10*time.Second)
			after(2 * time.Second)
			fsys.FailSyncs(func(name string) error {
				if strings.Contains(name, file) {
					return errorfs.ErrInjected
				}
				return nil
			})
			s.put("b", 10*time.Second)
			after(2 * time.Second)
			require.Contains(t, s.log.String(), "timer files not written")
			fsys = fsys.KillClone()
			s.kill()
			s = open(t, setup{fs: fsys})
			s.put("c", 10*time.Second)
			after(2 * time.Second)
			fsys = fsys.CrashClone(1)
			s.kill()
			s = open(t, setup{fs: fsys})
			after(10 * time.Second)
			require.Equal(t, []string{"a", "b", "c"}, s.delivered(), file)
		})
	}
}

// The wheel knows its messages by their place in the log, so no read of a queue has them repaired in passing.
func TestDueMessagesWaitForAReplicasCopy(t *testing.T) {
	const file = 64 << 10
	second := fmt.Sprintf("commitlog/%020d", file)
	for _, fault := range []string{"missing", "damaged", "missing, and unknown errors are skipped"} {
		synctest.Test(t, func(t *testing.T) {
			o := setup{fs: newFS(t), live: DefaultLive()}
			o.live.SkipUnknownError = strings.HasSuffix(fault, "skipped")
			s := open(t, o)
			want := map[string]int{}
			recalled := s.put("recalled", 5*time.Second)
			for i := range 150 {
				name := fmt.Sprint(i, strings.Repeat("x", 600))
				s.put(name, time.Duration(5+i%2)*time.Second)
				if want[name] = 1; i == 70 {
					s.recall("recalled", recalled)
				}
			}
			after(time.Second)
			s.stop()
			good, err := vfs.ReadFile(o.fs, "/data/"+second)
			require.NoError(t, err)
			if fault == "damaged" {
				overwrite(t, o.fs, second, 0, file/2, func(b []byte) { clear(b) })
			} else {
				require.NoError(t, o.fs.Remove("/data/"+second))
			}
			up := time.Now().Add(15 * time.Second)
			o.source = func(_ context.Context, from store.PhyOffset, n int, accept func([]byte) bool) error {
				if time.Now().After(up) && accept(good[from-file:][:n]) {
					return nil
				}
				return store.ErrNotFound
			}
			s = open(t, o)
			after(time.Minute)
			got := counts(s.delivered())
			require.Equal(t, len(want), len(got), fault)
			require.Equal(t, want, got, fault)
		})
	}
}

func TestABadSectorInTheLogOfARunningServiceHoldsNothingUp(t *testing.T) {
	const page = int64(vfs.PageSize)
	for name, at := range map[string]int64{"before the end": 0, "at the end": page} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var bad atomic.Bool
				fsys := errorfs.Wrap(newFS(t), badPage(fmt.Sprintf("/data/timerlog/%020d", 0), at, &bad))
				s := open(t, setup{file: 100 * page, fs: fsys})
				defer s.stop()
				want := map[string]int{"new": 1}
				for i := range page/unitBytes + 10 {
					s.put(fmt.Sprint("m", i), 10*time.Second)
					want[fmt.Sprint("m", i)] = 1
				}
				after(2 * time.Second)
				bad.Store(true)
				s.put("new", 3*time.Second)
				after(12 * time.Second)
				require.Equal(t, want, counts(s.delivered()), "%s", s.log)
			})
		})
	}
}

// The service starts, replaces what it could not read, and starts again without finding anything wrong.
func TestABadSectorInTheFilesOfAStoppedServiceLosesAndRepeatsNothing(t *testing.T) {
	const page = int64(vfs.PageSize)
	logFile := fmt.Sprintf("timerlog/%020d", 0)
	for name, bad := range map[string]struct {
		file string
		at   int64
	}{"wheel": {"timerwheel", 0}, "units": {logFile, 0}, "after the units": {logFile, 3 * page},
		"checkpoint": {"config/timercheck", 0}, "its copy": {"config/timercheck.copy", 0},
		"counts": {"config/timermetrics", 0}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var spoiled atomic.Bool
				o := setup{file: 100 * page, slots: 256, fs: errorfs.Wrap(newFS(t), badPage("/data/"+bad.file, bad.at, &spoiled))}
				s := open(t, o)
				want := map[string]int{}
				for i := range 12 {
					s.put(fmt.Sprint("m", i), time.Duration(5+i)*time.Second)
					want[fmt.Sprint("m", i)] = 1
				}
				after(8 * time.Second)
				s.stop()
				spoiled.Store(true)
				s = open(t, o)
				after(3 * time.Second)
				require.EqualValues(t, len(want)-len(s.delivered()), s.count("T"))
				s.stop()
				require.False(t, spoiled.Load(), "the page was not replaced\n%s", s.log)
				s = open(t, o)
				defer s.stop()
				after(10 * time.Second)
				require.Equal(t, want, counts(s.delivered()), "%s", s.log)
				require.NotContains(t, s.log.String(), "ERROR")
			})
		})
	}
}

// The copy also has the mark, which tells where to look for the deliveries since the checkpoint.
func TestACheckpointThatIsLostAfterAKillRepeatsNothing(t *testing.T) {
	const name = "/data/config/timercheck"
	for how, lose := range map[string]func(*vfs.MemFS){
		"unreadable": func(disk *vfs.MemFS) { require.NoError(t, disk.Spoil(name, 0)) },
		"zeroed": func(disk *vfs.MemFS) {
			require.NoError(t, disk.Corrupt(name, 0, checkpointFileBytes, func(b []byte) { clear(b) }))
		},
	} {
		t.Run(how, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				disk := newFS(t)
				s := open(t, setup{fs: disk})
				s.put("m", 5*time.Second)
				for len(s.delivered()) == 0 {
					after(10 * time.Millisecond)
				}
				disk = disk.CloneAll()
				s.kill()
				lose(disk)
				s = open(t, setup{fs: disk})
				defer s.stop()
				after(5 * time.Second)
				require.Equal(t, []string{"m"}, s.delivered())
				require.Zero(t, s.count("T"))
			})
		})
	}
}

// Without a checkpoint every timer message in the log would be delivered again, and a read error may pass.
func TestAnUnreadableCheckpointWithoutACopyIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var spoiled atomic.Bool
		o := setup{fs: errorfs.Wrap(newFS(t), badPage("/data/config/timercheck", 0, &spoiled))}
		s := open(t, o)
		s.put("m", time.Second)
		after(3 * time.Second)
		s.stop()
		require.NoError(t, o.fs.Remove("/data/config/timercheck.copy"))
		spoiled.Store(true)
		err := Check(s.o)
		require.ErrorIs(t, err, syscall.EIO)
		require.ErrorContains(t, err, "config/timercheck")
	})
}

// badPage acts like a bad sector in a file while bad is set. The page fails every read, and every write of only a part of
// it. Writing all of it or replacing the file clears bad.
func badPage(name string, at int64, bad *atomic.Bool) errorfs.Func {
	const page = int64(vfs.PageSize)
	return func(op errorfs.Op) error {
		touches := op.Off < at+page && op.Off+op.N > at
		switch {
		case !bad.Load() || op.Path != name && op.NewPath != name:
		case op.Kind == errorfs.OpRemove, op.Kind == errorfs.OpRename && op.NewPath == name,
			op.Kind == errorfs.OpWrite && op.Off <= at && op.Off+op.N >= at+page:
			bad.Store(false)
		case touches && (op.Kind == errorfs.OpRead || op.Kind == errorfs.OpWrite):
			return syscall.EIO
		}
		return nil
	}
}
