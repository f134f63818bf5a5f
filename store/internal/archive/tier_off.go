package archive

import (
	"errors"
	"maps"
	"slices"

	"skylark/codec"
	"skylark/store/internal/base"
)

// A replica that runs without the settings of its group's tier would pass over all that only the tier has. With
// Options.StopAtLoss it keeps the tier's inventory all the same, from its own past or from the other replicas. While that
// lists anything, the replica is incomplete and reads nothing of those topics from before its log. So that it does not
// come to that, it keeps its log while another replica has a tier, as if the tier were down.

var errTierOff = errors.New("this replica lacks the settings of the tiered storage that has older messages of its group; " +
	"add them, or set skipLostArchives=true to give up those messages")

var errTierUnlisted = errors.New("this replica lacks the settings of the tiered storage that its group has used; " +
	"add them, or set skipLostArchives=true to give up its messages")

// offTier is the inventory of a tier that is not configured. It never changes, and is never empty.
type offTier struct {
	saved  tierInventory
	topics map[string]bool
	parts  catalog
}

func (f *Backfill) setOffTier(saved tierInventory) {
	t := &offTier{saved: saved, topics: map[string]bool{}, parts: catalog{deletedBefore: f.local.catalog.deletedBefore}}
	var segments []*segment
	for _, o := range saved.Parts {
		if sp, err := o.parse(); err == nil {
			segments, t.topics[sp.Topic] = append(segments, sp.segment), true
		}
	}
	if t.parts.replace(segments); len(segments) > 0 {
		f.offTier.Store(t)
	}
}

// MayLackTier reports whether this replica has no tier, and must ask the others whether they have one.
func (f *Backfill) MayLackTier() bool {
	return f.tier == nil && f.local != nil && f.local.stopsAtLoss()
}

// HasTier reports whether this replica has the settings of a tier, and whether it has listed that since its start.
func (f *Backfill) HasTier() (has, listed bool) {
	return f.tier != nil, f.tier != nil && f.tier.complete.Load() && !f.tier.stale()
}

// LacksTier returns an error if the group may have messages in a tier that this replica cannot read. It does not wait.
func (f *Backfill) LacksTier() error {
	switch {
	case f.offTier.Load() != nil && f.MayLackTier():
		return errTierOff
	case f.lacksUnlistedTier():
		return errTierUnlisted
	}
	return nil
}

// MissesTier reports whether this replica lacks the settings of a tier that it knows to have been in use.
func (f *Backfill) MissesTier() bool {
	return f.MayLackTier() && (f.offTier.Load() != nil || f.GroupTier() == TierUnlisted)
}

func (f *Backfill) lacksUnlistedTier() bool {
	return f.GroupTier() >= TierPossible && f.MayLackTier() && f.local.local.CommitLog.MinOffset() > 0
}

func (f *Backfill) lacksTierOf(topic string) bool {
	t := f.offTier.Load()
	return t != nil && t.topics[topic] && f.MayLackTier() || f.lacksUnlistedTier() && !codec.IsSystemTopic(topic)
}

// expectOffTier is Expect without a tier. Unless it fills a gap, it adds only new topics, so the inventory stays bounded.
func (f *Backfill) expectOffTier(gap Gap, spans []span) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if gap != f.Gap() {
		return errLogReplaced
	}
	known, parts := f.offTier.Load(), map[Offer]bool{}
	if known == nil {
		known = new(offTier)
	}
	for _, o := range known.saved.Parts {
		parts[o] = true
	}
	for _, sp := range spans {
		if gap.Archive || !known.topics[sp.Topic] {
			parts[sp.offer()] = true
		}
	}
	if len(parts) == len(known.saved.Parts) && !f.offTierUnsaved {
		return nil
	}
	saved := tierInventory{Parts: slices.Collect(maps.Keys(parts)), Reserves: known.saved.Reserves}
	if f.setOffTier(saved); len(known.topics) == 0 {
		base.Notify(f.changed)
	}
	err := writeSealed(f.local.tierInventory(), saved)
	f.offTierUnsaved = err != nil
	return err
}

// ForgetOffTier gives up the messages in a tier that is not configured.
func (f *Backfill) ForgetOffTier() error {
	if f.offTier.Load() == nil {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	err := removeSealed(f.local.tierInventory())
	if err == nil {
		f.offTier.Store(nil)
	}
	return err
}
