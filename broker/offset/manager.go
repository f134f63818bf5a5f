package offset

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/clock"
	"skylark/internal/cowtable"
	"skylark/internal/tablelog"
	"skylark/internal/vfs"
)

// MaxPairs bounds the pairs of group and topic that offsets are kept of: about 300 bytes each, and 32 a
// queue.
const MaxPairs = 1 << 20

// Errors of a commit. Nothing has changed then.
var (
	// ErrInvalid: the offset is negative or the queue id out of range.
	ErrInvalid = errors.New("offset: invalid")
	// ErrLimit: MaxPairs are kept.
	ErrLimit = errors.New("offset: too many groups and topics")
)

// Options of the manager.
type Options struct {
	FS        vfs.FS
	ConfigDir string
	Clock     clock.Clock
	Log       *slog.Logger
	// VersionStep is how many commits make a new data version (Java consumerOffsetUpdateVersionStep).
	VersionStep int64
	// Durable is called before offsets are written: it makes durable what they pass over, or says why not. nil = nothing
	// is needed.
	Durable func() error
	// EnableLmq keeps the offsets in lmqConsumerOffset.json, where groups %LMQ%… have one a topic (Java
	// LmqConsumerOffsetManager).
	EnableLmq bool
	// ConsumedBefore, if not nil, reports whether a group consumed a deleted topic of the same name.
	ConsumedBefore func(group, topic string) bool
}

// Manager is Java's ConsumerOffsetManager.
type Manager struct {
	o       Options
	byGroup cowtable.Nested[queues] // group, topic
	byTopic cowtable.Nested[queues] // topic, group
	mu      sync.Mutex              // changes of the tables; never held across I/O: commits on event loops may add a queue
	pairs   int
	saving  sync.Mutex // version, saved, unsaved, journal and feed
	version body.DataVersion
	commits atomic.Int64
	saved   int64 // commits when it was written last
	// followed counts the commits that were copied from a master. They make no new version, or a slave that was away
	// would seem ahead of its master. savedOwn counts the others at the last write.
	followed atomic.Int64
	savedOwn int64
	// These list the pairs that have changed since collect, and since the last Changes of Shared.
	uncollected, unshared changeList

	unsaved map[string]bool // keys
	journal tablelog.Journal
	feed    tablelog.Feed
	resets  atomic.Int64
	joins   joins
	// drops counts deletions of topics and groups, savedDrops those that file and backup have.
	drops      atomic.Int64
	savedDrops int64
	born       uint64 // tells the marks of this process from those of others
}

// New makes an empty manager.
func New(o Options) *Manager {
	m := &Manager{o: o, born: rand.Uint64(), unsaved: map[string]bool{}}
	m.journal = tablelog.Journal{FS: o.FS, Log: o.Log, File: m.file()}
	m.feed = tablelog.Feed{Keys: keysOf(m.allPairs)}
	m.uncollected.start(func() {})
	m.version.Timestamp = o.Clock.Millis()
	return m
}

func (m *Manager) find(group, topic string) *queues { return m.byGroup.Get(group, topic) }

