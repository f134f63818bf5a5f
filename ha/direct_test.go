package ha

import (
	"encoding/binary"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/clock"
	"skylark/store"
)

// dozingLink is a master's connection without its goroutines, whose sender seems to doze. The test is the slave.
type dozingLink struct {
	*testing.T
	*HAConnection
	store      *store.MessageStore
	conn, peer net.Conn
	have       []byte
}

func newDozingLink(t *testing.T, near bool, live Live) *dozingLink {
	live.Rule, live.HeartbeatInterval, live.HousekeepingInterval = OneSlave, time.Hour, time.Hour
	g := newGroup(t, live)
	g.live.Load().TransferBatchBytes = batchBytes
	o := g.options("/m")
	o.MappedFileSizeCommitLog, o.MaxMessageSize = 8<<20, 4<<20
	s, err := store.Open(o)
	require.NoError(t, err)
	require.NoError(t, s.Start())
	t.Cleanup(func() { require.NoError(t, s.Close()) })

	ours, theirs := socketPair(t)
	h := NewHAService(Options{Log: s, Clock: clock.System, Slog: quietLog, Live: g.live.Load})
	l := &dozingLink{T: t, HAConnection: newHAConnection(h, ours), store: s, conn: ours, peer: theirs}
	t.Cleanup(l.dropUnsent)
	h.links.add(l.HAConnection)
	l.report()
	<-l.wakeup
	l.near = near
	l.sender.Store(senderDozing)
	return l
}

func (l *dozingLink) put(bodyBytes int) {
	require.Equal(l, store.PutOK, l.store.Put(&codec.Message{Topic: "T", Body: make([]byte, bodyBytes)}).Status)
}

// readFrame reads one frame, which must continue the log.
func (l *dozingLink) readFrame() {
	require.NoError(l, l.peer.SetReadDeadline(time.Now().Add(testWait)))
	var head [headerBytes]byte
	_, err := io.ReadFull(l.peer, head[:])
	require.NoError(l, err)
	h, err := parseHeader(head[:])
	require.NoError(l, err)
	require.EqualValues(l, len(l.have), h.phyOffset)
	body := make([]byte, h.size)
	_, err = io.ReadFull(l.peer, body)
	require.NoError(l, err)
	l.have = append(l.have, body...)
}

func (l *dozingLink) report() {
	require.NoError(l, l.received(binary.BigEndian.AppendUint64(nil, uint64(len(l.have)))))
	l.reported()
}

func (l *dozingLink) hasAll() bool { return string(l.have) == logBytes(l.store, 0) }

func (l *dozingLink) woken() bool { return len(l.wakeup) > 0 }

func TestPutsForANearSlaveShareTheFrameAfterItsReport(t *testing.T) {
	l := newDozingLink(t, true, Live{})
	l.put(10)
	l.readFrame()
	require.True(t, l.hasAll())
	for range 5 {
		l.put(10)
	}
	require.Equal(t, backlogHeld, l.backlog())
	l.report()
	l.readFrame()
	require.True(t, l.hasAll())

	l.put(maxHeldBytes) // too much to hold
	l.readFrame()
	require.True(t, l.hasAll())
	require.False(t, l.woken())
}

func TestDistantSlaveWaitsForNoReport(t *testing.T) {
	l := newDozingLink(t, false, Live{})
	l.put(10)
	l.readFrame()
	l.sentAt = l.sentAt.Add(-nearRoundTrip - time.Microsecond)
	l.report()
	l.put(10)
	require.False(t, l.woken())
	l.put(10)
	require.True(t, l.woken())
}

func TestSenderTakesOverWhatWouldWait(t *testing.T) {
	f := func(live Live, bodyBytes int) {
		t.Helper()
		l := newDozingLink(t, true, live)
		require.NoError(t, l.conn.(*net.TCPConn).SetWriteBuffer(4<<10))
		l.put(bodyBytes)
		require.True(t, l.woken())
		l.put(10)
		var sender sync.WaitGroup
		sender.Go(l.push)
		defer sender.Wait()
		defer l.close(errServiceClosed)
		for !l.hasAll() {
			l.readFrame()
		}
	}
	f(Live{}, batchBytes/2) // the socket is full
	f(Live{}, 2*batchBytes) // the bytes may be cold
	f(Live{MaxBytesInSecond: maxHeldBytes + 1000}, 2*maxHeldBytes+2000)
}

func TestFailedDirectSendEndsTheConnection(t *testing.T) {
	l := newDozingLink(t, true, Live{})
	require.NoError(t, l.conn.(*net.TCPConn).CloseWrite())
	l.put(10)
	require.True(t, l.woken())
	l.push()
	require.Empty(t, l.s.links.list())
}

func TestHeldBytesDoNotNeedAReport(t *testing.T) {
	l := newDozingLink(t, true, Live{})
	l.sender.Store(senderBusy)
	var sender sync.WaitGroup
	sender.Go(l.push)
	defer sender.Wait()
	defer l.close(errServiceClosed)
	for range 5 {
		l.put(10)
		l.readFrame()
		require.True(t, l.hasAll())
	}
}

func TestConcurrentPutsReachBothSlaves(t *testing.T) {
	g := newGroup(t, Live{Rule: InSyncReplicas, InSyncReplicas: 3})
	m := g.master("/m")
	defer m.stop(t)
	a, b := g.slave("/a", m, true), g.slave("/b", m, true)
	defer a.stop(t)
	defer b.stop(t)
	require.Eventually(t, func() bool { return m.ha.InSyncReplicas() == 3 }, testWait, testTick)
	var producers sync.WaitGroup
	for p := range 8 {
		producers.Go(func() {
			for i := range 100 {
				message := waitMessage()
				message.Body = make([]byte, 1+(p*i*37)%3000)
				put := m.Put(message)
				assert.Equal(t, store.PutOK, put.Status)
				assert.GreaterOrEqual(t, min(a.MaxPhyOffset(), b.MaxPhyOffset()), put.EndOffset)
			}
		})
	}
	producers.Wait()
	same(t, m, a)
	same(t, m, b)
}

func TestPutDoesNotWaitForAChangeOfEpochs(t *testing.T) {
	l := newDozingLink(t, true, Live{})
	l.labels.Lock()
	l.put(10)
	require.True(t, l.woken())
	require.Equal(t, backlogDirect, l.backlog(), "nothing was sent")
	l.labels.Unlock()
}
