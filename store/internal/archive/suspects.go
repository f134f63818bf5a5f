package archive

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"skylark/store/internal/base"
)

// suspects are the topics with a local segment that was found damaged or gone. Nobody reads past such a segment, or compacts
// it, until the other replicas have been asked for theirs.
type suspects struct {
	replicated func() bool // nil means false
	topics     sync.Map    // the number of the last finding, by topic
	findings   atomic.Int64
}

// RepairIf has damage wait for other replicas whenever replicated reports that there are some. It is called before the
// start.
func (f *Backfill) RepairIf(replicated func() bool) { f.suspects.replicated = replicated }

func (f *Backfill) suspect(topic string) {
	if s := &f.suspects; s.replicated != nil && s.replicated() {
		s.topics.Store(topic, s.findings.Add(1))
		base.Notify(f.changed)
	}
}

func (f *Backfill) suspected(topic string) bool {
	_, found := f.suspects.topics.Load(topic)
	return found
}

// Repairs reports whether damage waits for the other replicas. done ends that wait, once all have given what they have.
func (f *Backfill) Repairs() (waiting bool, done func()) {
	found := map[any]any{}
	for topic, finding := range f.suspects.topics.Range {
		found[topic] = finding
	}
	return len(found) > 0, func() {
		for topic, finding := range found {
			f.suspects.topics.CompareAndDelete(topic, finding)
		}
	}
}

// awaitsRepair notes that a read has met damage, and reports whether it must fail for now.
func (a *Archive) awaitsRepair(s *segment) bool {
	if !a.compacts() || a.backfill == nil {
		return false
	}
	if _, known := a.damagedSegments.Load(*s); !known {
		a.backfill.suspect(s.Topic) // first, so that no other reader gets past
		a.damagedSegments.Store(*s, nil)
		a.backfill.suspect(s.Topic) // and again, so that no comparison has missed the segment
		if a.backfill.suspected(s.Topic) {
			a.damaged.Add(1)
			a.local.Log.Error("segment is damaged, and is fetched from another replica", "segment", s.name())
		}
	}
	return a.backfill.suspected(s.Topic)
}

// replaceCatalog takes a new listing, and notes the local segments that have vanished since the last.
func (a *Archive) replaceCatalog(segments []*segment) {
	if a.compacts() && a.complete.Load() {
		listed := make(map[segment]bool, len(segments))
		for _, s := range segments {
			listed[*s] = true
		}
		for _, k := range a.catalog.keys() {
			if slices.ContainsFunc(a.catalog.spans(k, math.MaxInt64), func(sp span) bool { return !listed[*sp.segment] }) {
				a.backfill.suspect(k.Topic)
				defer a.backfill.suspect(k.Topic) // as in awaitsRepair
			}
		}
	}
	a.catalog.replace(segments)
}
