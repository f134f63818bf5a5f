package conn

import (
	"slices"
	"sync"
	"sync/atomic"

	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/nested"
)

// MaxCompensated bounds the subscriptions of requests that the broker remembers, about 200 bytes each; beyond it the
// newest are not entered.
const MaxCompensated = 1 << 16

// requested are the subscriptions that came with pops (Java ConsumerManager.consumerCompensationTable): who consumes
// through a proxy sends no heartbeats to the broker.
type requested struct {
	mu    sync.RWMutex
	table map[string]map[string]*request // group → topic
	n     int
	// filters counts the elements of all request.filters, up to MaxCompensated. A change needs mu.
	filters atomic.Int32
}

// request is the last subscription of a group's pops of a topic.
type request struct {
	sub atomic.Pointer[Subscription]
	at  atomic.Int64 // ms
	// filters is nil while the recent pops agree. The slice is replaced under requested.mu, and never changed.
	filters atomic.Pointer[[]*recentFilter]
	expired bool // it has left the table; under requested.mu
}

// recentFilter is one of the different filters of a group's pops.
type recentFilter struct {
	sub      *Subscription
	at       atomic.Int64 // ms
	onReturn atomic.Pointer[func()]
	// expected lets a heartbeat count as its return. That is no rule, since heartbeats can lag minutes behind the pops.
	expected atomic.Bool
}

func (f *recentFilter) returned() {
	if f.onReturn.Load() != nil {
		if call := f.onReturn.Swap(nil); call != nil {
			(*call)()
		}
	}
}

// recent returns request.filters. q may be nil.
func (q *request) recent() []*recentFilter {
	if q != nil {
		if list := q.filters.Load(); list != nil {
			return *list
		}
	}
	return nil
}

func (q *request) filter(sub *Subscription) *recentFilter {
	for _, f := range q.recent() {
		if f.sub.SameFilter(sub) {
			return f
		}
	}
	return nil
}

func (r *requested) find(group, topic string) *request {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.table[group][topic]
}

// Compensate notes the subscription that a pop of a group brought. It allocates nothing when the group, the topic and the
// filter are known.
func (m *ConsumerManager) Compensate(group, topic string, sub *Subscription) {
	r, now := &m.requested, clock.Steady(m.clock)
	q := r.find(group, topic)
	if q == nil {
		if q = r.enter(group, topic); q == nil {
			return
		}
	}
	last, lastAt := q.sub.Swap(sub), q.at.Swap(now)
	if q.filters.Load() == nil {
		if last == nil || last == sub || last.SameFilter(sub) {
			return
		}
		r.enterFilter(q, last, lastAt)
	}
	f := q.filter(sub)
	if f == nil {
		r.enterFilter(q, sub, now)
		return
	}
	f.at.Store(now)
	f.returned()
}

// Expect adds a filter that an earlier master knew to the RecentFilters. A heartbeat counts as its return too.
func (m *ConsumerManager) Expect(group, topic string, sub *Subscription) {
	r, now := &m.requested, clock.Steady(m.clock)
	if q := r.enter(group, topic); q != nil {
		q.at.Store(now)
		r.enterFilter(q, sub, now)
		if f := q.filter(sub); f != nil {
			f.at.Store(now)
			f.expected.Store(true)
		}
	}
}

// noteHeartbeat reports the return of a member's expected filters. from may be nil.
func (r *requested) noteHeartbeat(group string, from *member) {
	if from == nil || r.filters.Load() == 0 {
		return
	}
	for topic, sub := range from.subs {
		if f := r.find(group, topic).filter(sub); f != nil && f.expected.Load() {
			f.returned()
		}
	}
}

// EachDiffering calls f with the Variants of all groups that share their offsets, and with all RecentFilters. f must neither
// wait nor call the manager.
func (m *ConsumerManager) EachDiffering(f func(group, topic string, sub *Subscription)) {
	for group, c := range m.groups.All() {
		if all := c.own.variants.Load(); all != nil && !c.Broadcasting() {
			for topic := range *all {
				for _, sub := range c.Variants(topic) {
					f(group, topic, sub)
				}
			}
		}
	}
	if m.requested.filters.Load() == 0 {
		return
	}
	m.requested.mu.RLock()
	defer m.requested.mu.RUnlock()
	for group, topics := range m.requested.table {
		for topic, q := range topics {
			for _, recent := range q.recent() {
				f(group, topic, recent.sub)
			}
		}
	}
}

