package archive

import (
	"cmp"
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
	"time"

	"skylark/codec"
	"skylark/store/internal/base"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
)

const (
	// An upload replaces the segment before it if that is smaller than mergeBytes and younger than mergeAge. Otherwise a
	// slow queue would get thousands of objects a day.
	mergeBytes = 128 << 10
	mergeAge   = time.Hour
	// roundSegments is how many segments of a queue one round uploads before other work gets its turn.
	roundSegments = 16
)

// Front is the first offset of a queue whose record is still in the log. It may wait for the disk.
func (a *Archive) Front(cq queue.Queue) int64 {
	start, end := cq.Bounds()
	logStart := int64(a.local.CommitLog.MinOffset())
	if _, phyOffset := cq.Front(); start == end || phyOffset >= logStart {
		start, _ = cq.Bounds()
		return start
	}
	return cq.SearchOffset(func(e queue.Ref) bool { return e.PhyOffset >= logStart }, false)
}

func (a *Archive) frontOf(k base.QueueKey) int64 {
	if cq := a.local.Queues.Lookup(k.Topic, k.QueueID); cq != nil {
		return a.Front(cq)
	}
	return 0
}

func (a *Archive) selectedQueues() (queues []queue.Queue) {
	for _, topic := range a.local.Queues.Topics() {
		if !a.o.Policy(topic).Selected {
			continue
		}
		for _, id := range a.local.Queues.QueueIDs(topic) {
			if cq := a.local.Queues.Lookup(topic, id); cq != nil {
				queues = append(queues, cq)
			}
		}
	}
	return queues
}

// settled is the end of the part of the log that is both confirmed and durable.
func (a *Archive) settled() int64 {
	return int64(min(a.local.Dispatched(), a.local.CommitLog.FlushedWhere()))
}

// Secure returns nil if the archive has all that it wants of the log before end. Otherwise it keeps working on that.
func (a *Archive) Secure(end int64) error {
	err := a.secureOnce(end, &a.secured)
	if err == nil && a.compacts() {
		a.backfill.carryInventory(codec.PhyOffset(end))
	}
	return err
}

// securedLog is a part of the log that the archive has, for the topics that were selected then.
type securedLog struct {
	logPosition
	topics uint64 // the sum of their names' checksums
}

// releasedLog is the end of the log that is gone, or that may go at any moment because it was secured.
func (a *Archive) releasedLog() int64 {
	end := int64(a.local.CommitLog.MinOffset())
	for _, l := range []*securedLog{a.secured.Load(), a.prepared.Load()} {
		if l != nil {
			end = max(end, l.offset)
		}
	}
	return end
}

// secureAgain is called when a segment has vanished. A log file that was secured may still be there to replace it.
func (a *Archive) secureAgain() {
	a.secured.Store(nil)
	a.prepared.Store(nil)
}

// secureOnce does nothing if last is the result of the same work.
func (a *Archive) secureOnce(end int64, last *atomic.Pointer[securedLog]) error {
	if a.Idle() && !a.o.Wanted() {
		return nil
	}
	to := securedLog{logPosition: a.position(end)}
	if a.compacts() { // a topic can get a reserve.time while its log file is kept for another reason
		for _, topic := range a.local.Queues.Topics() {
			if a.o.Policy(topic).Selected {
				to.topics += uint64(checksum([]byte(topic)))
			}
		}
	}
	done := func() bool {
		l := last.Load()
		// The other replicas' logs begin in different places, and they ask in turn.
		return l != nil && (*l == to || last == &a.prepared && l.cuts == to.cuts && l.topics == to.topics && l.offset > end)
	}
	if done() {
		return nil
	}
	if a.settled() < end {
		return errors.New("store: the log file is not yet confirmed and flushed")
	}
	return a.submit(func() error {
		if done() { // by a job that its caller did not wait for
			return nil
		}
		err := a.secure(to.logPosition)
		if last == &a.secured {
			a.unsecured = unsecured{err, a.local.Clock.Now()}
		}
		if err == nil {
			a.verified.Clear()
			last.Store(&to)
		}
		return err
	})
}

