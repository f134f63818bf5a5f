package archive

import (
	"errors"
	"io/fs"
	"path"

	"skylark/internal/persist"
	"skylark/store/internal/base"
)

// GroupTier is what a replica must assume of its group's tier whenever it runs without the settings of one. The numbers are
// stored.
type GroupTier int32

const (
	// TierOff means that no member is known to have one.
	TierOff GroupTier = iota
	// TierExpected means that a member has one, so the replica keeps its log. The inventory says what it lacks already.
	TierExpected
	// TierPossible counts as TierUnlisted until all members have answered that they have no tier and miss none. An earlier
	// release may have turned it off on purpose.
	TierPossible
	// TierUnlisted means that the inventory may not say all, so any message from before the log may be in the tier.
	TierUnlisted
)

func (f *Backfill) groupTierFile() persist.File[GroupTier] {
	return persist.File[GroupTier]{FS: f.o.FS, Path: path.Join(f.o.RootDir, "tiered.expected"), Parse: parseSealed[GroupTier]}
}

// loadGroupTier falls back on UsedName, which is all that format version 3 kept.
func (f *Backfill) loadGroupTier() {
	if saved := f.groupTierFile().Read(persist.Main); saved.Err == nil {
		f.groupTier.Store(int32(saved.Value))
	} else if _, err := f.o.FS.Stat(path.Join(f.o.RootDir, UsedName)); !saved.Missing() || !errors.Is(err, fs.ErrNotExist) {
		f.groupTier.Store(int32(TierPossible))
	}
}

// GroupTier does not wait.
func (f *Backfill) GroupTier() GroupTier { return GroupTier(f.groupTier.Load()) }

// BoundGroupTier raises the GroupTier to least or lowers it to most, and saves it. It takes effect even if that fails.
func (f *Backfill) BoundGroupTier(least, most GroupTier) (err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	lacked, next := f.lacksUnlistedTier(), min(max(f.GroupTier(), least), most)
	if f.groupTier.Swap(int32(next)) != int32(next) || f.groupTierUnsaved {
		err = writeSealed(f.groupTierFile(), next)
		f.groupTierUnsaved = err != nil
	}
	if lacked != f.lacksUnlistedTier() {
		base.Notify(f.changed)
	}
	return err
}

// OnLogExpiry sets a function that brings the GroupTier up to date before a log file is deleted. It may wait, and its error
// keeps the file.
func (f *Backfill) OnLogExpiry(ask func() error) { f.askForTier.Store(&ask) }

// HoldsLog returns an error if no log file may go, because this replica could not read its messages from the tier.
func (f *Backfill) HoldsLog() error {
	if !f.MayLackTier() {
		return nil
	}
	if ask := f.askForTier.Load(); ask != nil && f.GroupTier() == TierOff {
		if err := (*ask)(); err != nil {
			return err
		}
	}
	if f.GroupTier() != TierOff {
		return errors.New("the replica group uses tiered storage; add its settings here, or set skipLostArchives=true")
	}
	return f.LacksTier()
}
