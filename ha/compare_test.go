package ha

import (
	"bytes"
	"errors"
	"net"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/socket"
	"skylark/internal/testkit/badmap"
	"skylark/internal/vfs"
	"skylark/store"
	"skylark/zerocopy"
)

// uncutLog is a log that notes a cut instead of making it.
type uncutLog struct {
	FollowLog
	cut        bool
	unreadable []byte // served in place of the log, if not nil
}

func (l *uncutLog) TruncateLog(store.PhyOffset) error { l.cut = true; return nil }
func (l *uncutLog) DropLog(bool) error                { l.cut = true; return nil }

func (l *uncutLog) ReadLog(from store.PhyOffset, n int) (zerocopy.Segment, bool) {
	seg, ok := l.FollowLog.ReadLog(from, n)
	if l.unreadable != nil {
		seg.Bytes = l.unreadable[:len(seg.Bytes)]
	}
	return seg, ok
}

// restamp changes the last byte of a record's store timestamp, but never to zero. These records have no store host, so a
// zero there would look like the start of a zeroed page.
func restamp(record []byte) { record[63] = record[63]%255 + 1 }

func TestCompareTellsDamageFromDivergence(t *testing.T) {
	s := newGroup(t, Live{}).master("/s")
	defer s.stop(t)
	fill(t, s.MessageStore, 10, "a")
	own := []byte(logBytes(s.MessageStore, 0))
	second, _ := codec.RecordSize(own)
	compare := func(log *uncutLog, master []byte, piece int) error {
		f := newFollower(log, quietLog)
		from, err := f.begin(0, nil)
		require.NoError(t, err)
		for b := range slices.Chunk(master[from:], piece) {
			if err := f.take(b); err != nil {
				return err
			}
		}
		require.EqualValues(t, len(own), f.check)
		return nil
	}
	f := func(wantCut bool, change func(master []byte)) {
		t.Helper()
		master := bytes.Clone(own)
		change(master)
		for _, piece := range []int{1, 50, len(own)} {
			log := &uncutLog{FollowLog: s}
			require.Equal(t, wantCut, compare(log, master, piece) != nil)
			require.Equal(t, wantCut, log.cut)
		}
	}
	for i := range recordBornAt {
		f(false, func(b []byte) { b[second+i] ^= 4 })
	}
	f(false, func(b []byte) { b[89]++ }) // the first body
	f(false, func(b []byte) { b[len(b)-4]++ })
	for i := range 2 * second {
		f(false, func(b []byte) { clear(b[second+i:][:512]) })
	}
	f(true, func(b []byte) { restamp(b[second:]) }) // the same message, sent again
	f(true, func(b []byte) { b[89]++; restamp(b[second:]) })

	unreadable := badmap.New(t, 4096)
	require.ErrorIs(t, compare(&uncutLog{FollowLog: s, unreadable: unreadable}, own, 100), vfs.ErrFault)
	ours, theirs := net.Pipe()
	defer theirs.Close()
	p := frameWriter{sock: socket.New(ours, false)}
	p.body(zerocopy.Segment{Bytes: unreadable})
	require.ErrorIs(t, p.write(), vfs.ErrFault)
}

// The slave still has an older file, so the comparison begins in the middle of its own log.
func TestCompareKeepsARecordThatIsDamagedAtTheStartOfTheMastersLog(t *testing.T) {
	s := newGroup(t, Live{}).master("/s")
	defer s.stop(t)
	second := store.PhyOffset(s.LogFileBytes())
	for s.MaxPhyOffset() < second+2000 {
		fill(t, s.MessageStore, 10, "a")
	}
	requireOnlyAnotherFirstMessageCuts(t, s.MessageStore, second, 0, second)
}

// The comparison begins behind the record's head, which alone tells another message from a damaged copy.
func TestCompareFindsAnotherMessageInALongRecordAtTheStartOfAFile(t *testing.T) {
	s := newGroup(t, Live{}).master("/s")
	defer s.stop(t)
	second, body := store.PhyOffset(s.LogFileBytes()), bytes.Repeat([]byte("a"), 7000)
	for s.MaxPhyOffset() <= second {
		require.Equal(t, store.PutOK, s.Put(&codec.Message{Topic: "T", Body: body}).Status)
	}
	theirs := []byte(logBytes(s.MessageStore, 0))
	restamp(theirs[second:])
	copy(theirs[second:], bytes.Replace(theirs[second:], body, bytes.ToUpper(body), 1))
	log := &uncutLog{FollowLog: s}
	f := newFollower(log, quietLog)
	f.window = 1000
	for err := errAgain; errors.Is(err, errAgain) && !log.cut; {
		from, beginErr := f.begin(0, &Range{0, s.MaxPhyOffset()})
		require.NoError(t, beginErr)
		err = f.take(theirs[from:])
	}
	require.True(t, log.cut, "the slave confirms a message that it does not have")
}

// A group that has switched to controllers has a log from before its first epoch, which a RocketMQ master does not send.
func TestCompareKeepsARecordThatIsDamagedAtTheStartOfTheFirstEpoch(t *testing.T) {
	s := newGroup(t, Live{}).master("/s")
	defer s.stop(t)
	fill(t, s.MessageStore, 10, "a")
	first := s.MaxPhyOffset()
	fill(t, s.MessageStore, 10, "b")
	requireOnlyAnotherFirstMessageCuts(t, s.MessageStore, first, first, 0)
}

// requireOnlyAnotherFirstMessageCuts changes the master's record at first, where the comparison must begin.
func requireOnlyAnotherFirstMessageCuts(t *testing.T, s *store.MessageStore, first, floor, masterFrom store.PhyOffset) {
	compare := func(change func(master []byte)) (cut bool) {
		master, log := []byte(logBytes(s, first)), &uncutLog{FollowLog: s}
		change(master)
		f := newFollower(log, quietLog)
		f.floor = floor
		from, err := f.begin(0, &Range{masterFrom, s.MaxPhyOffset()})
		require.NoError(t, err)
		require.Equal(t, first, from)
		err = f.take(master)
		require.Equal(t, log.cut, err != nil)
		return log.cut
	}
	require.False(t, compare(func(b []byte) { clear(b[:512]) }))
	require.False(t, compare(func(b []byte) { b[89]++ }))
	require.True(t, compare(restamp), "another message")
}

// A RocketMQ master sends only heartbeats when the file that a slave needs next has expired.
func TestCopyGoesOnWhenItsFileExpiresAtARocketMQMaster(t *testing.T) {
	for name, copied := range map[string]int{"before the first frame": 0, "after it": 100} {
		t.Run(name, func(t *testing.T) {
			log := new(simLog)
			f := newFollower(log, quietLog)
			f.whole = true
			from, err := f.begin(0, &Range{simFile, 4 * simFile})
			require.NoError(t, err)
			require.NoError(t, f.received(append(appendHeader(nil, header{from, copied}), make([]byte, copied)...), 0))
			heartbeat := appendHeader(nil, header{from + store.PhyOffset(copied), 0})
			require.ErrorIs(t, f.received(bytes.Repeat(heartbeat, quietHeartbeats), 0), errAgain)
			from, err = f.begin(0, &Range{2 * simFile, 4 * simFile})
			require.NoError(t, err)
			require.EqualValues(t, 2*simFile, from)
			require.Empty(t, log.bytes)
		})
	}
}
