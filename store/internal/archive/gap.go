package archive

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"path"
	"sync"
	"sync/atomic"

	"skylark/codec"
	"skylark/internal/persist"
	"skylark/store/internal/base"
)

const (
	// gapName is a file in the store that holds a Gap, for as long as that is open.
	gapName = "logGap"
	// partialName is an empty file that stood for an open Gap in format version 3, on a broker with a tier.
	partialName = "tiered.partial"
)

// Gap is what a replica lacks because its log began in the middle of the group's. The zero Gap lacks nothing.
type Gap struct {
	// End is where the log began.
	End codec.PhyOffset `json:"end"`
	// QueueEnds means that a queue without a record in the log does not know its next offset.
	QueueEnds bool `json:"queueEnds"`
	// Archive means that the local archive has not been compared with that of a replica without a gap.
	Archive bool `json:"archive"`
	// Generation is the highest of the segments from before the gap. Their topics may have been deleted in it.
	Generation int64 `json:"generation"`
}

// Backfill keeps a store's Gap, and moves segments between the local archives of replicas.
type Backfill struct {
	o           *base.Settings
	local, tier *Archive // each may be nil
	// attached means that somebody fills gaps. Otherwise nothing of the local archive waits for that.
	attached   atomic.Bool
	suspects   suspects
	salvaged   sync.Map // the offered segments of which no replica had an intact copy, and when that was
	putOff     sync.Map // when a member last failed to supply a segment for an unreadable one, by memberSegment
	merged     merges
	changed    chan struct{}
	awaited    atomic.Pointer[map[string]bool] // the topics of which another replica has more
	offTier    atomic.Pointer[offTier]
	groupTier  atomic.Int32
	askForTier atomic.Pointer[func() error]
	lentAt     atomic.Int64 // when another replica last read a segment, in steady ms; 0 = never

	mu               sync.Mutex // for changes of gap, and for the inventory
	gap              atomic.Pointer[Gap]
	inventorySum     [sha256.Size]byte // of what was saved last
	inventoryFile    codec.PhyOffset   // its LastFile
	groupTierUnsaved bool
	offTierUnsaved   bool
}

// NewBackfill connects the archives of a store, before they start.
func NewBackfill(o *base.Settings, local, tier *Archive) *Backfill {
	f := &Backfill{o: o, local: local, tier: tier, changed: make(chan struct{}, 1)}
	f.gap.Store(&Gap{})
	f.awaited.Store(new(map[string]bool))
	for _, a := range []*Archive{local, tier} {
		if a != nil {
			a.backfill = f
		}
	}
	return f
}

// Attach promises that the caller fills each gap.
func (f *Backfill) Attach() *Backfill {
	f.attached.Store(true)
	return f
}

func (f *Backfill) file() persist.File[Gap] {
	return persist.File[Gap]{FS: f.o.FS, Path: path.Join(f.o.RootDir, gapName), Parse: parseSealed[Gap]}
}

// Load reads the gap of a log that begins at logStart.
func (f *Backfill) Load(logStart codec.PhyOffset) error {
	if f.tier == nil && f.local != nil {
		f.setOffTier(f.local.readTierInventory())
	}
	f.loadGroupTier()
	whole := Gap{End: logStart, QueueEnds: true, Archive: true}
	switch saved := f.file().Read(persist.Main); {
	case saved.Err == nil:
		f.gap.Store(&saved.Value)
	case !saved.Missing():
		f.o.Log.Warn("all that lies before the log is fetched again", "file", f.file().Path, "err", saved.Err)
		f.gap.Store(&whole)
	case logStart > 0:
		_, err := f.o.FS.Stat(f.inventory().Path)
		f.merged.urgent.Store(err != nil)
	}
	partial := path.Join(f.o.RootDir, partialName)
	if _, err := f.o.FS.Stat(partial); err != nil {
		return base.IgnoreNotExist(err)
	}
	if err := f.change(func(g *Gap) { *g = whole }); err != nil {
		return err
	}
	return f.o.FS.Remove(partial)
}

// Gap does not wait.
func (f *Backfill) Gap() Gap { return *f.gap.Load() }

// Changed gets a value when the Gap has changed, or a local segment was found damaged or missing.
func (f *Backfill) Changed() <-chan struct{} { return f.changed }

