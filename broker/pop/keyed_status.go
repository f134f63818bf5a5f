package pop

import (
	"cmp"

	"skylark/broker/pop/internal/keyorder"
	"skylark/codec"
)

// KeyOrder describes a queue that a group consumes in order by key.
type KeyOrder struct {
	// Next is the offset up to which the queue was read. Before it, Open messages are with consumers, and Held ones wait.
	Next       codec.QueueOffset
	Open, Held int64
	// FirstHeld is the first of those from the offset that was asked for, or -1.
	FirstHeld codec.QueueOffset
	// Free counts the held messages that wait only for a consumer, except those with the key of the first held one.
	Free int64
	// Full means that the queue is not read any further, because it holds too many messages.
	Full bool
	// Ending means that it is not read any further either, because the group has gone back to order by queue.
	Ending bool
}

// addKeyed adds the queues that are ordered by key to the result of Unacked. It returns their open and held messages.
func (s *Service) addKeyed(out map[GroupQueue]Unacked, group string, from codec.QueueOffset) offsetLists {
	t, set, unfinished := s.table.Load(), s.o.Settings(), offsetLists{}
	t.eachKeyed(func(d *deliveries) {
		k, key := d.keyed, GroupQueue{d.topic, d.group, d.queueID}
		if group != "" && d.group != group || !s.standsAt(d.queueKey, k.Floor()) {
			return
		}
		u, first := out[key], s.o.Store.MinOffset(d.topic, d.queueID)
		u.Ordered, u.ByKey = true, &KeyOrder{Next: k.Next, Open: u.Count, FirstHeld: -1, Full: t.isFull(k, &set),
			Ending: !s.ordersByKey(d.group)}
		var oldest *keyorder.Message // that is held
		var open, held []codec.QueueOffset
		for m := range k.All {
			switch {
			case m.Offset < first || m.Acked:
			case m.Pop == nil:
				if held = append(held, m.Offset); u.ByKey.FirstHeld < 0 && m.Offset >= from {
					u.ByKey.FirstHeld = m.Offset
				}
				if oldest = cmp.Or(oldest, m); m.Key != oldest.Key && k.IsFree(m) {
					u.ByKey.Free++
				}
			default:
				if open = append(open, m.Offset); m.Offset >= from {
					u.add(m.Offset)
				}
			}
		}
		out[key], unfinished[key] = u, [][]codec.QueueOffset{open, held}
	})
	for q, offsets := range unfinished { // without the locks, since it may read the disk
		k := out[q].ByKey
		k.Open, k.Held = k.Open+s.countStored(q, offsets[0]), s.countStored(q, offsets[1])
	}
	return unfinished
}

// BlockedKey is a message group whose first unfinished message has failed, or has been with a consumer for a while.
type BlockedKey struct {
	Key      string
	Offset   codec.QueueOffset
	Failures int32
	// OpenMillis is the age of the message's last delivery.
	OpenMillis int64
	// Waiting counts the later messages of the key, as far as the queue was read.
	Waiting int64
}

// blockedAfterMillis is how long a message is with its consumer before its key counts as blocked.
const blockedAfterMillis = 1000

// BlockedKeys lists up to most keys of a queue, the oldest message first. It may wait for the disk.
func (s *Service) BlockedKeys(q GroupQueue, most int) (list []BlockedKey) {
	key, now := queueKey{q.Topic, q.Group, q.QueueID}, s.o.Clock.Millis()
	first := s.o.Store.MinOffset(q.Topic, q.QueueID)
	var newest []codec.QueueOffset // of each key
	s.table.Load().withKeyed(key, func(k *keyorder.Queue) {
		for m := range k.All {
			if len(list) == most {
				return
			}
			if m.Pop != nil && !m.Acked && (m.Failures > 0 || now-m.Pop.Time >= blockedAfterMillis) && k.IsFirst(m) {
				b := BlockedKey{Offset: m.Offset, Failures: m.Failures, OpenMillis: max(now-m.Pop.Time, 0)}
				for ; m.Later() != nil; m = m.Later() {
					b.Waiting++
				}
				if m.Offset >= first { // else all its messages are gone
					list, newest = append(list, b), append(newest, m.Offset)
				}
			}
		}
	})
	for i := range list {
		var ok bool
		if list[i].Key, ok = s.KeyAt(q.Topic, q.QueueID, list[i].Offset); !ok { // it may have been deleted or compacted away
			list[i].Key, _ = s.KeyAt(q.Topic, q.QueueID, newest[i]) // without the name, the offset still helps
		}
	}
	return list
}

// KeyAt returns the key of a message, unless that cannot be read. It may wait for the disk.
func (s *Service) KeyAt(topic string, queueID int32, at codec.QueueOffset) (key string, ok bool) {
	_ = s.visitMessage(queueKey{topic: topic, queueID: queueID}, at, func(rec *codec.Record) { // ok tells of an error
		name, _ := rec.Property(codec.PropShardingKey)
		key, ok = string(name), true
	})
	return key, ok
}
