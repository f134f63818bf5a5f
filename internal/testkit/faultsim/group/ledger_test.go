package group

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"skylark/codec"
)

// ledger is what the clients have been told. An acknowledged operation must hold. One that got an error or
// no answer may take effect at any later time, or never.
type ledger struct {
	mu        sync.Mutex // never held during a request
	messages  map[string]*message
	sent      []*message
	slots     map[slot]string // the body that a producer or a consumer was told is there
	mayExpire map[slot]bool   // the slots whose log files have aged
	entries   map[string]*entry
	// lastLostPop is when a pop last ended without a result. It may have taken messages that then come as
	// retries.
	lastLostPop time.Time
	// ackedCopies are when each popped copy of a message was acknowledged.
	ackedCopies map[string]time.Time
}

// message is what the ledger knows of one message.
type message struct {
	*outgoing
	sentAt       time.Time
	acknowledged bool
	decision     int32 // of a transaction
	// places are where consumers have found it in its topic.
	places map[slot]bool
	// retryOwed means that a send-back was acknowledged and the message has not come again.
	retryOwed bool
	// pops counts its deliveries by POP. ackSent means that the consumer is done with it, whatever the broker
	// said.
	pops    int
	ackSent bool
	// hiddenUntil is the time before which no pop may begin that brings it again.
	hiddenUntil time.Time
	hiddenSince time.Time
}

// single reports whether the message is stored only once. The engines that deliver the other kinds may
// repeat one.
func (m *message) single() bool { return m.kind == plain || m.kind == batch }

func (m *message) visible() bool {
	return m.kind != half || m.decision == codec.SysFlagTransactionCommit
}

// entry is one key of the tables.
type entry struct {
	value string   // the last that was acknowledged
	maybe []string // those of requests that failed since the last audit
}

func (e *entry) allows(value string) bool { return value == e.value || slices.Contains(e.maybe, value) }

func newLedger() ledger {
	return ledger{messages: map[string]*message{}, slots: map[slot]string{}, entries: map[string]*entry{},
		ackedCopies: map[string]time.Time{}, mayExpire: map[slot]bool{}}
}

func (l *ledger) locked(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

func (l *ledger) add(o *outgoing) *message {
	m := &message{outgoing: o, sentAt: time.Now(), places: map[slot]bool{}}
	l.locked(func() { l.messages[m.body], l.sent = m, append(l.sent, m) })
	return m
}

// wrote records a request that sets a key of the tables, or with "" deletes it.
func (l *ledger) wrote(key, value string, acknowledged bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.entries[key]
	if e == nil {
		e = &entry{}
		l.entries[key] = e
	}
	if acknowledged {
		e.value = value
	} else {
		e.maybe = append(e.maybe, value)
	}
}

// entry returns a copy of what is known of a key.
func (l *ledger) entry(key string) (e entry) {
	l.locked(func() {
		if known := l.entries[key]; known != nil {
			e = *known
		}
	})
	return e
}

// auditTables compares the master's tables with the ledger, at a time when no request is under way. From
// then on, what they show of the failed requests must hold too.
func (w *world) auditTables(master *machine) {
	t := w.tablesOf(master)
	for _, key := range slices.Sorted(maps.Keys(w.entries)) {
		e, got := w.entries[key], t[key]
		if name, ok := strings.CutPrefix(key, "user "); ok && got != "" {
			got = w.passwordOf(master, name, append([]string{e.value}, e.maybe...))
		}
		if kind, _, _ := strings.Cut(key, " "); !e.allows(got) {
			w.failf("wrong %s: %s is %q at %v; acknowledged was %q, and in doubt %q", kind, key, got, master,
				e.value, e.maybe)
		}
		*e = entry{value: got}
	}
}

// occupy notes that a message is in a slot. The caller holds mu.
func (w *world) occupy(at slot, m *message) {
	if old, ok := w.slots[at]; ok && old != m.body {
		w.failf("offset given twice: %v had %s and now has %s", at, old, m.body)
	}
	w.slots[at] = m.body
	if at.topic == m.topic {
		if m.places[at] = true; m.single() && len(m.places) == 2 {
			w.failf("stored twice: %s is at %v", m.body, slices.Collect(maps.Keys(m.places)))
		}
	}
}

// arrived checks what any consumer got, and returns its message or nil. The caller holds mu.
func (w *world) arrived(d delivery) *message {
	m := w.messages[d.body]
	switch {
	case m == nil:
		w.failf("never sent: %q at %v", d.body, d.at)
	case !m.visible():
		w.failf("not committed: %s has arrived", m.body)
	case time.Now().Before(m.due):
		w.failf("early: %s has arrived %v before its time", m.body, time.Until(m.due))
	}
	return m
}

// copyName tells the copies of a popped message apart: the original and each retry.
func copyName(d delivery) string {
	return fmt.Sprint(d.receipt.Flag, " ", d.receipt.QueueID, " ", d.receipt.Offset)
}

// popped checks a delivery of the pop that began at the given time. The caller holds mu.
func (w *world) popped(d delivery, began time.Time) *message {
	m := w.arrived(d)
	if m == nil {
		return nil
	}
	if acked, ok := w.ackedCopies[copyName(d)]; ok && acked.Before(began) {
		w.failf("ack undone: %s is popped again as %q", m.body, d.receipt)
	} else if m.hiddenSince.Before(began) && time.Now().Before(m.hiddenUntil) {
		w.failf("pop undone: %s is popped again as %q; acknowledged: %v", m.body, d.receipt, m.ackSent)
	}
	// Only if this is the one copy of the message can nothing else bring it again.
	if m.pops++; m.pops == 1 && m.single() && w.lastLostPop.Before(m.sentAt) {
		m.hiddenSince, m.hiddenUntil = time.Now(), began.Add(invisibleTime-time.Second) // the timer's precision
	}
	return m
}

// owed lists the deliveries that are missing.
func (w *world) owed(found map[string]bool) (owed []string) {
	for _, m := range w.sent {
		switch {
		case m.topic != topic || !m.visible() || !m.acknowledged && len(m.places) == 0 && m.pops == 0:
		case !found[m.body]:
			owed = append(owed, fmt.Sprintf("%s message lost: %s", m.kind, m.body))
		case !m.ackSent:
			owed = append(owed, fmt.Sprintf("lost by POP: %s, which came %d times", m.body, m.pops))
		case m.retryOwed:
			owed = append(owed, fmt.Sprintf("send-back lost: %s", m.body))
		}
	}
	return owed
}
