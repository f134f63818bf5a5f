package checkpoint

import (
	"encoding/binary"
	"fmt"
	"maps"
	"slices"

	"skylark/store/internal/base"
)

// The table of complete marks is binary, so that a million queues take a few MiB and are read in milliseconds. A row is:
//
//	1 byte   length of the topic; 0 = that of the row before
//	         the topic
//	varints  2·queue id + 1 for a batch queue, min, max-min, MinPhy, MaxPhy-MinPhy; of a batch queue also first and next

// typicalRowBytes is the room that Grow makes for a row.
const typicalRowBytes = 20

// Grow makes room for n queues. Complete must be set before.
func (m *QueueMarks) Grow(n int) {
	if m.Complete {
		m.table = slices.Grow(m.table, n*typicalRowBytes)
	} else {
		m.Queues = make(map[base.QueueKey]QueueMark)
	}
}

// Add adds the mark of a queue, after Grow.
func (m *QueueMarks) Add(k base.QueueKey, q QueueMark) {
	if !m.Complete {
		m.Queues[k] = q
		return
	}
	name := ""
	if k.Topic != m.lastTopic {
		name, m.lastTopic = k.Topic, k.Topic
	}
	b := append(append(m.table, byte(len(name))), name...)
	fields := []int64{2 * int64(k.QueueID), q.MinOffset, q.MaxOffset - q.MinOffset, q.MinPhy, q.MaxPhy - q.MinPhy,
		q.First, q.Next}
	if q.Batch {
		fields[0]++
	} else {
		fields = fields[:5]
	}
	for _, v := range fields {
		b = binary.AppendVarint(b, v)
	}
	m.table = b
}

// All yields the marks in no order.
func (m *QueueMarks) All(yield func(base.QueueKey, QueueMark) bool) {
	if !m.Complete {
		maps.All(m.Queues)(yield)
		return
	}
	_ = readTable(m.table, func(k base.QueueKey, q QueueMark) bool { // it was checked when it was loaded
		_, void := m.void[k.Topic]
		return void || yield(k, q)
	})
}

func readTable(b []byte, yield func(base.QueueKey, QueueMark) bool) error {
	for topic := ""; len(b) > 0; {
		n := int(b[0])
		if n > 0 && n < len(b) {
			topic = string(b[1 : 1+n])
		}
		if n >= len(b) || topic == "" || n > 0 && !base.IsTopicDirName(topic) {
			return fmt.Errorf("%w: a row has no topic", errQueueMarks)
		}
		b = b[1+n:]
		var f [7]int64
		for i := 0; i < 5+2*int(f[0]&1); i++ {
			if f[i], n = binary.Varint(b); n <= 0 {
				return fmt.Errorf("%w: a row of %s is cut short", errQueueMarks, topic)
			}
			b = b[n:]
		}
		if !yield(base.QueueKey{Topic: topic, QueueID: int32(f[0] >> 1)}, QueueMark{MinOffset: f[1], MaxOffset: f[1] + f[2],
			MinPhy: f[3], MaxPhy: f[3] + f[4], Batch: f[0]&1 != 0, First: f[5], Next: f[6]}) {
			break
		}
	}
	return nil
}
