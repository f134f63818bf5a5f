package stale

import (
	"fmt"
	"strings"
)

// A group's offset in a moved queue of a static topic does not tell whether it has finished the earlier segments. Where that
// matters while their broker is down, the table records how its pops were let in.
const (
	entryPrefix = broadcasters + "-entered "
	entryFormat = entryPrefix + "%q %q %d"
	maxEntered  = 1 << 14
)

// Entry says how the pops of a group were let into a physical queue. The numbers are stored.
type Entry int64

const (
	// NoEntry leaves it to the group's offset: beyond the queue's start, that counts as the end of the earlier segments.
	NoEntry Entry = iota
	// Ahead means that unordered pops have not waited for a former broker that was down.
	Ahead
	// InTurn means that ordered pops had finished the earlier segments.
	InTurn
)

// Place is a clustering group in a physical queue.
type Place struct {
	Group, Topic string
	QueueID      int32
}

func (p Place) name() string { return fmt.Sprintf(entryFormat, p.Group, p.Topic, p.QueueID) }

// EntryAt does not wait.
func (t *Table) EntryAt(p Place) Entry { return Entry(t.millisOf(p.name())) }

// Entered lists the places that have an Entry.
func (t *Table) Entered() (list []Place) {
	for name := range t.topics.All() {
		if p := (Place{}); strings.HasPrefix(name, entryPrefix) {
			_, _ = fmt.Sscanf(name, entryFormat, &p.Group, &p.Topic, &p.QueueID) // name has written it
			list = append(list, p)
		}
	}
	return list
}

// SetEntry returns false if the table has no room.
func (t *Table) SetEntry(p Place, e Entry) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch was := t.EntryAt(p); {
	case was == e:
		return true
	case e == NoEntry:
		t.topics.Set(p.name(), nil)
	case was == NoEntry && t.topics.Len() >= maxEntered && len(t.Entered()) >= maxEntered:
		return false
	default:
		t.set(p.name(), Deletion{Millis: int64(e)})
	}
	t.changed(p.name())
	return true
}
