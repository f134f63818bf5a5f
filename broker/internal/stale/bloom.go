package stale

import (
	"crypto/sha256"
	"encoding/binary"
	"iter"
	"slices"
	"strconv"
	"strings"

	"skylark/codec"
)

// Names that come without limit are kept in Bloom filters. A false positive leads a consumer back, so it repeats messages
// and skips none. A filter has 256 blocks, each an entry of the table.
// With 50,000 names, it is wrong about one in 10,000.
const (
	blockPrefix             = "#" // no topic begins so
	blockBytes, bitsPerName = 1024, 4

	evictedTopics, evictedLightQueues, broadcasters = blockPrefix + "t", blockPrefix + "l", blockPrefix + "b"

	// accounted is an empty entry. It says that each topic either has all its broadcasters noted, or is noted as unrecorded.
	accounted = broadcasters + "-accounted"
	// replicated is an empty entry. It says that the store has, or once had, another replica.
	replicated = broadcasters + "-replicated"
)

// probe is the place of a name in a filter.
type probe struct {
	block string
	bits  [bitsPerName]uint16
}

// probeOf gives all details of one name the same block.
func probeOf(filter, name, detail string) probe {
	sum := sha256.Sum256([]byte(name))
	p := probe{block: filter + strconv.Itoa(int(sum[0]))}
	sum = sha256.Sum256(append(sum[:], detail...))
	for i := range p.bits {
		p.bits[i] = binary.BigEndian.Uint16(sum[2*i:]) % (8 * blockBytes)
	}
	return p
}

func evictedProbe(topic string) probe {
	if codec.IsLMQ(topic) {
		return probeOf(evictedLightQueues, topic, "")
	}
	return probeOf(evictedTopics, topic, "")
}

func broadcasterProbe(group, clientID, topic string, queueID int32) probe {
	return probeOf(broadcasters, group+" "+topic+" "+clientID, strconv.Itoa(int(queueID)))
}

func isBlock(name string) bool { return strings.HasPrefix(name, blockPrefix) }

func (t *Table) has(p probe) bool {
	b := t.topics.Get(p.block)
	return b != nil && len(b.d.Bits) == blockBytes &&
		!slices.ContainsFunc(p.bits[:], func(bit uint16) bool { return b.d.Bits[bit/8]&(1<<(bit%8)) == 0 })
}

// insert is called with mu.
func (t *Table) insert(p probe) {
	if t.has(p) {
		return
	}
	bits := make([]byte, blockBytes)
	if b := t.topics.Get(p.block); b != nil {
		copy(bits, b.d.Bits)
	}
	for _, bit := range p.bits {
		bits[bit/8] |= 1 << (bit % 8)
	}
	t.set(p.block, Deletion{Bits: bits})
	t.changed(p.block)
}

// NoteBroadcast records that a broadcasting consumer reads a queue, and so keeps an offset of it. It does not wait.
func (t *Table) NoteBroadcast(group, clientID, topic string, queueID int32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.insert(broadcasterProbe(group, clientID, topic, queueID))
}

// unrecordedProbe stands for all broadcasters of a topic.
func unrecordedProbe(topic string) probe { return broadcasterProbe("", "", topic, 0) }

// NoteNewStore records that no topic is older than the table. A replica takes its master's word instead.
func (t *Table) NoteNewStore() { t.mark(accounted) }

// NoteReplicas records that a slave may serve reads, which no master hears of. Each replica notes that for itself.
func (t *Table) NoteReplicas() { t.mark(replicated) }

func (t *Table) mark(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.Get(name) == nil {
		t.set(name, Deletion{})
		t.file.MarkChanged()
	}
}

// Accounted is false until Account, if the store comes from RocketMQ or from a release without this table.
func (t *Table) Accounted() bool { return t.Get(accounted) != nil }

// Account takes the topics of such a store for unrecorded.
func (t *Table) Account(topics iter.Seq[string]) {
	for name := range topics {
		if _, _, lite := codec.SplitLiteQueue(name); !lite { // they come in millions, and are popped
			t.NoteUnrecorded(name)
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.set(accounted, Deletion{})
	t.changed(accounted)
}

// NoteUnrecorded records that a topic may have been read where no broadcaster was noted.
func (t *Table) NoteUnrecorded(topic string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.insert(unrecordedProbe(topic))
}

// Unrecorded reports whether a topic may have been read where no broadcaster was noted.
func (t *Table) Unrecorded(topic string) bool { return !t.Accounted() || t.has(unrecordedProbe(topic)) }
