package roster

import (
	"sync/atomic"

	"skylark/internal/cowtable"
	"skylark/internal/shared/insight"
)

// maxUnnamed bounds what is kept for one connection. Its further pulls stay without a client id.
const maxUnnamed = 1024

// Sender is what a connection has pulled without a client id, as consumers do before their first heartbeat.
type Sender struct {
	pulled cowtable.Nested[Entry] // by group and topic
	count  atomic.Int32
}

func (s *Sender) hasRoom() bool { return s != nil && s.count.Load() < maxUnnamed }

func (s *Sender) countsIn(r insight.Reader, e *Entry) bool {
	return e.lasting.Load() && !s.hasRoom() || s != nil && s.pulled.Get(r.Group, r.Topic) == e
}

// countIn is called with Table.mu.
func (s *Sender) countIn(r insight.Reader, e *Entry) {
	if !s.hasRoom() {
		e.lasting.Store(true)
	} else if !s.countsIn(r, e) {
		r = clone(r)
		s.pulled.Set(r.Group, r.Topic, e)
		s.count.Add(1)
		e.senders++
	}
}

// Name lists a broadcasting client for the topics that its connection has pulled. An entry without a client id goes once
// all its senders are named. Name may wait.
func (t *Table) Name(s *Sender, group, clientID string, onSlave bool) {
	if s.pulled.Rows.Get(group) == nil {
		return
	}
	t.naming.Lock()
	defer t.naming.Unlock()
	t.mu.Lock()
	defer t.mu.Unlock()
	for topic, e := range s.pulled.Rows.Get(group).All() {
		unnamed := insight.Reader{Group: group, Topic: topic}
		if t.get(unnamed) != e {
			continue
		}
		t.add(insight.Reader{Group: group, Topic: topic, Client: clientID}, nil, onSlave)
		if e.senders--; e.senders == 0 && !e.lasting.Load() && (!onSlave || !e.shared.Load()) {
			t.set(unnamed, nil)
		}
	}
	s.pulled.Rows.Set(group, nil)
}

// Unnamed returns the topics that a group has pulled without a client id.
func (t *Table) Unnamed(group string) (topics []string) {
	for topic, clients := range t.clients.Rows.Get(group).All() {
		if clients.Get("") != nil {
			topics = append(topics, topic)
		}
	}
	return topics
}
