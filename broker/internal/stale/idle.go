package stale

import (
	"cmp"
	"iter"
	"slices"
	"strconv"
	"strings"

	"skylark/internal/clock"
)

// A broadcasting lite pull consumer has no offset in a queue that has given it no message. The table keeps the time at which
// it began such a queue, so that it misses nothing while it restarts. It does the same for any broadcasting consumer in a
// queue that was added after it had begun the topic.
const (
	idlePrefix = broadcasters + "-idle "
	// earlyPrefix keeps the entries of BeforeTopic from evicting the others. Most are for topics that stay on other brokers.
	earlyPrefix = broadcasters + "-early "
	// maxIdle bounds each kind of entry. Beyond it, the oldest is forgotten.
	maxIdle = 1 << 14
	// MaxClientIDBytes bounds the client id of a Reader.
	MaxClientIDBytes = 512
)

// Reader is a broadcasting consumer in one queue.
type Reader struct {
	Group, ClientID, Topic string
	QueueID                int32
}

// BeforeTopic names the entry of a consumer that subscribed before this broker had the topic, and so its queues.
func (r Reader) BeforeTopic() Reader {
	r.QueueID = -1
	return r
}

func (r Reader) prefix() string {
	if r == r.BeforeTopic() {
		return earlyPrefix
	}
	return idlePrefix
}

func (r Reader) name() string {
	return r.prefix() + r.Group + " " + r.Topic + " " + strconv.Itoa(int(r.QueueID)) + " " + r.ClientID
}

// IdleSince returns the time in ms since which a reader has got nothing, or 0. It does not wait.
func (t *Table) IdleSince(r Reader) int64 { return t.millisOf(r.name()) }

// OwedSince is IdleSince, or else that of BeforeTopic, which a heartbeat has yet to spread over the queues.
func (t *Table) OwedSince(r Reader) int64 {
	return cmp.Or(t.IdleSince(r), t.IdleSince(r.BeforeTopic()))
}

// EarliestIdle is the earliest IdleSince of a group's consumers in a queue, or before its topic. It walks the whole table.
func (t *Table) EarliestIdle(r Reader) (since int64) {
	r.ClientID = ""
	idle, early := r.name(), r.BeforeTopic().name()
	for name, entry := range t.topics.All() {
		if (strings.HasPrefix(name, idle) || strings.HasPrefix(name, early)) && (since == 0 || entry.Millis() < since) {
			since = entry.Millis()
		}
	}
	return since
}

// AllIdle yields each reader with its IdleSince. It walks the whole table.
func (t *Table) AllIdle() iter.Seq2[Reader, int64] {
	return func(yield func(Reader, int64) bool) {
		for name, entry := range t.topics.All() {
			rest, ok := strings.CutPrefix(name, idlePrefix)
			if !ok {
				rest, ok = strings.CutPrefix(name, earlyPrefix)
			}
			if f := strings.SplitN(rest, " ", 4); ok && len(f) == 4 {
				id, err := strconv.ParseInt(f[2], 10, 32)
				if err == nil && !yield(Reader{Group: f[0], Topic: f[1], QueueID: int32(id), ClientID: f[3]}, entry.Millis()) {
					return
				}
			}
		}
	}
}

func (t *Table) millisOf(name string) int64 {
	if entry := t.Get(name); entry != nil {
		return entry.Millis()
	}
	return 0
}

// SetIdle sets the result of IdleSince.
func (t *Table) SetIdle(r Reader, since int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	name := r.name()
	if since == 0 {
		t.topics.Set(name, nil)
	} else {
		t.set(name, Deletion{Millis: since, Backlog: t.OwesBacklog(r)})
		t.evictOldest(maxIdle+1, func(name string) bool { return strings.HasPrefix(name, r.prefix()) }, func(string) {})
	}
	t.changed(name)
}

// TakeIdle removes the entries that match, and returns their readers. It walks the whole table.
func (t *Table) TakeIdle(match func(Reader) bool) (taken []Reader) {
	for r := range t.AllIdle() {
		if match(r) {
			taken = append(taken, r)
		}
	}
	for _, r := range taken {
		t.ClearIdle(r)
	}
	return taken
}

// ClearIdle removes a reader's entry. It waits only if there is one.
func (t *Table) ClearIdle(r Reader) {
	if t.IdleSince(r) != 0 {
		t.SetIdle(r, 0)
	}
}

// AddIdle is SetIdle for those of many readers that have no entry, or a later one.
func (t *Table) AddIdle(since int64, readers iter.Seq[Reader]) {
	t.AddIdleEach(func(yield func(Reader, int64) bool) { readers(func(r Reader) bool { return yield(r, since) }) })
}

// AddIdleEach is AddIdle with a time for each reader.
func (t *Table) AddIdleEach(readers iter.Seq2[Reader, int64]) {
	t.mu.Lock()
	defer t.mu.Unlock()
	added := 0
	for r, since := range readers {
		if name := r.name(); t.Get(name) == nil || since < t.millisOf(name) {
			t.set(name, Deletion{Millis: since, Backlog: t.OwesBacklog(r)})
			t.changed(name)
			if added++; added == maxIdle {
				break
			}
		}
	}
	if added > 0 {
		t.trimIdle(idlePrefix)
		t.trimIdle(earlyPrefix)
	}
}

// AddBacklog is AddIdle for readers that are also owed what follows their group's offset, which another broker may have.
func (t *Table) AddBacklog(since int64, readers []Reader) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range readers {
		t.set(r.name(), Deletion{Millis: clock.Earlier(since, t.IdleSince(r)), Backlog: true})
		t.changed(r.name())
	}
	t.trimIdle(idlePrefix)
}

// OwesBacklog reports whether a reader has got nothing since AddBacklog. It does not wait.
func (t *Table) OwesBacklog(r Reader) bool {
	entry := t.Get(r.name())
	return entry != nil && entry.d.Backlog
}

// trimIdle forgets the oldest entries of a kind beyond maxIdle. The caller holds mu.
func (t *Table) trimIdle(prefix string) {
	var all []*Topic
	for name, entry := range t.topics.All() {
		if strings.HasPrefix(name, prefix) {
			all = append(all, entry)
		}
	}
	slices.SortFunc(all, func(a, b *Topic) int { return cmp.Compare(b.Millis(), a.Millis()) })
	for _, old := range all[min(len(all), maxIdle):] {
		t.topics.Set(old.name, nil)
		t.changed(old.name)
	}
}