func (r *requested) enterFilter(q *request, sub *Subscription, at int64) {
	hasRoom := func() bool { return len(q.recent()) < maxVariants && r.filters.Load() < MaxCompensated }
	if !hasRoom() {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if hasRoom() && !q.expired && q.filter(sub) == nil {
		f := &recentFilter{sub: sub}
		f.at.Store(at)
		q.filters.Store(new(append(slices.Clone(q.recent()), f)))
		r.filters.Add(1)
	}
}

// RecentFilters returns the filters that a group's pops of a topic have brought within a member's lifetime, or nil unless
// they differ. A pop does not name its member, so one consumer that has changed its filter has several too.
func (m *ConsumerManager) RecentFilters(group, topic string) (subs []*Subscription) {
	if m.requested.filters.Load() == 0 {
		return nil
	}
	for _, f := range m.requested.find(group, topic).recent() {
		subs = append(subs, f.sub)
	}
	return subs
}

// OnReturn makes the next pop with one of the RecentFilters call a function, in place of an earlier one. It must not wait.
func (m *ConsumerManager) OnReturn(group, topic string, sub *Subscription, call func()) {
	if f := m.requested.find(group, topic).filter(sub); f != nil {
		f.onReturn.Store(&call)
	}
}

// expireFilters forgets the filters that were last used before a time. The caller holds mu.
func (r *requested) expireFilters(q *request, before int64) {
	all := q.recent()
	kept := slices.DeleteFunc(slices.Clone(all), func(f *recentFilter) bool { return f.at.Load() < before })
	if q.expired || len(kept) == 0 || len(kept) == 1 && kept[0].onReturn.Load() == nil {
		kept = nil
		q.filters.Store(nil)
	} else {
		q.filters.Store(&kept)
	}
	r.filters.Add(int32(len(kept) - len(all)))
}

func (r *requested) enter(group, topic string) *request {
	r.mu.Lock()
	defer r.mu.Unlock()
	if q := r.table[group][topic]; q != nil {
		return q
	}
	if r.n >= MaxCompensated {
		return nil
	}
	if r.table == nil {
		r.table = map[string]map[string]*request{}
	}
	q := &request{}
	nested.Inner(r.table, group)[topic] = q
	r.n++
	return q
}

// Find is the subscription of a group for a topic: what its members' heartbeats say, or else what its last pops brought
// (Java findSubscriptionData); nil when there is neither. Who pops a topic pops its retry topics too.
func (m *ConsumerManager) Find(group, topic string) *Subscription {
	if c := m.Get(group); c != nil {
		if s := c.Subscription([]byte(topic)); s != nil {
			return s
		}
	}
	return m.LastFilter(group, topic)
}

// LastFilter is the subscription of a group's last pop of a topic, or nil. It can be newer than the heartbeats'.
func (m *ConsumerManager) LastFilter(group, topic string) *Subscription {
	q := m.requested.find(group, topic)
	if q == nil && codec.IsRetryTopic(topic) {
		q = m.requested.find(group, codec.NormalTopicOf(topic, group))
	}
	if q == nil {
		return nil
	}
	return q.sub.Load()
}

// PoppedTopics are the topics that a group has popped lately.
func (m *ConsumerManager) PoppedTopics(group string) (out []string) {
	m.requested.mu.RLock()
	defer m.requested.mu.RUnlock()
	for topic, q := range m.requested.table[group] {
		if q.sub.Load() != nil { // else it is only expected
			out = append(out, topic)
		}
	}
	return out
}

// ExpireCompensated forgets subscriptions of pops that have not come again for a time in ms (Java
// subscriptionExpiredTimeout).
func (m *ConsumerManager) ExpireCompensated(afterMillis int64) {
	r, now := &m.requested, clock.Steady(m.clock)
	r.mu.Lock()
	defer r.mu.Unlock()
	for group, topics := range r.table {
		for name, q := range topics {
			if q.expired = q.at.Load() < now-afterMillis; q.expired {
				nested.Delete(r.table, group, name)
				r.n--
			}
			if q.filters.Load() != nil {
				r.expireFilters(q, now-m.expired.Milliseconds())
			}
		}
	}
}
