package archive

import (
	"crypto/sha256"
	"encoding/json"
	"math"
	"path"
	"slices"

	"skylark/codec"
	"skylark/internal/persist"
	"skylark/store/internal/base"
)

// inventoryName is a file in the store that lists the local archive as it was when the replica was last complete. Segments
// alone cannot tell offsets that were lost from those that have expired or were never archived.
const inventoryName = "archiveInventory"

type inventory struct {
	// LastFile is where the last log file began. If the log begins later now, an older release may have left a gap.
	LastFile codec.PhyOffset `json:"lastFile"`
	Parts    []Offer         `json:"parts"`
}

func (f *Backfill) inventory() persist.File[inventory] {
	return persist.File[inventory]{FS: f.o.FS, Path: path.Join(f.o.RootDir, inventoryName), Parse: parseSealed[inventory]}
}

// SaveInventory is called while the replica is complete. It returns the number of parts that the archive has.
func (f *Backfill) SaveInventory() (int, error) {
	f.PostponeMerges()
	offers, err := f.Offers(Offer{}, math.MaxInt)
	if damage, _ := f.Repairs(); err != nil || damage || f.local == nil {
		return 0, err
	}
	for i := range offers {
		offers[i].OffsetSum = 0 // or each new sum would rewrite the file
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(offers), f.writeInventory(offers)
}

// writeInventory needs mu.
func (f *Backfill) writeInventory(parts []Offer) (err error) {
	log := f.local.local.CommitLog
	end := log.MaxOffset()
	lastFile := end - end%codec.PhyOffset(log.Files.FileSize)
	text, _ := json.Marshal(inventory{lastFile, parts}) // plain structs
	if sum := sha256.Sum256(text); sum != f.inventorySum && f.Gap() == (Gap{}) {
		if err = f.inventory().Write(persist.HexLine.Wrap(text), persist.Main); err == nil {
			f.inventorySum, f.inventoryFile = sum, lastFile
		}
	}
	return err
}

// currentInventory returns false if there is none, or it is older than the log.
func (f *Backfill) currentInventory() (inventory, bool) {
	saved := f.inventory().Read(persist.Main)
	return saved.Value, saved.Err == nil && f.local.local.CommitLog.MinOffset() <= saved.Value.LastFile
}

// carryInventory keeps the inventory current when retention is about to delete the log before end.
func (f *Backfill) carryInventory(end codec.PhyOffset) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.attached.Load() || end <= f.inventoryFile {
		return
	}
	if saved, ok := f.currentInventory(); ok {
		// A full disk needs the deletion more. The next start then asks the other members.
		_ = f.writeInventory(f.withNewParts(saved.Parts))
	}
}

// withNewParts adds what each queue has after its last part.
func (f *Backfill) withNewParts(parts []Offer) []Offer {
	ends := map[base.QueueKey]int64{}
	for _, o := range parts {
		if sp, err := o.parse(); err == nil {
			ends[sp.QueueKey] = sp.To
		}
	}
	for _, k := range f.local.catalog.keys() {
		for _, sp := range f.local.catalog.spans(k, math.MaxInt64) {
			if sp.To > ends[k] {
				parts = append(parts, Offer{Segment: sp.name(), From: max(sp.From, ends[k]), To: sp.To})
			}
		}
	}
	return parts
}

// dropInventory needs mu.
func (f *Backfill) dropInventory() error {
	clear(f.inventorySum[:])
	if err := f.o.FS.Remove(f.inventory().Path); err != nil {
		return base.IgnoreNotExist(err)
	}
	return f.o.FS.SyncDir(f.o.RootDir)
}

// Intact reports whether the store itself shows that its local archive has no hole: it has all of its inventory that is
// still wanted, or every offset before the log.
func (f *Backfill) Intact() bool {
	if f.local == nil {
		return true
	}
	if !f.local.complete.Load() || f.Gap() != (Gap{}) {
		return false
	}
	var had Listing
	if saved, ok := f.currentInventory(); ok && had.Add(saved.Parts) == nil {
		wants, err := f.Plan(&had)
		return err == nil && !slices.ContainsFunc(wants, func(w Want) bool { return w.Missing })
	}
	return !slices.ContainsFunc(f.local.local.Queues.Topics(), f.local.lacksOffsets)
}

// lacksOffsets reports whether a topic may have been archived, and has offsets that no archive answers for.
func (a *Archive) lacksOffsets(topic string) bool {
	p, tier := a.o.Policy(topic), a.backfill.tier
	return (p.Selected || p.Outlasts) && slices.ContainsFunc(a.local.Queues.QueueIDs(topic), func(id int32) bool {
		k, cq := base.QueueKey{Topic: topic, QueueID: id}, a.local.Queues.Lookup(topic, id)
		if cq == nil {
			return false
		}
		holes := a.catalog.holes(k, base.Range{From: a.local.Floor(cq), To: a.Front(cq)},
			func(s *segment) bool { return p.Whole && s.sparse() })
		return slices.ContainsFunc(holes, func(r base.Range) bool { return tier == nil || tier.catalog.gapFrom(k, r.From) < r.To })
	})
}
