package queuetable

import (
	"fmt"

	"skylark/codec"
	"skylark/store/internal/base"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
)

// dispatch gives a record its entry during recovery. An entry that would leave a hole is put off: the queue lost what
// belongs there, and rebuild fills it from the start of the hole on.
func (t *Table) dispatch(d *record.Dispatch) error {
	if !d.Consumable() {
		return nil
	}
	return t.Add(d, true, nil)
}

// livingDispatch returns dispatch without the topics that Java's broker deleted, which it does without a trace: they have
// neither queues nor a configuration, although the checkpoint says that their records were dispatched. That is a guess, so
// it is made anew at each start and is no deletion. It must be called before the first record is dispatched.
func (t *Table) livingDispatch() func(d *record.Dispatch) error {
	ordinary := func(topic string) bool { return !t.o.SystemTopic(topic) && !codec.IsLMQ(topic) }
	configured := false
	for topic := range t.topics.Names() {
		if configured = ordinary(topic) && t.o.QueueType(topic) != base.UnknownKind; configured {
			break
		}
	}
	if !configured { // the queues or the configuration are lost, so their silence means nothing
		return t.dispatch
	}
	dispatched, named := t.checkpoint.QueuesTime(), make(map[string]bool)
	return func(d *record.Dispatch) error {
		if t.topics.GetBytes(d.Topic) != nil || d.Copied || d.StoreTimestamp > dispatched ||
			d.PhyOffset < t.deleted.all()[string(d.Topic)] {
			return t.dispatch(d)
		}
		topic, light := string(d.Topic), d.LightEntries()
		if !ordinary(topic) || t.o.QueueType(topic) != base.UnknownKind || light.Next() {
			return t.dispatch(d)
		}
		if !named[topic] {
			named[topic] = true
			t.log.Info("a topic without queues and configuration is taken for deleted", "topic", topic,
				"phyOffset", d.PhyOffset)
		}
		return nil
	}
}

// rebuild ends recovery: the log is whole from its start to its end. Queues that lack entries get them by a walk over the
// log from the first one that is missing. clean tells that the
// last stop was one: then a queue that ends before its mark lost a file, unless another broker used this directory since,
// which may have deleted the topic. What lies behind shown gets its entries later.
func (t *Table) rebuild(clean bool, shown codec.PhyOffset) error {
	t.writeMu.Lock()
	defer t.writeMu.Unlock()
	marks := t.loaded.Queues
	if t.foreign || clean && t.loaded.LogEnd != t.cl.MaxOffset() {
		marks = nil // another broker was here
	}
	for k, mark := range marks {
		if mark.Batch != (t.kindOf(k.Topic) == base.BatchKind) {
			delete(marks, k)
		} else if cq := t.Find(k.Topic, k.QueueID); cq == nil || cq.maxOffset.Load() < mark.MaxOffset {
			t.findOrCreate(k.Topic, k.QueueID).damaged = true
		}
	}
	minPhy := int64(t.cl.MinOffset())
	for cq := range t.Queues {
		if t.complete.Load() {
			break // the queues are what their marks say
		}
		mark, ok := marks[cq.QueueKey]
		if err := cq.checkFront(mark, ok, minPhy); err != nil {
			return err
		}
	}
	if err := t.rebuildDamaged(shown); err != nil {
		return err
	}
	for k, mark := range marks {
		// Its last records have expired or are lost. Their offsets are not given again.
		cq := t.Find(k.Topic, k.QueueID)
		if cq.maxPhy.Load() > max(mark.MaxPhy, minPhy) {
			continue // a newer record tells the end, which is lower if it has begun the queue anew
		}
		if mark.MaxPhy <= minPhy || mark.MaxPhy <= int64(shown) && cq.endsBefore(mark) {
			if err := cq.numberOn(mark); err != nil {
				return err
			}
			if cq.topic.touch(); cq.saved.maxOffset < mark.MaxOffset {
				cq.setSaved(mark) // the log cannot tell it again
			}
		}
	}
	if t.deleted.limitTo(t.cl.MaxOffset()) {
		t.marksMoved.Store(true)
	}
	if !t.o.KeepDeletions {
		t.deleted.expire(codec.PhyOffset(minPhy))
	}
	t.loaded = checkpoint.QueueMarks{}
	return t.tidy()
}

// endsBefore tells that the queue lacks the last entries of a mark, which may be blank ones.
func (cq *Queue) endsBefore(mark checkpoint.QueueMark) bool {
	maxPhy := cq.maxPhy.Load()
	return maxPhy < mark.MaxPhy || maxPhy == mark.MaxPhy && cq.maxOffset.Load() < mark.MaxOffset
}

// maxStartSearches bounds the queues that a start from complete marks reads to find their least offset.
const maxStartSearches = 4096

