package horizon

import (
	"cmp"
	"maps"
	"math"
	"time"

	"skylark/broker/topic"
	"skylark/codec"
	"skylark/codec/body"
	"skylark/config"
	"skylark/store"
)

const forever = math.MaxInt64 / time.Hour * time.Hour

func hours(n int64) time.Duration { return time.Duration(min(n, int64(forever/time.Hour))) * time.Hour }

// Enforced is the age from which the messages of a topic are hidden, or 0. t may be nil.
func (svc *Service) Enforced(t *topic.Topic) time.Duration {
	if t == nil || t.System {
		return 0
	}
	if m := svc.all()[t.Name]; m.Expires && t.ReserveHours() != m.Inherited {
		return hours(t.ReserveHours())
	}
	return 0
}

func logTime(c *config.Set) time.Duration { return hours(int64(c.Store().FileReservedTime)) }

// stored is how long the log or an archive has the messages of a topic with a reserve.time, which may be 0.
func (svc *Service) stored(t *topic.Topic, reserveHours int64) time.Duration {
	tier := svc.o.Config.Tiered()
	if t.Compaction && svc.o.Config.Store().EnableCompaction || tier != nil && !tier.TieredStoreDeleteFileEnable {
		return forever
	}
	if tier != nil {
		reserveHours = cmp.Or(reserveHours, int64(tier.TieredStoreFileReservedTime))
	}
	return max(hours(reserveHours), logTime(svc.o.Config))
}

// Archived reports whether each replica keeps the messages of a topic in its local archive.
func Archived(c *config.Set, t *topic.Topic) bool {
	return t.Compaction && c.Store().EnableCompaction || Outlasts(c, t, logTime(c))
}

// Outlasts reports whether its reserve.time puts a topic into the local archive if the log is kept for that long.
func Outlasts(c *config.Set, t *topic.Topic, log time.Duration) bool {
	return !t.System && hours(t.ReserveHours()) > log && c.Tiered() == nil
}

// MayBeArchived reports whether any settings, such as earlier ones, put a topic into the local archive.
func MayBeArchived(t *topic.Topic) bool { return t.Compaction || !t.System && t.ReserveHours() > 0 }

// AnyArchived is false if no topic is Archived.
func AnyArchived(c *config.Set, topics *topic.Manager) bool {
	return topics.HadCompacted() && c.Store().EnableCompaction ||
		hours(topics.LongestReserveHours()) > logTime(c) && c.Tiered() == nil
}

// LocalPolicy says what the local archive keeps of a topic. It does not wait.
func (svc *Service) LocalPolicy(name string) store.ArchivePolicy {
	t := svc.o.Topics.Get(name)
	if t == nil {
		return store.ArchivePolicy{}
	}
	p := store.ArchivePolicy{Known: true, Selected: Archived(svc.o.Config, t), Dropped: svc.Dropped(name),
		Whole: !t.Compaction || !svc.o.Config.Store().EnableCompaction, Outlasts: MayBeArchived(t)}
	if !t.Compaction && svc.Enforced(t) == 0 && (t.ReserveHours() > 0 || svc.all()[name].Released) {
		p.Reserve = max(svc.stored(t, t.ReserveHours()), time.Millisecond)
	}
	return p
}

// Preview tells what another reserve.time, or with 0 none, would do: the store time before which messages go at once, and
// whether later ones are kept for less long than now.
func (svc *Service) Preview(t *topic.Topic, reserveHours int64) (before int64, shorter bool) {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	return svc.preview(t, reserveHours)
}

func (svc *Service) preview(t *topic.Topic, reserveHours int64) (before int64, shorter bool) {
	next := cmp.Or(hours(reserveHours), svc.stored(t, 0))
	shorter = next < cmp.Or(svc.Enforced(t), svc.stored(t, t.ReserveHours()))
	if reserveHours == t.ReserveHours() || reserveHours == 0 && !shorter {
		return 0, false
	}
	return svc.age.before(next), shorter
}

// UpdateTopics runs update, which gives topics the configurations in list, and follows their changes of reserve.time.
// What it saves beforehand drops no message if update fails.
func (svc *Service) UpdateTopics(list []body.TopicConfig, update func() error) error {
	drops, err := svc.beginUpdate(list)
	if err == nil {
		err = update()
	}
	if err != nil {
		drops = nil
	}
	changed, endErr := svc.endUpdate(drops)
	svc.skipHidden(changed, false, nil)
	return cmp.Or(err, endErr)
}

// beginUpdate returns the topics whose reserve.time changes. For a removal it has the store time before which messages go.
func (svc *Service) beginUpdate(list []body.TopicConfig) (drops map[string]int64, err error) {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	svc.updating++
	changes, drops := marks{}, map[string]int64{}
	for _, c := range list {
		name, next := c.TopicName, (&topic.Topic{Config: c}).ReserveHours()
		old := cmp.Or(svc.o.Topics.Get(name), &topic.Topic{Name: name})
		if next == old.ReserveHours() || old.Light || svc.o.Topics.IsSystem(name) || codec.ValidateTopic(name) != nil {
			continue
		}
		m := svc.all()[name]
		if d := svc.Enforced(old); d > 0 {
			m = svc.fix(m, svc.age.before(d))
			m.Inherited = 0
		} else {
			m.Inherited = old.ReserveHours()
		}
		if drops[name] = 0; next == 0 {
			drops[name], _ = svc.preview(old, 0)
		}
		m.Expires, m.Released = true, next == 0
		changes[name] = m
	}
	return drops, svc.commit(changes)
}

func (svc *Service) endUpdate(drops map[string]int64) (marks, error) {
	svc.mu.Lock()
	defer svc.mu.Unlock()
	svc.updating--
	changes := marks{}
	for name, before := range drops {
		m := svc.fix(svc.all()[name], before)
		m.Inherited = 0
		changes[name] = m
		svc.publish(name)
	}
	return changes, svc.commit(maps.Clone(changes))
}

func (svc *Service) warnOfInherited() {
	if svc.o.Topics.LongestReserveHours() == 0 {
		return
	}
	var names []string
	for _, t := range svc.o.Topics.All() {
		if n := t.ReserveHours(); n > 0 && svc.Enforced(t) == 0 && hours(n) < svc.stored(t, n) {
			names = append(names, t.Name)
		}
	}
	if len(names) > 0 {
		svc.o.Log.Warn("a reserve.time from Java or an earlier release hides no messages until it is changed",
			"topics", len(names), "first", names[0])
	}
}
