package store

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/record"
	"skylark/store/internal/testutil"
)

func TestDeletionOfATopicWithoutQueuesIsRemembered(t *testing.T) {
	fs := vfs.NewMem()
	s := openStore(t, testOptions(fs, "/store"))
	end := mustPut(t, s, testMessage("Other", 0, "waits for T")).EndOffset
	require.NoError(t, s.DeleteTopic("T"))
	s, _ = recoverStore(t, killStore(t, fs, s))
	require.Equal(t, map[string]PhyOffset{"T": end}, s.Deletions())
}

func TestReplicaAppliesADeletionEarlyOrLate(t *testing.T) {
	for _, late := range []bool{false, true} {
		master := openStore(t, testOptions(vfs.NewMem(), "/store"))
		fillStore(t, master, 8, "old")
		require.NoError(t, master.DeleteTopic("T"))
		mustPut(t, master, testMessage("T", 0, "new"))

		fs := vfs.NewMem()
		slave := followerStore(t, testOptions(fs, "/store"))
		if !late {
			require.NoError(t, slave.DeleteTopicBefore("T", master.DeletedBefore("T")))
		}
		copyLog(t, master, slave, 0, 4096, rand.New(rand.NewPCG(1, 1)))
		awaitDispatch(t, slave)
		require.NoError(t, slave.DeleteTopicBefore("T", master.DeletedBefore("T")))
		for range 2 {
			require.Equal(t, []string{"new"}, bodies(t, slave, "T", 0))
			require.Empty(t, bodies(t, slave, "T", 1))
			fs = killStore(t, fs, slave)
			slave, _ = recoverStore(t, fs)
		}
	}
}

// The messages of a topic that was made again may be unconfirmed when a replica leads, and the deletion not yet applied.
func TestNewMasterNumbersOnInATopicThatWasMadeAgain(t *testing.T) {
	f := func(name string, old int, steps ...string) {
		t.Run(fmt.Sprint(name, old, steps), func(t *testing.T) {
			options := func() Options {
				o := testOptions(vfs.NewMem(), "/store")
				o.EnableLmq, o.EnableMultiDispatch = true, true
				return o
			}
			put := func(s *MessageStore, body string) PhyOffset {
				m := testMessage("T", 0, body)
				m.Properties = codec.AppendProperty(nil, codec.PropInnerMultiDispatch, "%LMQ%a")
				return mustPut(t, s, m).EndOffset
			}
			master, o := openStore(t, options()), options()
			for range old {
				put(master, "old")
			}
			awaitDispatch(t, master)
			require.NoError(t, master.DeleteTopic(name))
			put(master, "first")
			end, deleted := put(master, "second"), master.DeletedBefore(name)

			o.ConfirmedOnly = true
			s := followerStore(t, o)
			confirm := func(to PhyOffset) {
				s.SetConfirmed(to)
				s.Dispatch()
				require.Eventually(t, func() bool { return s.DispatchedWhere() == to }, testutil.Wait, testutil.Tick)
			}
			copyLog(t, master, s, 0, 4096, rand.New(rand.NewPCG(1, 1)))
			confirm(deleted)
			for _, step := range steps {
				map[string]func(){"lead": func() { require.NoError(t, s.Lead()) }, "confirm": func() { confirm(end) },
					"delete": func() { require.NoError(t, s.DeleteTopicBefore(name, deleted)) }}[step]()
			}
			require.EqualValues(t, 2, s.NextOffset(name, 0))
			confirm(put(s, "third"))
			require.Equal(t, []QueueOffset{0, 3}, []QueueOffset{s.MinOffset(name, 0), s.MaxOffset(name, 0)})
		})
	}
	for _, name := range []string{"T", "%LMQ%a"} {
		for old := 1; old <= 3; old++ {
			f(name, old, "delete", "lead")
			f(name, old, "lead", "delete")
			f(name, old, "lead", "confirm", "delete")
			f(name, old, "confirm", "lead", "delete")
		}
	}
}

// heir is a replica that takes its master's whole log at once, and learns the rest step by step.
type heir struct {
	*testing.T
	*MessageStore
	fs     *vfs.MemFS
	layout func(*Options)
	kind   atomic.Int32 // of T in the replica's table of topics
	apply  func()       // what a state record does, if not nil
}

func withHeirs(t *testing.T, name string, kind CQType, f func(t *testing.T, h *heir)) {
	layouts := map[string]func(*Options){"files": func(*Options) {}}
	maps.Copy(layouts, queueStores)
	for layoutName, layout := range layouts {
		t.Run(name+" "+layoutName, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := &heir{T: t, fs: vfs.NewMem(), layout: layout}
				h.kind.Store(int32(kind))
				h.MessageStore = followerStore(t, h.options())
				f(t, h)
			})
		})
	}
}

