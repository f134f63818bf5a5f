package archive

import (
	"cmp"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"skylark/store/internal/base"
	"skylark/store/internal/record"
)

// A compacted segment answers for offsets that it has no record of, so it shows no hole that its source had. But replicas
// that have compacted a queue equally far have the same records. If they differ, neither can tell which is right. Each
// then adds the other's records to its own, and its next compaction keeps the newest of each key.

// compactedPart sums up the compacted segments of a queue.
type compactedPart struct {
	base.Range
	count, bytes int64
	offsetSum    uint64
	indexSum     int64 // equal if the segments are
	unsummed     bool  // offsetSum lacks a segment
}

func (c compactedPart) differs(other compactedPart) bool {
	return c.count != other.count || c.bytes != other.bytes || !c.unsummed && !other.unsummed && c.offsetSum != other.offsetSum
}

func (c compactedPart) mayDiffer(other compactedPart) bool {
	return (c.unsummed || other.unsummed) && c.indexSum != other.indexSum
}

// compactedPartOf returns the zero value unless those segments come first, adjoin, and hide nothing of each other.
func compactedPartOf(spans []span, offsetSum func(*segment) uint64) (c compactedPart) {
	for i, sp := range spans {
		if i == 0 {
			c.Range = base.Range{From: sp.From, To: sp.From}
		}
		if sp.compacted == 0 {
			continue
		}
		if sp.From != c.To || sp.From != sp.first || sp.To != sp.next {
			return compactedPart{}
		}
		c.To, c.count, c.bytes = sp.To, c.count+sp.count, c.bytes+sp.dataBytes
		c.indexSum += sp.indexSum
		sum := offsetSum(sp.segment)
		c.offsetSum, c.unsummed = c.offsetSum+sum, c.unsummed || sum == 0 && sp.count > 0
	}
	return c
}

type merges struct {
	// ends holds the offered segments that were merged, each with the mergeEnd of its Want.
	ends sync.Map
	// urgent means that the replica has started without an inventory, as after an upgrade, and has not been complete since.
	// It then merges before it may lead, and waits for no offset sums.
	urgent atomic.Bool
}

// PostponeMerges lets the replica become complete without them. A difference does not show which side has the hole, so a
// member that fails during a merge must not leave the others without a master.
func (f *Backfill) PostponeMerges() { f.merged.urgent.Store(false) }

// endOf returns 0 for a segment that was not merged.
func (m *merges) endOf(s *segment) int64 {
	value, _ := m.ends.Load(*s)
	end, _ := value.(int64)
	return end
}

// note also forgets what belongs to an earlier compaction of the queue.
func (m *merges) note(w Want) {
	for s, end := range m.ends.Range {
		if s.(segment).QueueKey == w.part.QueueKey && end.(int64) < w.mergeEnd {
			m.ends.Delete(s)
		}
	}
	m.ends.Store(*w.part.segment, w.mergeEnd)
}

// thinnedEnd is where the compacted or pulled spans end, or 0 if they have a record for each offset.
func thinnedEnd(spans []span) int64 {
	if slices.ContainsFunc(spans, func(sp span) bool { return !sp.full() }) {
		for _, sp := range slices.Backward(spans) {
			if sp.compacted == 1 || !sp.full() {
				return sp.To
			}
		}
	}
	return 0
}

// planMerge goes from new to old, so that the deletion of a key is here before its value. If the replicas have compacted
// the queue to different offsets, it plans only a merge during which this one does not compact.
func (a *Archive) planMerge(k base.QueueKey, l *Listing) (wants []Want) {
	spans := a.catalog.spans(k, math.MaxInt64)
	own := compactedPartOf(spans, a.offsetSums.of)
	other := compactedPartOf(l.queues[k], func(s *segment) uint64 { return l.offsetSums[s] })
	urgent, unproven, end := a.backfill.merged.urgent.Load(), a.awaitsMerge(k, l), own.To
	if alike := own.Range == other.Range; (urgent || unproven) && !a.o.Policy(k.Topic).Whole {
		if end = thinnedEnd(spans); alike && end == own.To && !own.differs(other) && !own.mayDiffer(other) {
			return nil
		}
	} else if !alike || !own.differs(other) {
		return nil
	}
	var newer *segment
	covered := min(end, a.frontOf(k))
	for _, sp := range slices.Backward(l.queues[k]) {
		if sp.To = min(sp.To, covered); sp.From >= sp.To {
			continue
		}
		if sp.To < covered && !unproven { // the other's hole may hide deletions
			break
		}
		covered = sp.From
		if sp.count > 0 && a.backfill.merged.endOf(sp.segment) < sp.To {
			wants, newer = append(wants, Want{Missing: urgent, part: sp, mergeEnd: end, after: newer}), sp.segment
		}
	}
	return wants
}

