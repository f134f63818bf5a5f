package stats

import (
	"cmp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/clock"
	"skylark/internal/cowtable"
	"skylark/internal/nested"
)

// Names of statistics (Java BrokerStatsManager, Stats) and their keys.
const (
	TopicPutNums    = "TOPIC_PUT_NUMS"    // topic
	TopicPutSize    = "TOPIC_PUT_SIZE"    // topic
	TopicPutLatency = "TOPIC_PUT_LATENCY" // queueId@topic
	GroupGetNums    = "GROUP_GET_NUMS"    // topic@group
	GroupGetSize    = "GROUP_GET_SIZE"    // topic@group
	GroupGetLatency = "GROUP_GET_LATENCY" // queueId@topic@group, or topic@group without enableDetailStat
	QueuePutNums    = "QUEUE_PUT_NUMS"    // topic@queueId; of the schedule topic alone, as in Java
	QueuePutSize    = "QUEUE_PUT_SIZE"    // topic@queueId
	QueueGetNums    = "QUEUE_GET_NUMS"    // topic@queueId@group
	QueueGetSize    = "QUEUE_GET_SIZE"    // topic@queueId@group
	SendBackNums    = "SNDBCK_PUT_NUMS"   // topic@group
	SendBackToDLQ   = "SNDBCK2DLQ_TIMES"  // owner@topic@group@SEND_BACK_TO_DLQ
	BrokerPutNums   = "BROKER_PUT_NUMS"   // cluster name, as the next three
	BrokerGetNums   = "BROKER_GET_NUMS"
	BrokerPutOwn    = "BROKER_PUT_NUMS_WITHOUT_SYSTEM_TOPIC"
	BrokerGetOwn    = "BROKER_GET_NUMS_WITHOUT_SYSTEM_TOPIC"
	GroupAckNums    = "GROUP_ACK_NUMS"  // topic@group; messages acknowledged by receipt
	GroupCkNums     = "GROUP_CK_NUMS"   // topic@group; check points of pops
	BrokerAckNums   = "BROKER_ACK_NUMS" // cluster name, as the next
	BrokerCkNums    = "BROKER_CK_NUMS"
	ChannelActivity = "CHANNEL_ACTIVITY" // CONNECT, CLOSE, IDLE, EXCEPTION
)

// Rhythms of the samples.
const (
	sampleInterval = 10 * time.Second
	minutesPer     = 60  // × 10 s = 10 min
	hoursPer       = 360 // × 10 s = 1 h
)

// MaxItems bounds the counters, 250 bytes each and up to 1,000 more while they move; beyond it new keys share one
// counter that is shown nowhere.
const MaxItems = 1 << 20

// maxDetailItems is the number of counters from which no more are made for the latency of single queues.
const maxDetailItems = 1 << 15

// sampleBatch is how many counters are sampled in one hold of the lock, for which an event loop may wait.
const sampleBatch = 1024

// Options of the manager.
type Options struct {
	Clock clock.Clock
	// Cluster is the key of the broker-wide counters, as in Java.
	Cluster string
	// Detail counts by queue where Java does (enableDetailStat).
	Detail bool
	// MergeLmq tells whether the topics and groups %LMQ%… count as one, %LMQ% (Java LmqBrokerStatsManager); nil = never.
	MergeLmq func() bool
}

// Manager keeps all counters of a broker.
type Manager struct {
	o      Options
	mu     sync.Mutex
	items  map[string]map[string]*item // name → key
	all    []*item
	ticks  *ticks
	spare  *item
	totals totals
	groups cowtable.Nested[GroupGet] // group, topic

	byTopic map[string][]*item
	byGroup map[string]map[string]bool // the topics

	put, get, putOwn, getOwn, ack, ck *Counter

	stop     chan struct{}
	sampling sync.WaitGroup
}

