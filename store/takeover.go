package store

import (
	"errors"

	"skylark/codec"
	"skylark/store/internal/base"
	"skylark/store/internal/recovery"
)

// CanLead reports whether the store would accept messages as a master: its disk is neither full nor failing.
func (s *MessageStore) CanLead() bool {
	return !s.flags.Has(base.FlagsThatStopCopies | base.FlagsThatStopOnlyProducers)
}

// Inspect returns the reason for which Open would refuse the store, and reads as little as Open. It writes nothing. If a
// broker uses the store, it only compares the files with the settings.
func (t *Offline) Inspect() (inUse bool, err error) {
	s, err := t.lock(t.Options)
	if errors.Is(err, ErrLocked) {
		_, err = t.Dump(0, func(*codec.Record, bool) bool { return false })
		return true, err
	} else if err != nil {
		return false, err
	}
	_, err = recovery.Inspect(s.o, s.backend)
	return false, errors.Join(err, s.release())
}

// numberExpiredQueues follows the rebuild of Java's RocksDB queues. The log says nothing of a queue whose messages have all
// expired, and if that began again at 0, its consumers would skip new messages.
func (s *MessageStore) numberExpiredQueues() error {
	if s.consumed == nil || s.cl.MinOffset() == 0 {
		return nil
	}
	ends := map[base.QueueKey]int64{}
	s.consumed(func(topic string, queueID int32, next QueueOffset) {
		k := base.QueueKey{Topic: topic, QueueID: queueID}
		ends[k] = max(ends[k], int64(next))
	})
	return s.queues.NumberEmpty(ends)
}
