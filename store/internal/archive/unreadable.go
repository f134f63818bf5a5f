package archive

import (
	"errors"
	"slices"
	"syscall"
	"time"

	"skylark/store/internal/base"
)

// A local segment that the disk cannot read may still be intact, since the error may pass. So reads fail there and skip
// nothing, and only a copy that is known to have all its records replaces it. The next comparison with a replica finds that.

func (a *Archive) badSector(err error) bool { return a.compacts() && errors.Is(err, syscall.EIO) }

func (a *Archive) noteUnreadable(s *segment) {
	a.damaged.Add(1)
	if _, known := a.unreadable.Swap(*s, nil); !known {
		a.local.Log.Error("the disk cannot read a segment, and consumers wait", "segment", s.name())
	}
}

func (a *Archive) isUnreadable(s *segment) bool {
	_, found := a.unreadable.Load(*s)
	return found
}

func (a *Archive) unreadableAt(k base.QueueKey, offset int64) bool {
	sp, found := a.catalog.from(k, offset)
	return found && sp.From <= offset && a.isUnreadable(sp.segment)
}

// sameContent reports whether two objects have the same bytes.
func (s *segment) sameContent(other *segment) bool {
	twin := *other
	twin.generation = s.generation
	return twin.name() == s.name()
}

// unreadableIn returns the offsets of unreadable segments that an offered span can replace.
func (a *Archive) unreadableIn(sp span) []base.Range {
	parts := a.catalog.holes(sp.QueueKey, sp.Range, func(s *segment) bool {
		return a.isUnreadable(s) && (s.sameContent(sp.segment) || sp.full() && s.compacted == 0 && a.o.Policy(sp.Topic).Whole)
	})
	return slices.DeleteFunc(parts, func(r base.Range) bool { return len(a.catalog.holes(sp.QueueKey, r, nil)) > 0 })
}

type memberSegment struct {
	member string
	segment
}

// PutOff is told that a member has no intact copy of a segment. It reports whether the copy of its other segments can go on
// without that one, which plans then leave out for a while.
func (f *Backfill) PutOff(w Want) bool {
	if w.forUnreadable {
		f.putOff.Store(memberSegment{w.member, *w.part.segment}, f.o.Clock.Now())
		f.o.Log.Warn("a member has no intact copy of an unreadable segment", "remote", w.member, "segment", w.Segment())
	}
	return w.forUnreadable
}

func (f *Backfill) isPutOff(member string, s *segment) bool {
	tried, found := f.putOff.Load(memberSegment{member, *s})
	return found && f.o.Clock.Now().Sub(tried.(time.Time)) < damagedRetry
}

// replaceUnreadable takes an intact object. The caller holds work.
func (a *Archive) replaceUnreadable(sp span, object []byte) error {
	for _, r := range a.unreadableIn(sp) {
		if err := a.putPart(sp.segment, object, r, true); err != nil {
			return err
		}
		a.local.Log.Warn("an unreadable segment was copied from another replica", "segment", sp.name())
	}
	return a.remove(sp.QueueKey, func(_ *segment, visible bool) bool { return !visible })
}
