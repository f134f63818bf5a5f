package pop

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"skylark/broker/offset"
	"skylark/codec"
	"skylark/store"
)

// revivedStore has the records that the timer has delivered to one revive queue. An index is both offsets of a record.
type revivedStore struct {
	emptyStore
	records [][]byte
	// returned are the popped messages that were read to be returned.
	returned []codec.QueueOffset
	marks    []string // the bodies of what was appended
	reads    int
}

func (s *revivedStore) Append(m *codec.Message) store.PutResult {
	s.marks = append(s.marks, string(m.Body))
	raw, _ := codec.AppendRecordV1(nil, m) // a mark goes straight to the queue
	s.records = append(s.records, raw)
	return s.emptyStore.Append(m)
}

func (s *revivedStore) MaxOffset(string, int32) codec.QueueOffset {
	return codec.QueueOffset(len(s.records))
}

func (s *revivedStore) QueueEntries(topic string, _ int32, from codec.QueueOffset, n int) (list []store.QueueEntry) {
	if topic == "T" {
		s.returned = append(s.returned, from)
		return nil
	}
	for i := int(from); i < min(int(from)+n, len(s.records)); i++ {
		list = append(list, store.QueueEntry{PhyOffset: codec.PhyOffset(i)})
	}
	return list
}

func (s *revivedStore) ReadRecord(p codec.PhyOffset, buf []byte) ([]byte, error) {
	s.reads++
	return append(buf[:0], s.records[p]...), nil
}

// runRevival runs a script with a letter for each step. The timer delivers the check point (c), its ack (a), another check
// point (o), or one of the same name with another invisible time (i). A check point of two messages (d) may have the first
// put again (r) and the second acknowledged (b). The revive service does a round (.), another broker takes over (!), one
// starts with a revive offset beyond its queue (>), is killed and starts again (x), or is promoted with such an offset (p).
// A killed one has dealt with the first message (k), or an hour passes (h).
func runRevival(t *testing.T, script string, replicas bool) *revivedStore {
	st := &revivedStore{}
	synctest.Test(t, func(t *testing.T) {
		s := emptyService(t, func() bool { return false })
		defer s.Close()
		s.o.Store, s.o.HasReplicas = st, func() bool { return replicas }
		deliver := func(m *codec.Message, err error) {
			require.NoError(t, err)
			m.StoreTimestamp = time.Now().UnixMilli()
			raw, err := codec.AppendRecordV1(nil, m)
			require.NoError(t, err)
			st.records = append(st.records, raw)
		}
		r := &s.revive
		r.begin()
		for _, step := range script {
			ck := &CheckPoint{BrokerName: "b", Topic: "T", Group: "g", StartOffset: 3, Num: 1, PopTime: 1000, Invisible: 1000}
			switch step {
			case 'o':
				ck.StartOffset = 4
			case 'i':
				ck.Invisible = 1500
			case 'd':
				ck.Num = 2
			case 'r':
				ck.RePut = "1"
			case 'a', 'b':
				a := ck.ack(3 + codec.QueueOffset(step-'a'))
				deliver(s.ackRecord(&a, 0, 2000))
			case '>':
				s.commit(&queue{queueKey: queueKey{s.reviveTopic, codec.ReviveGroup, 0}}, st.MaxOffset("", 0)+1)
				require.NoError(t, s.o.Offsets.Save())
				fallthrough
			case 'x':
				s.o.Offsets = offset.New(offset.Options{FS: s.o.FS, ConfigDir: "/config", Clock: s.o.Clock, Log: s.o.Log})
				require.NoError(t, s.o.Offsets.Load())
				require.NoError(t, s.Load())
				if s.CorrectReviveOffsets() {
					require.NoError(t, s.o.Offsets.Save())
				}
				r.begin()
			case 'p':
				s.commit(&queue{queueKey: queueKey{s.reviveTopic, codec.ReviveGroup, 0}}, st.MaxOffset("", 0)+1)
				r.begin()
				s.CorrectReviveOffsets()
			case 'k':
				s.returnedBefore = map[checkPointAt]uint32{{}: 1}
			case 'h':
				time.Sleep(time.Hour)
			case '!':
				r.begin()
			case '.':
				r.caughtUp = true
				r.reviveQueue(&r.queues[0])
				require.Empty(t, r.queues[0].cks, "all are over")
				at, _ := s.o.Offsets.Query(codec.ReviveGroup, s.reviveTopic, 0)
				require.Equal(t, r.queues[0].next-1, at, script)
			}
			if strings.ContainsRune("coidr", step) {
				deliver(s.checkPointRecord(ck, 0))
			}
		}
	})
	return st
}

func TestRepeatedCheckPointReturnsNothing(t *testing.T) {
	f := func(script string, wantReturned ...codec.QueueOffset) {
		t.Helper()
		assert.Equal(t, wantReturned, runRevival(t, script, false).returned, script)
	}
	f("c.", 3)
	f("cca.")     // both copies wait at once
	f("ca.c.")    // the first is done with
	f("ca.!c.")   // by the old master
	f("c.!c.", 3) // which has returned the message
	f("c!ca.")    // or has not read it
	f("ca.!co.", 4)
	f("drb.", 3, 3)       // the ack finds its check point behind another of that name
	f("cia.", 3)          // Java has changed the invisible time in the millisecond of the pop, and acknowledged the old receipt
	f("c.>.c.", 3, 3)     // the log has lost its end, perhaps with the returned message
	f("c.>c.", 3, 3)      // the timer is quicker than the first round
	f("c.>cbo.", 3, 3, 4) // and fills the queue up to the offset
	f("c.>obbx.", 3, 4)   // the correction outlasts a kill
	f(">cbox.", 3, 4)     // also that of an empty queue
	f("c.pobb.", 3, 4)    // the revive service has seen the offset before it was corrected
}

func TestStartReadsOnlyRecentCheckPoints(t *testing.T) {
	const old = 100
	script := strings.Repeat("a", old) + "hca."
	before, after := runRevival(t, script, false), runRevival(t, script+"!c.", false)
	require.Empty(t, after.returned)
	require.Equal(t, 4, after.reads-before.reads, "the two recent records, one old one, and the repeat")
}

func TestReturnedMessagesAreMarkedForReplicas(t *testing.T) {
	const rest = `"bn":"b","c":"g","pt":1000,"q":0,"so":3,"t":"T"}`
	f := func(script string, want ...string) {
		t.Helper()
		assert.Equal(t, want, runRevival(t, script, true).marks, script)
		assert.Empty(t, runRevival(t, script, false).marks, script)
	}
	f("ca.")
	f("d.", `{"ao":-1,"aol":[3,4],`+rest)
	f("db.", `{"ao":3,`+rest)
	f("kd.", `{"ao":4,`+rest)
	require.Equal(t, []codec.QueueOffset{3}, runRevival(t, "kcr..", true).returned, "what was put again has no mark")
}