// New makes the manager; Start begins to sample.
func New(o Options) *Manager {
	now := o.Clock.Millis()
	m := &Manager{o: o, items: map[string]map[string]*item{}, spare: &item{}, ticks: newTicks(now)}
	m.byTopic, m.byGroup = map[string][]*item{}, map[string]map[string]bool{}
	m.put, m.get = m.Counter(BrokerPutNums, o.Cluster), m.Counter(BrokerGetNums, o.Cluster)
	m.putOwn, m.getOwn = m.Counter(BrokerPutOwn, o.Cluster), m.Counter(BrokerGetOwn, o.Cluster)
	m.ack, m.ck = m.Counter(BrokerAckNums, o.Cluster), m.Counter(BrokerCkNums, o.Cluster)
	m.totals.day = dayOf(now)
	return m
}

// Start samples every 10 s until Close.
func (m *Manager) Start() {
	m.stop = make(chan struct{})
	t := m.o.Clock.NewTicker(sampleInterval)
	m.sampling.Go(func() { clock.Every(t, m.stop, m.Sample) })
}

// Close ends the sampling.
func (m *Manager) Close() {
	if m.stop != nil {
		close(m.stop)
		m.sampling.Wait()
		m.stop = nil
	}
}

// Sample notes all counters: the 10 s rhythm.
func (m *Manager) Sample() {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := m.o.Clock.Millis()
	m.ticks.turn(now)
	for i := 0; i < len(m.all); i++ {
		if m.all[i].sample(m.ticks); i%sampleBatch == sampleBatch-1 {
			m.mu.Unlock()
			runtime.Gosched()
			m.mu.Lock()
		}
	}
	m.totals.sample(now, m.putOwn.Load(), m.getOwn.Load())
}

// item finds or makes a counter; mu is held.
func (m *Manager) item(name, key, topic, group string) *item {
	table := nested.Inner(m.items, name)
	it := table[key]
	if it == nil {
		if len(m.all) >= MaxItems {
			return m.spare
		}
		it = &item{table: table, key: key, group: group, index: len(m.all)}
		table[key], m.all = it, append(m.all, it)
		if topic != "" {
			m.byTopic[topic] = append(m.byTopic[topic], it)
		}
		if group != "" {
			nested.Inner(m.byGroup, group)[topic] = true
		}
	}
	return it
}

// Counter is the counter of a name and key that belong to no topic and no group.
func (m *Manager) Counter(name, key string) *Counter {
	return m.of(name, key, "", "")
}

func (m *Manager) of(name, key, topic, group string) *Counter {
	m.mu.Lock()
	defer m.mu.Unlock()
	return &m.item(name, key, topic, group).Counter
}

// detail is of for the latency of one queue.
func (m *Manager) detail(name, key, topic, group string) *Counter {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.all) >= maxDetailItems && m.items[name][key] == nil {
		return &m.spare.Counter
	}
	return &m.item(name, key, topic, group).Counter
}

func join(parts ...string) string {
	return strings.Join(parts, codec.TopicGroupSeparator)
}

// TopicPut counts what is put to one topic. Its counters are made at the first put.
type TopicPut struct {
	m           *Manager
	topic       string
	once        sync.Once
	detailed    bool // it has counters for its queues
	nums, bytes *Counter
	latency     queues
	series      *Series
}

// TopicPut makes the counting of a topic, to be kept with it.
func (m *Manager) TopicPut(topic string) *TopicPut { return &TopicPut{m: m, topic: m.merged(topic)} }

// merged is the name under which a topic or group is counted.
func (m *Manager) merged(name string) string {
	if codec.IsLMQ(name) && m.o.MergeLmq != nil && m.o.MergeLmq() {
		return codec.LMQPrefix
	}
	return name
}

func (p *TopicPut) init() {
	p.detailed = p.m.Items() < maxDetailItems
	p.series = p.m.topicSeries(p.topic)
	p.nums, p.bytes = p.m.of(TopicPutNums, p.topic, p.topic, ""), p.m.of(TopicPutSize, p.topic, p.topic, "")
}

