package queuetable

import (
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
)

// beginWithCopy empties a queue that the copy at queue offset q cannot continue. A queue without records may have been begun
// elsewhere by a copy that was cut off. One with records belongs to a topic whose deletion is not applied yet, since a
// master writes the copies of a queue in order and without holes. The walk has verified the copy's checksum. Without
// one, only its mark rules out that q is merely damaged.
func (cq *Queue) beginWithCopy(q int64, d *record.Dispatch) error {
	_, end := cq.Bounds()
	last := cq.maxPhy.Load()
	misplaced := last < 0 && (q < end || cq.batch == nil && q > end && end > 0)
	deleted := last >= 0 && int64(d.PhyOffset) >= last && d.KeepsOffset(q) &&
		(q < end || cq.batch == nil && q-end > maxHoleEntries)
	if !misplaced && !deleted {
		return nil
	}
	cq.topic.table.generation.Add(1)
	return cq.restart()
}

// appendFiller gives the offsets [from, to) the entry of one record. Blank entries would do for this store, but Java cannot
// read past them. After an error it can be called again.
func (cq *Queue) appendFiller(e queue.Ref, from, to int64) error {
	end := cq.maxOffset.Load()
	if from < end && end < to && cq.At(end-1).Ref == e {
		from = end
	} else if e.End() <= cq.maxPhy.Load() {
		return nil
	}
	if err := cq.makePlace(from); err != nil {
		return err
	}
	if err := cq.appendEntry(e, from); err != nil {
		return err
	}
	return cq.repeat(e, from+1, to)
}

// HideLastBlanks implements queue.Lifecycle.
func (t *Table) HideLastBlanks() error {
	if t.cl.MinOffset() > 0 {
		return nil
	}
	t.writeMu.Lock()
	defer t.writeMu.Unlock()
	var patches []queue.Patch
	for cq := range t.Queues {
		first := cq.minOffset.Load()
		if first <= cq.firstStored() || first == cq.maxOffset.Load() {
			continue
		}
		if e := cq.At(first - 1); e.Ref == (queue.Ref{Size: queue.LastBlankSize}) {
			e.Size = queue.BlankEntrySize
			patches = append(patches, queue.Patch{QueueKey: cq.QueueKey, Index: first - 1, Entry: e})
		}
	}
	return t.Overwrite(patches)
}
