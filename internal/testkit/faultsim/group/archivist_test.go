package group

import (
	"fmt"
	"maps"
	"slices"

	"skylark/codec"
)

const (
	compactedTopic = "prices"
	reservedTopic  = "history"
	compaction     = "+cleanup.policy=COMPACTION"
	longReserve    = "+reserve.time=1000"
)

func putTopicWith(name string, queues int, attributes string) *codec.Command {
	req := putTopic(name, queues)
	req.Set("attributes", attributes)
	return req
}

// archivist writes to the topics whose messages must outlast the log.
type archivist struct {
	*world
	*session
	topics []string
	stored map[slot]*outgoing // what was acknowledged
	ends   map[string]codec.QueueOffset
	// perhapsDeleted are the keys with a deletion that has failed.
	perhapsDeleted map[string]bool
}

func newArchivist(w *world, s *session) *archivist {
	return &archivist{world: w, session: s, stored: map[slot]*outgoing{}, ends: map[string]codec.QueueOffset{},
		perhapsDeleted: map[string]bool{}}
}

func (a *archivist) setUp(master *machine) {
	if a.compaction {
		a.must(master, putTopicWith(compactedTopic, 1, compaction))
		a.topics = append(a.topics, compactedTopic)
	}
	if a.reserve {
		a.must(master, putTopicWith(reservedTopic, 1, longReserve))
		a.topics = append(a.topics, reservedTopic)
	}
}

func (a *archivist) step() {
	if len(a.topics) == 0 {
		return
	}
	rnd := a.session.rnd
	m := a.newMessage(plain, pick(rnd, a.topics...), 0)
	if m.key = m.body; m.topic == compactedTopic {
		if m.key = fmt.Sprint("key-", rnd.IntN(12)); rnd.IntN(4) == 0 {
			m.body = "" // deletes the key
		}
	}
	answer := a.call(m.request(), fmt.Sprintf("set %s to %q in %s", m.key, m.body, m.topic))
	if !succeeded(answer) {
		a.perhapsDeleted[m.key] = a.perhapsDeleted[m.key] || m.body == ""
		return
	}
	h, _ := stored(answer)
	if h.QueueOffset < a.ends[m.topic] {
		a.failf("renumbered: %s goes on at %d, and had reached %d", m.topic, h.QueueOffset, a.ends[m.topic])
	}
	a.stored[slot{m.topic, 0, h.QueueOffset}], a.ends[m.topic] = m, h.QueueOffset+1
}

// audit reads the topics from their starts. Each key must end with its last acknowledged message, or a later one.
func (a *archivist) audit(master *machine) {
	for _, name := range a.topics {
		acknowledged, read := map[string]slot{}, map[string]delivery{}
		for at, m := range a.stored {
			if at.topic == name && at.offset >= acknowledged[m.key].offset {
				acknowledged[m.key] = at
			}
		}
		for _, d := range a.readQueue(master, codec.ToolsConsumerGroup, slot{topic: name}) {
			if m := a.stored[d.at]; m != nil && m.body != d.body {
				a.failf("offset given twice: %v had %q and now has %q", d.at, m.body, d.body)
			}
			read[d.key] = d
		}
		for _, key := range slices.Sorted(maps.Keys(acknowledged)) {
			at := acknowledged[key]
			switch last, found := read[key]; {
			case found && last.at.offset < at.offset:
				a.fatalf("archived value came back: %s ends at %v with %v in place of %v", key, master, last.at, at)
			case !found && a.stored[at].body != "" && !a.perhapsDeleted[key]:
				a.fatalf("archived message lost: %v lacks %s, which was at %v", master, a.stored[at].body, at)
			}
		}
	}
}
