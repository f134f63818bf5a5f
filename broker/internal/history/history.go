// Package history keeps the last hour of the figures of a broker, its topics and its groups, in a bounded amount of memory.
package history

import (
	"cmp"
	"hash/maphash"
	"slices"
	"sync"
	"time"

	"skylark/internal/shared/insight"
)

// Step is the time between two samples.
const Step = time.Minute

const (
	maxFrames = int(time.Hour / Step)
	// maxEntries bounds the topics and groups of a frame. At 24 bytes each, all frames take about 14 MiB.
	maxEntries = 10_000
)

// Key names a topic or a group. The zero Key is the broker.
type Key struct{ Topic, Group string }

var seed = maphash.MakeSeed()

// entry has a hash in place of the name, so that its size is fixed and the collector need not scan it.
type entry struct {
	hash                     uint64
	in, out, lag, lagSeconds float32
}

// weight is the number of messages that moved or waited.
func (e entry) weight() float32 { return (e.in+e.out)*float32(Step.Seconds()) + e.lag }

type frame struct {
	millis  int64
	broker  insight.Figures
	entries []entry // by hash, without the idle ones
	cut     bool    // some did not fit
	slave   bool
}

func (f *frame) find(k Key) *entry {
	byHash := func(e entry, hash uint64) int { return cmp.Compare(e.hash, hash) }
	if i, ok := slices.BinarySearchFunc(f.entries, maphash.Comparable(seed, k), byHash); ok {
		return &f.entries[i]
	}
	return nil
}

// Hour is safe for concurrent use, and its zero value is empty. Its times are those of a steady clock.
type Hour struct {
	mu     sync.Mutex
	frames []frame // the oldest first
}

// Add keeps the broker's figures, and those of the busiest topics and groups.
func (h *Hour) Add(millis int64, slave bool, all map[Key]insight.Figures) {
	var list []entry
	for k, f := range all {
		if k != (Key{}) && f != (insight.Figures{}) {
			list = append(list, entry{maphash.Comparable(seed, k), float32(f.InRate), float32(f.OutRate), float32(f.Lag),
				float32(f.LagSeconds)})
		}
	}
	slices.SortFunc(list, func(a, b entry) int {
		return cmp.Or(cmp.Compare(b.weight(), a.weight()), cmp.Compare(a.hash, b.hash))
	})
	f := frame{millis, all[Key{}], slices.Clone(list[:min(len(list), maxEntries)]), len(list) > maxEntries, slave}
	slices.SortFunc(f.entries, func(a, b entry) int { return cmp.Compare(a.hash, b.hash) })
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.frames = append(h.frames, f); len(h.frames) > maxFrames {
		h.frames = slices.Delete(h.frames, 0, 1)
	}
}

// Samples returns the newest first.
func (h *Hour) Samples(nowMillis int64, k Key) (list []insight.Sample) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, f := range slices.Backward(h.frames) {
		s := insight.Sample{AgeMillis: nowMillis - f.millis, Slave: f.slave}
		if k == (Key{}) {
			s.Figures = f.broker
		} else if e := f.find(k); e != nil {
			s.InRate, s.OutRate, s.Lag, s.LagSeconds = float64(e.in), float64(e.out), int64(e.lag), float64(e.lagSeconds)
		} else {
			s.Unknown = f.cut
		}
		list = append(list, s)
	}
	return list
}

// Forget keeps the past of a deleted topic or group from its successor.
func (h *Hour) Forget(k Key) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i := range h.frames {
		if e := h.frames[i].find(k); e != nil {
			*e = entry{hash: e.hash}
		}
	}
}
