package recovery

import (
	"math"
	"slices"
	"time"

	"skylark/codec"
	"skylark/internal/clock"
	"skylark/store/internal/base"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
)

// Readers wait at a lost record while a replica may still supply it. With StopAtLoss they wait until every replica has said
// that it has no copy. That needs no memory of earlier runs, since each tombstone is awaited until it is known to be
// hopeless. Without StopAtLoss they wait only at newly found damage, and for ReplicaTimeout.

const (
	// ReplicaTimeout is how long consumers wait without StopAtLoss.
	ReplicaTimeout = 30 * time.Second
	// maxWanted bounds the wanted ranges; see makeRoom.
	maxWanted = 1024
)

// wantedRange is a range of lost records that a replica may have.
type wantedRange struct {
	base.Range
	// until is the time of clock.Steady at which ReplicaTimeout ends.
	until int64
	// tombstone means that the range is that of a tombstone, and no newly found damage.
	tombstone bool
	// unexamined means that the range stands for whatever is lost in it, and for records that may lack their entries.
	unexamined bool
	// hopeless means that no replica has a copy. They are still asked, since one may get it from a backup.
	hopeless bool
	passed   passage
	// read means that a read has stopped at it.
	read bool
	// copies counts how often it began to arrive as a whole file. noRoom means that a full disk has been reported for it.
	copies int
	noRoom bool
}

// passage says whether the queues got their entries while a range was lost. Each value includes the one before it.
type passage uint8

const (
	notPassed   passage = iota
	hidesFronts         // they did, so a queue may begin too late
	hidesEnds           // and one may end too early, which has not been given up
)

// blankRun names consecutive blank entries of a queue by the end of the record before them.
type blankRun struct {
	base.QueueKey
	after int64
}

func (r *Repairer) stopsAtLoss() bool { return r.o.Live().StopAtLoss }

// AwaitReplica notes the damage and the tombstones that an audit has found.
func (r *Repairer) AwaitReplica(a *Audit) {
	for _, l := range a.lost {
		r.remember(l.Range)
	}
	for _, d := range a.damage {
		r.want(wantedRange{Range: d.Range, until: clock.Steady(r.o.Clock) + ReplicaTimeout.Milliseconds()})
	}
}

// remember is want for a tombstone.
func (r *Repairer) remember(in base.Range) wantedRange { return r.want(r.tombstoneAt(in, notPassed)) }

func (r *Repairer) tombstoneAt(in base.Range, passed passage) wantedRange {
	if size := r.cl.Files.FileSize; size-in.To%size == codec.BlankRecordBytes {
		in.To += codec.BlankRecordBytes // the original blank may have been longer
	}
	return wantedRange{Range: in, tombstone: true, passed: passed}
}

// want returns the range that stands for w from now on. A tombstone is asked for by itself, also within wider damage,
// because each replica may have only some of those records.
func (r *Repairer) want(w wantedRange) wantedRange {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.wantLocked(w)
}

func (r *Repairer) wantLocked(w wantedRange) wantedRange {
	for i := range r.wanted {
		if known := &r.wanted[i]; known.standsFor(w) {
			known.passed = max(known.passed, w.passed)
			return *known
		}
	}
	if len(r.wanted) == maxWanted {
		r.makeRoom()
	}
	r.wanted = append(r.wanted, w)
	r.anyWanted.Store(true)
	r.wake()
	return w
}

func (w wantedRange) contains(in base.Range) bool { return w.From <= in.From && in.To <= w.To }

func (w wantedRange) standsFor(other wantedRange) bool {
	return w.unexamined == other.unexamined &&
		(w.Range == other.Range || w.contains(other.Range) && !other.tombstone && !other.unexamined)
}

// outside returns what is left of w without a range.
func (w wantedRange) outside(in base.Range) (rest []wantedRange) {
	for _, w.Range = range []base.Range{{From: w.From, To: in.From}, {From: in.To, To: w.To}} {
		if w.Len() >= record.MinBytes {
			rest = append(rest, w)
		}
	}
	return rest
}

// isReported tells that damage is wanted by itself.
func (r *Repairer) isReported(in base.Range) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.wanted, func(w wantedRange) bool { return w.contains(in) && !w.unexamined })
}

func (r *Repairer) isWanted(in base.Range) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.wanted, func(w wantedRange) bool { return w.contains(in) })
}

