package archive

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"skylark/codec"
	"skylark/store/internal/base"
)

// Replicas cut and compact their segments on their own, so they compare the queue offsets that those answer for.

// damagedRetry is the time between two copies of a segment that is damaged everywhere. Each copy puts off the
// compactions of its source.
const damagedRetry = 10 * time.Minute

var errLogReplaced = errors.New("store: the log was replaced meanwhile")

// Listing is what another replica offers. The zero value is empty.
type Listing struct {
	// Member is its address.
	Member string
	// Complete means that its archive has no visible hole.
	Complete bool

	unproven   map[base.QueueKey]bool
	displaced  map[base.QueueKey]bool
	queues     map[base.QueueKey][]span
	offsetSums map[*segment]uint64
}

// Add takes the result of a call of Offers.
func (l *Listing) Add(offers []Offer) error {
	for _, o := range offers {
		sp, err := o.parse()
		if err != nil {
			return err
		}
		if list := l.queues[sp.QueueKey]; len(list) > 0 && sp.From < list[len(list)-1].To {
			return fmt.Errorf("store: %s is offered out of order", o.Segment)
		}
		if l.add(sp); o.OffsetSum != 0 {
			l.offsetSums[sp.segment] = o.OffsetSum
		}
		if o.Unproven {
			l.unproven[sp.QueueKey] = true
			l.displaced[sp.QueueKey] = l.displaced[sp.QueueKey] || o.Displaced
		}
	}
	return nil
}

// Proven reports whether none of its queues may hide a hole.
func (l *Listing) Proven() bool { return len(l.unproven) == 0 }

// AddRecord notes a record of a replica that lists no segments. Only Prune can use such a Listing.
func (l *Listing) AddRecord(rec *codec.Record) {
	k, at := base.QueueKey{Topic: string(rec.Topic), QueueID: rec.QueueID}, int64(rec.QueueOffset)
	l.add(span{base.Range{From: at, To: at + 1},
		&segment{QueueKey: k, first: at, next: at + 1, count: 1, minTime: rec.StoreTimestamp, maxTime: rec.StoreTimestamp}})
	if rec.PhyOffset >= base.ImportedFrom {
		l.unproven[k] = true
	}
}

func (l *Listing) add(sp span) {
	if l.queues == nil {
		l.queues, l.offsetSums = map[base.QueueKey][]span{}, map[*segment]uint64{}
		l.unproven, l.displaced = map[base.QueueKey]bool{}, map[base.QueueKey]bool{}
	}
	l.queues[sp.QueueKey] = append(l.queues[sp.QueueKey], sp)
}

// sparse reports whether a segment was made of pulled records and has none for some of its offsets. Their source may
// have had a hole there.
func (s *segment) sparse() bool { return s.firstPhy == s.endPhy && !s.full() }

// full reports whether a segment has a record for each offset. One that was salvaged or repaired has not.
func (s *segment) full() bool { return s.count >= s.next-s.first }

// hollowBeside reports whether a segment may cover a hole of its source which the other has not.
func (s *segment) hollowBeside(other *segment) bool { return s.sparse() && !other.sparse() }

// contradicts reports whether two segments with a common offset cannot have the same record there.
func (s *segment) contradicts(other *segment) bool {
	whole := func(s *segment) bool { return s.count > 0 && s.compacted == 0 && !s.sparse() }
	return whole(s) && whole(other) && (s.maxTime < other.minTime || other.maxTime < s.minTime)
}

// Prune sets aside the segments from before a gap whose topics were deleted in it. That a replica lacks a queue proves
// nothing, since it may have a hole. The tables and the queue ends must be known.
func (f *Backfill) Prune(gap Gap, l *Listing) error {
	a := f.local
	if a == nil {
		return nil
	}
	if f.tier != nil && gap.Archive && slices.ContainsFunc(a.catalog.keys(), func(k base.QueueKey) bool {
		sp, ok := a.catalog.from(k, 0)
		return ok && a.precedesGap(sp.segment) && len(l.queues[k]) == 0 && a.o.Policy(k.Topic).Outlasts &&
			f.tier.o.Policy(k.Topic).Selected
	}) { // a successor of such a topic has its messages there
		if err := f.tier.submit(f.tier.load); err != nil {
			return fmt.Errorf("store: tiered storage must be listed first: %w", err)
		}
	}
	return a.do(func() error {
		if err := a.load(); err != nil || gap != f.Gap() {
			return cmp.Or(err, errLogReplaced)
		}
		suffix := a.droppedSuffix()
		for _, k := range a.catalog.keys() {
			old := slices.DeleteFunc(a.catalog.spans(k, math.MaxInt64), func(sp span) bool { return sp.generation > gap.Generation })
			var err error
			switch {
			case len(old) == 0:
				continue
			case !a.stillHolds(old, l.queues[k]):
				err = a.dropDisplaced(k)
			case l.unproven[k] && predate(old, l.queues[k]):
				err = a.keepDisplaced(k, old)
			default:
				continue
			}
			if err != nil {
				return err
			}
			if err := a.setAside(k, gap.Generation, suffix); err != nil {
				return err
			}
		}
		return nil
	})
}

