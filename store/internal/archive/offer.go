package archive

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"skylark/codec"
	"skylark/internal/clock"
	"skylark/store/internal/base"
)

// lendTime is how long a read by another replica puts compaction off, which would replace what it is copying.
const lendTime = 30 * time.Second

// Offer is the part [From, To) of a segment's offsets that a replica serves.
type Offer struct {
	Segment string `json:"segment"`
	From    int64  `json:"from"`
	To      int64  `json:"to"`
	// OffsetSum stands for the offsets of the records in a compacted segment. It is 0 until the segment has been read.
	OffsetSum uint64 `json:"offsetSum,omitempty"`
	// Unproven means that the segments of its queue may hide a hole.
	Unproven bool `json:"unproven,omitempty"`
	// Displaced means that the replica has older segments of the queue, which it offers only if nobody has a proven copy.
	Displaced bool `json:"displaced,omitempty"`
}

func (sp span) offer() Offer { return Offer{Segment: sp.name(), From: sp.From, To: sp.To} }

func (o Offer) parse() (span, error) {
	s := parseName(o.Segment)
	if s == nil || o.From < s.first || o.From >= o.To || o.To > s.next {
		return span{}, fmt.Errorf("store: offsets %d to %d of %.300q are no part of a segment", o.From, o.To, o.Segment)
	}
	s.stored = s.size()
	return span{base.Range{From: o.From, To: o.To}, s}, nil
}

func compareKeys(a, b base.QueueKey) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.QueueID, b.QueueID))
}

// Prepare archives what this log has before logStart, where that of another replica begins. It keeps working on that if
// it takes too long. The tier gets its share only with toTier.
func (f *Backfill) Prepare(logStart codec.PhyOffset, toTier bool) error {
	for _, a := range []*Archive{f.local, f.tier} {
		if a != nil && (a.compacts() || toTier) && logStart > a.local.CommitLog.MinOffset() {
			if err := a.secureOnce(int64(logStart), &a.prepared); err != nil {
				return fmt.Errorf("%s storage: %w", a.Kind(), err)
			}
		}
	}
	return nil
}

// Offers lists up to limit parts of the local archive, by queue and offset. It goes on after the last one of an earlier
// call, or begins if that is zero.
func (f *Backfill) Offers(after Offer, limit int) ([]Offer, error) {
	if f.local == nil {
		return nil, nil
	}
	if !f.local.complete.Load() {
		return nil, errLoading
	}
	f.local.offsetSums.wanted.Store(true)
	before := maps.Collect(f.local.unproven.queues.Range) // a merge may prove a queue after its old spans were listed
	list, err := f.local.catalog.offers(after, limit, func(*segment) bool { return true })
	for i := range list {
		if s := parseName(list[i].Segment); s != nil {
			list[i].OffsetSum = f.local.offsetSums.of(s)
			now, unproven := f.local.unproven.get(s.QueueKey)
			old, wasUnproven := before[s.QueueKey].(unprovenQueue)
			list[i].Unproven, list[i].Displaced = unproven || wasUnproven, now.displaced || old.displaced
		}
	}
	return list, err
}

// offers returns a page of the spans whose segments include selects.
func (c *catalog) offers(after Offer, limit int, include func(*segment) bool) (list []Offer, err error) {
	last := span{segment: &segment{}}
	if after != (Offer{}) {
		if last, err = after.parse(); err != nil {
			return nil, err
		}
	}
	keys := slices.DeleteFunc(c.keys(), func(k base.QueueKey) bool { return compareKeys(k, last.QueueKey) < 0 })
	slices.SortFunc(keys, compareKeys)
	for _, k := range keys {
		for _, sp := range c.spans(k, math.MaxInt64) {
			if k == last.QueueKey {
				sp.From = max(sp.From, last.To)
			}
			if len(list) == limit {
				return list, nil
			} else if sp.From < sp.To && include(sp.segment) {
				list = append(list, sp.offer())
			}
		}
	}
	return list, nil
}

// ReadSegment returns bytes of an offered segment.
func (f *Backfill) ReadSegment(name string, from, n int64) ([]byte, error) {
	s := parseName(name)
	if s == nil || f.local == nil || from < 0 || n < 0 || n > s.size()-from {
		return nil, fmt.Errorf("store: %d bytes at %d of %.300q are no part of a segment", n, from, name)
	}
	if s = f.local.catalog.find(s); s == nil {
		return nil, fmt.Errorf("store: segment %s has been replaced or has expired", name)
	}
	f.lentAt.Store(clock.Steady(f.o.Clock) | 1)
	b, err := f.local.readRange(f.local.ctx, s, from, n)
	if err != nil {
		f.local.outdated.Store(true)
	}
	return b, err
}

func (f *Backfill) lending() bool {
	at := f.lentAt.Load()
	return at != 0 && clock.Steady(f.o.Clock)-at < lendTime.Milliseconds()
}