// update changes a range that is wanted by itself, under the lock.
func (r *Repairer) update(in base.Range, change func(w *wantedRange)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := slices.IndexFunc(r.wanted, func(w wantedRange) bool { return w.Range == in && !w.unexamined }); i >= 0 {
		change(&r.wanted[i])
	}
}

// Forget stops asking for what overlaps a range, except for the rest of an unexamined one.
func (r *Repairer) Forget(in base.Range) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var rest []wantedRange
	r.wanted = slices.DeleteFunc(r.wanted, func(w wantedRange) bool {
		if w.unexamined && w.Overlaps(in) {
			rest = append(rest, w.outside(in)...)
		}
		return w.Overlaps(in)
	})
	for _, w := range rest {
		r.wantLocked(w)
	}
}

// narrow stops asking for a restored range, except for the tombstones left in it. The rest of wider damage stays wanted.
func (r *Repairer) narrow(in base.Range, left []record.Lost) {
	r.mu.Lock()
	defer r.mu.Unlock()
	var rest []wantedRange
	passed := notPassed
	r.wanted = slices.DeleteFunc(r.wanted, func(w wantedRange) bool {
		if !w.Overlaps(in) {
			return false
		}
		passed, rest = max(passed, w.passed), append(rest, w.outside(in)...)
		return true
	})
	for _, l := range left {
		rest = append(rest, r.tombstoneAt(l.Range, passed))
	}
	for _, w := range rest {
		r.wantLocked(w)
	}
}

// wake tells that a range is wanted from the replicas.
func (r *Repairer) wake() { base.Notify(r.wakeup) }

// askFor has the replicas asked soon for what a read lacks. The read does not ask them itself, because it may hold a lock
// that the rest of the broker needs.
func (r *Repairer) askFor(in base.Range) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range r.wanted {
		r.wanted[i].read = r.wanted[i].read || r.wanted[i].Overlaps(in)
	}
	if now := r.o.Clock.Now(); now.Sub(r.askedAt).Abs() >= repairPause {
		r.askedAt = now
		r.wake()
	}
}

// settle wakes the reads that wait for a range, when one has been restored or given up.
func (r *Repairer) settle() {
	close(*r.settled.Swap(new(make(chan struct{}))))
	r.mu.Lock()
	queues := r.stalled
	r.stalled = nil
	r.mu.Unlock()
	for k := range queues {
		r.Resumed(k)
	}
}

// noteStalled has Resumed called for a queue at the next settle.
func (r *Repairer) noteStalled(k base.QueueKey) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.stalled == nil {
		r.stalled = map[base.QueueKey]struct{}{}
	}
	r.stalled[k] = struct{}{}
}

// WaitAgain gives the replicas a new ReplicaTimeout, because they had no chance to answer so far.
func (r *Repairer) WaitAgain() {
	r.mu.Lock()
	defer r.mu.Unlock()
	until := clock.Steady(r.o.Clock) + ReplicaTimeout.Milliseconds()
	for i := range r.wanted {
		if w := &r.wanted[i]; w.until != 0 {
			w.until = max(w.until, until)
		}
	}
}

// Restorations grows before a wait ends. So a read can tell that what it saw as lost may be back.
func (r *Repairer) Restorations() int64 { return r.restorations.Load() }

// awaited tells whether consumers should still wait for a replica's copy of a part of a wanted range.
func (r *Repairer) awaited(in base.Range) bool {
	_, ok := r.lastAwaited(in, notPassed)
	return ok
}

// lastAwaited is awaited for the ranges with a passage. It returns the start of the last one.
func (r *Repairer) lastAwaited(in base.Range, least passage) (from int64, ok bool) {
	if !r.anyWanted.Load() {
		return 0, false
	}
	stops, start := r.stopsAtLoss(), int64(r.cl.MinOffset())
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.anyWanted.Store(len(r.wanted) > 0); r.source == nil {
		return 0, false
	}
	now := clock.Steady(r.o.Clock)
	for _, w := range r.wanted {
		if (now < w.until && !w.hopeless || r.copying && w.until != 0 || stops && !w.hopeless) &&
			w.passed >= least && w.To > start && w.Overlaps(in) {
			from, ok = max(from, w.From), true
		}
	}
	return from, ok
}

// AwaitsFront is awaited for the records that a queue may have had before its first one, which have no entries to wait at.
// It returns the last place where these can begin. The queue's bounds must be read afterwards, since a repair moves them
// before it ends the wait.
func (r *Repairer) AwaitsFront(cq queue.Queue) (phyOffset int64, ok bool) {
	return r.awaitsFront(cq, math.MaxInt64)
}