// stillHolds reports whether the old spans of a queue belong to the topic that has its name now.
func (a *Archive) stillHolds(old, offered []span) bool {
	k := old[0].QueueKey
	p := a.o.Policy(k.Topic)
	if !p.Known || a.frontOf(k) < old[len(old)-1].To {
		return false
	}
	shared, agree := compareSpans(old, offered)
	if tier := a.backfill.tier; tier != nil && !shared {
		_, agree = compareSpans(old, tier.catalog.spans(k, math.MaxInt64))
	}
	return agree && (shared || p.Selected || p.Outlasts)
}

// predate reports whether all old records are older than the first offered one, though the lists have offsets in common.
// Either the topic was deleted, or the offered segments hide a hole. The queue of a new topic has no hole at its start.
func predate(old, offered []span) bool {
	shared, _ := compareSpans(old, offered)
	first := slices.IndexFunc(offered, func(sp span) bool { return sp.count > 0 })
	return shared && first >= 0 && (offered[0].From <= old[0].From || offered[0].full()) &&
		!slices.ContainsFunc(old, func(sp span) bool { return sp.maxTime >= offered[first].minTime })
}

// compareSpans reports whether two lists have offsets in common, and whether they may have the same records there.
func compareSpans(x, y []span) (shared, agree bool) {
	for len(x) > 0 && len(y) > 0 {
		if x[0].From < y[0].To && y[0].From < x[0].To {
			if shared = true; x[0].contradicts(y[0].segment) {
				return true, false
			}
		}
		if x[0].To < y[0].To {
			x = x[1:]
		} else {
			y = y[1:]
		}
	}
	return shared, true
}

func (a *Archive) droppedSuffix() string { return fmt.Sprint(".dropped-", a.local.Clock.Millis()) }

// setAside moves a queue's segments up to a generation into a directory beside the bucket.
func (a *Archive) setAside(k base.QueueKey, generation int64, suffix string) error {
	dir, ok := a.o.Bucket.(interface {
		SetAside(name, suffix string) error
	})
	if !ok {
		return nil
	}
	a.local.Log.Warn("segments that do not fit the new log are set aside", "topic", k.Topic, "queueId", k.QueueID,
		"dir", CompactedDir+suffix)
	for _, s := range a.catalog.take(k, func(s *segment, _ bool) bool { return s.generation <= generation }) {
		if err := dir.SetAside(s.name(), suffix); err != nil {
			a.outdated.Store(true)
			return err
		}
	}
	return nil
}

func (a *Archive) setAllAside() error {
	err, suffix := a.load(), a.droppedSuffix()
	for _, k := range a.catalog.keys() {
		err = errors.Join(err, a.setAside(k, math.MaxInt64, suffix))
	}
	return err
}

// Want is an offered segment that this replica should copy.
type Want struct {
	// Missing means that it has messages which this replica lacks. Other segments replace damaged or outdated ones, or may
	// add only what has expired.
	Missing bool
	part    span
	// mergeEnd is 0, or else the segment adds to this replica's records, which are compacted to there.
	mergeEnd int64
	after    *segment // must be merged first
	unproven bool     // see Offer
	// forUnreadable means that the segment only replaces what the disk cannot read.
	forUnreadable bool
	member        string // who offers such a segment
}

// Segment is the name of the object.
func (w Want) Segment() string { return w.part.name() }

// Size is its length in bytes.
func (w Want) Size() int64 { return w.part.size() }

// DependsOn reports whether a want must be left out if an earlier one of its plan was. That holds within a compacted queue;
// see planQueue.
func (f *Backfill) DependsOn(w, earlier Want) bool {
	return w.part.QueueKey == earlier.part.QueueKey && !f.local.o.Policy(w.part.Topic).Whole
}

