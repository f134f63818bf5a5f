package archive

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"skylark/codec"
)

// errLost is the error of a read that Options.StopAtLoss has stopped.
var errLost = errors.New("restore it, or set skipLostArchives=true to give up its lost messages")

func (a *Archive) stopsAtLoss() bool { return a.o.StopAtLoss != nil && a.o.StopAtLoss() }

func lossError(s *segment, state string) error {
	return fmt.Errorf("store: the archived segment %s is %s; %w", s.name(), state, errLost)
}

// Expected is Offers for the segments before logStart that a replica with a gap must not pass over, though it cannot copy
// them: those of the tier, or else the local ones that have vanished.
func (f *Backfill) Expected(tier bool, logStart codec.PhyOffset, after Offer, limit int) ([]Offer, error) {
	switch off := f.offTier.Load(); {
	case tier && f.tier != nil:
		return f.tier.tierOffers(logStart, after, limit)
	case tier && off != nil:
		return off.parts.offers(after, limit, func(*segment) bool { return true })
	case !tier && f.local != nil:
		if f.local.replacing.Load() {
			return nil, errLoading
		}
		return f.local.vanished.offers(after, limit, func(*segment) bool { return true })
	}
	return nil, nil
}

// Expect takes what Expected has given on another replica, before a gap is closed. Nothing else would show this replica
// the losses from before its time.
func (f *Backfill) Expect(tier bool, gap Gap, l *Listing) error {
	switch spans := slices.Concat(slices.Collect(maps.Values(l.queues))...); {
	case len(spans) == 0:
	case tier && f.tier != nil:
		defer f.tier.Wake()
		return f.tier.expectInTier(gap, spans)
	case tier && f.MayLackTier():
		return f.expectOffTier(gap, spans)
	case !tier && f.local != nil:
		defer f.local.Wake()
		return f.local.do(func() error {
			if gap != f.Gap() {
				return errLogReplaced
			}
			return f.local.noteVanished(spans)
		})
	}
	return nil
}