// Count counts one put of messages to a queue. It allocates nothing once the queue is known.
func (p *TopicPut) Count(queueID int32, messages, sizeBytes int, latencyMillis int64) {
	p.once.Do(p.init)
	p.nums.Add(int64(messages))
	p.bytes.Add(int64(sizeBytes))
	p.CountLatency(queueID, 1, latencyMillis)
}

// CountTurn counts so many puts of one message each, of sizeBytes together; their latencies are counted by CountLatency.
func (p *TopicPut) CountTurn(puts, sizeBytes int) {
	p.once.Do(p.init)
	p.nums.AddMany(int64(puts), int64(puts))
	p.bytes.AddMany(int64(sizeBytes), int64(puts))
}

// CountLatency counts the latencies, together, of so many puts to a queue.
func (p *TopicPut) CountLatency(queueID int32, puts int, latencyMillis int64) {
	if p.once.Do(p.init); !p.detailed {
		return
	}
	p.latency.at(queueID, func() *Counter {
		return p.m.detail(TopicPutLatency, join(strconv.Itoa(int(queueID)), p.topic), p.topic, "")
	}).AddMany(latencyMillis, int64(puts))
}

// GroupGet counts what one group gets of one topic.
type GroupGet struct {
	m            *Manager
	topic, group string
	nums, bytes  *Counter
	latency      queues
	series       Series
	acks, cks    atomic.Pointer[Counter]
}

// GroupGet finds or makes the counters of a group and a topic. It takes no lock and allocates nothing once
// they are known.
func (m *Manager) GroupGet(group, topic string) *GroupGet {
	if g := m.groups.Get(group, topic); g != nil {
		return g
	}
	return m.addGroup(group, topic)
}

