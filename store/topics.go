package store

import (
	"errors"
	"fmt"
	"maps"
	"math"

	"skylark/codec"
	"skylark/store/internal/base"
	"skylark/store/internal/queue"
)

// DeleteTopic removes the queues of a topic and their files. Its records stay in the log until they expire, without a way
// to them but their offset. A topic that has no queues is no error.
func (s *MessageStore) DeleteTopic(topic string) error {
	_, err := s.queues.DeleteTopic(topic)
	return err
}

// CleanUnusedTopics deletes the topics with queues that keep does not want, except system topics and LMQs, and returns
// how many (Java cleanUnusedTopic, request 316).
func (s *MessageStore) CleanUnusedTopics(keep func(topic string) bool) int {
	deleted := 0
	for _, topic := range s.queues.Topics() {
		if keep(topic) || codec.IsSystemTopic(topic) || codec.IsLMQ(topic) {
			continue
		}
		ok, err := s.queues.DeleteTopic(topic)
		if err != nil {
			s.log.Error("unused topic not deleted", "topic", topic, "err", err)
		}
		if ok {
			deleted++
		}
	}
	return deleted
}

// CleanExpiredConsumeQueues frees the files of queues, not of system topics, all of whose messages have expired, and
// returns how many such queues there are (Java cleanExpiredConsumerQueue, request 306). Each keeps its last file and its
// numbering. Java starts at 0 again, so a group with an old offset skips new messages.
func (s *MessageStore) CleanExpiredConsumeQueues() int {
	removed, err := s.queues.CleanExpired(codec.IsSystemTopic)
	if err != nil {
		s.log.Error("expired queues not deleted", "err", err)
	}
	return removed
}

// DeletedBefore is the end of the log when the topic was last deleted: a record below it belongs to an earlier topic of
// that name. It is 0 if the log can hold no such record. It takes no lock.
func (s *MessageStore) DeletedBefore(topic string) PhyOffset { return s.queues.Deletions()[topic] }

// Deletions returns DeletedBefore of every topic that has one.
func (s *MessageStore) Deletions() map[string]PhyOffset { return maps.Clone(s.queues.Deletions()) }

// DeleteTopicBefore applies a deletion that a master made when its log ended at end. Messages of the topic behind end
// stay, so it may be called late, and more than once. An end beyond this log is lowered by a restart, a cut and Lead.
func (s *MessageStore) DeleteTopicBefore(topic string, end PhyOffset) error {
	if end <= max(s.DeletedBefore(topic), s.cl.MinOffset()) {
		return nil
	}
	return s.queues.DeleteBefore(topic, end)
}

// LimitDeletions lowers the deletions that a former master made beyond the end of this log.
func (s *MessageStore) LimitDeletions() error { return s.queues.LimitDeletions() }

// QueueEnd is the queue offset that a queue's next message gets.
type QueueEnd struct {
	Topic   string
	QueueID int32
	Next    QueueOffset
}

// QueueEnds yields the end of each queue that has had a message.
func (s *MessageStore) QueueEnds(yield func(QueueEnd) bool) {
	for _, topic := range s.queues.Topics() {
		for _, id := range s.queues.QueueIDs(topic) {
			if next := s.NextOffset(topic, id); next > 0 && !yield(QueueEnd{topic, id, next}) {
				return
			}
		}
	}
}

// ContinueQueues makes queues without messages go on at the ends that another replica had, and waits for the disk. It
// leaves out a queue that has messages, is further already, or was deleted when the log ended at asOf or later.
func (s *MessageStore) ContinueQueues(ends []QueueEnd, asOf PhyOffset) (err error) {
	changed := false
	for _, end := range ends {
		k := base.QueueKey{Topic: end.Topic, QueueID: end.QueueID}
		if !base.IsTopicDirName(k.Topic) || k.QueueID < 0 || end.Next <= 0 || end.Next > math.MaxInt64/queue.EntryBytes {
			err = errors.Join(err, fmt.Errorf("store: queue %d of %q cannot end at %d", k.QueueID, k.Topic, end.Next))
			continue
		}
		if cq := s.queues.Lookup(k.Topic, k.QueueID); cq != nil {
			if first, next := cq.Bounds(); first < next || next >= int64(end.Next) {
				continue
			}
		}
		changed, err = true, errors.Join(err, s.queues.StartAt(k, int64(end.Next), asOf))
	}
	if changed {
		err = errors.Join(err, s.saveQueueEnds())
	}
	return err
}

// saveQueueEnds follows queue.Store.StartAt, whose ends the log cannot bring back.
func (s *MessageStore) saveQueueEnds() error {
	return errors.Join(s.queues.FlushAll(s.reput.dispatched.Load()), s.queues.SaveMarks())
}
