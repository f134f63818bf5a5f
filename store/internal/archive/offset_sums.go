package archive

import (
	"sync/atomic"
	"time"

	"skylark/store/internal/base"
)

// A hole can hide the new value of a key, and leave an old one of the same size in its place. So replicas also compare which
// offsets their compacted segments have. They add up a hash of each, since a sum does not depend on where segments are cut.

const (
	// sumInterval is the time between two searches for segments without a sum.
	sumInterval = 5 * time.Second
	// sumBytes bounds what one of them reads.
	sumBytes = 64 << 20
)

// segmentID tells the local segments apart.
type segmentID struct {
	base.QueueKey
	first, indexSum int64
}

func (s *segment) id() segmentID { return segmentID{s.QueueKey, s.first, s.indexSum} }

// offsetSums has Offer.OffsetSum for the compacted segments.
type offsetSums struct {
	known  atomic.Pointer[map[segmentID]uint64]
	wanted atomic.Bool // the archive has been offered, so there are other replicas
	due    time.Time   // guarded by Archive.work
}

func (o *offsetSums) of(s *segment) uint64 {
	if known := o.known.Load(); known != nil && s != nil {
		return (*known)[s.id()]
	}
	return 0
}

// hashOffset is SplitMix64. Replicas of all releases must agree on it.
func hashOffset(offset int64) uint64 {
	x := uint64(offset+1) * 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// sumOffsets reads some compacted segments that have no sum yet. The caller holds work.
func (a *Archive) sumOffsets() {
	now := a.local.Clock.Now()
	if now.Before(a.offsetSums.due) || !a.offsetSums.wanted.Load() {
		return
	}
	known, budget := map[segmentID]uint64{}, int64(sumBytes)
	for _, sp := range a.catalog.everySpan() {
		if sp.compacted == 0 || sp.count == 0 || sp.From != sp.first || sp.To != sp.next || a.broken(sp.segment) {
			continue
		}
		sum := a.offsetSums.of(sp.segment)
		if sum == 0 && budget > 0 {
			if err := a.each(sp, func(r Record) { sum += hashOffset(r.Offset) }); err != nil {
				a.outdated.Store(true) // it may have vanished
				continue
			}
			budget -= sp.size()
		}
		known[sp.id()] = sum
	}
	a.offsetSums.known.Store(&known)
	a.offsetSums.due = now.Add(sumInterval)
}
