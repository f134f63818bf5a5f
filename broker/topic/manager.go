package topic

import (
	"bytes"
	"errors"
	"log/slog"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"skylark/broker/stats"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/clock"
	"skylark/internal/cowtable"
	"skylark/internal/lightname"
	"skylark/internal/rate"
	"skylark/internal/shared/msgtrace"
	"skylark/internal/tablelog"
	"skylark/internal/vfs"
	"skylark/internal/wording"
)

// Limits of the table.
const (
	// MaxQueueNums bounds the queues of a topic. Java takes any number.
	MaxQueueNums = 65535
	// MaxAutoTopics is the number of topics from which none is made automatically if Options.MaxTopics is 0. It is also how
	// far retry and dead letter topics may exceed the limits, so that consumers of a full broker go on.
	MaxAutoTopics = 100_000
)

// Errors of changes.
var (
	ErrNotExist = errors.New("topic: no such topic")
	ErrSystem   = errors.New("topic: a system topic cannot be changed")
	ErrInvalid  = errors.New("topic: invalid configuration")
	ErrTooMany  = errors.New("topic: too many topics")
)

// Topic is a topic as it is now.
type Topic struct {
	Name          string
	Config        body.TopicConfig
	Order         bool
	SendForbidden bool // clients may not send to it
	System        bool
	Compaction    bool // cleanup.policy COMPACTION: messages need a key
	BatchCQ       bool // queue.type BatchCQ: may hold inner batches
	Light         bool // that of a light queue: it exists by its name, and every look-up makes another one
	Put           *stats.TopicPut
	SendLimit     *rate.Limit // nil without max.send.rate
}

// Options of the manager. The names are Java's keys of BrokerConfig.
type Options struct {
	FS                    vfs.FS
	ConfigDir             string
	Clock                 clock.Clock
	Log                   *slog.Logger
	ClusterName           string
	BrokerName            string
	AutoCreateTopicEnable bool
	DefaultTopicQueueNums int
	ClusterTopicEnable    bool
	BrokerTopicEnable     bool
	TraceTopicEnable      bool
	MsgTraceTopicName     string
	TimerWheelEnable      bool
	ReviveQueueNum        int
	ValidateSystemTopic   bool // validateSystemTopicWhenUpdateTopic
	Tiered                bool // has no effect
	MixedMessageType      bool // enableMixedMessageType
	ScheduleQueues        int  // delay levels
	Stats                 *stats.Manager
	// EnableLmq: every topic %LMQ%… exists, with one queue, and stands in no table (Java LmqTopicConfigManager).
	EnableLmq bool
	// MaxTopics and MaxQueues limit the topics that are not the system's, and their queues; 0 is no limit.
	MaxTopics, MaxQueues int
}

// Manager is Java's TopicConfigManager.
type Manager struct {
	o          Options
	live       atomic.Pointer[Options] // o with the changes of Reconfigure
	table      cowtable.Table[Topic]
	mu         sync.Mutex // changes; held while the file is written, which no event loop may wait for
	version    body.DataVersion
	onChange   func(changed []*Topic)
	journal    tablelog.Journal
	feed       tablelog.Feed
	dirty      tablelog.Dirty[string]
	usage      usage
	replyTopic string
	compacted  atomic.Bool
	limited    atomic.Bool  // a topic has had a SendLimit since the start
	longest    atomic.Int64 // see LongestReserveHours
}

// New makes the manager with the system topics.
func New(o Options) *Manager {
	m := &Manager{o: o, replyTopic: codec.ReplyTopic(o.ClusterName), onChange: func([]*Topic) {}}
	m.live.Store(&o)
	m.version.Timestamp = o.Clock.Millis()
	m.journal = tablelog.Journal{FS: o.FS, Log: o.Log, File: path.Join(o.ConfigDir, tablelog.TopicsFile)}
	m.feed = tablelog.Feed{Keys: m.table.Names()}
	for _, c := range systemTopics(&o) {
		m.set(c.TopicName, m.make(c))
	}
	return m
}

