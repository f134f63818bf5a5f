package mirror

import (
	"maps"
	"slices"
	"strings"
	"time"

	"skylark/codec"
	"skylark/codec/body"
	"skylark/internal/shared/insight"
)

const (
	// quietTime is how long no producer must have reached a topic at the source before it opens here.
	quietTime = 500 * time.Millisecond
	// routeTime is how long producers keep a route, with some more. A broker takes their sends whatever the topic's permission,
	// and some clients never stop. What they send after this time is copied behind the messages that are sent here.
	routeTime = 35 * time.Second
	// offsetTime is how long a topic stays closed for offsets that wait for a failing queue. It outlasts the back-off.
	offsetTime = 2 * maxPause
)

// promote cuts the topics that are being promoted, once the survey shows that nothing is left.
func (r *runner) promote(s *survey) error {
	rec, ready := r.record(), map[string]bool{}
	maps.DeleteFunc(r.promoting, func(name string, _ time.Time) bool { return rec.topics[name].State != insight.Promoting })
	for name, t := range rec.topics {
		if since, seen := r.promoting[name]; t.State == insight.Promoting && !seen {
			r.promoting[name] = r.svc.o.Clock.Now() // only a later survey counts
			r.src.traits.keepsUp = false
		} else if seen && s.safe != nil && r.forOffsets == nil && !s.began.Before(since) &&
			(!r.heldBack[name] || s.began.Sub(since) >= offsetTime) {
			ready[name] = true
		}
	}
	for _, e := range s.ends {
		if name := e.from.topic; ready[name] {
			status := e.status()
			quiet := s.began.Sub(status.sentAt) >= quietTime || s.began.Sub(r.promoting[name]) >= routeTime
			if rec.referral != nil {
				quiet = !r.switching.fenced.IsZero() && !s.began.Before(r.switching.fenced)
			}
			if !quiet || status.next < e.end || e.failing() {
				delete(ready, name)
			}
		}
	}
	if len(ready) == 0 || rec.referral != nil && len(ready) < len(r.promoting) {
		return nil
	}
	if err := r.confirm(s); err != nil {
		return err
	}
	if err := r.cut(slices.Collect(maps.Keys(ready))); err != nil {
		return err
	}
	if err := inOrder(r.open, r.endSwitch); err != nil || rec.referral == nil || r.isFenced(s) {
		return err
	}
	return r.fence(s.catalog) // so that it forwards at once
}

// cut ends the time in which only the mirror writes to some topics.
func (r *runner) cut(names []string) error {
	var links []*link
	for _, name := range names {
		for id := range int32(len(r.record().topics[name].Queues)) {
			l := r.links[queueKey{name, id}]
			l.writing.Lock()
			defer l.writing.Unlock()
			links = append(links, l)
		}
	}
	err := r.editTopics(names, func(name string, t *topicState) {
		t.State = insight.Opening
		for id := range t.Queues {
			q, next := &t.Queues[id], r.links[queueKey{name, int32(id)}].status().next
			q.Cut, q.Next, q.Scan = next, next, next
		}
	})
	for _, l := range links {
		l.exact = err != nil
	}
	return err
}

// open makes the last step of promotions. It needs no source, and a new master repeats it.
func (r *runner) open() error {
	o := &r.svc.o
	var names []string
	var configs []body.TopicConfig
	forced := map[string]bool{}
	for name, t := range r.record().topics {
		if !t.opens() {
			continue
		}
		if names = append(names, name); t.State == insight.Releasing {
			forced[name] = true
		}
		if own := o.Topics.Get(name); own != nil {
			configs = append(configs, own.Config)
			configs[len(configs)-1].Perm |= codec.PermRead | codec.PermWrite
		}
	}
	if len(names) == 0 {
		return nil
	}
	o.Moved(r.ends(topicState.opens), r.Spec.Broker != o.Config.Broker().BrokerName)
	// The cut is confirmed before anything else is written, or the next master would take that for a copy.
	steps := []func() error{o.Commit, func() error { return r.svc.awaitDispatch(r.ctx) },
		func() error { return r.limitOffsets(names) }, o.Offsets.Save}
	if len(forced) > 0 {
		steps = append(steps, func() error { return r.release(forced) })
	}
	steps = append(steps, func() error { return o.Topics.Update(configs...) }, func() error {
		return r.editTopics(names, func(name string, t *topicState) {
			if t.State = insight.Promoted; forced[name] {
				t.State, t.Offsets = insight.Detached, nil
			}
		})
	}, o.Commit)
	if err := inOrder(steps...); err != nil {
		return err
	}
	r.log.Info("topics are promoted", "topics", len(names), "forced", len(forced))
	return nil
}

// ends returns where the queues of some topics end here.
func (r *runner) ends(chosen func(topicState) bool) map[string]map[int32]codec.QueueOffset {
	ends := map[string]map[int32]codec.QueueOffset{}
	for name, t := range r.record().topics {
		if chosen(t) {
			ends[name] = map[int32]codec.QueueOffset{}
			for id := range int32(len(t.Queues)) {
				ends[name][id] = r.svc.o.Store.NextOffset(name, id)
			}
		}
	}
	return ends
}

// limitOffsets takes back offsets that a power cut has left behind the end of their queues.
func (r *runner) limitOffsets(names []string) error {
	o, opening := &r.svc.o, map[string]bool{}
	for _, name := range names {
		opening[name] = true
	}
	for key, queues := range o.Offsets.Wrapper().OffsetTable {
		name, group, _ := strings.Cut(key, codec.TopicGroupSeparator)
		for id, at := range queues {
			if !opening[name] || at <= o.Store.NextOffset(name, id) {
				continue
			}
			if err := r.commit(groupQueue{queueKey{name, id}, group}, o.Store.NextOffset(name, id)); err != nil {
				return err
			}
		}
	}
	return nil
}
