package archive

import (
	"maps"
	"math"
	"path"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"skylark/codec"
	"skylark/internal/persist"
	"skylark/store/internal/base"
)

// A listing cannot tell an object that the tier has lost from one that has expired. So each replica remembers the segments
// that it knows of, and one with a gap learns them from the others. With Options.StopAtLoss, a segment that vanishes early
// after its records have left the log stays in the catalog as missing, so reads of it fail and its offsets stay taken.

const (
	tierInventoryName = "tiered.inventory"
	// savePausePerPart spaces the rewrites of a large inventory, to about 1 MB/s.
	savePausePerPart = 100 * time.Microsecond
)

type tierInventory struct {
	Parts []Offer `json:"parts"`
	// Reserves is tierLosses.reserves.
	Reserves map[string]time.Duration `json:"reserves"`
}

// tierLosses is what a replica expects of the tier.
type tierLosses struct {
	mu sync.Mutex // also for the file; it is not held while the bucket is asked
	// lost has the missing segments of the catalog, and whether each was reported.
	lost map[segment]bool
	// told has the parts from the saved inventory and from other replicas that no listing has checked yet.
	told map[Offer]bool
	// reserves has the shortest retention of each topic since the last listing. A master may have deleted by that.
	reserves map[string]time.Duration
	// void means that the log was dropped since the last listing. The catalog may have topics that were deleted in the gap.
	void    bool
	drops   int  // how often void was set
	stopped bool // what stopsAtLoss was in the last round
	dirty   bool
	saveDue time.Time
	oldest  atomic.Int64 // the least log offset of the saved segments
}

func (a *Archive) tierInventory() persist.File[tierInventory] {
	return persist.File[tierInventory]{FS: a.local.FS, Path: path.Join(a.local.RootDir, tierInventoryName),
		Parse: parseSealed[tierInventory]}
}

func (a *Archive) readTierInventory() tierInventory {
	saved := a.tierInventory().Read(persist.Main)
	if err := base.IgnoreNotExist(saved.Err); err != nil {
		a.local.Log.Warn("objects that the tier has lost before this start cannot be detected", "err", err)
	}
	return saved.Value
}

func (a *Archive) loadTierInventory() {
	l, saved := &a.losses, a.readTierInventory()
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.Copy(l.reserves, saved.Reserves)
	for _, o := range saved.Parts {
		l.told[o] = true
	}
}

// saveTierInventory needs losses.mu.
func (a *Archive) saveTierInventory() error {
	l := &a.losses
	inventory, oldest := tierInventory{Reserves: l.reserves}, int64(math.MaxInt64)
	for _, sp := range a.knownInTier(slices.Collect(maps.Keys(l.told))) {
		inventory.Parts, oldest = append(inventory.Parts, sp.offer()), min(oldest, sp.firstPhy)
	}
	l.saveDue = a.local.Clock.Now().Add(time.Duration(len(inventory.Parts)) * savePausePerPart)
	err := writeSealed(a.tierInventory(), inventory)
	if l.dirty = err != nil; err == nil {
		l.oldest.Store(oldest)
	}
	return err
}

// updateTierInventory saves the inventory if it is due. A full disk must not keep log files from going, so a failure is left
// to the next round.
func (a *Archive) updateTierInventory(changed bool) {
	l := &a.losses
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dirty = l.dirty || changed
	needed := a.o.StopAtLoss != nil && (changed || a.local.CommitLog.MinOffset() > 0)
	if needed && l.dirty && !a.local.Clock.Now().Before(l.saveDue) {
		_ = a.saveTierInventory()
	}
}

// knownInTier returns the parts that were told, and those of the catalog. It needs losses.mu.
func (a *Archive) knownInTier(told []Offer) (spans []span) {
	for _, o := range told {
		if sp, err := o.parse(); err == nil && a.losses.told[o] {
			spans = append(spans, sp)
		}
	}
	if !a.losses.void {
		spans = append(spans, a.catalog.everySpan()...)
	}
	return spans
}

// stillWanted reports whether no master has had a reason to delete a segment. It needs losses.mu.
func (a *Archive) stillWanted(s *segment) bool {
	p := a.o.Policy(s.Topic)
	return p.Known && !s.expired(p, a.now()) && s.endPhy > a.catalog.deletedBefore(s.Topic) &&
		!s.expired(Policy{Known: true, Reserve: a.losses.reserves[s.Topic]}, a.now())
}

// beforeListing is called before a listing, which says nothing of the parts that are told later, nor of a later gap.
func (l *tierLosses) beforeListing() (told []Offer, drops int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Collect(maps.Keys(l.told)), l.drops
}

