// Package roster lists the consumers that keep their own offsets, so that no queue is removed while one of them is away.
//
// A client stays on the list until its group or topic is deleted, because no time of absence proves that it is gone.
// The list has no positions: a consumer pulls far ahead of what it has consumed.
package roster

import (
	"iter"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"

	"skylark/codec"
	"skylark/internal/cowtable"
	"skylark/internal/persist"
	"skylark/internal/shared/insight"
	"skylark/internal/tablelog"
)

// Beyond these limits, clients are listed as insight.OtherClients.
const (
	maxClientsOfTopic = 2048 // in each group
	maxClients        = 1 << 14
	maxClientIDBytes  = 255
)

// maxEntries bounds the table. Beyond it, the table has a gap.
const maxEntries = 2 * maxClients

// These entries stand for no reader. They are saved and replicated like the others.
var (
	gap       = insight.Reader{}                    // see HasGap
	inherited = insight.Reader{Client: "inherited"} // see Inherited
)

// Entry is the state of a reader on the list.
type Entry struct {
	// confirmed says that the replica group has the entry. Until then, no state record takes it from this replica.
	confirmed atomic.Bool
	// shared says that the entry belongs in the state records.
	shared atomic.Bool
	// saved says that SaveEntry has returned.
	saved atomic.Bool
	// lasting says that no heartbeat or EndBurst removes the entry, as when it comes from another broker or run.
	lasting atomic.Bool
	// senders counts the connections that have pulled without a client id and are not named yet. Table.mu guards it.
	senders int
}

// Table is the list, as a tablelog.Shared.
type Table struct {
	file      persist.JSONTable[stored]
	log       *slog.Logger
	unshared  tablelog.Dirty[insight.Reader]
	urgent    chan struct{} // somebody waits
	added     atomic.Int32  // since EndBurst
	signature signature
	// naming keeps a copy of the table from seeing half of a Name, Forget or EndBurst. No event loop takes it.
	naming sync.RWMutex

	mu      sync.Mutex                             // of changes
	clients cowtable.Nested[cowtable.Table[Entry]] // by group, topic and client id
	count   int
	waiters []func()
}

func (t *Table) get(r insight.Reader) *Entry { return t.clients.Get(r.Group, r.Topic).Get(r.Client) }

func clone(r insight.Reader) insight.Reader {
	return insight.Reader{Group: strings.Clone(r.Group), Topic: strings.Clone(r.Topic), Client: strings.Clone(r.Client)}
}

// set takes nil to remove a reader. The caller holds mu.
func (t *Table) set(r insight.Reader, e *Entry) {
	r = clone(r)
	if old := t.get(r); old != nil {
		t.share(r, old, false)
	}
	clients := t.clients.Get(r.Group, r.Topic)
	if clients == nil {
		clients = new(cowtable.Table[Entry])
	}
	t.count -= clients.Len()
	clients.Set(r.Client, e)
	if t.count += clients.Len(); clients.Len() == 0 {
		clients = nil
	}
	t.clients.Set(r.Group, r.Topic, clients)
	t.file.MarkChanged()
}

// share is called with mu.
func (t *Table) share(r insight.Reader, e *Entry, shared bool) {
	if e.shared.Swap(shared) != shared {
		t.unshared.Add(clone(r))
	}
}

// Note adds a reader. from, which may be nil, is its connection. The entry is nil if such readers are not listed.
// Note does not wait, and takes no lock when it is repeated.
func (t *Table) Note(r insight.Reader, from *Sender, onSlave bool) *Entry {
	if e := t.get(r); e != nil && (r.Client != "" || from.countsIn(r, e)) {
		return e
	} else if codec.IsRetryTopic(r.Topic) || codec.IsLMQ(r.Topic) || codec.IsLMQ(r.Group) || insight.IsOwnGroup(r.Group) {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.add(r, from, onSlave)
}

// add is called with mu.
func (t *Table) add(r insight.Reader, from *Sender, onSlave bool) *Entry {
	clients := t.clients.Get(r.Group, r.Topic)
	if t.get(r) == nil && r.Client != "" && r.Group != "" && (t.count >= maxClients || len(r.Client) > maxClientIDBytes ||
		clients != nil && clients.Len() >= maxClientsOfTopic) {
		r.Client = insight.OtherClients
	}
	if t.get(r) == nil && t.count >= maxEntries {
		r = gap
	}
	e := t.get(r)
	if e == nil {
		e = new(Entry)
		t.set(r, e)
		t.share(r, e, !onSlave)
		t.added.Add(1)
	}
	if r.Client == "" {
		from.countIn(r, e)
	}
	return e
}

// HasNamed reports whether a group has a broadcasting client in a topic. It does not wait.
func (t *Table) HasNamed(group, topic string) bool {
	clients := t.clients.Get(group, topic)
	return clients != nil && (clients.Len() > 1 || clients.Get("") == nil)
}

// List returns the readers of a topic, or with "" those of all topics.
func (t *Table) List(topic string) (list []insight.Reader) {
	t.naming.RLock()
	defer t.naming.RUnlock()
	for r := range t.all() {
		if r.Group != "" && (topic == "" || r.Topic == topic) {
			list = append(list, r)
		}
	}
	return list
}

func (t *Table) all() iter.Seq2[insight.Reader, *Entry] {
	return func(yield func(insight.Reader, *Entry) bool) {
		for group, topics := range t.clients.Rows.All() {
			for topic, clients := range topics.All() {
				for id, e := range clients.All() {
					if !yield(insight.Reader{Group: group, Topic: topic, Client: id}, e) {
						return
					}
				}
			}
		}
	}
}

// remove does nothing if the entry has been replaced meanwhile.
func (t *Table) remove(r insight.Reader, e *Entry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.get(r) == e {
		t.set(r, nil)
	}
}

// Forget removes the obsolete readers, in one state record. It may wait.
func (t *Table) Forget(obsolete func(insight.Reader) bool) {
	t.naming.Lock()
	defer t.naming.Unlock()
	t.Prune(obsolete, false)
}

// Prune is Forget, except that a slave leaves the entries of the state records to its master.
func (t *Table) Prune(obsolete func(insight.Reader) bool, onSlave bool) {
	for r, e := range t.all() {
		if r.Group != "" && (!onSlave || !e.shared.Load()) && obsolete(r) {
			t.remove(r, e)
		}
	}
}