// obtain finds or makes the queues of a pair; nil when there are too many pairs.
func (m *Manager) obtain(group, topic string) *queues {
	if q := m.find(group, topic); q != nil {
		return q
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if q := m.find(group, topic); q != nil {
		return q
	}
	if m.pairs >= MaxPairs {
		return nil
	}
	return m.add(group, topic)
}

func (m *Manager) add(group, topic string) *queues {
	q := &queues{key: topic + codec.TopicGroupSeparator + group}
	topic, group = q.key[:len(topic)], q.key[len(q.key)-len(group):]
	m.byGroup.Set(group, topic, q)
	m.byTopic.Set(topic, group, q)
	m.pairs++
	return q
}

// light is the queue that the offset of a group is kept under: groups of light queues have one for all.
func (m *Manager) light(group string, queueID int32) int32 {
	if m.o.EnableLmq && codec.IsLMQ(group) {
		return 0
	}
	return queueID
}

func (m *Manager) cell(group, topic string, queueID int32) (*cell, error) {
	queueID = m.light(group, queueID)
	if c := m.find(group, topic).cell(queueID); c != nil {
		return c, nil
	}
	if queueID < 0 || queueID >= MaxQueueID {
		return nil, fmt.Errorf("%w: queue id %d not in [0, %d)", ErrInvalid, queueID, MaxQueueID)
	}
	q := m.obtain(group, topic)
	if q == nil {
		return nil, fmt.Errorf("%w: %d", ErrLimit, MaxPairs)
	}
	return q.make(queueID), nil
}

// Commit sets a group's progress in a queue. An offset behind the last one is taken too, as in Java, and
// logged.
func (m *Manager) Commit(from netip.AddrPort, group, topic string, queueID int32,
	at codec.QueueOffset) error {
	if at < 0 {
		return fmt.Errorf("%w: offset %d is negative", ErrInvalid, at)
	}
	c, err := m.cell(group, topic, queueID)
	if err != nil {
		return err
	}
	old := c.committed.Swap(int64(at))
	if old != int64(at) {
		m.changed(c.pair)
	}
	if old != none && !c.pair.recommitted.Load() {
		c.pair.recommitted.Store(true)
	}
	if old > int64(at) {
		m.o.Log.Warn("consumer offset goes back", "group", group, "topic", topic, "queueId", queueID, "from", old,
			"to", int64(at), "remote", from)
	}
	return nil
}

// TakeCommitted reports whether Commit has replaced an offset of a group in a topic since the last call.
func (m *Manager) TakeCommitted(group, topic string) bool {
	pair := m.find(group, topic)
	return pair != nil && pair.recommitted.Swap(false)
}

// Clear removes a group's progress in a queue.
func (m *Manager) Clear(group, topic string, queueID int32) {
	if c := m.find(group, topic).cell(m.light(group, queueID)); c != nil && c.committed.Swap(none) != none {
		m.changed(c.pair)
	}
}

// Query is a group's progress in a queue; ok is false when there is none.
func (m *Manager) Query(group, topic string, queueID int32) (at codec.QueueOffset, ok bool) {
	if c := m.find(group, topic).cell(m.light(group, queueID)); c != nil {
		at = codec.QueueOffset(c.committed.Load())
		return max(at, 0), at >= 0
	}
	return 0, false
}

// CommitPull remembers the offset a group asks for next, for statistics.
func (m *Manager) CommitPull(group, topic string, queueID int32, at codec.QueueOffset) {
	if c, err := m.cell(group, topic, queueID); err == nil && c.pulled.Load() != int64(at) {
		c.pulled.Store(int64(at))
	}
}

// QueryPull is what CommitPull remembered.
func (m *Manager) QueryPull(group, topic string, queueID int32) (at codec.QueueOffset, ok bool) {
	if c := m.find(group, topic).cell(m.light(group, queueID)); c != nil {
		at = codec.QueueOffset(c.pulled.Load())
		return max(at, 0), at >= 0
	}
	return 0, false
}

// Offsets are all committed offsets of a group in a topic.
func (m *Manager) Offsets(group, topic string) map[int32]codec.QueueOffset {
	out := map[int32]codec.QueueOffset{}
	m.find(group, topic).each(func(id int32, at codec.QueueOffset) { out[id] = at })
	return out
}

// committed tells whether there is an offset in any queue: a pair may be kept for its pulls alone.
func (q *queues) committed() (any bool) {
	q.each(func(int32, codec.QueueOffset) { any = true })
	return any
}

// PulledTopics are the topics that a group has pulled since the start, sorted.
func (m *Manager) PulledTopics(group string) (out []string) {
	return slices.Sorted(m.byGroup.Rows.Get(group).Names())
}

// TopicsOf are the topics in which a group has offsets, sorted.
func (m *Manager) TopicsOf(group string) (out []string) {
	return withOffsets(m.byGroup.Rows.Get(group))
}

// GroupsOf are the groups with offsets in a topic, sorted.
func (m *Manager) GroupsOf(topic string) (out []string) {
	return withOffsets(m.byTopic.Rows.Get(topic))
}

func withOffsets(row *cowtable.Table[queues]) (names []string) {
	for name, q := range row.All() {
		if q.committed() {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// WithProgress are those of some topics in which any group has come further than the begin of a queue.
func (m *Manager) WithProgress(topics map[string]bool) (out []string) {
	for name, wanted := range topics {
		found := false
		for _, q := range m.byTopic.Rows.Get(name).All() {
			q.each(func(_ int32, at codec.QueueOffset) { found = found || at > 0 })
		}
		if wanted && found {
			out = append(out, name)
		}
	}
	slices.Sort(out)
	return out
}

// Clone gives dest the offsets of src in a topic instead of its own (request code 314); resets of dest that wait
// are void. Without any offset of src nothing changes. The error is ErrLimit.
func (m *Manager) Clone(src, dest, topic string) error {
	from := m.find(src, topic)
	if from == nil || src == dest {
		return nil
	}
	offsets := m.Offsets(src, topic)
	if len(offsets) == 0 {
		return nil
	}
	to := m.obtain(dest, topic)
	if to == nil {
		return fmt.Errorf("%w: %d", ErrLimit, MaxPairs)
	}
	for id, at := range offsets {
		to.make(id).committed.Store(int64(at))
	}
	for id, c := range *to.list.Load() {
		if _, ok := offsets[int32(id)]; !ok {
			c.committed.Store(none)
		}
		if c.reset.Swap(none) >= 0 {
			m.resets.Add(-1)
		}
	}
	m.changed(to)
	return nil
}

// DeleteGroup forgets a group's offsets, so that what is made anew under the name starts afresh.
func (m *Manager) DeleteGroup(group string) {
	for topic := range m.byGroup.Rows.Get(group).Names() {
		m.drop(group, topic)
	}
}

// DeleteTopic forgets all groups' offsets in a topic.
func (m *Manager) DeleteTopic(topic string) {
	for group := range m.byTopic.Rows.Get(topic).Names() {
		m.drop(group, topic)
	}
}

func (m *Manager) drop(group, topic string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	q := m.find(group, topic)
	if q == nil {
		return
	}
	m.byGroup.Set(group, topic, nil)
	m.byTopic.Set(topic, group, nil)
	m.resets.Add(-q.pendingResets())
	m.pairs--
	m.drops.Add(1)
	q.dropped.Store(true)
	m.changed(q)
}

// AssignReset has the next pull of the group start elsewhere (Java assignResetOffset, code 222): it is
// answered PULL_OFFSET_MOVED once. The committed offset is moved at once.
func (m *Manager) AssignReset(topic, group string, queueID int32, at codec.QueueOffset) error {
	if at < 0 {
		return fmt.Errorf("%w: offset %d is negative", ErrInvalid, at)
	}
	c, err := m.cell(group, topic, queueID)
	if err != nil {
		return err
	}
	if c.reset.Swap(int64(at)) < 0 {
		m.resets.Add(1)
	}
	c.committed.Store(int64(at))
	m.changed(c.pair)
	return nil
}

// HasReset tells whether a reset waits for the group's next pull.
func (m *Manager) HasReset(topic, group string, queueID int32) bool {
	if m.resets.Load() == 0 {
		return false
	}
	c := m.find(group, topic).cell(queueID)
	return c != nil && c.reset.Load() >= 0
}

// TakeReset takes a waiting reset. Without any waiting it costs one atomic load.
func (m *Manager) TakeReset(topic, group string, queueID int32) (at codec.QueueOffset, ok bool) {
	if m.resets.Load() == 0 {
		return 0, false
	}
	c := m.find(group, topic).cell(queueID)
	if c == nil {
		return 0, false
	}
	v := c.reset.Swap(none)
	if v < 0 {
		return 0, false
	}
	m.resets.Add(-1)
	m.unshared.note(c.pair, &c.pair.unshared)
	return codec.QueueOffset(v), true
}

// Wrapper is the table for GET_ALL_CONSUMER_OFFSET and the file.
func (m *Manager) Wrapper() body.ConsumerOffsetSerializeWrapper {
	m.saving.Lock()
	defer m.saving.Unlock()
	return *tablelog.WrapOffsets(m.whole(m.version), m.o.EnableLmq)
}

// Mark names the offsets as they are: what Wrapper gives after a Mark holds every change that this mark counts, and a change
// after it makes another mark. It costs nothing, unlike a data version, which is a new one when the file is written only.
func (m *Manager) Mark() string {
	return strconv.FormatUint(m.born, 36) + "." + strconv.FormatInt(m.commits.Load(), 36)
}

// NextState bumps the version for the time of another master: epoch is what the controllers count. Versions of this time are
// newer than all of the time before. The next Persist writes it.
func (m *Manager) NextState(epoch int32) {
	m.saving.Lock()
	defer m.saving.Unlock()
	m.version = m.version.Next(m.o.Clock.Millis(), max(m.version.StateVersion, int64(epoch)))
	m.commits.Add(1)
}

// SetVersionStep changes Options.VersionStep.
func (m *Manager) SetVersionStep(step int64) {
	m.saving.Lock()
	defer m.saving.Unlock()
	m.o.VersionStep = step
}
