package store

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/testkit/short"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/mapped"
	"skylark/store/internal/queue"
	"skylark/store/internal/queuefile"
)

// logLines collects what a store logs.
type logLines struct {
	mu sync.Mutex
	b  strings.Builder
}

func (l *logLines) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *logLines) with(text string) (lines []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for line := range strings.Lines(l.b.String()) {
		if strings.Contains(line, text) {
			lines = append(lines, line)
		}
	}
	return lines
}

// damageOptions flush every put. Topic "B" has batch queues.
func damageOptions(fs vfs.FS) (Options, *logLines) {
	o, lines := testOptions(fs, "/store"), new(logLines)
	o.FlushDiskType, o.Log = SyncFlush, slog.New(slog.NewTextHandler(lines, nil))
	o.MappedFileSizeBatchConsumeQueue = 40 * queue.EntryBytes
	o.QueueType = func(topic string) CQType {
		if topic == "B" {
			return BatchCQ
		}
		return CQUnknown
	}
	return o, lines
}

// specimen is a store with known messages, as a kill and as a clean stop left it.
type specimen struct {
	killed, stopped *vfs.MemFS
	messages        []*codec.Message
}

var specimenQueues = []base.QueueKey{{Topic: "T", QueueID: 0}, {Topic: "T", QueueID: 1}, {Topic: "U", QueueID: 0},
	{Topic: "B", QueueID: 0}}

// newSpecimen puts n messages, in turn into each of specimenQueues. change, unless nil, may edit each; at is its offset.
func newSpecimen(t testing.TB, n int, change func(i int, m *codec.Message, at PhyOffset)) *specimen {
	sp := &specimen{stopped: vfs.NewMem()}
	o, _ := damageOptions(sp.stopped)
	s, err := Open(o)
	require.NoError(t, err)
	require.NoError(t, s.Start())
	for i := range n {
		k := specimenQueues[i%len(specimenQueues)]
		m := testMessage(k.Topic, k.QueueID, fmt.Sprintf("%04d%s", i, strings.Repeat("x", 130+i%3)))
		m.Properties = fmt.Appendf(nil, "TAGS\x01t\x02KEYS\x01key%04d\x02", i)
		if change != nil {
			change(i, m, s.MaxPhyOffset())
		}
		require.Equal(t, PutOK, s.Put(m).Status)
		sp.messages = append(sp.messages, m)
	}
	awaitDispatch(t, s)
	sp.killed = sp.stopped.CloneAll()
	require.NoError(t, s.Close())
	return sp
}

// states calls f with a copy of the store in each state that a start can meet.
func (sp *specimen) states(t *testing.T, f func(state string, fs *vfs.MemFS)) {
	without := func(fs *vfs.MemFS, names ...string) *vfs.MemFS {
		fs = fs.CloneAll()
		for _, name := range names {
			require.NoError(t, fs.RemoveAll("/store/"+name))
		}
		return fs
	}
	f("killed", without(sp.killed))
	f("stopped", without(sp.stopped))
	f("stopped by Java", without(sp.stopped, checkpoint.LogFile, checkpoint.QueuesFile))
	f("killed, no logCheckpoint", without(sp.killed, checkpoint.LogFile))
	f("no queues", without(sp.stopped, queuefile.DirName, queuefile.BatchQueuesDirName))
}

func extent(m *codec.Message) base.Range {
	return base.Range{From: int64(m.PhyOffset), To: int64(m.PhyOffset) + int64(codec.RecordBytes(m))}
}

func corruptLog(t testing.TB, fs *vfs.MemFS, r base.Range, change func(b []byte)) {
	require.NoError(t, fs.Corrupt(logFile(PhyOffset(r.From)), r.From%(16<<10), r.Len(), change))
}

func zeroOut(b []byte) { clear(b) }
func flipBit(b []byte) { b[0] ^= 1 }

