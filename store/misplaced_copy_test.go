package store

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/record"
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
			if c.position < 0 {
				c.position = record.BodyAt + 4 + int64(len(m.Body)) + 1
			}
			synctest.Wait()
			require.NoError(t, fs.Corrupt(logFile(0), p+c.position, 1, flipBit))
			copyLog(t, master, h.MessageStore, 0, 4096, rand.New(rand.NewPCG(1, 1)))
			require.NoError(t, h.Lead())
			h.confirm(h.MaxPhyOffset())
			require.Equal(t, want, consume(t, h.MessageStore, base.QueueKey{Topic: "T"}))
			require.Equal(t, master.NextOffset("T", 0), h.NextOffset("T", 0))
		})
	}
}
