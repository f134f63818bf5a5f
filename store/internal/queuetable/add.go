package queuetable

import (
	"bytes"
	"errors"
	"fmt"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
)

func (t *Table) Add(d *record.Dispatch, mayWait bool, added queue.AddedFunc) error {
	if mayWait && t.overfull() {
		if err := t.writeAll(false); err != nil {
			return err
		}
	}
	cq, err := t.putTo(d.Topic, d.QueueID, int64(d.QueueOffset), d, mayWait)
	if err == nil && t.o.LightDispatch() {
		err = t.putLight(d, mayWait, added)
	}
	switch {
	case err == nil:
		if cq != nil && added != nil {
			added(&cq.Head, int64(d.QueueOffset))
		}
	case errors.Is(err, errQueueOrder) || errors.Is(err, queue.ErrTopicName):
		t.log.Error("record left out of its queue", "phyOffset", d.PhyOffset, "err", err)
		return nil
	}
	return err
}

func (t *Table) AddRestored(d *record.Dispatch, dispatched bool, added queue.AddedFunc) error {
	add := func(topic []byte, queueID int32, q, count int64) error {
		if cq := t.findBytes(topic, queueID); cq != nil {
			if _, end := cq.Bounds(); q < end || int64(d.PhyOffset) < cq.maxPhy.Load() {
				return t.prepend(cq, d, q)
			}
		}
		free := true
		t.cl.StopPuts(func() {
			if cq := t.findBytes(topic, queueID); cq != nil && cq.Next.Load() > q {
				free = t.cl.Following() // a slave counts anew when it begins to lead
			} else {
				t.numberBehind(d, topic, queueID, q, count)
			}
		})
		if !free || !dispatched {
			return nil
		}
		if cq, err := t.putTo(topic, queueID, q, d, true); cq != nil && err == nil {
			added(&cq.Head, q)
		} else if !errors.Is(err, errQueueOrder) && !errors.Is(err, queue.ErrTopicName) {
			return err
		}
		return nil // the check that follows reports it
	}
	err := add(d.Topic, d.QueueID, int64(d.QueueOffset), int64(record.InnerCount(d.Properties)))
	for l := d.LightEntries(); err == nil && t.o.LightDispatch() && l.Next(); {
		err = add(l.Name, record.LightQueueID, l.Offset, 1)
	}
	return err
}

// putTo adds a record to one queue, as the message of queue offset q.
func (t *Table) putTo(topic []byte, queueID int32, q int64, d *record.Dispatch, mayWait bool,
) (*Queue, error) {
	cq := t.findBytes(topic, queueID)
	if deleted := t.deleted.all(); len(deleted) > 0 && d.PhyOffset < deleted[string(topic)] {
		return nil, nil
	}
	if d.PhyOffset < t.inheritedTo && cq != nil && cq.topic.hasWrongKind() {
		if !mayWait {
			return nil, base.ErrWouldWait
		}
		if err := t.changeKind(cq.topic); err != nil {
			return nil, err
		}
		cq = t.findBytes(topic, queueID)
	}
	// Light queues have no units, as in Java.
	withUnit := t.o.EnableConsumeQueueExt && !t.o.Live().PauseConsumeQueueExt && bytes.Equal(topic, d.Topic)
	if !mayWait && (cq == nil || d.Filled > 1 || !cq.appendsAtOnce(q) ||
		withUnit && !cq.Ext().appendsAtOnce(t.unitBytes())) {
		return nil, base.ErrWouldWait
	}
	if cq == nil {
		if !base.IsTopicDirName(string(topic)) || queueID < 0 {
			return nil, fmt.Errorf("%w: %q queue %d", queue.ErrTopicName, topic, queueID)
		}
		cq = t.findOrCreate(string(topic), queueID)
	}
	if _, end := cq.Bounds(); t.recovering && (cq.damaged || q > end) {
		cq.damaged = true
		return cq, nil
	}
	if d.Copied {
		if err := cq.beginWithCopy(q, d); err != nil {
			return cq, err
		}
	}
	if q == 0 && cq.maxOffset.Load() > 0 { // the queue may be emptied
		t.generation.Add(1)
	}
	if cq.batch != nil {
		e := queue.EntryFor(d)
		if err := cq.keepPlaces(&e); err != nil {
			return cq, err
		}
		return cq, cq.appendBatch(&e)
	}
	e := queue.Ref{PhyOffset: int64(d.PhyOffset), Size: int32(d.Size), TagsCode: d.TagsCode}
	if d.Filled > 0 {
		return cq, cq.appendFiller(e, q, q+int64(d.Filled))
	}
	if withUnit {
		return cq, t.appendWithUnit(cq, e, d)
	}
	return cq, cq.append(e, q)
}

