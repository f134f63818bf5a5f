package archive

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"skylark/store/internal/base"
)

// suspects are the local segments that were found damaged or gone. Nobody reads past such a segment, or compacts
// it, until it has been replaced or the other replicas have been asked for theirs.
type suspects struct {
	replicated func() bool // nil means false
	segments   sync.Map    // the number of the last finding, by segment
	findings   atomic.Int64
}

// RepairIf has damage wait for other replicas whenever replicated reports that there are some. It is called before the
// start.
func (f *Backfill) RepairIf(replicated func() bool) { f.suspects.replicated = replicated }

func (f *Backfill) suspect(lost *segment) {
	if s := &f.suspects; s.replicated != nil && s.replicated() {
		s.segments.Store(*lost, s.findings.Add(1))
		base.Notify(f.changed)
	}
}

func (f *Backfill) suspected(topic string) bool { return f.suspectIn(topic) != nil }

// suspectIn returns one of the suspects of a topic, or nil.
func (f *Backfill) suspectIn(topic string) *segment {
	for s := range f.suspects.segments.Range {
		if s.(segment).Topic == topic {
			return new(s.(segment))
		}
	}
	return nil
}

// repairError is errFilling with its cause. The wait has no end while a replica is down.
type repairError struct{ suspect *segment }

func (e repairError) Error() string {
	return "store: the archived segment " + e.suspect.name() + " is damaged or missing, and the other replicas are asked " +
		"for a copy; if this lasts, start the replicas that are down"
}

func (repairError) Unwrap() error { return errFilling }

// clearMended ends the wait for the segments whose offsets others answer for now.
func (f *Backfill) clearMended() {
	for key := range f.suspects.segments.Range {
		lost := key.(segment)
		bad := func(s *segment) bool { return *s == lost || f.local.broken(s) }
		if len(f.local.catalog.holes(lost.QueueKey, base.Range{From: lost.first, To: lost.next}, bad)) == 0 {
			f.suspects.segments.Delete(key)
		}
	}
}

// Repairs reports whether damage waits for the other replicas. done ends that wait, once all have given what they have.
func (f *Backfill) Repairs() (waiting bool, done func()) {
	found := maps.Collect(f.suspects.segments.Range)
	return len(found) > 0, func() {
		for s, finding := range found {
			f.suspects.segments.CompareAndDelete(s, finding)
		}
	}
}

// awaitsRepair notes that a read has met damage, and reports whether it must fail for now.
func (a *Archive) awaitsRepair(s *segment) bool {
	if !a.compacts() || a.backfill == nil {
		return false
	}
	if _, known := a.damagedSegments.Load(*s); !known {
		a.backfill.suspect(s) // first, so that no other reader gets past
		a.damagedSegments.Store(*s, nil)
		a.backfill.suspect(s) // and again, so that no comparison has missed the segment
		if a.backfill.suspected(s.Topic) {
			a.damaged.Add(1)
			a.local.Log.Error("segment is damaged, and is fetched from another replica", "segment", s.name())
		}
	}
	// A segment that was replaced during the read is no longer a suspect, and must not be passed over either.
	return a.backfill.suspected(s.Topic) || a.catalog.find(s) == nil
}

// replaceCatalog takes a new listing, and notes the local segments that have vanished since the last.
func (a *Archive) replaceCatalog(segments []*segment) {
	var expected []span
	if a.listed.IsZero() && a.o.StopAtLoss != nil {
		expected = a.expectedAtStart()
	} else if a.complete.Load() {
		listed := make(map[segment]bool, len(segments))
		for _, s := range segments {
			listed[*s] = true
		}
		expected = slices.DeleteFunc(a.catalog.everySpan(), func(sp span) bool { return listed[*sp.segment] })
		for _, sp := range expected {
			a.secureAgain()
			a.backfill.suspect(sp.segment)
			defer a.backfill.suspect(sp.segment) // as in awaitsRepair
		}
	}
	a.replacing.Store(true)
	defer a.replacing.Store(false)
	a.catalog.replace(segments)
	_ = a.noteVanished(expected) // a full disk must not fail the listing; the round saves them again
}