// change saves a new gap, and then puts it into effect.
func (f *Backfill) change(edit func(*Gap)) (err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	g := f.Gap()
	if edit(&g); !g.QueueEnds && !g.Archive {
		g = Gap{}
	}
	switch g {
	case f.Gap():
		return nil
	case Gap{}:
		err = removeSealed(f.file())
	default:
		f.PostponeMerges() // the copy replaces compacted queues whole
		if err = f.dropInventory(); err == nil {
			err = writeSealed(f.file(), g)
		}
	}
	if err != nil {
		return fmt.Errorf("store: %s: %w", f.file().Path, err)
	}
	f.gap.Store(&g)
	base.Notify(f.changed)
	return nil
}

// LogDropped is called before a slave gives up its log and queues. Its local archive may be the last copy, so it stays
// until Prune can judge it.
func (f *Backfill) LogDropped() error {
	if f.tier != nil {
		if err := f.tier.forgetTier(); err != nil {
			return err
		}
	}
	if err := errors.Join(f.ForgetVanished(), f.ForgetOffTier()); err != nil { // their topics may be deleted in the gap
		return err
	}
	if f.local != nil && !f.attached.Load() {
		return f.local.do(f.local.setAllAside)
	}
	if f.local == nil || f.local.Idle() {
		return nil
	}
	return f.open(f.local.local.CommitLog.WroteEnd())
}

// LogBegins is called before a slave with an empty log gets its first bytes.
func (f *Backfill) LogBegins(at codec.PhyOffset) error {
	if at > 0 && (f.tier != nil || f.attached.Load()) {
		return f.open(at)
	}
	if f.local != nil && f.Gap().Archive { // the new log has all that there is
		if err := f.local.do(f.local.setAllAside); err != nil {
			return err
		}
	}
	return f.change(func(g *Gap) { *g = Gap{} })
}

func (f *Backfill) open(end codec.PhyOffset) error {
	gap := Gap{End: end, QueueEnds: true, Archive: f.attached.Load()}
	save := func() error { return f.change(func(g *Gap) { *g = gap }) }
	var err error
	if f.local == nil {
		err = save()
	} else {
		err = f.local.do(func() error { // so that no segment is written in between
			if err := f.local.load(); err != nil {
				return err
			}
			gap.Generation = f.local.catalog.nextGeneration(0)
			return save()
		})
	}
	if err != nil || f.tier == nil {
		return err
	}
	return errors.Join(f.tier.forgetTier(), f.tier.forgetNumbering())
}

// QueueEndsKnown is called when the store has saved the ends that all queues had when the group's log ended at asOf.
func (f *Backfill) QueueEndsKnown(asOf codec.PhyOffset) error {
	return f.change(func(g *Gap) {
		if g.QueueEnds && asOf >= g.End {
			if g.QueueEnds = false; f.tier != nil {
				f.tier.numbered.Store(true)
			}
		}
	})
}

// Close ends a gap that was filled or given up, unless another has taken its place.
func (f *Backfill) Close(gap Gap) error {
	err := f.change(func(g *Gap) {
		if *g == gap {
			*g = Gap{}
		}
	})
	if err != nil || f.local == nil {
		return err
	}
	defer f.local.Wake()
	return f.local.do(func() error { return f.local.ResumeNumbering(true) })
}

// unverified reports whether this is a local archive with an open gap.
func (a *Archive) unverified() bool {
	return a.compacts() && a.backfill.attached.Load() && a.backfill.gap.Load().Archive
}

// precedesGap reports whether a segment is older than an open gap, in which its topic may have been deleted.
func (a *Archive) precedesGap(s *segment) bool {
	return a.unverified() && s.generation <= a.backfill.Gap().Generation
}

// filling reports whether this is a local archive that awaits segments from another replica.
func (a *Archive) filling() bool {
	return a.unverified() || a.compacts() && len(*a.backfill.awaited.Load()) > 0
}

// awaits reports whether some of those may belong to a topic.
func (a *Archive) awaits(topic string) bool {
	if !a.unverified() {
		return a.compacts() && ((*a.backfill.awaited.Load())[topic] || a.backfill.suspected(topic))
	}
	p := a.o.Policy(topic)
	return p.Selected || p.Outlasts
}