// LightQueue finds or makes a light queue.
func (t *Table) LightQueue(name string) (queue.Queue, error) {
	if cq := t.Find(name, record.LightQueueID); cq != nil {
		return cq, nil
	}
	if !base.IsTopicDirName(name) {
		return nil, fmt.Errorf("%w: %q", queue.ErrLightName, name)
	}
	if n, limit := t.lightTopics.Load(), t.o.MaxLmqConsumeQueueNum(); n >= int64(limit) {
		return nil, fmt.Errorf("%w: there are %d, maxLmqConsumeQueueNum is %d", queue.ErrLightLimit, n, limit)
	}
	return t.findOrCreate(name, record.LightQueueID), nil
}

// putLight gives a record its entries in light queues (Java ConsumeQueue.multiDispatchLmqQueue). The caller holds writeMu
// and has written the entry of the record's own queue. Without mayWait it may end with base.ErrWouldWait half-way; to
// be called again does no harm.
func (t *Table) putLight(d *record.Dispatch, mayWait bool, added queue.AddedFunc) error {
	l := d.LightEntries()
	for l.Next() {
		name, q := l.Name, l.Offset
		cq, err := t.putTo(name, record.LightQueueID, q, d, mayWait)
		switch {
		case errors.Is(err, errQueueOrder):
			t.log.Error("record left out of a light queue", "topic", string(name), "phyOffset", d.PhyOffset, "err", err)
		case err != nil:
			return err
		case cq != nil && added != nil:
			added(&cq.Head, q)
		}
	}
	return nil
}

func (t *Table) ResumeNumbering(dispatched func() codec.PhyOffset) (err error) {
	t.writeMu.Lock()
	defer t.writeMu.Unlock()
	t.cl.StopPuts(func() {
		for cq := range t.Queues {
			_, end := cq.Bounds()
			cq.Next.Set(end)
		}
		t.inheritedFrom, t.inheritedTo = dispatched(), t.cl.WroteEnd()
		err = t.numberOn(t.inheritedFrom)
	})
	return err
}

// numberOn starts new queue offsets after the records from an offset on, which have no entries yet because they are not
// confirmed: the messages of a new master must not get their queue offsets. The caller holds writeMu and has stopped puts.
func (t *Table) numberOn(from codec.PhyOffset) (err error) {
	defer vfs.CatchFault(vfs.ArmFault(), &err)
	return t.cl.Each(from, t.cl.WroteEnd(), true, func(d *record.Dispatch) error {
		if !d.Consumable() {
			return nil
		}
		t.numberBehind(d, d.Topic, d.QueueID, int64(d.QueueOffset), int64(record.InnerCount(d.Properties)))
		if t.o.LightDispatch() {
			for l := d.LightEntries(); l.Next(); {
				t.numberBehind(d, l.Name, record.LightQueueID, l.Offset, 1)
			}
		}
		return nil
	})
}

// numberBehind starts a queue's new offsets after the count offsets that a record takes from q on.
func (t *Table) numberBehind(d *record.Dispatch, topic []byte, queueID int32, q, count int64) {
	before, deleted := t.deleted.all()[string(topic)]
	if deleted && d.PhyOffset < before || !base.IsTopicDirName(string(topic)) || queueID < 0 {
		return
	}
	cq := t.findOrCreate(string(topic), queueID)
	if q == 0 || d.KeepsOffset(q) { // the queue may still have the entries of a deleted topic, which this record replaces
		cq.Next.Set(0)
	}
	cq.Next.Set(max(q+count, cq.Next.Load()))
}

func (t *Table) StartAt(k base.QueueKey, next int64, asOf codec.PhyOffset) error {
	t.writeMu.Lock()
	defer t.writeMu.Unlock()
	if t.deleted.all()[k.Topic] >= asOf {
		return nil
	}
	if tq := t.topic(k.Topic); tq != nil && tq.hasWrongKind() {
		if err := t.changeKind(tq); err != nil {
			return err
		}
	}
	t.ioMu.Lock()
	var cq *Queue
	var err error
	unused := false
	t.cl.StopPuts(func() {
		cq = t.findOrCreate(k.Topic, k.QueueID) // not earlier, or a put could find it at offset 0
		start, end := cq.Bounds()
		if unused = start == end && end < next && (cq.Next.Load() == end || t.cl.Following()); unused {
			cq.Next.Set(max(next, cq.Next.Load())) // a new master may have records without entries
		}
	})
	if _, end := cq.Bounds(); unused && end > 0 {
		err = cq.reset()
	}
	if t.ioMu.Unlock(); !unused || err != nil {
		return err
	}
	return t.endAt(cq, next)
}
