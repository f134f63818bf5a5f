package store

import (
	"errors"
	"fmt"

	"skylark/internal/vfs"
)

func (t *consumeQueueTable) add(d *dispatchRecord, mayWait bool, added addedFunc) error {
	cq, err := t.putTo(d.topic, d.queueID, int64(d.queueOffset), d, mayWait)
	if err == nil && t.o.lightDispatch() {
		err = t.putLight(d, mayWait, added)
	}
	switch {
	case err == nil:
		if cq != nil && added != nil {
			added(&cq.queueHead, int64(d.queueOffset))
		}
	case errors.Is(err, errQueueOrder) || errors.Is(err, errTopicName):
		t.log.Error("record left out of its queue", "phyOffset", d.phyOffset, "err", err)
		return nil
	}
	return err
}

// putTo adds a record to one queue, as the message of queue offset q.
func (t *consumeQueueTable) putTo(topic []byte, queueID int32, q int64, d *dispatchRecord, mayWait bool,
) (*consumeQueue, error) {
	cq := t.findBytes(topic, queueID)
	if deleted := t.deleted.all(); len(deleted) > 0 && d.phyOffset < deleted[string(topic)] {
		return nil, nil
	}
	if !mayWait && (cq == nil || !cq.appendsAtOnce(q) || cq.ext != nil && !cq.ext.appendsAtOnce(t.unitBytes())) {
		return nil, errWouldWait
	}
	if cq == nil {
		if !isTopicDirName(string(topic)) || queueID < 0 {
			return nil, fmt.Errorf("%w: %q queue %d", errTopicName, topic, queueID)
		}
		cq = t.findOrCreate(string(topic), queueID)
	}
	if _, end := cq.bounds(); t.recovering && (cq.damaged || q > end) {
		cq.damaged = true
		return cq, nil
	}
	if q == 0 && cq.maxOffset.Load() > 0 { // the queue may be emptied
		t.generation.Add(1)
	}
	if cq.batch != nil {
		e := entryFor(d)
		return cq, cq.appendBatch(&e)
	}
	e := cqEntry{int64(d.phyOffset), int32(d.size), d.tagsCode}
	if cq.ext != nil && len(topic) == len(d.topic) && &topic[0] == &d.topic[0] { // light queues have no units, as in Java
		return cq, t.appendWithUnit(cq, e, d)
	}
	return cq, cq.append(e, q)
}

// lightQueue finds or makes a light queue.
func (t *consumeQueueTable) lightQueue(name string) (messageQueue, error) {
	if cq := t.find(name, lightQueueID); cq != nil {
		return cq, nil
	}
	if !isTopicDirName(name) {
		return nil, fmt.Errorf("%w: %q", errLightName, name)
	}
	if n, limit := t.lightTopics.Load(), t.o.MaxLmqConsumeQueueNum(); n >= int64(limit) {
		return nil, fmt.Errorf("%w: there are %d, maxLmqConsumeQueueNum is %d", errLightLimit, n, limit)
	}
	return t.findOrCreate(name, lightQueueID), nil
}

// putLight gives a record its entries in light queues (Java ConsumeQueue.multiDispatchLmqQueue). The caller holds writeMu
// and has written the entry of the record's own queue. Without mayWait it may end with errWouldWait half-way; to be called
// again does no harm.
func (t *consumeQueueTable) putLight(d *dispatchRecord, mayWait bool, added addedFunc) error {
	l := d.lightEntries()
	for l.next() {
		name, q := l.name, l.offset
		cq, err := t.putTo(name, lightQueueID, q, d, mayWait)
		switch {
		case errors.Is(err, errQueueOrder):
			t.log.Error("record left out of a light queue", "topic", string(name), "phyOffset", d.phyOffset, "err", err)
		case err != nil:
			return err
		case cq != nil && added != nil:
			added(&cq.queueHead, q)
		}
	}
	return nil
}

func (t *consumeQueueTable) resumeNumbering(dispatched func() PhyOffset) (err error) {
	t.writeMu.Lock()
	defer t.writeMu.Unlock()
	t.stopPuts(func() {
		for _, cq := range t.all() {
			_, end := cq.bounds()
			cq.next.Store(end)
		}
		err = t.numberOn(dispatched())
	})
	return err
}

// numberOn has the queues go on behind the records from an offset on, which have no entries yet because they are not
// confirmed: the messages of a new master must not get their queue offsets. The caller holds writeMu and has stopped puts.
func (t *consumeQueueTable) numberOn(from PhyOffset) (err error) {
	defer vfs.CatchFault(vfs.ArmFault(), &err)
	end := t.cl.wroteEnd()
	w := t.cl.walkFrom(from)
	defer w.release()
	var d dispatchRecord
	for {
		ok, err := w.next(end, &d)
		if IsCorrupt(err) {
			continue
		}
		if err != nil || !ok {
			return err
		}
		if !d.consumable() {
			continue
		}
		t.numberBehind(&d, d.topic, d.queueID, int64(d.queueOffset)+int64(innerCount(d.properties)))
		if !t.o.lightDispatch() {
			continue
		}
		for l := d.lightEntries(); l.next(); {
			t.numberBehind(&d, l.name, lightQueueID, l.offset+1)
		}
	}
}

// numberBehind makes next the least offset of the next message of a queue.
func (t *consumeQueueTable) numberBehind(d *dispatchRecord, topic []byte, queueID int32, next int64) {
	before, deleted := t.deleted.all()[string(topic)]
	if deleted && d.phyOffset < before || !isTopicDirName(string(topic)) || queueID < 0 {
		return
	}
	cq := t.findOrCreate(string(topic), queueID)
	cq.next.Store(max(next, cq.next.Load()))
}
