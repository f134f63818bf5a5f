package store

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/record"
)

const staleChecksum = "__CRC32#\x011234567890\x02"

// requireSealed checks the end of the record at p with Java's formula, and returns the other properties.
func requireSealed(t *testing.T, s *MessageStore, p PhyOffset) string {
	t.Helper()
	b, err := s.ReadRecord(p, nil)
	require.NoError(t, err)
	rec, err := codec.ParseRecord(b, true)
	require.NoError(t, err)
	digits := fmt.Appendf(nil, "%010d", crc32.ChecksumIEEE(b[:len(b)-20])&0x7FFFFFFF)
	slices.Reverse(digits)
	others, ok := strings.CutSuffix(string(rec.Properties), "__CRC32#\x01"+string(digits)+"\x02")
	require.True(t, ok, "%q", rec.Properties)
	return others
}

func withProperties(topic, props string) *codec.Message {
	m := testMessage(topic, 0, "body")
	m.Properties = []byte(props)
	return m
}

func batchWith(t *testing.T, props ...string) *codec.Message {
	m := testMessage("T", 0, "")
	for _, p := range props {
		var err error
		m.Body, err = codec.AppendBatchEntry(m.Body, codec.BatchEntry{Body: []byte("b"), Properties: []byte(p)})
		require.NoError(t, err)
	}
	return m
}

func TestEveryKindOfAppendIsSealed(t *testing.T) {
	o, _ := damageOptions(vfs.NewMem())
	o.EnabledAppendPropCRC, o.EnableLmq = true, true
	s := openStore(t, o)
	f := func(m *codec.Message, want string) {
		t.Helper()
		require.Equal(t, want, requireSealed(t, s, mustPut(t, s, m).PhyOffset))
	}
	f(withProperties("T", ""), "")
	f(withProperties("T", "a\x01b"), "a\x01b\x02")
	f(withProperties("T", staleChecksum+"a\x01b\x02"+staleChecksum), "a\x01b\x02")
	f(withProperties(codec.RetryTopic(strings.Repeat("g", 200)), ""), "")
	inner := withProperties("B", "INNER_NUM\x013\x02"+staleChecksum)
	inner.SysFlag = codec.SysFlagInnerBatch
	f(inner, "INNER_NUM\x013\x02INNER_BASE\x010\x02")
	f(inner, "INNER_NUM\x013\x02INNER_BASE\x013\x02")
	const light = "INNER_MULTI_DISPATCH\x01%LMQ%a,%LMQ%b\x02"
	for i := range 11 {
		f(withProperties("T", light), fmt.Sprintf("%sINNER_MULTI_QUEUE_OFFSET\x01%d,%[2]d\x02", light, i))
	}
	for _, r := range s.PutAll([]*codec.Message{withProperties("T", ""), withProperties("U", "")}) {
		require.Empty(t, requireSealed(t, s, r.PhyOffset))
	}
	batch := s.PutBatch(batchWith(t, "a\x01b", staleChecksum))
	require.Equal(t, "a\x01b\x02", requireSealed(t, s, batch.PhyOffsets[0]))
	require.Empty(t, requireSealed(t, s, batch.PhyOffsets[1]))
}

func TestSealingWithTheKeysOff(t *testing.T) {
	o, _ := damageOptions(vfs.NewMem())
	s := openStore(t, o)
	rec, err := readRecord(s, mustPut(t, s, withProperties("T", "a\x01b")).PhyOffset)
	require.NoError(t, err)
	require.Equal(t, "a\x01b", string(rec.Properties))
	requireSealed(t, s, mustPut(t, s, withProperties(codec.StateTopic, "")).PhyOffset)
	requireSealed(t, s, s.PutAll([]*codec.Message{withProperties(codec.StateTopic, "")})[0].PhyOffset)
	for _, props := range []string{staleChecksum, "_-" + staleChecksum[2:], string(make([]byte, 20))} {
		requireSealed(t, s, mustPut(t, s, withProperties("T", props)).PhyOffset)
		requireSealed(t, s, s.PutBatch(batchWith(t, "", props)).PhyOffsets[1])
	}
}

func TestChecksumAndTheLargestProperties(t *testing.T) {
	o, _ := damageOptions(vfs.NewMem())
	o.ForceVerifyPropCRC, o.MappedFileSizeCommitLog, o.MaxMessageSize = true, 1<<20, 1<<16
	s := openStore(t, o)
	sized := func(n int) string { return "a\x01" + strings.Repeat("v", n-3) + "\x02" }
	const room = codec.MaxPropertiesBytes - record.ChecksumBytes
	for _, props := range []string{sized(room), sized(room) + staleChecksum} {
		require.Equal(t, sized(room), requireSealed(t, s, mustPut(t, s, withProperties("T", props)).PhyOffset))
	}
	require.Equal(t, PropertiesSizeExceeded, s.Put(withProperties("T", sized(room+1))).Status)
	require.Equal(t, PropertiesSizeExceeded, s.Put(withProperties("T", sized(room + 1)[:room])).Status)
	require.Equal(t, PropertiesSizeExceeded, s.PutBatch(batchWith(t, "", sized(room+1))).Status)

	storedBefore := withProperties("T", sized(codec.MaxPropertiesBytes))
	storedBefore.StoreTimestamp = 1
	rec, err := readRecord(s, mustPut(t, s, storedBefore).PhyOffset)
	require.NoError(t, err)
	require.Equal(t, sized(codec.MaxPropertiesBytes), string(rec.Properties))
}