func (m *Manager) addGroup(group, topic string) *GroupGet {
	if g, t := m.merged(group), m.merged(topic); g != group || t != topic {
		return m.GroupGet(g, t)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if g := m.groups.Get(group, topic); g != nil {
		return g
	}
	key := join(topic, group)
	g := &GroupGet{m: m, topic: topic, group: group, nums: &m.item(GroupGetNums, key, topic, group).Counter,
		bytes: &m.item(GroupGetSize, key, topic, group).Counter}
	if len(m.all) >= MaxItems {
		return g // what is shown nowhere is not remembered either
	}
	g.series = Series{Topic: topic, Group: group, Messages: g.nums, Bytes: g.bytes}
	m.item(GroupGetNums, key, topic, group).series.Store(&g.series)
	m.groups.Set(group, topic, g)
	return g
}

// Count counts one answer with messages of a queue. It allocates nothing once the queue is known.
func (g *GroupGet) Count(queueID int32, messages, sizeBytes int, latencyMillis int64) {
	g.nums.Add(int64(messages))
	g.bytes.Add(int64(sizeBytes))
	if !g.m.o.Detail {
		queueID = 0
	}
	g.latency.at(queueID, func() *Counter {
		key := join(g.topic, g.group)
		if g.m.o.Detail {
			key = join(strconv.Itoa(int(queueID)), key)
		}
		return g.m.detail(GroupGetLatency, key, g.topic, g.group)
	}).Add(latencyMillis)
}

// Acked counts messages that the group acknowledged by receipt. Java leaves out those of orderly pops.
func (g *GroupGet) Acked(messages int) {
	g.m.ack.Add(int64(messages))
	g.popCounter(&g.acks, GroupAckNums).Add(int64(messages))
}

// CheckPoint counts a check point of the group.
func (g *GroupGet) CheckPoint() {
	g.m.ck.Add(1)
	g.popCounter(&g.cks, GroupCkNums).Add(1)
}

// popCounter is a counter that only groups that pop have.
func (g *GroupGet) popCounter(at *atomic.Pointer[Counter], name string) *Counter {
	if c := at.Load(); c != nil {
		return c
	}
	c := g.m.of(name, join(g.topic, g.group), g.topic, g.group)
	at.Store(c)
	return c
}

// CountPut counts messages for the broker; system tells that they went to a topic of its own.
func (m *Manager) CountPut(messages int, system bool) {
	m.put.sum.Add(int64(messages)) // Java counts no times here
	if !system {
		m.putOwn.sum.Add(int64(messages))
	}
}

// CountGet counts messages handed to consumers.
func (m *Manager) CountGet(messages int, system bool) {
	m.get.sum.Add(int64(messages))
	if !system {
		m.getOwn.sum.Add(int64(messages))
	}
}

// SendBack counts a message that a group gave back, or gave up (dead). owner is the account's, "" for none.
func (m *Manager) SendBack(group, topic, owner string, dead bool) {
	group, topic = m.merged(group), m.merged(topic)
	m.of(SendBackNums, join(topic, group), topic, group).Add(1)
	if dead {
		m.GroupGet(group, topic).Series().Observe(DeadLetter, 0)
		owner = cmp.Or(owner, "null") // as Java writes it
		m.of(SendBackToDLQ, join(owner, topic, group, "SEND_BACK_TO_DLQ"), topic, group).Add(1)
	}
}

// QueuePut counts a put to one queue of the schedule topic.
func (m *Manager) QueuePut(topic string, queueID int32, messages, sizeBytes int) {
	if m.o.Detail {
		key := join(topic, strconv.Itoa(int(queueID)))
		m.of(QueuePutNums, key, topic, "").Add(int64(messages))
		m.of(QueuePutSize, key, topic, "").Add(int64(sizeBytes))
	}
}

// QueueGet counts a delivery from one queue of the schedule topic.
func (m *Manager) QueueGet(group, topic string, queueID int32, messages, sizeBytes int) {
	if m.o.Detail {
		key := join(topic, strconv.Itoa(int(queueID)), group)
		m.of(QueueGetNums, key, topic, group).Add(int64(messages))
		m.of(QueueGetSize, key, topic, group).Add(int64(sizeBytes))
	}
}

// View is the answer to VIEW_BROKER_STATS_DATA; ok is false for what was never counted.
func (m *Manager) View(name, key string) (v body.BrokerStatsData, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	it := m.items[name][key]
	// A delayed message makes its topic's counters for the metrics before it counts in them.
	if it == nil || (name == TopicPutNums || name == TopicPutSize) && it.times.Load() == 0 {
		return v, false
	}
	return it.data(m.ticks, m.o.Clock.Millis()), true
}

// TPS is the rate of the last minute, 0 for what was never counted.
func (m *Manager) TPS(name, key string) float64 {
	v, ok := m.View(name, key)
	if !ok {
		return 0
	}
	return v.StatsMinute.TPS
}

// GroupTPS is the rate at which a group gets messages of a topic.
func (m *Manager) GroupTPS(group, topic string) float64 {
	return m.TPS(GroupGetNums, join(m.merged(topic), m.merged(group)))
}

// Items is the number of counters.
func (m *Manager) Items() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return len(m.all)
}

// DeleteTopic forgets the counters of a topic that was deleted.
func (m *Manager) DeleteTopic(topic string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.forget(topic, func(*item) bool { return true })
}

// DeleteGroup forgets a group's counters.
func (m *Manager) DeleteGroup(group string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for topic := range m.byGroup[group] {
		m.forget(topic, func(it *item) bool { return it.group == group })
	}
}

func (m *Manager) forget(topic string, match func(*item) bool) {
	for _, it := range m.byTopic[topic] {
		if !match(it) {
			continue
		}
		delete(it.table, it.key)
		last := len(m.all) - 1
		m.all[it.index], m.all[last].index = m.all[last], it.index
		m.all = slices.Delete(m.all, last, last+1)
		m.groups.Set(it.group, topic, nil)
		nested.Delete(m.byGroup, it.group, topic)
	}
	if m.byTopic[topic] = slices.DeleteFunc(m.byTopic[topic], match); len(m.byTopic[topic]) == 0 {
		delete(m.byTopic, topic)
	}
}