// OnChange is called after a change has been written, with what changed, outside the manager's lock. It is
// set once, before the broker serves.
func (m *Manager) OnChange(f func(changed []*Topic)) { m.onChange = f }

func simple(name string, queues int, perm int32) body.TopicConfig {
	return body.TopicConfig{TopicName: name, ReadQueueNums: int32(queues), WriteQueueNums: int32(queues),
		Perm: perm, TopicFilterType: body.SingleTag}
}

// systemTopics are created at every start.
func systemTopics(o *Options) []body.TopicConfig {
	const rw, rwx = codec.PermRead | codec.PermWrite, codec.PermRead | codec.PermWrite | codec.PermInherit
	list := []body.TopicConfig{
		simple(codec.SelfTestTopic, 1, rw),
		simple(codec.BenchmarkTopic, 1024, rw),
		simple(codec.OffsetMovedEventTopic, 1, rw),
		simple(codec.ScheduleTopic, max(o.ScheduleQueues, 18), rw),
		simple(codec.ReplyTopic(o.ClusterName), 1, rw),
		simple(codec.ReviveTopic(o.ClusterName), max(o.ReviveQueueNum, 1), rw),
		simple(codec.SyncBrokerMemberTopic(o.BrokerName), 1, codec.PermInherit),
		simple(codec.HalfTopic, 1, rw),
		simple(codec.OpHalfTopic, 1, rw),
	}
	if o.AutoCreateTopicEnable {
		list = append(list, simple(codec.AutoCreateTopicKey, o.DefaultTopicQueueNums, rwx))
	}
	perm := int32(codec.PermInherit)
	if o.ClusterTopicEnable {
		perm |= rw
	}
	list = append(list, simple(o.ClusterName, 16, perm))
	perm = codec.PermInherit
	if o.BrokerTopicEnable {
		perm |= rw
	}
	list = append(list, simple(o.BrokerName, 1, perm))
	if o.TraceTopicEnable {
		list = append(list, simple(o.MsgTraceTopicName, 1, rw))
	}
	if o.TimerWheelEnable {
		list = append(list, simple(codec.TimerTopic, 1, rw))
	}
	return list
}

