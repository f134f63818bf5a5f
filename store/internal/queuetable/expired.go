package queuetable

import (
	"math"

	"skylark/store/internal/base"
	"skylark/store/internal/queue"
)

// NumberEmpty implements queue.Lifecycle.
func (t *Table) NumberEmpty(ends map[base.QueueKey]int64) error {
	t.writeMu.Lock()
	defer t.writeMu.Unlock()
	for k, end := range ends {
		if end <= 0 || end > math.MaxInt64/queue.EntryBytes || k.QueueID < 0 || !base.IsTopicDirName(k.Topic) {
			continue
		}
		cq := t.findOrCreate(k.Topic, k.QueueID)
		if cq.Next.Load() > 0 {
			continue
		}
		if err := t.endAt(cq, end); err != nil {
			return err
		}
		cq.Next.Set(end)
	}
	return nil
}

// endAt makes an empty queue go on at an offset. The caller holds writeMu.
func (t *Table) endAt(cq *Queue, end int64) error {
	if err := cq.appendLastBlank(end); err != nil {
		return err
	}
	cq.topic.touch()
	cq.correctMin(int64(t.cl.MinOffset()))
	return nil
}

// appendLastBlank ends an empty queue at an offset. Unlike numberOn it always writes an entry, because a crash before the
// first flush voids the marks.
func (cq *Queue) appendLastBlank(end int64) error {
	blank := queue.Ref{Size: queue.LastBlankSize}
	if cq.batch != nil {
		defer cq.minPhy.Store(-1) // or it would count as a message while the log begins at 0
		last := queue.Entry{Ref: blank, Base: end - 1, Count: 1}
		if err := cq.keepPlaces(&last); err != nil {
			return err
		}
		return cq.appendBatch(&last)
	}
	if err := cq.startAt(end - 1); err != nil {
		return err
	}
	var b [queue.RefBytes]byte
	blank.Put(b[:])
	cq.minOffset.Store(end)
	cq.maxOffset.Store(end)
	return cq.entries.append(b[:])
}
