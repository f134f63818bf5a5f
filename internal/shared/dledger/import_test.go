package dledger

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/config"
	"skylark/ha"
	"skylark/internal/vfs"
	"skylark/store"
)

const testFileSize = 128 << 10

// member writes a DLedger store with one queue. test/handover has stores that Java wrote.
type member struct {
	t          testing.TB
	root       string
	fileSize   int
	log, queue []byte
	plainEnd   int
	index      int64
	sent       []codec.Message
}

func newMember(t testing.TB) *member {
	return &member{t: t, root: filepath.Join(t.TempDir(), "store"), fileSize: testFileSize}
}

func (m *member) room() int { return m.fileSize - len(m.log)%m.fileSize }

// add appends an entry, or a plain record if term is 0.
func (m *member) add(term int64, bodyBytes, propertyBytes int) {
	be := binary.BigEndian
	msg := codec.Message{Topic: "T", Body: bytes.Repeat([]byte{byte(len(m.sent))}, bodyBytes),
		Properties: []byte("k\x01" + strings.Repeat("v", propertyBytes-2))}
	rec, err := codec.AppendRecord(nil, &msg)
	require.NoError(m.t, err)
	if room := m.room(); len(rec)+headerBytes+8 > room {
		m.log = append(be.AppendUint32(be.AppendUint32(m.log, blankMagic), uint32(room)), make([]byte, room-8)...)
	}
	if term > 0 {
		for _, n := range []int64{1<<32 | int64(len(rec)+headerBytes), m.index, term, int64(len(m.log)), 0, int64(len(rec))} {
			m.log = be.AppendUint64(m.log, uint64(n))
		}
		m.index++
	}
	msg.PhyOffset = codec.PhyOffset(len(m.log))
	codec.PatchRecord(rec, codec.QueueOffset(len(m.sent)), msg.PhyOffset, 1)
	m.queue = be.AppendUint64(be.AppendUint32(be.AppendUint64(m.queue, uint64(len(m.log))), uint32(len(rec))), 0)
	m.log, m.sent = append(m.log, rec...), append(m.sent, msg)
}

func (m *member) fill(term int64, n int) *member {
	for range n {
		m.add(term, 10000, 10)
	}
	return m
}

func (m *member) write(name string, b []byte, size int) {
	name = filepath.Join(m.root, name)
	require.NoError(m.t, os.MkdirAll(filepath.Dir(name), 0o755))
	require.NoError(m.t, os.WriteFile(name, b, 0o644))
	require.NoError(m.t, os.Truncate(name, int64(max(size, len(b)))))
	require.NoError(m.t, os.Chtimes(name, time.Time{}, time.Unix(1e9, 0)))
}

func dataFile(i int) string { return fmt.Sprintf("dledger-n0/data/%020d", i*testFileSize) }

func (m *member) save() *member {
	for from := 0; from < len(m.log); from += m.fileSize {
		dir := "dledger-n0/data"
		if from < m.plainEnd {
			dir = "commitlog"
		}
		m.write(fmt.Sprintf("%s/%020d", dir, from), m.log[from:min(from+m.fileSize, len(m.log))], m.fileSize)
	}
	m.write(fmt.Sprintf("consumequeue/T/0/%020d", 0), m.queue, 6000)
	m.write("dledger-n0/checkpoint", fmt.Appendf(nil, "endIndex=%d\ncommittedIndex=%d\n", m.index-1, m.index-2), 0)
	m.write("lock", []byte("lock"), 0)
	return m
}

func (m *member) target() string { return m.root + ".new" }

func (m *member) run() (*Receipt, error) {
	return Import(Options{Source: m.root, Target: m.target(), Config: config.DefaultMessageStoreConfig()})
}

// imported runs the import, has the store verify the result, and returns its messages.
func (m *member) imported() (messages []*codec.Message) {
	before := readTree(m.t, m.root)
	_, err := m.run()
	require.NoError(m.t, err)
	require.Equal(m.t, before, readTree(m.t, m.root))
	o, err := store.DetectOptions(store.Options{RootDir: m.target(), Log: slog.New(slog.DiscardHandler)})
	require.NoError(m.t, err)
	offline := store.Offline{Options: o}
	report, err := offline.Verify()
	require.NoError(m.t, err)
	require.False(m.t, report.NeedsRepair(), "%+v", report)
	_, err = offline.Dump(0, func(rec *codec.Record, _ bool) bool {
		was := m.sent[rec.QueueOffset]
		require.Equal(m.t, was.Body, rec.Body)
		require.Equal(m.t, codec.ParseProperties(was.Properties), codec.ParseProperties(rec.Properties))
		messages = append(messages, rec.Message())
		return true
	})
	require.NoError(m.t, err)
	return messages
}