// sealedStore leaves three messages of a topic, and returns the range of the second.
func sealedStore(t *testing.T, o Options, topic string) (second base.Range) {
	s := openStore(t, o)
	for i := range 3 {
		m := testMessage(topic, 0, fmt.Sprint(i))
		m.Properties = []byte("TAGS\x01t\x02")
		if r := mustPut(t, s, m); i == 1 {
			second = base.Range{From: int64(r.PhyOffset), To: int64(r.EndOffset)}
		}
	}
	awaitDispatch(t, s)
	closeStore(t, s)
	return second
}

func TestAnyChangedByteOfASealedRecordIsFound(t *testing.T) {
	f := func(topic string, force bool) {
		options := func(fs vfs.FS) Options {
			o, _ := damageOptions(fs)
			o.ForceVerifyPropCRC = force
			return o
		}
		intact := vfs.NewMem()
		bad := sealedStore(t, options(intact), topic)
		for at := bad.From; at < bad.To; at++ {
			fs := intact.CloneAll()
			corruptLog(t, fs, base.Range{From: at, To: at + 1}, flipBit)
			report, err := (&Offline{Options: options(fs)}).Verify()
			require.NoError(t, err)
			require.True(t, report.NeedsRepair(), "%s: byte %d", topic, at-bad.From)
			if at%2 == 0 { // recovery reads the whole log
				require.NoError(t, fs.Remove("/store/"+checkpoint.LogFile))
			}
			s := openStore(t, options(fs))
			_, err = s.ReadRecord(PhyOffset(bad.From), nil)
			require.Error(t, err, "%s: byte %d", topic, at-bad.From)
			require.Equal(t, map[QueueOffset]string{0: "0", 2: "2"}, consume(t, s, base.QueueKey{Topic: topic}),
				"%s: byte %d", topic, at-bad.From)
			closeStore(t, s)
		}
	}
	f("T", true)
	f(codec.StateTopic, false)
}

func TestReadsVerifyFreshStateRecords(t *testing.T) {
	fs := vfs.NewMem()
	o, _ := damageOptions(fs)
	o.CheckCRCOnRecover = false
	s := openStore(t, o)
	first := mustPut(t, s, testMessage(codec.StateTopic, 0, "0"))
	mustPut(t, s, testMessage(codec.StateTopic, 0, "1"))
	awaitDispatch(t, s)
	at := int64(first.PhyOffset) + record.FlagAt
	corruptLog(t, fs, base.Range{From: at, To: at + 1}, flipBit)
	require.Equal(t, map[QueueOffset]string{1: "1"}, consume(t, s, base.QueueKey{Topic: codec.StateTopic}))
}

func TestScrubberFindsZeroedPropertiesAndSealsTheTombstone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewMem()
		o, _ := damageOptions(fs)
		sealedStore(t, o, "U") // records from before the key was set stay valid
		o.ForceVerifyPropCRC, o.ScrubBytesPerSecond, o.ScrubInterval = true, 10_000, time.Minute
		bad := sealedStore(t, o, "T")
		s := openStore(t, o)
		elapse(10 * time.Second)
		require.Equal(t, "0", s.RuntimeInfo()["damagedRecords"])
		corruptLog(t, fs, base.Range{From: bad.To - 24, To: bad.To}, zeroOut)
		elapse(2 * time.Minute)
		require.Equal(t, "1", s.RuntimeInfo()["damagedRecords"])
		require.Len(t, consume(t, s, base.QueueKey{Topic: "U"}), 3)
		require.Equal(t, map[QueueOffset]string{0: "0", 2: "2"}, consume(t, s, base.QueueKey{Topic: "T"}))
		log, err := vfs.ReadFile(fs, logFile(0))
		require.NoError(t, err)
		rec, err := codec.ParseRecord(log[bad.From:], true)
		require.NoError(t, err)
		require.True(t, record.IsTombstone(&rec) && record.IsSealed(&rec, log[bad.From:]))
	})
}

// Any properties give a record that verifies and keeps them, and no bytes make Parse panic.
func FuzzSealedRecord(f *testing.F) {
	f.Add([]byte("a\x01b"))
	f.Add([]byte(staleChecksum))
	f.Fuzz(func(t *testing.T, props []byte) {
		_, _ = record.Parse(props, record.CheckWhole)
		b, err := record.AppendUnsealed(nil, &codec.Message{Topic: "T", Properties: bytes.Clone(props)})
		if err != nil {
			require.ErrorIs(t, err, codec.ErrPropertiesTooLong)
			return
		}
		record.Seal(b)
		rec, err := record.Parse(b, record.CheckWhole)
		require.NoError(t, err)
		want, got := codec.ParseProperties(props), codec.ParseProperties(rec.Properties)
		delete(want, codec.PropCRC32)
		delete(got, codec.PropCRC32)
		require.Equal(t, want, got)
	})
}
