package store

import (
	"errors"
	"maps"
	"sync/atomic"
)

// deletedTopics maps each deleted topic to the end of the log at its last deletion. Records of the topic below that offset
// must never reach a queue again. Readers take no lock; writers hold consumeQueueTable.writeMu and replace the map.
type deletedTopics struct {
	table atomic.Pointer[map[string]PhyOffset]
}

// all returns the current map, which must not be changed.
func (d *deletedTopics) all() map[string]PhyOffset {
	if table := d.table.Load(); table != nil {
		return *table
	}
	return nil
}

func (d *deletedTopics) replace(table map[string]PhyOffset) { d.table.Store(&table) }

func (d *deletedTopics) set(topic string, before PhyOffset) {
	table := make(map[string]PhyOffset, len(d.all())+1)
	maps.Copy(table, d.all())
	table[topic] = before
	d.replace(table)
}

// limitTo lowers the offsets to end, where the log was cut: what is written there next belongs to living topics.
func (d *deletedTopics) limitTo(end PhyOffset) (changed bool) {
	table := maps.Clone(d.all())
	for topic, before := range table {
		table[topic], changed = min(before, end), changed || before > end
	}
	d.replace(table)
	return changed
}

// expire forgets the topics that have no record left in a log that begins at start.
func (d *deletedTopics) expire(start PhyOffset) {
	table := maps.Clone(d.all())
	maps.DeleteFunc(table, func(_ string, before PhyOffset) bool { return before <= start })
	d.replace(table)
}

// DeletedBefore is the end of the log when the topic was last deleted: a record below it belongs to an earlier topic of
// that name. It is 0 if the log can hold no such record. It takes no lock.
func (s *MessageStore) DeletedBefore(topic string) PhyOffset { return s.queues.deleted.all()[topic] }

// Deletions returns DeletedBefore of every topic that has one.
func (s *MessageStore) Deletions() map[string]PhyOffset { return maps.Clone(s.queues.deleted.all()) }

// DeleteTopicBefore applies a deletion that a master made when its log ended at end. Messages of the topic behind end
// stay, so it may be called late, and more than once. An end beyond this log is lowered by a restart, a cut and Lead.
func (s *MessageStore) DeleteTopicBefore(topic string, end PhyOffset) error {
	if end <= max(s.DeletedBefore(topic), s.cl.minOffset()) {
		return nil
	}
	trash, err := s.queues.detachBefore(topic, end)
	if err != nil {
		return err
	}
	return s.queues.finishDeletion(trash)
}

// detachBefore empties the queues of a topic that have no record behind end. The others were emptied when the first
// record of the new topic, with queue offset 0, reached them.
func (t *consumeQueueTable) detachBefore(topic string, end PhyOffset) (trash string, err error) {
	t.writeMu.Lock()
	defer t.writeMu.Unlock()
	defer t.generation.Add(1)
	t.deleted.set(topic, end)
	tq := t.topic(topic)
	if tq == nil {
		return "", nil
	}
	var old []*consumeQueue
	whole := false
	t.stopPuts(func() {
		for _, cq := range tq.list() {
			_, next := cq.bounds()
			if cq.maxPhy.Load() <= int64(end) && (t.cl.following.Load() || cq.next.Load() == next) {
				cq.next.Store(0)
				old = append(old, cq)
			}
		}
		if whole = len(old) == len(tq.list()); whole {
			t.forget(topic)
		}
	})
	if whole {
		return t.moveToTrash(tq)
	}
	for _, cq := range old {
		err = errors.Join(err, cq.reset())
	}
	return "", err
}

// LimitDeletions lowers the deletions that a former master made beyond the end of this log.
func (s *MessageStore) LimitDeletions() error {
	s.queues.writeMu.Lock()
	changed := s.queues.deleted.limitTo(s.cl.wroteEnd())
	s.queues.writeMu.Unlock()
	if !changed {
		return nil
	}
	return s.queues.saveMarks()
}