func readTree(t testing.TB, root string) (all []byte) {
	require.NoError(t, filepath.WalkDir(root, func(name string, _ fs.DirEntry, err error) error {
		b, _ := os.ReadFile(name) // nothing for a directory
		all = append(all, b...)
		return err
	}))
	return all
}

func TestRecordsKeepTheirOffsets(t *testing.T) {
	m, random := newMember(t), rand.New(rand.NewPCG(1, 2))
	for left := 8; left < 72; left += 8 { // bytes behind the last record of a file
		for m.add(1, 100, 10); m.room() > 30000; {
			m.add(1, 1+random.IntN(20000), 3+random.IntN(100))
		}
		m.add(1, m.room()-left-headerBytes-codec.MinRecordBytes-11, 10)
	}
	got := m.save().imported()
	require.Len(t, got, len(m.sent))
	for i, was := range m.sent {
		if was.PhyOffset%testFileSize == headerBytes {
			was.PhyOffset -= headerBytes
		}
		require.Equal(t, was.PhyOffset, got[i].PhyOffset)
	}
	info, err := os.Stat(filepath.Join(m.target(), "commitlog", filepath.Base(dataFile(0))))
	require.NoError(t, err)
	require.EqualValues(t, 1e9, info.ModTime().Unix(), "retention goes by it")
}

func TestPropertiesAtTheirLimit(t *testing.T) {
	m := newMember(t)
	for _, n := range []int{math.MaxInt16, math.MaxInt16 - 20, 10, 10, math.MaxInt16, math.MaxInt16, 10} {
		m.add(1, 1, n)
	}
	got := m.save().imported()
	require.Len(t, got, 7)
	require.Equal(t, m.sent[3].PhyOffset, got[3].PhyOffset)
}

func TestLogFromBeforeDLedgerIsKept(t *testing.T) {
	m := newMember(t).fill(0, 3)
	m.log, m.plainEnd = append(codec.AppendBlank(m.log, m.room()), make([]byte, m.room()-8)...), testFileSize
	m.fill(1, 20).save().write(fmt.Sprintf("commitlog/%020d", testFileSize), nil, testFileSize)
	require.Len(t, m.imported(), 23)
}

func TestMembersAgree(t *testing.T) {
	behind, ahead := newMember(t).fill(2, 15).fill(5, 2).save(), newMember(t).fill(2, 15).fill(5, 20).save()
	require.NoError(t, os.Remove(filepath.Join(ahead.root, dataFile(0)))) // expired
	for _, m := range []*member{behind, ahead} {
		m.imported()
		epochs, err := ha.OpenEpochs(vfs.OS, filepath.Join(m.target(), epochFile), slog.Default())
		require.NoError(t, err)
		want := ha.NewEpochs(ha.EpochEntry{Epoch: 2}, ha.EpochEntry{Epoch: 5, StartOffset: m.sent[15].PhyOffset})
		require.Equal(t, want.Entries(), epochs.Entries())
	}
	short := bytes.TrimRight(readTree(t, behind.target()+"/commitlog")[testFileSize:], "\x00")
	require.True(t, bytes.HasPrefix(readTree(t, ahead.target()+"/commitlog"), short))
}

func TestDamageIsRefused(t *testing.T) {
	refused := func(m *member) {
		t.Helper()
		_, err := m.run()
		require.ErrorIs(t, err, ErrDamaged)
		if exists(m.target()) {
			require.ErrorContains(t, CheckRoot(vfs.OS, m.target(), ""), "did not finish")
		}
	}
	for _, record := range []int{0, 5, 24, 29} {
		for _, at := range []codec.PhyOffset{-45, -1, 500} {
			m := newMember(t).fill(1, 30)
			m.log[m.sent[record].PhyOffset+at] ^= 4
			refused(m.save())
		}
	}
	for _, name := range []string{dataFile(1), dataFile(2), "dledger-n0/data"} {
		m := newMember(t).fill(1, 30).save()
		require.NoError(t, os.RemoveAll(filepath.Join(m.root, name)))
		refused(m)
	}
}