// consume reads a queue as a consumer does and returns the bodies by offset. All that it gets must parse.
func consume(t testing.TB, s *MessageStore, k base.QueueKey) map[QueueOffset]string {
	got := make(map[QueueOffset]string)
	var res GetResult
	for at := QueueOffset(0); at < s.MaxOffset(k.Topic, k.QueueID); at = res.NextOffset {
		req := GetRequest{Topic: k.Topic, QueueID: k.QueueID, Offset: at, MaxMsgs: 32}
		if s.Get(&req, &res); res.Status == GetCold {
			req.AllowCold = true
			s.Get(&req, &res)
		}
		require.Greater(t, res.NextOffset, at, "%v is stuck: %v", k, res.Status)
		for b := res.Messages.AppendTo(nil); len(b) > 0; {
			rec, err := codec.ParseRecord(b, true)
			require.NoError(t, err)
			require.Equal(t, k, base.QueueKey{Topic: string(rec.Topic), QueueID: rec.QueueID})
			got[rec.QueueOffset], b = string(rec.Body), b[rec.TotalSize:]
		}
		res.Messages.Release()
	}
	return got
}

// require checks that consumers get every message outside a range at its old offset and nothing that was not sent, and
// that no offset will be given again. It returns how many are missing.
func (sp *specimen) require(t testing.TB, s *MessageStore, damaged base.Range, what string) (missing int) {
	t.Helper()
	for i, k := range specimenQueues {
		got, sent := consume(t, s, k), 0
		for ; i < len(sp.messages); i, sent = i+len(specimenQueues), sent+1 {
			m := sp.messages[i]
			if body, ok := got[m.QueueOffset]; ok || !extent(m).Overlaps(damaged) {
				require.Equal(t, string(m.Body), body, "%s: message %d", what, i)
			} else {
				missing++
			}
			delete(got, m.QueueOffset)
		}
		require.Empty(t, got, what)
		require.EqualValues(t, sent, s.queues.Lookup(k.Topic, k.QueueID).Info().Next.Load(), "%s: next offset of %v", what, k)
	}
	return missing
}

// survives starts on fs, and again after a kill, and checks the messages both times.
func (sp *specimen) survives(t *testing.T, fs *vfs.MemFS, damaged base.Range, what string) {
	t.Helper()
	for range 2 {
		o, lines := damageOptions(fs)
		s, err := Open(o)
		require.NoError(t, err, what)
		require.NoError(t, s.Start())
		func() {
			defer func() {
				if require.NoError(t, s.Close()); t.Failed() {
					t.Log(what, lines.with(""))
				}
			}()
			sp.require(t, s, damaged, what)
			fs, what = fs.CloneAll(), what+", second start"
		}()
	}
}

func TestOneChangedByteCostsOneMessage(t *testing.T) {
	sp := newSpecimen(t, 4000, nil)
	bad := extent(sp.messages[400])
	corruptLog(t, sp.killed, base.Range{From: bad.From + 100, To: bad.To}, flipBit)
	o, lines := damageOptions(sp.killed)
	s := openStore(t, o)
	require.Equal(t, 1, sp.require(t, s, bad, ""))
	require.EqualValues(t, 1000, mustPut(t, s, testMessage("T", 0, "next")).QueueOffset)
	errs := lines.with("level=ERROR")
	require.Len(t, errs, 1)
	for _, part := range []string{logFile(PhyOffset(bad.From)), fmt.Sprint("phyOffset=", bad.From),
		"topic=T queueId=0 queueOffset=100"} {
		require.Contains(t, errs[0], part)
	}
	kept, err := vfs.ReadFile(sp.killed, "/store/recovery/"+mapped.OffsetFileName(bad.From)+".damaged")
	require.NoError(t, err)
	require.Len(t, kept, int(bad.Len()))
	require.Contains(t, string(kept), "0400xxxxxxxxyxxx")
	_, err = s.ReadRecord(PhyOffset(bad.From), nil)
	require.ErrorIs(t, err, ErrNotFound)
	require.EqualValues(t, bad.To, s.NextRecord(PhyOffset(bad.From)))

	replica, _ := damageOptions(vfs.NewMem())
	slave := followerStore(t, replica)
	copyLog(t, s, slave, 0, 1<<20, rand.New(rand.NewPCG(1, 1)))
	require.Equal(t, logBytes(s), logBytes(slave), "a log with a tombstone can be copied")
}