// merge adds the records of an offered object that the archive lacks. The caller holds work.
func (a *Archive) merge(w Want, object []byte, intact bool) error {
	sp, spans := w.part, a.catalog.spans(w.part.QueueKey, math.MaxInt64)
	if sp.endPhy <= a.catalog.deletedBefore(sp.Topic) || w.after != nil && a.backfill.merged.endOf(w.after) == 0 ||
		slices.ContainsFunc(spans, func(own span) bool { return own.compacted == 1 && own.To > w.mergeEnd }) {
		return nil // the topic or one of these keys may have been deleted since the plan, or in a damaged segment
	}
	if !intact && a.awaitedProof(sp.QueueKey) != nil {
		return nil // the damaged records may be those of the hole
	}
	offered := slices.Collect(records(object[:sp.dataBytes], sp.QueueKey, !intact))
	if err := a.addRecords(sp.QueueKey, clip(offered, sp.From, sp.To)); err != nil {
		return err
	}
	a.backfill.merged.note(w)
	return nil
}

// addRecords puts records into the spans that answer for their offsets.
func (a *Archive) addRecords(k base.QueueKey, offered []Record) error {
	spans := a.catalog.spans(k, math.MaxInt64)
	offered, err := a.dropOutdated(spans, offered)
	if err != nil {
		return err
	}
	for _, own := range slices.Backward(spans) {
		if more := clip(offered, own.From, own.To); len(more) > 0 {
			if err := a.addTo(own, more); err != nil {
				return err
			}
		}
	}
	return a.remove(k, func(_ *segment, visible bool) bool { return !visible })
}

func (r Record) imported() bool { return record.PhyOffset(r.Bytes) >= base.ImportedFrom }

// dropOutdated leaves out the imported records at offsets that this archive got from a log. It has no hole there, so it has
// dropped them for a reason, such as a deletion that lies in the other replica's hole.
// It keeps deletions, because the values that they delete may be taken at earlier offsets.
func (a *Archive) dropOutdated(spans []span, offered []Record) ([]Record, error) {
	if !slices.ContainsFunc(offered, Record.imported) {
		return offered, nil
	}
	spans = slices.DeleteFunc(slices.Clone(spans), func(sp span) bool { return sp.count == 0 })
	from, to := offered[0].Offset, offered[len(offered)-1].Next
	var offsets []int64
	var imported []bool
	for i, sp := range spans { // those that overlap, and one more on each side
		if i+1 < len(spans) && spans[i+1].To <= from || i > 0 && spans[i-1].From >= to {
			continue
		}
		err := a.each(sp, func(r Record) { offsets, imported = append(offsets, r.Offset), append(imported, r.imported()) })
		if err != nil {
			return nil, err
		}
	}
	return slices.DeleteFunc(offered, func(r Record) bool {
		i, _ := slices.BinarySearch(offsets, r.Offset)
		return r.imported() && len(r.parsed().Body) > 0 && i > 0 && !imported[i-1] && (i == len(offsets) || !imported[i])
	}), nil
}

// addTo replaces a span by segments that have some more records, and are due for compaction.
func (a *Archive) addTo(own span, more []Record) error {
	var all []Record
	if err := a.each(own, func(r Record) { all = append(all, r) }); err != nil {
		return err
	}
	had := len(all)
	all = append(all, more...)
	slices.SortStableFunc(all, func(x, y Record) int { return cmp.Compare(x.Offset, y.Offset) })
	if all = slices.CompactFunc(all, func(x, y Record) bool { return x.Offset == y.Offset }); len(all) == had {
		return nil
	}
	a.local.Log.Info("a compacted segment gets records from another replica", "segment", own.name(), "records", len(all)-had)
	var b builder
	for b.next = own.From; len(all) > 0; {
		b.reset(own.QueueKey, b.next)
		for ; len(all) > 0 && len(b.data) < a.o.SegmentBytes; all = all[1:] {
			b.add(all[0], record.PhyOffset(all[0].Bytes))
		}
		if b.firstPhy, b.endPhy = own.firstPhy, own.endPhy; len(all) == 0 {
			b.next = own.To
		}
		if err := a.put(&b, -1); err != nil {
			return err
		}
	}
	return nil
}
