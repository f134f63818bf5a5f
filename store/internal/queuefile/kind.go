package queuefile

import (
	"fmt"
	"path"

	"skylark/codec"
	"skylark/store/internal/base"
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

// loadKind finds the queues of a kind.
func (t *Table) loadKind(kind base.QueueKind) error {
	topics, err := t.fs.List(Dir(t.o, kind))
	if base.IgnoreNotExist(err) != nil {
		return fmt.Errorf("store: %w", err)
	}
	for _, topic := range topics {
		if err := t.loadTopic(kind, topic); err != nil {
			return err
		}
	}
	return nil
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
	dir := path.Join(Dir(t.o, kind), topic)
	if stale, err = t.isStale(kind, topic, queueID); err != nil {
		return false, err
	} else if !stale {
		return false, QueueKindError(dir, want, kind)
	}
	t.log.Warn("queues of a deleted topic removed", "dir", dir)
	if err := t.fs.RemoveAll(dir); err != nil {
		return false, fmt.Errorf("store: %w", err)
	}
	return true, nil
}

// isStale tells whether a queue's messages are those of a topic that was deleted.
func (t *Table) isStale(kind base.QueueKind, topic string, queueID int32) (bool, error) {
	before, deleted := t.deleted.all()[topic]
	if !deleted {
		return false, nil
	}
	cq := newConsumeQueue(t.o, kind, topic, queueID)
	if err := cq.load(); err != nil {
		return false, err
	}
	defer cq.close()
	e, ok := cq.Entry(cq.firstStored())
	return !ok || codec.PhyOffset(e.PhyOffset) < before, nil
}

func QueueKindError(dir string, want, found base.QueueKind) error {
	return fmt.Errorf("store: %s: the queue type of the topic is %s, these are queues of %s", dir, want, found)
}