// replaceTierCatalog takes a new listing, and reports the segments that have left it before their time. It refuses one
// that began before the log was dropped.
func (a *Archive) replaceTierCatalog(segments []*segment, told []Offer, drops int) (taken bool) {
	l, stops, asSlave := &a.losses, a.stopsAtLoss(), a.asSlave()
	l.mu.Lock()
	defer l.mu.Unlock()
	if drops != l.drops {
		return false
	}
	listed, lost := catalog{deletedBefore: a.catalog.deletedBefore}, map[segment]bool{}
	listed.replace(segments)
	// A slave may not have applied a purge or a deletion yet, so it reports a loss only once it is master.
	released, judges := a.releasedLog(), stops || !asSlave && !a.listedAsSlave.Load()
	for _, sp := range a.knownInTier(told) {
		holes, missing := listed.holes(sp.QueueKey, sp.Range, nil), *sp.segment
		missing.missing = true
		if _, seen := lost[missing]; seen || len(holes) == 0 || !a.stillWanted(sp.segment) ||
			sp.firstPhy >= released && holes[0].From >= a.frontOf(sp.QueueKey) {
			continue
		}
		if a.secureAgain(); !judges {
			continue
		}
		if lost[missing] = !asSlave; !asSlave && !l.lost[missing] {
			a.damaged.Add(1)
			a.relists = 0
			a.local.Log.Error("the tier has lost a segment", "segment", sp.name(), "consumersWait", stops)
		}
		if stops {
			segments = append(segments, &missing)
		}
	}
	a.catalog.replace(segments)
	if l.lost = lost; !stops {
		l.lost = nil
	}
	for _, o := range told {
		delete(l.told, o)
	}
	clear(l.reserves)
	l.void, l.dirty = false, true
	return true
}

// watchTier notes changes of retention, and asks for a listing once a lost segment no longer has to stop reads.
func (a *Archive) watchTier() {
	defer a.updateTierInventory(false)
	l, stops := &a.losses, a.stopsAtLoss()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.stopped && !stops { // it also makes a slave give up what it has not missed yet
		a.outdated.Store(true)
	}
	l.stopped = stops
	for s := range l.lost {
		if !stops || !a.stillWanted(&s) {
			a.outdated.Store(true)
		}
	}
	for _, k := range a.catalog.keys() {
		if now, least := a.o.Policy(k.Topic).Reserve, l.reserves[k.Topic]; now > 0 && (least == 0 || now < least) {
			l.reserves[k.Topic], l.dirty = now, true
		} else if now != least && stops {
			a.outdated.Store(true) // after this listing, only the longer retention explains a deletion
		}
	}
}

// oldestKnown is the least log offset of the segments in the catalog and in the saved inventory.
func (a *Archive) oldestKnown() int64 {
	if a.o.StopAtLoss == nil {
		return a.catalog.oldest()
	}
	return min(a.catalog.oldest(), a.losses.oldest.Load())
}

// forgetTier has the next listing count as it is. It waits for no bucket.
func (a *Archive) forgetTier() error {
	l := &a.losses
	l.mu.Lock()
	defer l.mu.Unlock()
	l.void = true
	l.drops++
	clear(l.told)
	return removeSealed(a.tierInventory())
}

func (l *tierLosses) isVoid() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.void
}

// tierOffers is Backfill.Expected for the tier. It asks no bucket.
func (a *Archive) tierOffers(logStart codec.PhyOffset, after Offer, limit int) ([]Offer, error) {
	l := &a.losses
	l.mu.Lock()
	defer l.mu.Unlock()
	known := &a.catalog
	if l.void || len(l.told) > 0 {
		var segments []*segment
		for _, sp := range a.knownInTier(slices.Collect(maps.Keys(l.told))) {
			segments = append(segments, sp.segment)
		}
		known = &catalog{deletedBefore: a.catalog.deletedBefore}
		known.replace(segments)
	}
	return known.offers(after, limit, func(s *segment) bool { return s.firstPhy < int64(logStart) && a.stillWanted(s) })
}

// expectInTier is Backfill.Expect for the tier.
func (a *Archive) expectInTier(gap Gap, spans []span) error {
	l := &a.losses
	l.mu.Lock()
	defer l.mu.Unlock()
	if gap != a.backfill.Gap() {
		return errLogReplaced
	}
	for _, sp := range spans {
		if l.void || len(a.catalog.holes(sp.QueueKey, sp.Range, nil)) > 0 {
			l.told[sp.offer()] = true
			a.outdated.Store(true)
		}
	}
	return a.saveTierInventory()
}