// Plan returns what to copy of a listing, in order. What was copied is left out, so a new plan resumes an interrupted one.
func (f *Backfill) Plan(l *Listing) (wants []Want, err error) {
	if f.local == nil {
		return nil, nil
	}
	if !f.local.complete.Load() {
		return nil, errLoading
	}
	for _, k := range slices.SortedFunc(maps.Keys(l.queues), compareKeys) {
		wants = append(wants, f.local.planQueue(k, l)...)
	}
	return wants, nil
}

// planQueue takes all of a compacted queue if it needs any of it, because either side may have dropped the deletion of a
// key that the other still has. The holes come last, so that they show until all is done.
func (a *Archive) planQueue(k base.QueueKey, l *Listing) []Want {
	p, cq := a.o.Policy(k.Topic), a.local.Queues.Lookup(k.Topic, k.QueueID)
	if !p.Known || cq == nil {
		return nil
	}
	front, floor, now := a.Front(cq), a.local.Floor(cq), a.now()
	var mending, needed, others []Want
	for _, sp := range l.queues[k] {
		if sp.To = min(sp.To, front); max(sp.From, floor) >= sp.To || sp.endPhy <= a.catalog.deletedBefore(k.Topic) ||
			sp.expired(p, now) {
			continue
		}
		if len(a.unreadableIn(sp)) > 0 && !a.backfill.isPutOff(l.Member, sp.segment) {
			mending = append(mending, Want{part: sp, forUnreadable: true, member: l.Member})
		}
		visible := base.Range{From: max(sp.From, floor), To: sp.To}
		hollow := func(s *segment) bool { return p.Whole && s.hollowBeside(sp.segment) }
		weak := func(s *segment) bool {
			return a.broken(s) || hollow(s) || p.Whole && s.compacted == 0 && !s.full() && sp.full()
		}
		own, _ := a.catalog.from(k, sp.From)
		if holes := a.catalog.holes(k, visible, nil); len(holes) > 0 {
			first, found := a.catalog.from(k, 0)
			fading := sp.count == 0 || (&segment{count: 1, maxTime: sp.minTime, endPhy: sp.firstPhy}).expired(p, now)
			missing := !fading || found && first.From < holes[len(holes)-1].From
			needed = append(needed, Want{Missing: missing && !(p.Whole && a.backfill.tierHas(k, visible)), part: sp})
		} else if (!l.unproven[k] || sp.full()) && len(a.catalog.holes(k, visible, weak)) > 0 {
			tried, damaged := a.backfill.salvaged.Load(*sp.segment)
			if damaged && a.stopsAtLoss() && a.local.Clock.Now().Sub(tried.(time.Time)) < damagedRetry {
				continue
			}
			needed = append(needed, Want{Missing: !damaged && len(a.catalog.holes(k, visible, hollow)) > 0, part: sp})
		} else if !p.Whole && !l.unproven[k] && (own.To < sp.To || own.indexSum != sp.indexSum || own.count != sp.count) {
			others = append(others, Want{part: sp})
		}
	}
	if len(needed) == 0 && !a.unverified() {
		return append(mending, a.planMerge(k, l)...) // a merge reads the segments
	}
	for i := range needed {
		needed[i].unproven = l.unproven[k]
	}
	return slices.Concat(others, needed, mending)
}

// tierHas reports whether the tier serves offsets, which a replica without its settings may have archived locally too.
func (f *Backfill) tierHas(k base.QueueKey, r base.Range) bool {
	if f.tier == nil || f.Gap() != (Gap{}) {
		return false
	}
	f.tier.losses.mu.Lock()
	defer f.tier.losses.mu.Unlock()
	return !f.tier.losses.void &&
		len(f.tier.catalog.holes(k, r, func(s *segment) bool { return s.missing || f.tier.broken(s) })) == 0
}

// broken reports whether a segment is known to be damaged.
func (a *Archive) broken(s *segment) bool {
	_, found := a.damagedSegments.Load(*s)
	return found || s.stored != s.size()
}

// Await has reads fail instead of passing over the holes that the wants will fill, or over all holes if anyHole is set.
// It replaces the last call. After a restart such an archive is not Intact.
func (f *Backfill) Await(wants []Want, anyHole bool) error {
	topics := map[string]bool{}
	if anyHole && f.local != nil {
		if !f.local.complete.Load() {
			return errLoading
		}
		for _, topic := range f.local.local.Queues.Topics() {
			if f.local.lacksOffsets(topic) {
				topics[topic] = true
			}
		}
	}
	for _, w := range wants {
		if w.Missing {
			topics[w.part.Topic] = true
		}
	}
	if f.awaited.Store(&topics); len(topics) == 0 {
		return nil
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.dropInventory()
}
