// Package waiting reads the queues in which delayed, timer and half messages wait. Retention, retirement and mirrors all use
// it, so they agree on which records count.
package waiting

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"

	"skylark/codec"
	"skylark/store"
)

// Store has the queues.
type Store interface {
	MinOffset(topic string, queueID int32) store.QueueOffset
	MaxOffset(topic string, queueID int32) store.QueueOffset
	QueueEntries(topic string, queueID int32, from store.QueueOffset, count int) []store.QueueEntry
	ReadRecord(p store.PhyOffset, buf []byte) ([]byte, error)
}

// Iterator says which records Each visits.
type Iterator struct {
	Store Store
	// VoidBefore, if not nil, is the log offset before which a topic's waiting messages are never delivered.
	VoidBefore func(topic string) codec.PhyOffset
	// Strict makes a damaged record an error: it may be a recall, and a replica may repair it. Otherwise it is left out.
	Strict bool
}

// Visitor gets a record, which is valid only during the call, with the topic that it is for.
type Visitor func(rec *codec.Record, topic string, e store.QueueEntry) error

// ErrEnough ends Each early, and without an error.
var ErrEnough = errors.New("waiting: enough records")

const entriesPerRead = 64

// Each visits the records of a queue from an offset to its present end.
func (it Iterator) Each(queue string, id int32, at codec.QueueOffset, visit Visitor) (err error) {
	var buf []byte
	var rec codec.Record
	at = max(at, it.Store.MinOffset(queue, id), 0)
	for end := it.Store.MaxOffset(queue, id); at < end; {
		entries := it.Store.QueueEntries(queue, id, at, entriesPerRead)
		if len(entries) == 0 {
			return fmt.Errorf("offset %d of %s cannot be read", at, queue)
		}
		for _, e := range entries {
			at++
			if buf, err = it.Store.ReadRecord(e.PhyOffset, buf); err == nil {
				rec, err = codec.ParseRecord(buf, it.Strict)
			}
			if errors.Is(err, store.ErrNotFound) || !it.Strict && codec.IsCorrupt(err) {
				continue
			} else if err != nil {
				return fmt.Errorf("offset %d of %s: %w", at-1, queue, err)
			}
			topic, _ := rec.Property(codec.PropRealTopic)
			if it.VoidBefore != nil && e.PhyOffset < it.VoidBefore(string(topic)) {
				continue
			}
			if err := visit(&rec, string(topic), e); errors.Is(err, ErrEnough) {
				return nil
			} else if err != nil {
				return err
			}
		}
	}
	return nil
}

// TimerKey is the same for a timer message and its recall.
type TimerKey struct {
	Topic, ID string
	Slot      int64
}

// TimerKeyOf also reports whether rec is a recall.
func TimerKeyOf(rec *codec.Record, topic string) (_ TimerKey, recalls bool) {
	id, recalls := rec.Property(codec.PropTimerDelUniqKey)
	if id = bytes.TrimPrefix(id, []byte(topic+"+")); !recalls {
		id, _ = rec.Property(codec.PropUniqKey)
	}
	return TimerKey{topic, string(id), Number(rec, codec.PropTimerOutMs)}, recalls
}

// Number returns the value of a property, or 0.
func Number(rec *codec.Record, property string) int64 {
	text, _ := rec.Property(property)
	n, _ := strconv.ParseInt(string(text), 10, 64)
	return n
}

// Movable reports whether a retiring broker passes on the waiting messages of a topic. Its stored spans depend on this, so
// it must never change.
func Movable(topic string) bool {
	return !codec.IsRetryTopic(topic) && !codec.IsDLQTopic(topic) && !codec.IsSystemTopic(topic)
}
