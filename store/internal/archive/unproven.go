package archive

import (
	"cmp"
	"errors"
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
	merged    []string // the members whose records it has
	undecided []string // the same, but they must be heard again once all members can offer their records
	awaited   string   // another one, or "" if no other can offer its records yet
	displaced bool     // some of its segments wait in displacedDir
	waived    bool     // an operator has ended the wait, which does not decide about displaced segments
}

// unprovenQueues is changed only by the first load, and then by the one who fills the gaps.
type unprovenQueues struct{ queues sync.Map }

func (u *unprovenQueues) get(k base.QueueKey) (unprovenQueue, bool) {
	value, _ := u.queues.Load(k)
	q, ok := value.(unprovenQueue)
	return q, ok
}

const allMembers = "the other members"

func (u *unprovenQueues) add(k base.QueueKey, displaced bool) {
	old, _ := u.get(k)
	u.queues.Store(k, unprovenQueue{awaited: allMembers, displaced: displaced || old.displaced})
}

// markUnproven comes before a queue gets records that may hide a hole.
func (a *Archive) markUnproven(k base.QueueKey) error {
	if !a.stopsAtLoss() {
		return nil
	}
	a.unproven.add(k, false)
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
			a.unproven.add(k, false)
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
	return (q.awaited != "" || q.waived) && (l.proves(k) || !slices.Contains(q.merged, l.Member))
}

// verdict is what the members have shown about an unproven queue.
type verdict int

const (
	stillOpen verdict = iota
	hasNoHole
	noneHasMore
)

func (f *Backfill) judgeUnproven(judge func(base.QueueKey, *unprovenQueue) verdict) (err error) {
	a := f.local
	if a == nil || !a.complete.Load() {
		return nil
	}
	for key, value := range a.unproven.queues.Range {
		k, q := key.(base.QueueKey), value.(unprovenQueue)
		var failed error
		switch v := judge(k, &q); {
		case v == stillOpen:
			a.unproven.queues.Store(k, q)
		case !q.displaced:
			a.unproven.queues.Delete(k)
		case v == hasNoHole:
			if failed = a.dropDisplaced(k); failed == nil {
				a.unproven.queues.Delete(k)
			}
		default:
			if failed = a.do(func() error { return a.restoreDisplaced(k) }); failed == nil {
				a.unproven.queues.Store(k, unprovenQueue{awaited: allMembers}) // another may restore some too
			}
		}
		err = errors.Join(err, failed)
	}
	return err
}

// isFinal reports whether a listing without a proof is all that its member can do for the queue.
func (q *unprovenQueue) isFinal(k base.QueueKey, l *Listing) bool {
	if q.displaced {
		return l.unproven[k] || l.Complete
	}
	return !l.displaced[k]
}

// NoteMerged follows the copy of a listing.
func (f *Backfill) NoteMerged(l *Listing) error {
	return f.judgeUnproven(func(k base.QueueKey, q *unprovenQueue) verdict {
		switch {
		case !f.local.awaitsMerge(k, l) || len(f.local.planMerge(k, l)) > 0:
		case l.proves(k):
			return hasNoHole
		case q.isFinal(k, l):
			q.merged = append(q.merged, l.Member)
		case !slices.Contains(q.undecided, l.Member):
			q.undecided = append(q.undecided, l.Member)
		}
		return stillOpen
	})
}

// AwaitMembers takes all other members, each with false if it can offer nothing more until it is upgraded. The unproven
// queues wait for the rest. It returns one that is awaited, or "". Without members, no queue waits.
func (f *Backfill) AwaitMembers(able map[string]bool) (awaited string, err error) {
	members := slices.Sorted(maps.Keys(able))
	allAble := !slices.ContainsFunc(members, func(member string) bool { return !able[member] })
	err = f.judgeUnproven(func(k base.QueueKey, q *unprovenQueue) verdict {
		a, v := f.local, noneHasMore
		p := a.o.Policy(k.Topic)
		if !a.awaits(k.Topic) && !(q.displaced && p.Known) && (p.Whole || thinnedEnd(a.catalog.spans(k, math.MaxInt64)) == 0) {
			return hasNoHole
		}
		q.awaited, q.waived = "", q.waived || len(members) == 0 || !a.stopsAtLoss()
		if q.waived && !q.displaced && len(q.undecided) == 0 {
			return noneHasMore
		}
		if len(members) == 0 || q.displaced && a.unverified() {
			v = stillOpen
		}
		for _, member := range members {
			if slices.Contains(q.merged, member) {
				continue
			}
			if v = stillOpen; !q.waived && (allAble || able[member] && !slices.Contains(q.undecided, member)) {
				q.awaited, awaited = member, member
			}
		}
		return v
	})
	if err != nil {
		awaited = cmp.Or(awaited, allMembers)
	}
	return awaited, err
}
