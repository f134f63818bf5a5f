package roster

import (
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"skylark/codec"
	"skylark/internal/chans"
	"skylark/internal/clock"
	"skylark/internal/shared/insight"
)

const (
	// maxWait is well below the timeouts of clients.
	maxWait    = time.Second
	maxWaiters = 1 << 16
	// maxOffered bounds the entries that a slave gives to its master in one request.
	maxOffered = 256
)

// Confirmed reports whether the entry is as safe as an acknowledged message.
func (e *Entry) Confirmed() bool { return e.confirmed.Load() }

// Saved reports whether SaveEntry has returned.
func (e *Entry) Saved() bool { return e.saved.Load() }

// SaveEntry is Save for a reader that is served without being confirmed.
func (t *Table) SaveEntry(e *Entry) {
	t.Save()
	e.saved.Store(true)
}

// Await asks for a Confirm, and calls done when that has confirmed the entry, or after maxWait. Unless the confirmation is
// required, any outcome ends the wait. Await returns false if too many wait. Neither it nor done may block.
func (t *Table) Await(e *Entry, required bool, c clock.Clock, done func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.waiters) >= maxWaiters {
		return false
	}
	end := sync.OnceFunc(done)
	timer := c.AfterFunc(maxWait, end)
	t.waiters = append(t.waiters, func() {
		if e.Confirmed() || !required {
			timer.Stop()
			end()
		}
	})
	chans.Notify(t.urgent)
	return true
}

// Urgent signals that somebody waits for a Confirm.
func (t *Table) Urgent() <-chan struct{} { return t.urgent }

// Confirm saves the table, and calls replicate if it has new entries. That waits until the replica group has the state
// records of a master, or the Offer of a slave.
func (t *Table) Confirm(onSlave bool, replicate func() error) {
	t.mu.Lock()
	waiters := t.waiters
	t.waiters = nil
	t.mu.Unlock()
	var added []*Entry
	for r, e := range t.all() {
		if !e.Confirmed() && r != slaveBurst {
			t.mu.Lock()
			t.share(r, e, !onSlave || e.shared.Load())
			t.mu.Unlock()
			added = append(added, e)
		}
	}
	if t.Save(); len(added) > 0 && replicate() != nil {
		added = nil
	}
	t.mu.Lock()
	for _, e := range added {
		if e.shared.Load() {
			e.confirmed.Store(true)
			t.file.MarkChanged()
		}
	}
	t.mu.Unlock()
	for _, done := range waiters {
		done()
	}
}

// Offer returns some of the entries that only this slave has, for its master's Adopt.
func (t *Table) Offer() string {
	var keys []string
	for r, e := range t.all() {
		if !e.shared.Load() && r != slaveBurst && r != masterBurst {
			keys = append(keys, keyOf(r))
		}
	}
	// Those that the master does not take must not keep the others out.
	rand.Shuffle(len(keys), func(i, j int) { keys[i], keys[j] = keys[j], keys[i] })
	return strings.Join(keys[:min(len(keys), maxOffered)], "\n")
}

// Adopt adds the entries of an Offer. It tells adding of each new broadcasting client first.
func (t *Table) Adopt(offer string, hasTopic func(string) bool, adding func(insight.Reader)) error {
	for key := range strings.Lines(offer) {
		r, err := parseKey(key)
		if err != nil {
			return err
		}
		if r == gap || r == inherited || hasTopic(r.Topic) && len(r.Group) <= codec.MaxRetryTopicLength {
			if r.Group != "" && r.Client != "" && t.get(r) == nil {
				adding(r)
			}
			t.Note(r, nil, false)
		}
	}
	return nil
}
