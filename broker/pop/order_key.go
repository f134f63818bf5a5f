package pop

import (
	"fmt"
	"slices"

	"skylark/broker/pop/internal/keyorder"
	"skylark/codec"
	"skylark/internal/innerbatch"
	"skylark/store"
)

// When an ordered message comes again, so do the later ones of its key, even if they were acknowledged. Otherwise a consumer
// would apply it after them.

// orderKey is a message's group. Messages without one share the empty key.
func orderKey(rec *codec.Record) keyorder.Key {
	key, _ := rec.Property(codec.PropShardingKey)
	return keyorder.KeyOf(key)
}

// staysAcked reports whether a message is acknowledged. It takes the ack back if an earlier message of the key was taken.
func (p *selection) staysAcked(rec *codec.Record, at codec.QueueOffset) bool {
	i, acked := slices.BinarySearch(p.acked, int64(at))
	if acked && slices.Contains(p.keys, orderKey(rec)) {
		p.acked = slices.Delete(p.acked, i, i+1)
		return false
	}
	return acked
}

// reopenLaterAcks applies staysAcked to the messages from an offset on, which the pop has not reached.
func (s *Service) reopenLaterAcks(q *queue, p *selection, from codec.QueueOffset) error {
	for _, acked := range slices.Clone(p.acked) {
		at := codec.QueueOffset(acked)
		if at < from {
			continue
		}
		if err := s.visitMessage(q.queueKey, at, func(rec *codec.Record) { p.staysAcked(rec, at) }); err != nil {
			return err
		}
	}
	return nil
}

// visitMessage calls visit with the message at an offset, unless that is gone. It does not copy the body.
func (s *Service) visitMessage(k queueKey, at codec.QueueOffset, visit func(*codec.Record)) error {
	res := s.getOne(k, at, recordVisitor(func(rec *codec.Record) {
		if rec.IsInnerBatch() && !codec.IsLMQ(k.topic) {
			for entry := range innerbatch.Unpack(rec, at) {
				visit(&entry)
				break
			}
		} else if rec.OffsetIn(k.topic) == at {
			visit(rec)
		}
	}))
	res.Messages.Release()
	if res.Status == store.GetUnavailable {
		return res.Err
	} else if res.Status == store.GetNoMatchedMessage && res.NextOffset == at {
		return fmt.Errorf("offset %d is damaged, and waits for a replica's copy", at)
	}
	return nil
}

// recordVisitor is a store.MessageFilter that lets every record pass.
type recordVisitor func(*codec.Record)

func (recordVisitor) MatchQueueEntry(int64) bool { return true }

func (recordVisitor) NeedsRecord() bool { return true }

func (visit recordVisitor) MatchRecord(rec *codec.Record) bool {
	visit(rec)
	return true
}
