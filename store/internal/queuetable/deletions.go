package queuetable

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"skylark/codec"
)

// deletedTopics maps each deleted topic to the end of the log at its last deletion. Records of the topic below that offset
// must never reach a queue again. Readers take no lock; writers hold Table.writeMu and replace the map.
type deletedTopics struct {
	table atomic.Pointer[map[string]codec.PhyOffset]
}

// all returns the current map, which must not be changed.
func (d *deletedTopics) all() map[string]codec.PhyOffset {
	if table := d.table.Load(); table != nil {
		return *table
	}
	return nil
}

func (d *deletedTopics) replace(table map[string]codec.PhyOffset) { d.table.Store(&table) }

// prepare copies the map, which may take a while, and returns the quick rest of a deletion.
func (d *deletedTopics) prepare(topic string) (set func(before codec.PhyOffset)) {
	table := make(map[string]codec.PhyOffset, len(d.all())+1)
	maps.Copy(table, d.all())
	return func(before codec.PhyOffset) {
		table[strings.Clone(topic)] = before
		d.replace(table)
	}
}

// limitTo lowers the offsets to end, where the log was cut: what is written there next belongs to living topics.
func (d *deletedTopics) limitTo(end codec.PhyOffset) (changed bool) {
	table := maps.Clone(d.all())
	for topic, before := range table {
		table[topic], changed = min(before, end), changed || before > end
	}
	d.replace(table)
	return changed
}

// expire forgets the topics that have no record left in a log that begins at start.
func (d *deletedTopics) expire(start codec.PhyOffset) {
	table := maps.Clone(d.all())
	maps.DeleteFunc(table, func(_ string, before codec.PhyOffset) bool { return before <= start })
	d.replace(table)
}

// detachBefore empties the queues of a topic that have no record behind end. The others were emptied when the first
// record of the new topic reached them, with a queue offset that was taken. A mirror's queue can begin at any offset, so its
// records may have joined the old ones. Those are then passed as if they had expired, which needs no write.
func (t *Table) detachBefore(topic string, end codec.PhyOffset) (whole bool, err error) {
	defer t.lockAll()()
	defer t.generation.Add(1)
	t.deleted.prepare(topic)(end)
	tq := t.topic(topic)
	if tq == nil {
		return true, nil
	}
	for cq := range tq.queues {
		if cq.maxPhy.Load() > int64(end) {
			cq.correctMin(int64(end))
		}
	}
	var old []*Queue
	t.cl.StopPuts(func() {
		// A master may have records of these queues that are not confirmed yet. Those that it has inherited begin at offset 0,
		// so they can end just where the old queue does.
		undispatched := max(end, t.inheritedFrom) < t.inheritedTo
		for _, cq := range tq.list() {
			if _, next := cq.Bounds(); cq.maxPhy.Load() <= int64(end) {
				undispatched = undispatched || cq.Next.Load() != next
				cq.Next.Set(0)
				old = append(old, cq)
			}
		}
		if undispatched && len(old) > 0 && !t.cl.Following() {
			err = t.numberOn(max(end, t.inheritedFrom))
		}
		numbered := slices.ContainsFunc(old, func(cq *Queue) bool { return cq.Next.Load() > 0 })
		if whole = err == nil && !numbered && len(old) == len(tq.list()); whole {
			t.forget(topic)
		}
	})
	if whole {
		return true, t.removeQueues(tq)
	}
	for _, cq := range old {
		err = errors.Join(err, cq.reset())
	}
	return false, err
}

func (t *Table) Deletions() map[string]codec.PhyOffset { return t.deleted.all() }

func (t *Table) DeleteBefore(topic string, end codec.PhyOffset) error {
	saves := t.mark.Saves()
	whole, err := t.detachBefore(topic, end)
	if err != nil {
		return err
	}
	if !whole {
		return t.SaveMarks()
	}
	return t.finishDeletion(topic, end, saves)
}

func (t *Table) LimitDeletions() error {
	t.writeMu.Lock()
	changed := t.deleted.limitTo(t.cl.WroteEnd())
	t.writeMu.Unlock()
	if !changed {
		return nil
	}
	return t.SaveMarks()
}

func (t *Table) ForgetDeletions(before codec.PhyOffset) {
	t.writeMu.Lock()
	defer t.writeMu.Unlock()
	t.deleted.expire(before)
}

// expireLightDeletions forgets deleted light queues with their records. They can be many, and no archive holds them.
func (t *Table) expireLightDeletions() {
	t.writeMu.Lock()
	defer t.writeMu.Unlock()
	table, start := maps.Clone(t.deleted.all()), t.cl.MinOffset()
	maps.DeleteFunc(table, func(name string, before codec.PhyOffset) bool { return before <= start && codec.IsLMQ(name) })
	t.deleted.replace(table)
}