// setOffsets sets the next and the least offset of every queue; true if some of the latter are left to Expire.
func (t *Table) setOffsets() (unexpired bool) {
	minPhy, deleted, searches := int64(t.cl.MinOffset()), t.deleted.all(), 0
	for cq := range t.Queues {
		if t.complete.Load() && !cq.startsAtOrBehind(minPhy) {
			searches++
		}
		if before := int64(deleted[cq.Topic]); searches <= maxStartSearches || before > minPhy {
			cq.correctMin(max(minPhy, before)) // see detachBefore
		}
		_, end := cq.Bounds()
		cq.Next.Set(end)
	}
	return searches > maxStartSearches
}

// checkFront empties a queue that lost its first files, so that it is rebuilt: its first entry is not where the mark says
// although that record is still in the log, or, without a mark, nothing ever expired and yet the queue does not start at 0.
func (cq *Queue) checkFront(mark checkpoint.QueueMark, marked bool, minPhy int64) error {
	first := cq.firstStored()
	lost := marked && mark.MinPhy >= minPhy && first > mark.MinOffset
	if !marked {
		lost = minPhy == 0 && first > 0
	}
	if !lost {
		return nil
	}
	cq.damaged = true
	return cq.reset()
}

// takeDamaged returns where the log has the first entry that a damaged queue lacks, at most end, and their number.
func (t *Table) takeDamaged(end codec.PhyOffset) (from codec.PhyOffset, n int) {
	for cq := range t.Queues {
		if cq.damaged {
			end, n, cq.damaged = min(end, codec.PhyOffset(max(0, cq.maxPhy.Load()))), n+1, false
		}
	}
	return end, n
}

// verifyLogBytes is the largest log that is walked from its start when there are no marks, in a directory of Java's
// broker: losses that left no trace are found then, too. It takes a second or two, once.
const verifyLogBytes = 1 << 30

func (t *Table) rebuildDamaged(end codec.PhyOffset) error {
	t.recovering = false
	from, damaged := t.takeDamaged(end)
	verify := !t.loaded.Present && !t.replayedAll && end-t.cl.MinOffset() <= verifyLogBytes
	if verify {
		from = t.cl.MinOffset()
	}
	if damaged == 0 && !verify {
		return nil
	}
	if damaged > 0 {
		t.log.Warn("rebuilding queues from the log", "queues", damaged, "phyOffset", from, "end", end)
	}
	return t.replay(from, end, func(d *record.Dispatch) error {
		if verify && damaged == 0 && t.findBytes(d.Topic, d.QueueID) == nil {
			return nil // a topic that was deleted: its records are still there
		}
		return t.dispatchLiving(d)
	})
}

// numberOn makes q the next offset of a queue that lost its files after all its records had expired. The last of the
// blank entries has another size: Java takes phyOffset+size of a queue's last entry for the end of the records that the
// queue has, and drops new ones before it.
func (cq *Queue) numberOn(mark checkpoint.QueueMark) error {
	if cq.batch != nil {
		cq.batch.from = mark.Next
		if cq.maxOffset.Load() == 0 && !cq.mayLackFront(mark.MaxPhy) || cq.batch.max.Load() >= mark.Next {
			cq.renumber()
			return nil
		} else if cq.maxOffset.Load() == 0 {
			return cq.appendLastBlank(mark.Next)
		}
		defer cq.maxPhy.Store(cq.maxPhy.Load())
		last := queue.Entry{Ref: queue.Ref{PhyOffset: cq.maxPhy.Load(), Size: queue.LastBlankSize}, Base: mark.Next - 1, Count: 1}
		if err := cq.keepPlaces(&last); err != nil {
			return err
		}
		return cq.appendBatch(&last)
	}
	q := mark.MaxOffset
	end, phyOffset := cq.maxOffset.Load(), max(0, cq.maxPhy.Load())
	empty, perFile := cq.absent(), cq.perSegment()
	switch {
	case end >= q:
		return nil
	case empty && q%perFile == 0:
		return cq.startAt(q) // nothing to fill
	case empty:
		end, phyOffset = cq.moveTo(q), 0
	case q-end > maxHoleEntries:
		return fmt.Errorf("%w: %s-%d: %d leaves a hole of %d", errQueueOrder, cq.Topic, cq.QueueID, q, q-end)
	}
	if err := cq.fill(end, q-1, phyOffset); err != nil {
		return err
	}
	var b [queue.RefBytes]byte
	queue.Ref{PhyOffset: phyOffset, Size: queue.LastBlankSize}.Put(b[:])
	if err := cq.entries.append(b[:]); err != nil {
		return err
	}
	if empty {
		cq.minOffset.Store(q)
	}
	cq.maxOffset.Store(q)
	return nil
}