// submit has the background goroutine run a job, and waits up to maxWait for it.
func (a *Archive) submit(job func() error) error {
	r := task{job, make(chan error, 1)}
	select {
	case a.requests <- r:
	default:
		return errBusy
	}
	ctx, cancel := a.within(maxWait)
	defer cancel()
	select {
	case err := <-r.done:
		return err
	case <-ctx.Done():
		return errBusy
	}
}

func (a *Archive) secure(end logPosition) error {
	if end != a.position(end.offset) {
		return errBusy // the log was cut meanwhile
	}
	// A slave lists only if its catalog lacks something. One listing then serves all the files that it has at that time.
	current := !a.asSlave()
	err := a.secureAll(end.offset, current)
	if errors.Is(err, errUnlisted) {
		a.outdated.Store(true)
		current = true
		err = a.secureAll(end.offset, current)
	}
	if err == nil {
		err = a.stampSecured(end.offset)
	}
	if err != nil || a.compacts() {
		return err
	}
	if a.updateTierInventory(true); current {
		a.local.Queues.ForgetDeletions(min(a.local.CommitLog.MinOffset(), codec.PhyOffset(a.oldestKnown()-1)))
	}
	return nil
}

var errUnlisted = errors.New("store: the catalog lacks messages that the master may have uploaded")

// secureAll copies what is missing if the catalog is current, and otherwise returns errUnlisted.
func (a *Archive) secureAll(end int64, current bool) error {
	if err := a.load(); err != nil {
		return err
	}
	return errors.Join(a.sweep(),
		base.ForEach(a.selectedQueues(), workers, func(cq queue.Queue) error { return a.secureQueue(cq, end, current) }),
		a.checkMounted())
}

// nothingBefore reports whether a queue has no record from an offset on that lies before end.
func nothingBefore(cq queue.Queue, offset, end int64) bool {
	_, last := cq.Bounds()
	e, _ := cq.EntryOf(offset)
	return offset >= last || !e.IsBlank() && e.End() > end
}

func (a *Archive) secureQueue(cq queue.Queue, end int64, current bool) error {
	awaited := a.local.AwaitsFront(cq, end)
	k, at := cq.Info().QueueKey, a.Front(cq)
	if awaited && at > 0 {
		return fmt.Errorf("store: the first records of %s may wait for a replica's copy", k.Dir(""))
	}
	if kept, ok := queue.HiddenEnd(a.local.CommitLog, cq, a.o.Policy(k.Topic).Dropped, at); ok && a.compacts() {
		at = kept
	}
	for {
		sp, ok := a.matchingSpan(cq, at)
		if ok && sp.firstPhy >= end {
			return nil
		}
		if ok {
			intact, err := a.verify(cq, sp.segment)
			if intact {
				at = sp.To
				continue
			}
			if a.badSector(err) {
				err = nil // no replica's copy is taken for offsets that the log still has
			} else if base.IgnoreNotExist(err) != nil {
				return err
			}
			if !current {
				return errUnlisted
			}
			a.local.Log.Warn("segment is missing or damaged, and is written again", "segment", sp.name())
			if err != nil && sp.first < at && a.stopsAtLoss() {
				a.outdated.Store(true) // the log no longer has its start, and the listing records that loss
			} else if err != nil {
				a.catalog.take(k, func(s *segment, _ bool) bool { return s == sp.segment })
			}
		}
		if nothingBefore(cq, at, end) {
			return nil
		}
		if !current {
			return errUnlisted
		}
		if a.asSlave() && a.shadowed(cq, at) {
			return fmt.Errorf("store: the master has not yet replaced the segments of an earlier %s", k.Dir(""))
		}
		next, err := a.copySegment(cq, at, end)
		if err != nil || next <= at {
			return err
		}
		at = next
	}
}

