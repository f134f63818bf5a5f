package faultsim

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"skylark/codec"
)

// message is what the ledger knows of one message.
type message struct {
	id          int
	kind, topic string
	body        string
	sentAt      time.Time
	starts      int // of the broker, when it was sent
	// delay is the least time on its way; dueMillis the earliest wall time of its arrival.
	delay     time.Duration
	dueMillis int64
	// storedFrom and storedBy enclose its store time; the second only that of a plain message.
	storedFrom, storedBy int64
	// transaction is how to end a half message; its CommitOrRollback is the producer's decision so far.
	transaction *codec.EndTransactionRequestHeader

	acknowledged bool
	excused      bool // nothing is promised for it any more
	deleted      bool // with its topic: it must not arrive
	// mayBePurged means that it need not arrive, and purged that it must not.
	mayBePurged, purged bool

	pulled, popped, popAcknowledged bool
	sentBackAt                      time.Time // zero unless its retry is owed
}

func (m *message) String() string { return fmt.Sprintf("%s message %d of %s", m.kind, m.id, m.topic) }

// visible tells whether consumers may get it.
func (m *message) visible() bool {
	return !m.deleted && (m.transaction == nil || m.transaction.CommitOrRollback == codec.SysFlagTransactionCommit)
}

// slot is a place in a queue.
type slot struct {
	topic   string
	queueID int32
	offset  codec.QueueOffset
}

// occupant is the message that a producer or a consumer was told is in a slot.
type occupant struct {
	*message
	phyOffset codec.PhyOffset
	since     time.Time
}

type ledger struct {
	messages []*message
	slots    map[slot]occupant
	purgedTo map[string][queues]codec.QueueOffset // the ends of a topic's queues at its last purge
	purgedAt int64                                // the highest time that the clock had shown at the last purge
	starts   int
	stepped  bool // the clock has
}

func newLedger() ledger {
	return ledger{slots: make(map[slot]occupant), purgedTo: map[string][queues]codec.QueueOffset{}}
}

func (l *ledger) started() { l.starts++ }

// idDigits begin every body.
const idDigits = 5

// find is the message of a body, nil if none was sent with it.
func (l *ledger) find(body []byte) *message {
	id, err := strconv.Atoi(string(body[:min(len(body), idDigits)]))
	if err != nil || id < 0 || id >= len(l.messages) {
		return nil
	}
	return l.messages[id]
}

// excuseRecord gives up the message of a damaged record. The loss of a POP checkpoint costs the retries that are open.
func (l *ledger) excuseRecord(rec *codec.Record) {
	if m := l.find(rec.Body); m != nil && m.body == string(rec.Body) {
		m.excused = true
	}
	if tags, _ := rec.Property(codec.PropTags); string(tags) == "ck" {
		for _, m := range l.messages {
			m.popAcknowledged = m.popAcknowledged || m.popped
		}
	}
}

// excuseSince gives up what ASYNC_FLUSH had acknowledged shortly before a power loss.
func (l *ledger) excuseSince(horizon time.Time) {
	for _, m := range l.messages {
		m.acknowledged = m.acknowledged && m.sentAt.Before(horizon)
		if !m.sentBackAt.Before(horizon) {
			m.sentBackAt = time.Time{}
		}
	}
	maps.DeleteFunc(l.slots, func(_ slot, o occupant) bool { return !o.since.Before(horizon) })
}

// owed lists the deliveries that are missing.
func (l *ledger) owed() (owed []string) {
	for _, m := range l.messages {
		switch {
		case !m.acknowledged || m.excused || m.mayBePurged || !m.visible():
		case !m.pulled:
			owed = append(owed, m.String()+" by pull")
		case !m.popAcknowledged:
			owed = append(owed, fmt.Sprintf("%v by POP (popped before: %v)", m, m.popped))
		case !m.sentBackAt.IsZero():
			owed = append(owed, m.String()+" as a retry")
		}
	}
	return owed
}

// occupy notes that a message is in a slot.
func (w *world) occupy(at slot, m *message, phyOffset codec.PhyOffset) {
	if at.offset < w.purgedTo[at.topic][at.queueID] && !m.excused {
		w.t.Fatalf("a purged offset is in use: %v has %v", at, m)
	}
	if old, ok := w.slots[at]; !ok {
		w.slots[at] = occupant{m, phyOffset, time.Now()}
	} else if old.message != m {
		w.t.Fatalf("offset given twice: %v had %v and now has %v", at, old.message, m)
	}
}

// arrived checks a record that a consumer got from a topic, and returns its message.
func (w *world) arrived(topic string, rec *codec.Record) *message {
	m := w.find(rec.Body)
	if m == nil || m.body != string(rec.Body) {
		if slices.ContainsFunc(w.messages, func(m *message) bool { return m.excused && len(m.body) == len(rec.Body) }) {
			return nil // damaged in memory, where only the scrubber looks at checksums
		}
		w.t.Fatalf("never sent: %.20q in %s", rec.Body, topic)
	}
	switch {
	case m.excused:
	case m.purged:
		w.t.Fatalf("came back after a purge: %v, in %s", m, rec.Topic)
	case w.outlived(m, rec):
		w.t.Fatalf("outlived its retention: %v, in %s", m, rec.Topic)
	case m.deleted:
		w.t.Fatalf("came back from a deleted topic: %v, in %s", m, rec.Topic)
	case topic != m.topic && topic != retryTopic, !m.visible():
		w.t.Fatalf("must not arrive: %v, in %s", m, topic)
	// Across a restart a delay is measured on the wall clock.
	case time.Since(m.sentAt) < m.delay && (m.starts == w.starts || !w.stepped),
		max(w.latestWall, w.clock.Millis()) < m.dueMillis-time.Second.Milliseconds():
		w.t.Fatalf("arrived early: %v after %v", m, time.Since(m.sentAt))
	}
	return m
}