func (h *heir) options() Options {
	o := testOptions(h.fs, "/store")
	o.FlushIntervalCommitLog, o.FlushIntervalConsumeQueue = time.Second, time.Second
	h.layout(&o)
	o.ConfirmedOnly, o.QueueType = true, func(topic string) CQType { return kindOfT(topic, CQType(h.kind.Load())) }
	o.Listener.Arrived = func(batch []Arrival) {
		if h.apply != nil && slices.ContainsFunc(batch, func(a Arrival) bool { return a.Topic == codec.StateTopic }) {
			h.apply()
		}
	}
	return o
}

func kindOfT(topic string, kind CQType) CQType {
	if topic != "T" {
		return SimpleCQ
	}
	return kind
}

func (h *heir) confirm(to PhyOffset) {
	h.ConfirmTo(to)
	synctest.Wait()
	require.Equal(h, to, h.DispatchedWhere())
}

func (h *heir) startAgain(fs *vfs.MemFS) {
	closeStore(h.T, h.MessageStore)
	h.fs = fs
	h.MessageStore = followerStore(h.T, h.options())
	h.confirm(h.MaxPhyOffset())
}

// requireQueue checks queue 0 of T now, after a kill and after a stop.
func (h *heir) requireQueue(want map[QueueOffset]string) {
	for _, fs := range []*vfs.MemFS{h.fs.CloneAll(), h.fs, nil} {
		require.Equal(h, want, consume(h, h.MessageStore, base.QueueKey{Topic: "T"}))
		if closeStore(h.T, h.MessageStore); fs != nil {
			h.fs = fs
			h.MessageStore = openStore(h.T, h.options())
			h.confirm(h.MaxPhyOffset())
		}
	}
}

// copyAnew gives h the log of a mirror that has copied four messages of T, and after its deletion two from first on.
// It is confirmed up to the deletion.
func (h *heir) copyAnew(first QueueOffset) (want map[QueueOffset]string, deleted PhyOffset) {
	o := testOptions(vfs.NewMem(), "/store")
	o.FlushIntervalCommitLog, o.FlushIntervalConsumeQueue = time.Second, time.Second
	master := openStore(h.T, o)
	for at := range QueueOffset(4) {
		mustCopy(h.T, master, copyOf("T", at, 1))
	}
	require.NoError(h, master.DeleteTopic("T"))
	want, deleted = map[QueueOffset]string{}, master.DeletedBefore("T")
	for _, m := range []codec.Message{copyOf("T", first, 2), copyOf("T", first+1, 2)} {
		mustCopy(h.T, master, m)
		want[m.QueueOffset] = string(m.Body)
	}
	for i := range 20 { // a recovery reads only the last files
		elapse(10 * time.Second)
		mustPut(h.T, master, testMessage("Other", int32(i%4), strings.Repeat(".", 4000)))
	}
	copyLog(h.T, master, h.MessageStore, 0, 4096, rand.New(rand.NewPCG(1, 1)))
	h.confirm(deleted)
	return want, deleted
}

// A mirror copies a deleted topic anew from its source's first message, so no record at offset 0 ends the old queue.
func TestLateDeletionKeepsTheCopiesOfTheNewTopic(t *testing.T) {
	for _, first := range []QueueOffset{1, 3, 4, 6} {
		for _, steps := range []string{"delete confirm lead", "confirm delete lead", "confirm lead delete",
			"lead delete confirm", "lead confirm delete", "confirm restart delete lead", "confirm kill delete lead"} {
			withHeirs(t, fmt.Sprint(first, " ", steps), SimpleCQ, func(t *testing.T, h *heir) {
				want, deleted := h.copyAnew(first)
				for step := range strings.FieldsSeq(steps) {
					map[string]func(){"lead": func() { require.NoError(t, h.Lead()) },
						"confirm": func() { h.confirm(h.MaxPhyOffset()); elapse(2 * time.Minute) },
						"restart": func() { h.startAgain(h.fs) },
						"kill":    func() { h.startAgain(h.fs.CloneAll()) },
						"delete":  func() { require.NoError(t, h.DeleteTopicBefore("T", deleted)) }}[step]()
				}
				o := h.options()
				o.FS, o.ConfirmedOnly = h.fs.CloneAll(), false
				killed := openStore(t, o)
				require.Equal(t, want, consume(t, killed, base.QueueKey{Topic: "T"}))
				want[first+2] = "own"
				h.confirm(mustPut(t, h.MessageStore, testMessage("T", 0, "own")).EndOffset)
				h.requireQueue(want)
			})
		}
	}
}