// SystemNames are the names that are the broker's own, whether the topic exists or not, sorted (Java
// TopicValidator.getSystemTopicSet).
func (m *Manager) SystemNames() []string {
	names := []string{codec.AutoCreateTopicKey, codec.ScheduleTopic, codec.BenchmarkTopic, codec.HalfTopic,
		codec.TraceTopic, codec.OpHalfTopic, codec.TransCheckMaxTimeTopic, codec.SelfTestTopic,
		codec.OffsetMovedEventTopic, codec.RocksDBOffsetTopic}
	for _, t := range m.table.All() {
		if t.System {
			names = append(names, t.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// IsSystem tells whether a topic is the broker's own: it cannot be created or deleted by tools.
func (m *Manager) IsSystem(name string) bool {
	return codec.IsSystemTopic(name) || name == m.o.ClusterName || name == m.o.BrokerName ||
		name == m.replyTopic || m.o.TraceTopicEnable && name == m.o.MsgTraceTopicName
}

func (m *Manager) make(c body.TopicConfig) *Topic {
	t := &Topic{Name: c.TopicName, Config: c, Order: c.Order, SendForbidden: codec.IsSendForbidden(c.TopicName),
		System: m.IsSystem(c.TopicName), Compaction: c.Attributes[attributeCleanupPolicy] == policyCompaction,
		BatchCQ: c.Attributes[attributeQueueType] == queueTypeBatch}
	if t.Compaction {
		m.compacted.Store(true)
	}
	if hours := t.ReserveHours(); hours > m.longest.Load() { // only changes of the table have attributes
		m.longest.Store(hours)
	}
	t.Put = m.o.Stats.TopicPut(c.TopicName)
	if n := rate.Of(c.Attributes, rate.SendRate); n > 0 {
		m.limited.Store(true)
		t.SendLimit = &rate.Limit{PerSecond: n, Bucket: &rate.Bucket{}}
		if old := m.table.Get(t.Name); old != nil && old.SendLimit != nil {
			t.SendLimit.Bucket = old.SendLimit.Bucket
		}
	}
	return t
}

// HadCompacted tells that a topic has had cleanup.policy=COMPACTION since the start.
func (m *Manager) HadCompacted() bool { return m.compacted.Load() }

// LongestReserveHours is the highest reserve.time that a topic has had since the start.
func (m *Manager) LongestReserveHours() int64 { return m.longest.Load() }

// Lookup finds a topic without allocating, unless it is that of a light queue; nil when there is none.
func (m *Manager) Lookup(name []byte) *Topic {
	if m.o.EnableLmq && bytes.HasPrefix(name, lmqPrefix) {
		return m.light(string(name))
	}
	return m.table.GetBytes(name)
}

// Get is Lookup by string.
func (m *Manager) Get(name string) *Topic {
	if m.o.EnableLmq && codec.IsLMQ(name) {
		return m.light(name)
	}
	return m.table.Get(name)
}

var lmqPrefix = []byte(codec.LMQPrefix)

// light is the topic of a light queue, nil if it cannot be one. It is made for whoever asks: there may be as many as
// clients have names.
func (m *Manager) light(name string) *Topic {
	if !lightname.FitsDirectory(name) {
		return nil
	}
	t := m.make(simple(name, 1, codec.PermRead|codec.PermWrite))
	t.Light, t.SendForbidden = true, codec.ValidateTopic(name) != nil // such a queue is filled only by dispatch
	return t
}

// Limited are the topics that have a SendLimit, sorted by name.
func (m *Manager) Limited() (out []*Topic) {
	if !m.limited.Load() {
		return nil
	}
	for _, t := range m.table.All() {
		if t.SendLimit != nil {
			out = append(out, t)
		}
	}
	slices.SortFunc(out, func(a, b *Topic) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// All are the topics sorted by name.
func (m *Manager) All() []*Topic {
	out := make([]*Topic, 0, m.Len())
	for _, t := range m.table.All() {
		out = append(out, t)
	}
	slices.SortFunc(out, func(a, b *Topic) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// Len is the number of topics.
func (m *Manager) Len() int { return m.table.Len() }

// DataVersion is the version of the table as registered at the name servers.
func (m *Manager) DataVersion() body.DataVersion {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.version
}

// NextVersion bumps the version without a change of topics: the broker's permission changed.
func (m *Manager) NextVersion() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.publish(&delta{})
}

// NextState bumps the version for the time of another master: epoch is what the controllers count. Versions of this time are
// newer than all of the time before.
func (m *Manager) NextState(epoch int32) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.version.StateVersion = max(m.version.StateVersion, int64(epoch))
	return m.publish(&delta{})
}

// Wrapper is the table for registration and GET_ALL_TOPIC_CONFIG.
func (m *Manager) Wrapper() body.TopicConfigAndMappingSerializeWrapper {
	m.mu.Lock()
	defer m.mu.Unlock()
	return body.TopicConfigAndMappingSerializeWrapper{DataVersion: m.version, TopicConfigTable: m.whole().Set}
}

// put adds or replaces topics in one change; mu is held.
func (m *Manager) put(list ...body.TopicConfig) ([]*Topic, error) {
	var d delta
	for i := range list {
		d.Put(list[i].TopicName, &list[i])
	}
	if err := m.checkLimits(&d); err != nil {
		return nil, err
	}
	if err := m.publish(&d); err != nil {
		return nil, err
	}
	changed := make([]*Topic, len(list))
	for i := range list {
		changed[i] = m.table.Get(list[i].TopicName)
	}
	return changed, nil
}

// Delete removes topics; false when none of them existed.
func (m *Manager) Delete(names ...string) (bool, error) {
	return m.DeleteThen(names, func() error { return nil })
}

// DeleteThen is Delete that calls cleanUp before anybody can create the topics again. cleanUp must not change topics.
func (m *Manager) DeleteThen(names []string, cleanUp func() error) (existed bool, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	d := delta{Deleted: slices.DeleteFunc(slices.Clone(names), func(name string) bool { return m.table.Get(name) == nil })}
	if existed = d.Len() > 0; existed {
		if err := m.publish(&d); err != nil {
			return true, err
		}
	}
	return existed, cleanUp()
}

// Update creates or changes topics as a tool asks: attributes are taken as the "+k=v,-k" text of the request
// merged already. An equal configuration changes nothing.
func (m *Manager) Update(list ...body.TopicConfig) error { return m.update(1, list...) }

// UpdateStatic is Update for a static topic, of which a broker may have no queue.
func (m *Manager) UpdateStatic(c body.TopicConfig) error { return m.update(0, c) }

// Check returns the error with which Update would refuse invalid topics.
func (m *Manager) Check(list ...body.TopicConfig) error { return m.checkAll(1, list) }

func (m *Manager) checkAll(minQueues int32, list []body.TopicConfig) (err error) {
	for i := 0; i < len(list) && err == nil; i++ {
		err = m.check(&list[i], minQueues)
	}
	return err
}

func (m *Manager) update(minQueues int32, list ...body.TopicConfig) error {
	if err := m.checkAll(minQueues, list); err != nil {
		return err
	}
	m.mu.Lock()
	var differ []body.TopicConfig
	for _, c := range list {
		if m.o.EnableLmq && codec.IsLMQ(c.TopicName) {
			continue
		}
		if old := m.Get(c.TopicName); old == nil || !Equal(&old.Config, &c) {
			differ = append(differ, c)
		}
	}
	traced := func(c body.TopicConfig) bool { return msgtrace.Enabled(c.Attributes) }
	if slices.ContainsFunc(differ, traced) && m.Get(codec.TraceTopic) == nil {
		differ = append(differ, simple(codec.TraceTopic, 1, codec.PermRead|codec.PermWrite))
	}
	var changed []*Topic
	var err error
	if len(differ) > 0 {
		changed, err = m.put(differ...)
	}
	m.mu.Unlock()
	if err == nil && len(changed) > 0 {
		m.onChange(changed)
	}
	return err
}

// Equal reports whether two configurations agree in every setting.
func Equal(a, b *body.TopicConfig) bool {
	return a.TopicName == b.TopicName && a.Order == b.Order && a.Perm == b.Perm &&
		a.ReadQueueNums == b.ReadQueueNums && a.WriteQueueNums == b.WriteQueueNums &&
		a.TopicFilterType == b.TopicFilterType && a.TopicSysFlag == b.TopicSysFlag &&
		maps.Equal(a.Attributes, b.Attributes)
}

func (m *Manager) check(c *body.TopicConfig, minQueues int32) error {
	if err := codec.ValidateTopic(c.TopicName); err != nil {
		return err
	}
	if m.live.Load().ValidateSystemTopic && m.IsSystem(c.TopicName) || codec.IsReplicationTopic(c.TopicName) {
		return wording.Wrapf(ErrSystem, "The topic[%s] is conflict with system topic.", c.TopicName)
	}
	// RocketMQ allows any numbers, so a data directory may bring others. The topic's other settings can still be changed.
	old := m.Get(c.TopicName)
	kept := old != nil && old.Config.ReadQueueNums == c.ReadQueueNums && old.Config.WriteQueueNums == c.WriteQueueNums
	for name, n := range map[string]int32{"readQueueNums": c.ReadQueueNums, "writeQueueNums": c.WriteQueueNums} {
		if !kept && (n < minQueues || n > MaxQueueNums) {
			return wording.Wrapf(ErrInvalid, "%s %d of topic %s not in [%d, %d]", name, n, c.TopicName, minQueues, MaxQueueNums)
		}
	}
	if c.Perm < 0 || c.Perm > 7 {
		return wording.Wrapf(ErrInvalid, "perm %d of topic %s not in [0, 7]", c.Perm, c.TopicName)
	}
	return nil
}