func TestAnyByteOfARecordCostsOnlyThatRecord(t *testing.T) {
	sp, rnd := newSpecimen(t, 80, nil), rand.New(rand.NewPCG(1, 2))
	for _, victim := range []int{4, 23} {
		bad := extent(sp.messages[victim])
		for at := int64(0); at < bad.Len(); at += short.Pick[int64](11, 1) {
			if at >= 40 && at < 84 || at > 90 && at < bad.Len()-26 || at > bad.Len()-18 {
				continue // like their neighbours
			}
			bit := byte(1) << (rnd.IntN(8) * (victim % 2))
			sp.states(t, func(state string, fs *vfs.MemFS) {
				if names := at >= 12 && at < 16 || at == bad.Len()-23; names && state == "no queues" {
					return // without entries nothing tells which of two records belongs into a queue
				}
				corruptLog(t, fs, base.Range{From: bad.From + at, To: bad.To}, func(b []byte) { b[0] ^= bit })
				sp.survives(t, fs, bad, fmt.Sprintf("%s, message %d, byte %d ^ %#x", state, victim, at, bit))
			})
		}
	}
}

func TestZeroedPagesCostOnlyTheirRecords(t *testing.T) {
	sp := newSpecimen(t, 160, nil)
	end := extent(sp.messages[159]).To
	for _, n := range []int64{commitlog.SectorBytes, vfs.PageSize, 16 << 10} {
		for from := int64(0); from < end; from += short.Pick[int64](5, 1) * max(n, 7*commitlog.SectorBytes) {
			bad := base.Range{From: from, To: from + n}
			sp.states(t, func(state string, fs *vfs.MemFS) {
				if bad.To+1024 >= end && state != "killed" && state != "stopped" {
					return // nothing says that the last records existed
				}
				corruptLog(t, fs, bad, zeroOut)
				sp.survives(t, fs, bad, fmt.Sprintf("%s, %v", state, bad))
			})
		}
	}
}

func TestRecordsInsideABodyAreNeverDelivered(t *testing.T) {
	const victim, padding = 8, 200
	forge := func(at PhyOffset, properties int) []byte {
		m := testMessage("T", 0, "forged")
		m.Properties = bytes.Repeat([]byte("p"), properties)
		b, err := codec.AppendRecord(nil, m)
		require.NoError(t, err)
		codec.PatchRecord(b, victim/4, at, clock.System.Millis())
		return b[:len(b)-properties]
	}
	for name, inner := range map[string]func(at PhyOffset, trailer int) []byte{
		"one record":      func(at PhyOffset, _ int) []byte { return forge(at, 0) },
		"then zeros":      func(at PhyOffset, _ int) []byte { return append(forge(at, 0), make([]byte, 2000)...) },
		"then a blank":    func(at PhyOffset, _ int) []byte { return codec.AppendBlank(forge(at, 0), 16<<10-int(at)-98) },
		"ending together": forge,
	} {
		sp := newSpecimen(t, 40, func(i int, m *codec.Message, at PhyOffset) {
			if i == victim {
				m.Body = append(bytes.Repeat([]byte("x"), padding), inner(at+88+padding, 4+len(m.Properties))...)
			}
		})
		bad := extent(sp.messages[victim])
		for how, change := range map[string]func(b []byte){
			"body":             func(b []byte) { b[100] ^= 1 },
			"size and magic":   func(b []byte) { clear(b[:8]) },
			"header":           func(b []byte) { clear(b[:88+padding]) },
			"size leads to it": func(b []byte) { binary.BigEndian.PutUint32(b, 88+padding) },
		} {
			sp.states(t, func(state string, fs *vfs.MemFS) {
				corruptLog(t, fs, bad, change)
				sp.survives(t, fs, bad, name+", "+how+", "+state)
			})
		}
	}
}

