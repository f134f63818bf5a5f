package archive

import (
	"maps"
	"math"
	"path"
	"slices"

	"skylark/internal/persist"
	"skylark/store/internal/base"
)

// A local segment that has vanished leaves a hole in the catalog, which the other replicas fill if they can. With
// Options.StopAtLoss, Archive.vanished remembers it until then, and reads fail at the hole.

// vanishedName is a file in the store that lists those segments.
const vanishedName = "compacted.lost"

func (a *Archive) vanishedFile() persist.File[[]Offer] {
	return persist.File[[]Offer]{FS: a.local.FS, Path: path.Join(a.local.RootDir, vanishedName), Parse: parseSealed[[]Offer]}
}

// expectedAtStart returns what had vanished before, and what the archive had when it was last complete.
func (a *Archive) expectedAtStart() (spans []span) {
	saved := a.vanishedFile().Read(persist.Main)
	if err := base.IgnoreNotExist(saved.Err); err != nil {
		a.local.Log.Warn("consumers may skip the segments that have vanished before this start", "err", err)
	}
	a.vanishedUnsaved = !saved.Missing()
	if inventory, ok := a.backfill.currentInventory(); ok {
		saved.Value = append(saved.Value, inventory.Parts...)
	}
	for _, o := range saved.Value {
		if sp, err := o.parse(); err == nil {
			spans = append(spans, sp)
		}
	}
	return spans
}

// noteVanished adds those of the spans that the catalog lacks, and drops the segments that are back, have expired or were
// given up. The caller holds work.
func (a *Archive) noteVanished(expected []span) error {
	had, queues, lacking := a.vanished.everySpan(), len(a.vanished.keys()), map[segment]*segment{}
	for _, sp := range slices.Concat(had, expected) {
		if a.stopsAtLoss() && a.lacksWanted(sp) {
			lacking[*sp.segment] = sp.segment
			a.catalog.filled.Store(true) // reads must come here
		}
	}
	a.vanished.replace(slices.Collect(maps.Values(lacking)))
	if !slices.Equal(had, a.vanished.everySpan()) || queues != len(a.vanished.keys()) { // a deleted topic has no spans
		a.vanishedUnsaved = true
	}
	return a.saveVanished()
}

// lacksWanted reports whether the catalog lacks offsets of a span that somebody may still read.
func (a *Archive) lacksWanted(sp span) bool {
	holes := a.catalog.holes(sp.QueueKey, sp.Range, nil)
	if len(holes) == 0 || sp.count == 0 {
		return false
	}
	p, cq := a.o.Policy(sp.Topic), a.local.Queues.Lookup(sp.Topic, sp.QueueID)
	return p.Known && (p.Selected || p.Outlasts) && !sp.expired(p, a.now()) &&
		(cq == nil || a.local.Floor(cq) < holes[len(holes)-1].To)
}

func (a *Archive) saveVanished() (err error) {
	if !a.vanishedUnsaved {
		return nil
	}
	if parts, _ := a.vanished.offers(Offer{}, math.MaxInt, func(*segment) bool { return true }); len(parts) > 0 {
		err = writeSealed(a.vanishedFile(), parts)
	} else {
		err = removeSealed(a.vanishedFile())
	}
	a.vanishedUnsaved = err != nil
	return err
}

// takeRestored looks for the damaged local segments that an operator has restored, in place or under the name that another
// replica gave them. It writes each again under a new name, because the other replicas put off one that they have seen
// damaged. The caller holds work.
func (a *Archive) takeRestored() error {
	if !a.compacts() || a.backfill == nil || a.unverified() { // Prune tells the segments from before a gap by their names
		return nil
	}
	defer a.backfill.clearMended()
	for key := range a.damagedSegments.Range {
		lost := key.(segment)
		for _, s := range a.catalog.copiesOf(&lost) {
			if object, err := a.readRange(a.ctx, s, 0, s.size()); err == nil && s.intact(object) {
				if err := a.renew(s, object); err != nil {
					return err
				}
				a.damagedSegments.Delete(key)
				break
			}
		}
	}
	return nil
}

// renew stores an intact object in place of the visible parts of its copies.
func (a *Archive) renew(s *segment, object []byte) error {
	for _, sp := range a.catalog.spans(s.QueueKey, s.next) {
		if sp.sameContent(s) {
			if err := a.putPart(s, object, sp.Range, true); err != nil {
				return err
			}
		}
	}
	a.local.Log.Warn("a damaged segment has been restored", "segment", s.name())
	return a.remove(s.QueueKey, func(old *segment, visible bool) bool { return !visible && old.sameContent(s) })
}

// ForgetVanished lets reads pass over the local segments that have vanished so far.
func (f *Backfill) ForgetVanished() error {
	a := f.local
	if a == nil || !a.vanished.filled.Load() {
		return nil
	}
	return a.do(func() error {
		a.vanished.replace(nil)
		a.vanishedUnsaved = true
		return a.saveVanished()
	})
}

// vanishedIn returns the first vanished span that reaches into [from, to).
func (a *Archive) vanishedIn(k base.QueueKey, from, to int64) (span, bool) {
	if !a.vanished.filled.Load() || !a.stopsAtLoss() {
		return span{}, false
	}
	sp, ok := a.vanished.from(k, from)
	return sp, ok && sp.From < to
}

// passHole is the result of a read at offsets that the catalog lacks. incomplete is why it may yet get them.
func (a *Archive) passHole(k base.QueueKey, from, to int64, incomplete error) (Cursor, error) {
	sp, lost := a.vanishedIn(k, from, to)
	switch {
	case !lost || incomplete != nil:
		return Cursor{Next: to}, incomplete
	case sp.From > from:
		return Cursor{Next: sp.From}, nil
	}
	a.damaged.Add(1)
	if !a.awaitsRestore.Swap(true) {
		a.local.Log.Error("segment has vanished, and consumers wait", "segment", sp.name())
	}
	return Cursor{Next: to}, lossError(sp.segment, "missing")
}