func (r *Repairer) awaitsFront(cq queue.Queue, end int64) (phyOffset int64, ok bool) {
	if !r.anyWanted.Load() || cq.Info().Topic == codec.StateTopic {
		return 0, false
	}
	in := base.Range{From: int64(r.queues.Deletions()[cq.Info().Topic]), To: end}
	if _, first := cq.Front(); first >= 0 {
		in.To = min(first, end)
	}
	return r.lastAwaited(in, hidesFronts)
}

// AwaitsFrontBefore is AwaitsFront for the log before end.
func (r *Repairer) AwaitsFrontBefore(cq queue.Queue, end int64) bool {
	_, ok := r.awaitsFront(cq, end)
	return ok
}

// LostBefore tells that a replica may have records that the log lacks before an offset.
func (r *Repairer) LostBefore(phyOffset int64) bool {
	in := base.Range{From: int64(r.cl.MinOffset()), To: phyOffset}
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.wanted, func(w wantedRange) bool { return !w.hopeless && w.Overlaps(in) })
}

// AwaitsEntry is awaited for the lost message of an entry. Nobody waits for a state record: a snapshot replaces it, and
// a replica cannot lead until it has one.
func (r *Repairer) AwaitsEntry(k base.QueueKey, e queue.Ref) bool {
	switch {
	case k.Topic == codec.StateTopic:
		return false
	case e.IsBlank():
		return r.mustSearch(k, e) || r.awaited(placeOf(e))
	case r.stopsAtLoss() && r.cl.IsLoss(codec.PhyOffset(e.PhyOffset), int(e.Size)):
		return !r.remember(placeOf(e)).hopeless
	}
	return r.awaited(placeOf(e))
}

// WaitsAt is AwaitsEntry without the blank entries that no read has looked into yet.
func (r *Repairer) WaitsAt(k base.QueueKey, e queue.Ref) bool {
	return !r.mustSearch(k, e) && r.AwaitsEntry(k, e)
}

// NoteReplay says that the queues have got, or will get, their entries from an offset on from the log as it is now.
func (r *Repairer) NoteReplay(from int64) {
	r.notePassed(base.Range{From: from, To: math.MaxInt64}, hidesEnds)
}

func (r *Repairer) notePassed(in base.Range, passed passage) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range r.wanted {
		if w := &r.wanted[i]; w.Overlaps(in) {
			w.passed = max(w.passed, passed)
		}
	}
}

// NoteUnconfirmed is NoteReplay for the part of the log that is not dispatched, which a slave has copied without reading it.
func (r *Repairer) NoteUnconfirmed() error {
	if !r.stopsAtLoss() {
		return nil
	}
	from := int64(r.dispatched())
	err := r.awaitIn(base.Range{From: from, To: r.cl.RecordBoundary()})
	r.NoteReplay(from)
	return err
}

// awaitIn is AwaitReplica for a part of the log.
func (r *Repairer) awaitIn(in base.Range) error {
	a := auditOf(r.cl, r.queues)
	a.withoutEntries = true
	if err := a.walk(in.From, in.To); err != nil {
		return err
	}
	r.AwaitReplica(a)
	return nil
}

// NoteDispatch is NoteReplay for a tombstone or damage that a slave has copied. It does not wait.
func (r *Repairer) NoteDispatch(in base.Range) {
	r.want(r.tombstoneAt(in, hidesEnds))
}

// mustSearch tells that the log around a blank entry has yet to be searched for tombstones.
func (r *Repairer) mustSearch(k base.QueueKey, e queue.Ref) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return e.IsBlank() && r.stopsAtLoss() && !r.searched[blankRun{k, e.PhyOffset}]
}

func (r *Repairer) noteSearch(k base.QueueKey, e queue.Ref) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.searched == nil || len(r.searched) == maxWanted {
		r.searched = map[blankRun]bool{}
	}
	r.searched[blankRun{k, e.PhyOffset}] = true
}

// placeOf is where the message of an entry lay. A blank entry tells only that it lay after an offset.
func placeOf(e queue.Ref) base.Range {
	if e.IsBlank() {
		return base.Range{From: e.PhyOffset, To: math.MaxInt64}
	}
	return base.Range{From: e.PhyOffset, To: e.End()}
}