// shadowed reports whether an offset is covered by a segment that ended before its record was written, as one of a deleted
// topic. A slave's copy would lie hidden below that.
func (a *Archive) shadowed(cq queue.Queue, offset int64) bool {
	sp, ok := a.catalog.from(cq.Info().QueueKey, offset)
	e, _ := cq.EntryOf(offset)
	return ok && sp.From <= offset && sp.firstPhy < sp.endPhy && !e.IsBlank() && sp.endPhy <= e.PhyOffset
}

// verify checks all of a segment whose records are about to leave the log. A repeated attempt reads only its index.
func (a *Archive) verify(cq queue.Queue, s *segment) (intact bool, err error) {
	if _, ok := a.verified.Load(*s); ok {
		_, intact, err = a.readIndex(s)
		return intact, err
	}
	object, err := a.readRange(a.ctx, s, 0, s.size())
	if err != nil {
		return false, err
	}
	if !s.intact(object) {
		return a.restore(cq, s)
	}
	a.verified.Store(*s, nil)
	return true, nil
}

// restore gives a damaged object of a tier its original bytes, if the log has them all. Unlike a new segment, that reaches
// the other replicas without a listing, and a slave may do it.
func (a *Archive) restore(cq queue.Queue, s *segment) (done bool, err error) {
	if a.compacts() || s.first < a.Front(cq) {
		return false, nil
	}
	var b builder
	b.reset(s.QueueKey, s.first)
	if _, err := a.gather(&b, cq, s.first, s.endPhy); err != nil {
		return false, err
	}
	rebuilt, object := b.finish(s.generation)
	if rebuilt.name() != s.name() {
		return false, nil
	}
	if err := a.putMounted(s.name(), object); err != nil {
		return false, bucketError{fmt.Errorf("store: write %s: %w", s.name(), err)}
	}
	if a.written.Add(s.size()); s.stored != s.size() {
		a.outdated.Store(true)
	}
	a.local.Log.Warn("a damaged segment was restored from the log", "segment", s.name())
	return true, nil
}

// matchingSpan returns the span of an offset if its segment ends with the same record as the log has there. Logs that agree
// in a record agree before it.
func (a *Archive) matchingSpan(cq queue.Queue, offset int64) (span, bool) {
	sp, ok := a.catalog.from(cq.Info().QueueKey, offset)
	if _, end := cq.Bounds(); !ok || sp.From > offset || sp.next > end || sp.firstPhy == sp.endPhy {
		return sp, false
	}
	e, ok := cq.EntryOf(sp.next - 1)
	return sp, ok && e.End() == sp.endPhy && a.local.CommitLog.StoreTime(e.PhyOffset) == sp.maxTime
}

// copySegment writes one segment of the records from an offset on that lie before end, and returns where it stopped.
func (a *Archive) copySegment(cq queue.Queue, from, end int64) (int64, error) {
	k, b := cq.Info().QueueKey, a.builders.Get().(*builder)
	defer a.builders.Put(b)
	b.reset(k, from)
	cuts, deleted := a.position(0), a.catalog.deletedBefore(k.Topic)
	next, err := a.gather(b, cq, from, end)
	switch {
	case cuts != a.position(0) || deleted != a.catalog.deletedBefore(k.Topic):
		err = fmt.Errorf("store: %s was cut or deleted while it was archived", k.Dir(""))
	case err == nil && b.count > 0:
		err = a.put(b, -1)
	}
	if err != nil {
		return from, err
	}
	return next, nil
}

