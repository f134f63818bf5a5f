package store

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/record"
	"skylark/store/internal/recovery"
)

// A new replica has no entry yet to compare these fields with. Only fillers have a checksum by default.
func TestMisplacedCopyIsNotTakenForANewTopic(t *testing.T) {
	const queueIDAt, queueOffsetAt = record.QueueIDAt + 3, record.QueueOffsetAt + 7
	for name, c := range map[string]struct {
		id       int32
		topic    string
		offsets  []QueueOffset // the last one is damaged, or the filler before it
		position int64         // negative: the topic
	}{
		"queue id":             {id: 1, topic: "T", offsets: []QueueOffset{0, 1, 2}, position: queueIDAt},
		"topic":                {topic: "U", offsets: []QueueOffset{0, 1, 2}, position: -1},
		"queue id of a first":  {id: 1, topic: "T", offsets: []QueueOffset{3}, position: queueIDAt},
		"topic at offset zero": {topic: "U", offsets: []QueueOffset{0}, position: -1},
		"next offset":          {id: 1, topic: "T", offsets: []QueueOffset{9}, position: queueIDAt},
		"later offset":         {id: 1, topic: "T", offsets: []QueueOffset{20}, position: queueIDAt},
		"offset of a filler":   {topic: "T", offsets: []QueueOffset{12}, position: queueOffsetAt},
	} {
		withHeirs(t, name, SimpleCQ, func(t *testing.T, h *heir) {
			fs, o := vfs.NewMem(), h.options()
			o.FS, o.ConfirmedOnly, o.EnabledAppendPropCRC = fs, false, c.position != queueOffsetAt
			master, want := openStore(t, o), map[QueueOffset]string{}
			add := func(topic string, id int32, at QueueOffset) (p int64, m codec.Message) {
				p, m = int64(master.MaxPhyOffset()), copyOf(topic, at, 1)
				m.QueueID = id
				_, _, err := master.AppendCopies([]codec.Message{m}, master.NextOffset(topic, id))
				require.NoError(t, err)
				require.NoError(t, master.Flush())
				if topic == "T" && id == 0 {
					want[at] = string(m.Body)
				}
				return p, m
			}
			for at := range QueueOffset(9) {
				add("T", 0, at)
			}
			var p int64
			var m codec.Message
			for _, at := range c.offsets {
				p, m = add(c.topic, c.id, at)
			}
			position := c.position
			if position < 0 {
				position = record.BodyAt + 4 + int64(len(m.Body)) + 1
			}
			add("T", 0, master.NextOffset("T", 0))
			synctest.Wait()
			require.NoError(t, fs.Corrupt(logFile(0), p+position, 1, flipBit))
			copyLog(t, master, h.MessageStore, 0, 4096, rand.New(rand.NewPCG(1, 1)))
			require.NoError(t, h.Lead())
			h.confirm(h.MaxPhyOffset())
			require.Equal(t, want, consume(t, h.MessageStore, base.QueueKey{Topic: "T"}))
			require.Equal(t, master.NextOffset("T", 0), h.NextOffset("T", 0))
		})
	}
}

func TestMisplacedCopyIsFetchedFromAReplica(t *testing.T) {
	for damaged := range 3 {
		synctest.Test(t, func(t *testing.T) {
			fs, q := vfs.NewMem(), new(quorum)
			master, k := q.start(t, fs, func(o *Options) { o.EnabledAppendPropCRC = true }), base.QueueKey{Topic: "T"}
			var p []int64
			for at := range QueueOffset(3) {
				p = append(p, mustCopy(t, master, copyOf(k.Topic, 5+at, 1)).From)
			}
			require.NoError(t, master.Flush())
			synctest.Wait()
			want := consume(t, master, k)
			q.logs = []string{logBytes(master)}
			require.NoError(t, fs.Corrupt(logFile(0), p[damaged]+record.QueueIDAt+3, 1, flipBit))
			s := q.start(t, vfs.NewMem())
			s.Follow()
			copyLog(t, master, s, 0, 4096, rand.New(rand.NewPCG(1, 1)))
			elapse(time.Second)
			require.True(t, s.AwaitsQueueEnds())
			require.False(t, s.HasQueue("T", 1))
			q.up.Store(true)
			elapse(recovery.MaxRestoreDelay)
			require.False(t, s.AwaitsQueueEnds())
			require.Equal(t, want, consume(t, s, k))
		})
	}
}

// The deletion between two copies may be unknown to a replica.
func TestCopiesWithoutAChecksumStillBeginANewTopic(t *testing.T) {
	for _, first := range []QueueOffset{0, 2} {
		synctest.Test(t, func(t *testing.T) {
			var log []byte
			want := map[QueueOffset]string{}
			for i, at := range []QueueOffset{0, 1, 2, 3, 4, first, first + 1} {
				m := copyOf("T", at, 1)
				m.Body = []byte{'a' + byte(i)}
				rec, err := codec.AppendRecord(nil, &m)
				require.NoError(t, err)
				codec.PatchRecord(rec, at, PhyOffset(len(log)), 1)
				log = append(log, rec...)
				if i > 4 {
					want[at] = string(m.Body)
				}
			}
			s := new(quorum).start(t, vfs.NewMem())
			s.Follow()
			require.NoError(t, s.AppendLog(0, log))
			require.NoError(t, s.Flush())
			elapse(time.Second)
			require.Equal(t, want, consume(t, s, base.QueueKey{Topic: "T"}))
		})
	}
}
