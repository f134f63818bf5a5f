package archive

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"

	"skylark/store/internal/base"
)

// A pull cannot tell offsets that were compacted away from a hole in its source. So with Options.StopAtLoss, a compacted
// queue with pulled records is unproven until it has been merged with a proven copy, or with the copies of all members. It
// is neither read nor compacted while it waits for a member, and it replaces no other replica's records.

type unprovenQueue struct {
	merged  []string // the members whose records it has
	awaited string   // another one, or "" if no other can offer its records yet
}

// unprovenQueues is changed only by the first load, and then by the one who fills the gaps.
type unprovenQueues struct{ queues sync.Map }

func (u *unprovenQueues) get(k base.QueueKey) (unprovenQueue, bool) {
	value, _ := u.queues.Load(k)
	q, ok := value.(unprovenQueue)
	return q, ok
}

func (u *unprovenQueues) add(k base.QueueKey) {
	u.queues.Store(k, unprovenQueue{awaited: "the other members"})
}

// markUnproven comes before a queue gets records that may hide a hole.
func (a *Archive) markUnproven(k base.QueueKey) error {
	if !a.stopsAtLoss() {
		return nil
	}
	a.unproven.add(k)
	a.backfill.mu.Lock()
	defer a.backfill.mu.Unlock()
	return a.backfill.dropInventory()
}

// findUnproven runs at the start. It reads the segments only if there is no inventory that names those queues.
func (a *Archive) findUnproven() {
	if !a.compacts() || !a.stopsAtLoss() {
		return
	}
	saved, current := a.backfill.currentInventory()
	var had Listing
	current = current && had.Add(saved.Parts) == nil
	for _, k := range a.catalog.keys() {
		spans := a.catalog.spans(k, math.MaxInt64)
		if had.unproven[k] || !current && thinnedEnd(spans) > 0 && slices.ContainsFunc(spans, a.mayBePulled) {
			a.unproven.add(k)
		}
	}
}

func (a *Archive) mayBePulled(sp span) bool {
	if sp.generation == importGeneration { // from Java's files
		return false
	}
	found := sp.sparse()
	return found || a.each(sp, func(r Record) { found = found || r.imported() }) != nil || found
}

// awaitedProof returns an error while a queue waits for a member.
func (a *Archive) awaitedProof(k base.QueueKey) error {
	if !a.compacts() || !a.stopsAtLoss() || !a.o.Policy(k.Topic).Selected {
		return nil
	}
	if !a.complete.Load() {
		return errLoading
	}
	if q, _ := a.unproven.get(k); q.awaited != "" {
		return fmt.Errorf("store: the archive of %s was pulled from another broker and may lack messages; wait until it is "+
			"compared with %s, or set skipLostArchives=true", k.Dir(""), q.awaited)
	}
	return nil
}

func (l *Listing) proves(k base.QueueKey) bool {
	return l.Complete && !l.unproven[k] && len(l.queues[k]) > 0
}

// awaitsMerge reports whether an unproven queue waits, and a listing brings it closer to a proof.
func (a *Archive) awaitsMerge(k base.QueueKey, l *Listing) bool {
	q, _ := a.unproven.get(k)
	return q.awaited != "" && (l.proves(k) || !slices.Contains(q.merged, l.Member))
}

// updateUnproven keeps the queues for which edit returns true.
func (f *Backfill) updateUnproven(edit func(base.QueueKey, *unprovenQueue) bool) {
	if f.local == nil || !f.local.complete.Load() {
		return
	}
	for k, value := range f.local.unproven.queues.Range {
		if q := value.(unprovenQueue); edit(k.(base.QueueKey), &q) {
			f.local.unproven.queues.Store(k, q)
		} else {
			f.local.unproven.queues.Delete(k)
		}
	}
}

// NoteMerged follows the copy of a listing.
func (f *Backfill) NoteMerged(l *Listing) {
	f.updateUnproven(func(k base.QueueKey, q *unprovenQueue) bool {
		if f.local.awaitsMerge(k, l) && len(f.local.planMerge(k, l)) == 0 {
			q.merged = append(q.merged, l.Member)
			return !l.proves(k)
		}
		return true
	})
}

// AwaitMembers takes all other members, each with false if it can offer nothing until it is upgraded. The unproven queues
// wait for the rest. It returns one that is awaited, or "". Without members, all queues count as proven.
func (f *Backfill) AwaitMembers(able map[string]bool) (awaited string) {
	f.updateUnproven(func(k base.QueueKey, q *unprovenQueue) (open bool) {
		a := f.local
		if !a.stopsAtLoss() ||
			!a.awaits(k.Topic) && (a.o.Policy(k.Topic).Whole || thinnedEnd(a.catalog.spans(k, math.MaxInt64)) == 0) {
			return false
		}
		q.awaited = ""
		for _, member := range slices.Sorted(maps.Keys(able)) {
			if slices.Contains(q.merged, member) {
				continue
			}
			if open = true; able[member] {
				q.awaited, awaited = member, member
			}
		}
		return open
	})
	return awaited
}