func (a *Archive) gather(b *builder, cq queue.Queue, at, end int64) (_ int64, err error) {
	var buf []byte
	for _, last := cq.Bounds(); at < last; {
		var next int64
		if buf, at, next, err = a.local.Read(buf[:0], cq, at); err != nil {
			return 0, err
		}
		if b.count > 0 && at > b.next && a.unreadableAt(b.QueueKey, b.next) {
			return b.next, nil // the log has lost a record, which the new segment must not hide in the old one
		}
		for r := range records(buf, b.QueueKey, false) {
			phyOffset := record.PhyOffset(r.Bytes)
			if phyOffset+int64(len(r.Bytes)) > end || len(b.data) >= a.o.SegmentBytes {
				return at, nil
			}
			if b.count == 0 {
				b.first, b.firstPhy = at, phyOffset
			}
			r.Offset, r.Next = at, at+1 // Java can leave records that name other offsets than they have
			if cq.Info().Kind == base.BatchKind {
				r.Next = at + int64(record.InnerCount(r.parsed().Properties))
			}
			b.add(r, phyOffset)
			at, b.endPhy = r.Next, phyOffset+int64(len(r.Bytes))
		}
		if at != next {
			return 0, fmt.Errorf("%w: the records of %s end at offset %d, not %d", base.ErrCorrupt, b.Dir(""), at, next)
		}
		runtime.Gosched() // requests come first
	}
	return at, nil
}

// upload is the progress of a queue. It only saves work: secure does not rely on it.
type upload struct {
	cq      queue.Queue
	next    int64
	waiting time.Time // since when there is more
}

// uploadAll copies new messages to a tier, long before their files expire.
func (a *Archive) uploadAll() error {
	end := a.position(a.settled())
	if a.asSlave() || end.cuts != a.uploadedTo.cuts {
		a.uploads, a.uploadedTo = nil, a.position(0)
	}
	if a.asSlave() || end == a.uploadedTo {
		return nil
	}
	uploads := make(map[base.QueueKey]*upload, len(a.uploads))
	var open []*upload
	for _, cq := range a.selectedQueues() {
		u := a.uploads[cq.Info().QueueKey]
		if u == nil || u.cq != cq {
			u = &upload{cq: cq}
		}
		uploads[cq.Info().QueueKey] = u
		if _, last := cq.Bounds(); u.next < last {
			open = append(open, u)
		}
	}
	if a.uploads = uploads; len(open) == 0 {
		a.uploadedTo = end
	}
	// One upload at a time disturbs sends least. More run only while that does not keep up.
	began, n := a.local.Clock.Now(), 1
	if a.lagging {
		n = workers
	}
	err := base.ForEach(open, n, func(u *upload) error { return a.uploadQueue(u, end.offset) })
	a.lagging = a.local.Clock.Now().Sub(began) > roundInterval
	return err
}

func (a *Archive) uploadQueue(u *upload, end int64) error {
	front, now := a.Front(u.cq), a.local.Clock.Now()
	u.next, u.waiting = max(u.next, front), cmp.Or(u.waiting, now)
	for range roundSegments {
		for sp, ok := a.matchingSpan(u.cq, u.next); ok; sp, ok = a.matchingSpan(u.cq, u.next) {
			u.next = sp.To
		}
		if nothingBefore(u.cq, u.next, end) {
			u.waiting = time.Time{}
			return nil
		}
		_, last := u.cq.Bounds()
		if last-u.next < a.o.UploadCount && now.Sub(u.waiting) < a.o.UploadDelay || len(a.requests) > 0 {
			return nil
		}
		from := u.next
		small, ok := a.matchingSpan(u.cq, from-1)
		if ok && small.first >= front && small.dataBytes < int64(min(mergeBytes, a.o.SegmentBytes)) &&
			a.local.Clock.Millis()-small.minTime < mergeAge.Milliseconds() {
			from = small.first
		}
		next, err := a.copySegment(u.cq, from, end)
		if err == nil && from < u.next {
			err = a.remove(small.QueueKey, func(s *segment, visible bool) bool { return s == small.segment && !visible })
		}
		if err != nil || next <= u.next {
			return err
		}
		u.next = next
	}
	a.Wake()
	return nil
}