// The caller repeats a deletion that has failed, and a broker repeats the last ones at its start.
func TestInterruptedLateDeletionKeepsTheCopiesOfTheNewTopic(t *testing.T) {
	for _, first := range []QueueOffset{1, 4, 6} {
		f := func(name string, wait time.Duration, interrupt func(h *heir, deleted PhyOffset) []*vfs.MemFS) {
			withHeirs(t, fmt.Sprint(name, " ", first, " ", wait), SimpleCQ, func(t *testing.T, h *heir) {
				want, deleted := h.copyAnew(first)
				h.confirm(h.MaxPhyOffset())
				require.NoError(t, h.Flush())
				elapse(wait)
				for _, disk := range append([]*vfs.MemFS{nil}, interrupt(h, deleted)...) {
					if disk != nil {
						h.startAgain(disk)
					}
					require.NoError(t, h.DeleteTopicBefore("T", deleted))
					require.Equal(t, want, consume(t, h.MessageStore, base.QueueKey{Topic: "T"}))
					require.Equal(t, first, h.MinOffset("T", 0))
				}
				h.requireQueue(want)
				closeStore(t, h.MessageStore)
				report, err := (&Offline{Options: h.options()}).Verify()
				require.NoError(t, err)
				require.Empty(t, report.Findings)
			})
		}
		fullDisk := func(h *heir, deleted PhyOffset) []*vfs.MemFS {
			h.fs.SetLimit(1)
			require.Error(h, h.DeleteTopicBefore("T", deleted))
			h.fs.SetLimit(0)
			return []*vfs.MemFS{h.fs.KillClone()}
		}
		crash := func(h *heir, deleted PhyOffset) (disks []*vfs.MemFS) {
			var mu sync.Mutex
			h.fs.FailSyncs(func(string) error {
				mu.Lock()
				defer mu.Unlock()
				disks = append(disks, h.fs.KillClone(), h.fs.CrashClone(uint64(len(disks))))
				return nil
			})
			require.NoError(h, h.DeleteTopicBefore("T", deleted))
			h.fs.FailSyncs(nil)
			return append(disks, h.fs.CrashClone(1))
		}
		for _, wait := range []time.Duration{0, 2 * time.Minute} { // the marks are saved each minute
			f("full disk", wait, fullDisk)
			f("crash", wait, crash)
		}
	}
}

// A new master numbers its queues before its tables get the unconfirmed end of the log, which may define a topic.
func TestNewMasterTakesTheQueueTypeOfATopicThatItInherits(t *testing.T) {
	t.Run("applied before the dispatch", func(t *testing.T) { inheritTopic(t, true) })
	t.Run("applied by the dispatch", func(t *testing.T) { inheritTopic(t, false) })
}

func inheritTopic(t *testing.T, early bool) {
	for _, kinds := range [][2]CQType{{CQUnknown, BatchCQ}, {SimpleCQ, BatchCQ}, {BatchCQ, SimpleCQ}} {
		withHeirs(t, fmt.Sprint(kinds), kinds[0], func(t *testing.T, h *heir) {
			o, kind := testOptions(vfs.NewMem(), "/store"), kinds[0]
			o.QueueType = func(topic string) CQType { return kindOfT(topic, kind) }
			master := openStore(t, o)
			put := func(s *MessageStore, body string) PutResult {
				m := testMessage("T", 0, body)
				if kind == BatchCQ {
					m.SysFlag, m.Properties = codec.SysFlagInnerBatch, codec.AppendProperty(nil, codec.PropInnerNum, "3")
				}
				return mustPut(t, s, m)
			}
			if kind != CQUnknown {
				put(master, "old")
				synctest.Wait()
				require.NoError(t, master.DeleteTopic("T"))
			}
			kind = kinds[1]
			mustPut(t, master, testMessage(codec.StateTopic, 0, "defines T"))
			put(master, "first")
			copyLog(t, master, h.MessageStore, 0, 4096, rand.New(rand.NewPCG(1, 1)))
			h.confirm(master.DeletedBefore("T"))

			require.NoError(t, h.Lead())
			h.apply = func() {
				assert.NoError(t, h.DeleteTopicBefore("T", master.DeletedBefore("T")))
				h.kind.Store(int32(kind))
			}
			if early {
				h.apply()
			}
			h.confirm(h.MaxPhyOffset())
			h.apply = nil
			second := put(h.MessageStore, "second")
			require.Equal(t, master.NextOffset("T", 0), second.QueueOffset)
			h.confirm(second.EndOffset)
			h.requireQueue(map[QueueOffset]string{0: "first", second.QueueOffset: "second"})
		})
	}
}

