package archive

import (
	"fmt"

	"skylark/store/internal/base"
	"skylark/store/internal/record"
)

// Take verifies a segment of another replica and stores it. It fails with base.ErrCorrupt if the object is damaged. With
// salvage it takes the intact records of such an object instead, for the offsets that the archive lacks.
func (f *Backfill) Take(w Want, object []byte, salvage bool) error {
	a, sp := f.local, w.part
	intact := sp.intact(object)
	if !intact && f.PutOff(w) {
		return nil
	}
	if !intact && (!salvage || int64(len(object)) != sp.size()) {
		return fmt.Errorf("%w: the copy of segment %s fails its checksums", base.ErrCorrupt, sp.name())
	}
	a.work.Lock()
	defer a.work.Unlock()
	// The log may yet delete the topic, and a later segment then belongs to its successor.
	if sp.endPhy > int64(a.local.Dispatched()) || sp.To > a.frontOf(sp.QueueKey) {
		return fmt.Errorf("store: the log has not reached segment %s", sp.name())
	}
	switch {
	case w.mergeEnd > 0:
		return a.merge(w, object, intact)
	case w.forUnreadable:
		return a.replaceUnreadable(sp, object)
	}
	parts := []base.Range{sp.Range}
	mayHide := w.unproven && !sp.full()
	if mayHide {
		if err := a.markUnproven(sp.QueueKey); err != nil {
			return err
		}
	}
	if !intact || mayHide || !sp.full() && a.o.Policy(sp.Topic).Whole { // it must hide no record
		parts = a.catalog.holes(sp.QueueKey, sp.Range, func(s *segment) bool {
			return intact && !mayHide && (a.broken(s) || s.hollowBeside(sp.segment))
		})
	}
	if !intact {
		f.salvaged.Store(*sp.segment, a.local.Clock.Now())
	}
	if !intact && len(parts) > 0 {
		if a.damaged.Add(1); a.stopsAtLoss() { // the damage is copied too, below all other segments, so that reads stop there
			own := *sp.segment
			own.generation = slaveGeneration
			a.damagedSegments.Store(own, nil)
			return a.store(&own, object)
		}
		a.local.Log.Error("no replica has an intact copy of a segment, so only its intact records are taken", "segment", sp.name())
	}
	if w.unproven { // older records of its keys may stay here
		sp.segment = new(*sp.segment)
		sp.compacted = 0
	}
	defer a.Wake()
	for _, r := range parts {
		if err := a.putPart(sp.segment, object, r, intact); err != nil {
			return err
		}
	}
	f.clearMended()
	return a.remove(sp.QueueKey, func(_ *segment, visible bool) bool { return !visible })
}

// putPart stores some offsets of an object above all other segments.
func (a *Archive) putPart(s *segment, object []byte, r base.Range, intact bool) error {
	if intact && r == (base.Range{From: s.first, To: s.next}) {
		own := *s
		own.generation = a.newGeneration()
		return a.store(&own, object)
	}
	return a.put(s.cut(object, r, intact), -1)
}

// cut makes a segment of the records that an object has in r.
func (s *segment) cut(object []byte, r base.Range, intact bool) *builder {
	var b builder
	b.reset(s.QueueKey, r.From)
	for rec := range records(object[:s.dataBytes], s.QueueKey, !intact) {
		if rec.Offset >= b.next && rec.Offset < r.To && rec.Next <= r.To {
			b.add(rec, record.PhyOffset(rec.Bytes))
		}
	}
	b.next, b.firstPhy, b.endPhy, b.compacted = r.To, s.firstPhy, s.endPhy, s.compacted
	return &b
}