func TestDamagedQueueEntriesCostNothing(t *testing.T) {
	sp, rnd := newSpecimen(t, 400, nil), rand.New(rand.NewPCG(3, 4))
	for round := range short.Pick(4, 40) {
		dir, unit := "/store/consumequeue/T/0", int64(queue.RefBytes)
		if round%3 == 0 {
			dir, unit = "/store/batchconsumequeue/B/0", queue.EntryBytes
		}
		entry := []int64{0, 99, rnd.Int64N(100), rnd.Int64N(100)}[rnd.IntN(4)]
		at, n, bit := entry*unit+rnd.Int64N(unit), rnd.Int64N(600), rnd.IntN(8)
		change := zeroOut
		if round%2 == 0 {
			change = func(b []byte) { b[0] ^= 1 << bit }
		}
		sp.states(t, func(state string, fs *vfs.MemFS) {
			if state != "no queues" {
				require.NoError(t, fs.Corrupt(path.Join(dir, mapped.OffsetFileName(at-at%(40*unit))), at%(40*unit), n+1, change))
				sp.survives(t, fs, base.Range{}, fmt.Sprintf("%s, round %d: %s at %d+%d", state, round, dir, at, n))
			}
		})
	}
}

func TestShortLogFileCostsOnlyItsEnd(t *testing.T) {
	sp := newSpecimen(t, 200, nil)
	sp.states(t, func(state string, fs *vfs.MemFS) {
		require.NoError(t, mapped.EditFile(fs, logFile(16<<10), func(f vfs.File) error { return f.Truncate(9000) }))
		sp.survives(t, fs, base.Range{From: 16<<10 + 9000, To: 32 << 10}, state)
	})
}

// FuzzRecovery: whatever stands in a file of a store, Open and Verify end without a panic, and every read parses.
func FuzzRecovery(f *testing.F) {
	sp := newSpecimen(f, 80, nil)
	files := []string{logFile(0), logFile(16 << 10), "/store/consumequeue/T/0/" + mapped.OffsetFileName(0),
		"/store/batchconsumequeue/B/0/" + mapped.OffsetFileName(0), "/store/" + checkpoint.LogFile}
	for i := range uint8(2 * len(files)) {
		f.Add(i, uint16(i)*4, []byte{0xff, 0, 0xda, 0xa3, 0x20, 0xa7})
	}
	f.Fuzz(func(t *testing.T, choice uint8, at uint16, data []byte) {
		fs := []*vfs.MemFS{sp.killed, sp.stopped}[choice%2].CloneAll()
		if fs.Corrupt(files[int(choice/2)%len(files)], int64(at), int64(len(data)), func(b []byte) { copy(b, data) }) != nil {
			return
		}
		o, _ := damageOptions(fs)
		_, err := (&Offline{Options: o}).Verify()
		require.NoError(t, err)
		s := openStore(t, o)
		for _, k := range specimenQueues {
			consume(t, s, k)
		}
	})
}

// Files behind a queue's mark are what a kill leaves of a queue that has grown since, and no damage.
func TestKillAfterQueuesRolled(t *testing.T) {
	fs := newSpecimen(t, 8, nil).stopped
	o, _ := damageOptions(fs)
	s := openStore(t, o)
	const more = 200
	for i := range more {
		mustPut(t, s, testMessage("T", 0, fmt.Sprint(i)))
		mustPut(t, s, testMessage("B", 0, fmt.Sprint(i)))
	}
	awaitDispatch(t, s)
	o, lines := damageOptions(fs.CloneAll())
	s = openStore(t, o)
	require.Empty(t, lines.with("rebuilding queues"))
	for _, topic := range []string{"T", "B"} {
		require.Len(t, consume(t, s, base.QueueKey{Topic: topic}), 2+more, topic)
	}
}