// A mirror's table begins the other queues of the topic before the dispatch has come to the inherited copy.
func TestNewMasterTakesTheQueueTypeOfAMirroredTopicThatItInherits(t *testing.T) {
	withHeirs(t, "", CQUnknown, func(t *testing.T, h *heir) {
		o := testOptions(vfs.NewMem(), "/store")
		o.QueueType = func(topic string) CQType { return kindOfT(topic, BatchCQ) }
		master, m := openStore(t, o), copyOf("T", 5, 1)
		m.SysFlag, m.Properties = codec.SysFlagInnerBatch, codec.AppendProperty(nil, codec.PropInnerNum, "3")
		mustCopy(t, master, m)
		copyLog(t, master, h.MessageStore, 0, 4096, rand.New(rand.NewPCG(1, 1)))

		require.NoError(t, h.Lead())
		h.kind.Store(int32(BatchCQ))
		require.NoError(t, h.ContinueQueues([]QueueEnd{{"T", 0, 5}, {"T", 1, 7}}, 1))
		h.confirm(h.MaxPhyOffset())
		require.Equal(t, []QueueOffset{8, 7}, []QueueOffset{h.MaxOffset("T", 0), h.MaxOffset("T", 1)})
		h.requireQueue(map[QueueOffset]string{5: string(m.Body)})
	})
}

// The marks may still have the end of a queue without records, which a deleted topic's namesake has begun anew.
func TestKillKeepsTheEndOfAQueueThatWasBegunAnew(t *testing.T) {
	f := func(kind CQType, first QueueOffset, restarted bool) {
		withHeirs(t, fmt.Sprint(kind, first, restarted), kind, func(t *testing.T, h *heir) {
			o := h.options()
			o.FS, o.ConfirmedOnly = vfs.NewMem(), false
			master, want := openStore(t, o), map[QueueOffset]string{}
			for master.MaxPhyOffset() < PhyOffset(master.LogFileBytes()) {
				mustPut(t, master, testMessage("Other", 0, strings.Repeat(".", 4000)))
			}
			follow := func() {
				from := max(h.MaxPhyOffset(), PhyOffset(master.LogFileBytes())) // the first file has expired
				copyLog(t, master, h.MessageStore, from, 4096, rand.New(rand.NewPCG(1, 1)))
				h.confirm(master.MaxPhyOffset())
			}
			follow()
			require.NoError(t, h.ContinueQueues([]QueueEnd{{"T", 0, 10}}, 1))
			if restarted {
				h.startAgain(h.fs)
			}
			for _, m := range []codec.Message{copyOf("T", first, 1), copyOf("T", first+1, 1)} {
				mustCopy(t, master, m)
				want[m.QueueOffset] = string(m.Body)
				follow()
				require.Equal(t, want, consume(t, h.MessageStore, base.QueueKey{Topic: "T"}))
				elapse(3 * time.Second)
				h.startAgain(h.fs.CloneAll())
				require.Equal(t, m.QueueOffset+1, h.MaxOffset("T", 0))
			}
			h.requireQueue(want)
		})
	}
	for _, kind := range []CQType{SimpleCQ, BatchCQ} {
		for _, first := range []QueueOffset{0, 2} {
			f(kind, first, false)
			f(kind, first, true)
		}
	}
}

// No checksum covers a record's queue offset, and a replica has no entry yet to compare it with.
func TestCopyWithADamagedOffsetIsNotTakenForANewTopic(t *testing.T) {
	for _, bit := range []int64{0, 2, 32} {
		withHeirs(t, fmt.Sprint(bit), SimpleCQ, func(t *testing.T, h *heir) {
			fs, o := vfs.NewMem(), h.options()
			o.FS, o.ConfirmedOnly = fs, false
			master, want := openStore(t, o), map[QueueOffset]string{}
			for at := range QueueOffset(8) {
				m := copyOf("T", at, 1)
				if p := mustCopy(t, master, m).From; at != 5 {
					want[at] = string(m.Body)
				} else {
					flip := func(b []byte) { b[0] ^= 1 << (bit % 8) }
					require.NoError(t, fs.Corrupt(logFile(0), p+record.QueueOffsetAt+7-bit/8, 1, flip))
				}
			}
			copyLog(t, master, h.MessageStore, 0, 4096, rand.New(rand.NewPCG(1, 1)))
			h.confirm(h.MaxPhyOffset())
			require.Equal(t, want, consume(t, h.MessageStore, base.QueueKey{Topic: "T"}))
		})
	}
}

func TestDeletionOfALightQueueExpiresWithTheLog(t *testing.T) {
	s, _ := cleanStore(t, vfs.NewMem(), nil)
	for _, name := range []string{"%LMQ%old", "%LMQ%new"} {
		for range 2 {
			mustPut(t, s, testMessage("T", 0, strings.Repeat("x", 6<<10)))
		}
		require.NoError(t, s.DeleteTopic(name))
	}
	awaitDispatch(t, s)
	require.Len(t, s.Deletions(), 2)
	age(t, s, 1)
	s.DeleteExpiredFiles()
	require.Eventually(t, func() bool { return s.DeletedBefore("%LMQ%old") == 0 }, testutil.Wait, testutil.Tick)
	require.NotZero(t, s.DeletedBefore("%LMQ%new"))
}
