package queuetable

import (
	"errors"
	"fmt"
	"strings"

	"skylark/codec"
	"skylark/store/internal/checkpoint"
	"skylark/store/internal/queue"
)

// DeleteTopic takes a topic away: its queues are gone for readers when it returns, its files too. A queue of the same
// name that is made meanwhile starts at 0. false: the topic had no queues.
//
// The records of the topic stay in the log until they expire. Those that are not dispatched yet, and all of them should
// the dispatch be repeated after a crash, are told from the records of a new topic of the same name by where they lie.
func (t *Table) DeleteTopic(topic string) (bool, error) {
	saves := t.mark.Saves()
	tq, end, err := t.detachTopic(topic)
	if err != nil {
		return false, err
	}
	return tq != nil, t.finishDeletion(topic, end, saves)
}

// finishDeletion makes the deletion of all queues of a topic durable and frees their space.
func (t *Table) finishDeletion(topic string, end codec.PhyOffset, saves uint64) error {
	done, err := t.mark.SaveDeletion(strings.Clone(topic), end, saves)
	if !done {
		err = t.SaveMarks()
	}
	return errors.Join(err, t.backend.Purge())
}

// detachTopic is the part under the locks. The deletion of a topic without queues is noted too: messages may be waiting
// for it in other topics.
func (t *Table) detachTopic(topic string) (tq *topicQueues, end codec.PhyOffset, err error) {
	defer t.lockAll()()
	defer t.generation.Add(1)
	setDeleted := t.deleted.prepare(topic)
	t.cl.StopPuts(func() {
		tq, end = t.forget(topic), t.cl.WroteEnd()
		setDeleted(end)
	})
	if tq != nil {
		err = t.removeQueues(tq)
	}
	return tq, end, err
}

// forget takes a topic out of the table and returns its queues. The caller holds both locks and has stopped puts.
func (t *Table) forget(topic string) *topicQueues {
	t.createMu.Lock()
	defer t.createMu.Unlock()
	tq := t.topic(topic)
	if tq == nil {
		return nil
	}
	tq.deleted.Store(true)
	t.topics.Set(topic, nil)
	t.count.Add(-int64(len(tq.list())))
	if codec.IsLMQ(topic) {
		t.lightTopics.Add(-1)
	}
	return tq
}

// removeQueues removes those of a forgotten topic.
func (t *Table) removeQueues(tq *topicQueues) error {
	for cq := range tq.queues {
		cq.close()
	}
	return t.backend.RemoveTopic(tq.name, queue.Parts...)
}

// destroy removes every queue: there is no log they could belong to.
func (t *Table) destroy() error {
	for cq := range t.Queues {
		cq.close()
	}
	for _, topic := range t.Topics() {
		t.forget(topic)
	}
	t.loaded = checkpoint.QueueMarks{}
	t.deleted.replace(nil)
	if err := t.backend.RemoveAll(); err != nil {
		return fmt.Errorf("store: remove queues without a log: %w", err)
	}
	return nil
}
