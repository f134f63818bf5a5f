package queuetable

import (
	"errors"
	"slices"

	"skylark/store/internal/queue"
)

// expiryBatch is the number of queues whose segments are deleted together.
const expiryBatch = 1024

// startsAtOrBehind tells, without reading, that no entry from MinOffset on points before an offset.
func (cq *Queue) startsAtOrBehind(minPhy int64) bool {
	return cq.minPhy.Load() >= minPhy || cq.minOffset.Load() == cq.maxOffset.Load()
}

// firstAlive is the first entry whose record starts at minPhy or later, or the end. Its Ref is zero unless it is an intact
// entry of a record.
func (cq *Queue) firstAlive(minPhy int64) (int64, queue.Ref) {
	from, to := max(cq.minOffset.Load(), cq.firstStored()), cq.maxOffset.Load()
	if from >= to || cq.maxPhy.Load() <= minPhy {
		return to, queue.Ref{}
	}
	alive := func(e queue.Ref) bool { return e.PhyOffset > minPhy || e.PhyOffset == minPhy && !e.IsBlank() }
	if e, ok := cq.Entry(from); !ok || !alive(e) {
		from = cq.search(from, to, alive)
	}
	if e, ok := cq.Entry(from); ok && !e.IsBlank() && e.End() <= cq.maxPhy.Load() {
		return from, e
	}
	return from, queue.Ref{}
}

// correctMin moves MinOffset to the first entry whose record starts at minPhy, the start of the CommitLog, or later; to
// the end when there is none: min and max are then equal and numbering goes on (Java correctMinOffset).
func (cq *Queue) correctMin(minPhy int64) {
	if cq.startsAtOrBehind(minPhy) {
		return
	}
	t := cq.topic.table
	failed := t.readErr.Load()
	first, e := cq.firstAlive(minPhy)
	if t.readErrorSince(failed) != nil {
		return
	}
	if e.Size <= 0 {
		e.PhyOffset = -1
	}
	cq.minOffset.Store(first)
	cq.minPhy.Store(e.PhyOffset)
	cq.renumberFront()
	cq.topic.touch()
}

func (t *Table) Expire(stop <-chan struct{}) {
	t.expireLightDeletions()
	if err := t.ExpireBefore(int64(t.cl.MinOffset()), stop); err != nil {
		t.log.Error("expired queue entries not deleted", "err", err)
	}
}

// ExpireBefore is Expire for a log that starts at minPhy. It reads only queues that lose some entries and keep others.
func (t *Table) ExpireBefore(minPhy int64, stop <-chan struct{}) (err error) {
	var shortened []*Queue
	for cq := range t.Queues {
		moves := !cq.startsAtOrBehind(minPhy)
		if moves {
			select {
			case <-stop:
				return nil
			default:
			}
			cq.firstAlive(minPhy) // waits for the disk without the lock
			t.writeMu.Lock()
			cq.correctMin(minPhy)
			t.writeMu.Unlock()
		}
		first := min(cq.minOffset.Load(), cq.maxOffset.Load()-1) * cq.unit()
		if moves && t.o.EnableConsumeQueueExt || first-cq.entries.from.Load() >= cq.entries.segmentBytes() {
			shortened = append(shortened, cq)
		}
	}
	if len(shortened) > 0 && t.complete.Load() {
		err = t.saveFronts(shortened) // on a full disk the segments go all the same
	}
	for queues := range slices.Chunk(shortened, expiryBatch) {
		err = errors.Join(err, t.dropExpired(queues))
	}
	return err
}

// saveFronts keeps complete marks from pointing into segments that are about to be deleted.
func (t *Table) saveFronts(queues []*Queue) error {
	unlock := t.lockAll()
	for _, cq := range queues {
		if now, saved := cq.Mark(), cq.savedMark(); now.MinOffset <= saved.MaxOffset {
			saved.MinOffset, saved.MinPhy, saved.First = now.MinOffset, now.MinPhy, min(now.First, saved.Next)
			cq.setSaved(saved)
		}
	}
	unlock()
	return t.SaveMarks()
}

// dropExpired deletes the segments before the least offset of each queue.
func (t *Table) dropExpired(queues []*Queue) error {
	if len(queues) == 0 {
		return nil
	}
	var changes []queue.Change
	t.writeMu.Lock()
	t.ioMu.Lock()
	defer t.ioMu.Unlock()
	for _, cq := range queues {
		if !cq.topic.deleted.Load() && !cq.mayLackFront(cq.minPhy.Load()) {
			changes = cq.entries.dropBefore(cq.minOffset.Load()*cq.unit(), cq.dropExpiredUnits(changes))
		}
	}
	t.writeMu.Unlock()
	return t.backend.Apply(changes...)
}

// CleanExpired is Expire that counts the queues whose records have all expired, except in topics to keep.
func (t *Table) CleanExpired(keep func(topic string) bool) (expired int, err error) {
	minPhy := int64(t.cl.MinOffset())
	for cq := range t.Queues {
		if maxPhy := cq.maxPhy.Load(); maxPhy >= 0 && maxPhy <= minPhy && !keep(cq.Topic) {
			expired++
		}
	}
	return expired, t.ExpireBefore(minPhy, nil)
}
