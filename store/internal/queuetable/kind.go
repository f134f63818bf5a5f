package queuetable

import (
	"errors"
	"slices"

	"skylark/codec"
	"skylark/store/internal/base"
	"skylark/store/internal/queue"
)

// kindOf is the kind of a topic's queues: of those that it has, else what the broker, and then the marks, know of it.
func (t *Table) kindOf(topic string) base.QueueKind {
	if tq := t.topic(topic); tq != nil {
		return tq.kind
	}
	if kind := t.o.QueueType(topic); kind != base.UnknownKind {
		return kind
	}
	if t.markedBatch[topic] {
		return base.BatchKind
	}
	return base.SimpleKind
}

// hasWrongKind reports whether a topic without entries is not of the kind that the broker knows. A new master numbers the
// records that it inherits before its tables have the topics that the same part of the log defines.
func (tq *topicQueues) hasWrongKind() bool {
	if kind := tq.table.o.QueueType(tq.name); kind == tq.kind || kind == base.UnknownKind {
		return false
	}
	return !slices.ContainsFunc(tq.list(), func(cq *Queue) bool { return cq.maxOffset.Load() > 0 })
}

// changeKind makes the empty queues of a topic anew, with the same next offsets. The caller holds writeMu.
func (t *Table) changeKind(tq *topicQueues) error {
	t.ioMu.Lock()
	defer t.ioMu.Unlock()
	t.cl.StopPuts(func() {
		t.forget(tq.name)
		for cq := range tq.queues {
			t.findOrCreate(tq.name, cq.QueueID).Next.Set(cq.Next.Load())
		}
	})
	return t.removeQueues(tq)
}

// loadKind finds the queues of a kind.
func (t *Table) loadKind(kind base.QueueKind) error {
	keys, err := t.backend.List(queue.PartOf(kind))
	removed := ""
	for _, k := range keys {
		if k.Topic == removed {
			continue
		}
		if stale, err := t.loadQueue(kind, k.Topic, k.QueueID); err != nil {
			return err
		} else if stale {
			removed = k.Topic
		}
	}
	return err
}

// loadQueue takes a queue in whose directory was found. A topic has queues of one kind, which the broker knows best: others
// are an error, as for Java's broker. Only a crash just after a topic was deleted, to be made anew as the other kind, leaves
// directories of the old one, which are removed; stale tells so.
func (t *Table) loadQueue(kind base.QueueKind, topic string, queueID int32) (stale bool, err error) {
	want := t.o.QueueType(topic)
	if tq := t.topic(topic); want == base.UnknownKind && tq != nil {
		want = tq.kind
	}
	if want == kind || want == base.UnknownKind {
		t.findOrCreateKind(topic, queueID, kind)
		return false, nil
	}
	s := queue.Stream{QueueKey: base.QueueKey{Topic: topic, QueueID: queueID}, Part: queue.PartOf(kind)}
	if stale, err = t.isStale(s); err != nil {
		return false, err
	} else if !stale {
		return false, queue.KindError(t.backend.Location(s), topic, want, kind)
	}
	t.log.Warn("queues of a deleted topic removed", "topic", topic)
	return true, errors.Join(t.backend.RemoveTopic(topic, s.Part), t.backend.Purge())
}

// isStale tells whether a queue's messages are those of a topic that was deleted.
func (t *Table) isStale(s queue.Stream) (bool, error) {
	before, deleted := t.deleted.all()[s.Topic]
	extent, err := t.backend.Extent(s)
	if !deleted || err != nil {
		return false, err
	}
	var first [queue.RefBytes]byte
	err = t.backend.ReadAt(s, first[:], extent.From)
	return codec.PhyOffset(queue.DecodeRef(first[:]).PhyOffset) < before, err
}