func TestTornEntryOfACrashIsLeftOut(t *testing.T) {
	m := newMember(t).fill(1, 5)
	m.log, m.queue = m.log[:len(m.log)-5000], m.queue[:4*20]
	m.save().write("abort", nil, 0)
	require.Len(t, m.imported(), 4)
	r, err := ReadReceipt(vfs.OS, m.target())
	require.NoError(t, err)
	require.Contains(t, r.IgnoredTail, dataFile(0))
}

func TestWrongDirectories(t *testing.T) {
	m := newMember(t).fill(1, 1).save()
	f := func(source, target, want string) {
		t.Helper()
		_, err := Import(Options{Source: source, Target: target, Config: config.DefaultMessageStoreConfig()})
		require.ErrorContains(t, err, want)
	}
	require.NoError(t, os.Symlink(m.root, m.root+".link"))
	f(m.root, m.root+".link/a/b", "lies in the source")
	f(m.root, filepath.Dir(m.root), "is not empty")
	f(t.TempDir(), m.target(), "not the store of one DLedger member")
	lock, err := vfs.OS.Lock(m.root + "/lock")
	require.NoError(t, err)
	f(m.root, m.target(), "a broker is running")
	require.NoError(t, lock.Close())
}

func TestLogOutsideTheStore(t *testing.T) {
	m, set := newMember(t).fill(1, 1).save(), config.NewBrokerSet()
	set.Override("storePathRootDir", m.target())
	set.Override("storePathDLedgerCommitLog", m.root+".entries")
	set.Override("storePathCommitLog", m.root+".log")
	require.NoError(t, os.Rename(m.root+"/dledger-n0/data", m.root+".entries"))
	require.ErrorIs(t, Check(vfs.OS, set), ErrNotImported)
	_, err := Import(Options{Source: m.root, Target: m.target(), Config: set.Store()})
	require.NoError(t, err)
	require.ErrorContains(t, Check(vfs.OS, set), "the imported log is in")
	require.NoError(t, os.Rename(m.target()+"/commitlog", m.root+".log"))
	require.NoError(t, Check(vfs.OS, set))
	set.Override("readOnlyCommitLogStorePaths", m.root+".entries")
	require.ErrorContains(t, Check(vfs.OS, set), "belongs to the source")
}

// Whatever a file holds, the output is a series of valid records that fits in it.
func FuzzConvertFile(f *testing.F) {
	m := newMember(f)
	m.add(1, 5, 5)
	m.add(2, 5, 5)
	f.Add(append(m.log, make([]byte, 60)...))
	f.Fuzz(func(t *testing.T, file []byte) {
		c := converter{fileSize: int64(max(len(file), 1)), index: -1, irregular: map[int64]place{}}
		var out bytes.Buffer
		_, _ = c.convertFile(bufio.NewReader(bytes.NewReader(file)), &out, 0)
		require.LessOrEqual(t, out.Len(), max(len(file)-codec.BlankRecordBytes, 0))
		for at := 0; at < out.Len(); {
			rec, err := codec.ParseRecord(out.Bytes()[at:], true)
			require.NoError(t, err)
			require.EqualValues(t, at, rec.PhyOffset)
			at += rec.TotalSize
		}
	})
}

// BenchmarkImport converts 1 GiB of 1 KiB messages, with all syncs. The source is in the page cache.
func BenchmarkImport(b *testing.B) {
	m := newMember(b)
	m.fileSize, m.log = 256<<20, make([]byte, 0, 1<<30)
	for len(m.log) < 1<<30-4096 {
		m.add(1, 1024, 100)
		m.sent = m.sent[:0]
	}
	b.SetBytes(int64(len(m.save().log)))
	syscall.Sync()
	b.ReportAllocs()
	for b.Loop() {
		_, err := m.run()
		b.StopTimer()
		require.NoError(b, errors.Join(err, os.RemoveAll(m.target())))
		b.StartTimer()
	}
}

// Other text in DLedger's checkpoint does not hide the index that follows it.
func FuzzCheckpoint(f *testing.F) {
	f.Add("#Sat Jan 01\nendIndex=x\ncommittedIndex=3", int64(7))
	name := filepath.Join(f.TempDir(), "checkpoint")
	f.Fuzz(func(t *testing.T, other string, index int64) {
		require.NoError(t, os.WriteFile(name, fmt.Appendf(nil, "%s\nendIndex=%d\r\n", other, index), 0o600))
		var s source
		require.NoError(t, s.readCheckpoint(name))
		require.True(t, s.hasCheckpoint)
		require.Equal(t, index, s.lastIndex)
	})
}
