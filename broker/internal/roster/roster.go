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

// maxEntries bounds the table. Beyond it, the table is Incomplete.
const maxEntries = 2 * maxClients

// gap is the entry of an Incomplete table.
var gap insight.Reader

type entry struct {
	// Local marks a reader that a slave has seen, and that the master's state records do not have.
	Local bool `json:"local,omitempty"`
}

// Table is the list, as a tablelog.Shared. Only Open and Save wait.
type Table struct {
	file     persist.JSONTable[entry]
	log      *slog.Logger
	unshared tablelog.Dirty[insight.Reader]

	mu      sync.Mutex                             // of changes
	clients cowtable.Nested[cowtable.Table[entry]] // by group, topic and client id
	count   int
}

func (t *Table) get(r insight.Reader) *entry { return t.clients.Get(r.Group, r.Topic).Get(r.Client) }

// set takes nil to remove a reader. The caller holds mu.
func (t *Table) set(r insight.Reader, e *entry) {
	r = insight.Reader{Group: strings.Clone(r.Group), Topic: strings.Clone(r.Topic), Client: strings.Clone(r.Client)}
	old, clients := t.get(r), t.clients.Get(r.Group, r.Topic)
	if clients == nil {
		clients = new(cowtable.Table[entry])
	}
	t.count -= clients.Len()
	clients.Set(r.Client, e)
	if t.count += clients.Len(); clients.Len() == 0 {
		clients = nil
	}
	t.clients.Set(r.Group, r.Topic, clients)
	t.file.MarkChanged()
	if old.shared() != e.shared() {
		t.unshared.Add(r)
	}
}

func (e *entry) shared() bool { return e != nil && !e.Local }

// Note adds a reader. For one that is on the list, it takes no lock.
func (t *Table) Note(r insight.Reader, onSlave bool) {
	if t.get(r) != nil || codec.IsRetryTopic(r.Topic) || codec.IsLMQ(r.Topic) || codec.IsLMQ(r.Group) ||
		insight.IsOwnGroup(r.Group) {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.get(r) != nil {
		return
	}
	clients := t.clients.Get(r.Group, r.Topic)
	if r.Client != "" && (t.count >= maxClients || len(r.Client) > maxClientIDBytes ||
		clients != nil && clients.Len() >= maxClientsOfTopic) {
		r.Client = insight.OtherClients
	}
	if t.get(r) == nil && t.count >= maxEntries {
		r = gap
	}
	if t.get(r) == nil {
		t.set(r, &entry{Local: onSlave})
	}
}

// Claim takes a broadcasting client that names no topics for a reader of those that its group has pulled without a client
// id. It pulls before its first heartbeat.
func (t *Table) Claim(group, clientID string, onSlave bool) {
	for topic, clients := range t.clients.Rows.Get(group).All() {
		if clients.Get("") != nil {
			t.Note(insight.Reader{Group: group, Topic: topic, Client: clientID}, onSlave)
		}
	}
}

// Incomplete reports whether the table has been full, or its files were damaged.
func (t *Table) Incomplete() bool { return t.get(gap) != nil }

// List returns the readers of a topic, or with "" those of all topics.
func (t *Table) List(topic string) (list []insight.Reader) {
	for r := range t.all() {
		if r != gap && (topic == "" || r.Topic == topic) {
			list = append(list, r)
		}
	}
	return list
}

func (t *Table) all() iter.Seq2[insight.Reader, *entry] {
	return func(yield func(insight.Reader, *entry) bool) {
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

// replace does nothing if the entry has changed meanwhile.
func (t *Table) replace(r insight.Reader, old, e *entry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.get(r) == old {
		t.set(r, e)
	}
}

// Forget removes the obsolete readers.
func (t *Table) Forget(obsolete func(insight.Reader) bool) {
	for r, e := range t.all() {
		if r != gap && obsolete(r) {
			t.replace(r, e, nil)
		}
	}
}

// Settle removes the obsolete local readers, which no master does. A master shares the others.
func (t *Table) Settle(obsolete func(insight.Reader) bool, onSlave bool) {
	for r, e := range t.all() {
		if e.Local && r != gap && obsolete(r) {
			t.replace(r, e, nil)
		} else if e.Local && !onSlave {
			t.replace(r, e, &entry{})
		}
	}
}
