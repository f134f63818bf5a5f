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
