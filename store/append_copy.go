package store

import (
	"errors"
	"math"
	"sync"

	"skylark/codec"
	"skylark/internal/recmark"
	"skylark/store/internal/base"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
)

// ErrQueueMoved is the error of AppendCopies for a queue that does not end where the caller expects.
var ErrQueueMoved = commitlog.ErrQueueMoved

const (
	// maxHole bounds the offsets between two copies. Each costs a queue entry, so these take 2 GB.
	maxHole = 100_000_000
	// maxFilled bounds the offsets that one call fills, since the dispatch of other messages waits meanwhile.
	maxFilled = 2 * record.MaxFilled
)

// AppendCopies stores messages of one queue of another broker with their StoreTimestamp. Each must have a negative
// PreparedTransactionOffset, which tells readers of the log that its time is not this broker's.
//
// If end is negative, the messages get the next offsets. Otherwise the queue must end at end, and they keep their
// QueueOffset. An empty queue begins at the first, and other offsets that are left out get fillers. A message without
// a Body is one too.
//
// It returns how many messages are stored, and the queue's end behind them. That may be fewer than all without an error,
// after a long hole. It may wait for the disk.
func (s *MessageStore) AppendCopies(messages []codec.Message, end QueueOffset) (n int, next QueueOffset, err error) {
	scratch := s.scratch.get(maxKeptTurnBytes)
	c := copiers.Get().(*copier)
	*c = copier{end: int64(end), items: c.items[:0], Turn: Turn{s: s,
		batch: commitlog.Batch{Buf: (*scratch)[:0], Epoch: s.cl.Epoch(), Items: c.batch.Items[:0], Copies: c.batch.Copies[:0]}}}
	defer func() {
		*scratch, c.batch.Buf = c.batch.Buf, nil
		s.scratch.put(scratch)
		c.Reset(nil)
		copiers.Put(c)
	}()
	for i := range messages {
		var added bool
		if added, err = c.add(messages[i]); !added {
			break
		}
		c.items = append(c.items, c.Len()-1)
	}
	s.copyTimes.note(s.cl.WroteEnd, s.o.Clock.Millis())
	c.Commit()
	s.Dispatch()
	next = end
	for i := range c.batch.Items {
		it := &c.batch.Items[i]
		if it.Err != nil {
			return n, next, it.Err
		}
		next = it.QueueOffset + QueueOffset(c.batch.Copies[i].Count)
		if n < len(c.items) && c.items[n] == i {
			n++
		}
	}
	return n, next, err
}

// copier gathers the records of AppendCopies.
type copier struct {
	Turn
	end    int64 // of the queue, behind what was gathered
	filled int64
	items  []int // of each message
}

var copiers = sync.Pool{New: func() any { return new(copier) }}

func (c *copier) add(m codec.Message) (added bool, err error) {
	at := int64(m.QueueOffset)
	fills := c.end > 0 // an empty queue begins anywhere
	switch {
	case !recmark.Mark(m.PreparedTransactionOffset).IsCopy():
		return false, illegal("the message at offset %d is not marked as a copy", at).Err
	case c.Len() > 0 && (m.Topic != c.batch.Items[0].Topic || m.QueueID != c.batch.Items[0].QueueID):
		return false, illegal("copies for more than one queue").Err
	case c.end >= 0 && (at < c.end || at > math.MaxInt64/queue.EntryBytes/2):
		return false, illegal("copy at offset %d of a queue that ends at %d", at, c.end).Err
	case fills && at-c.end > maxHole:
		return false, illegal("the copy at offset %d leaves out %d offsets, at most %d", at, at-c.end, maxHole).Err
	}
	for fills && c.end < at {
		if c.filled >= maxFilled {
			return false, nil
		}
		count := min(at-c.end, record.MaxFilled)
		if err := c.gather(record.Filler(&m, count), c.end, count); err != nil {
			return false, err
		}
		c.filled += count
	}
	// Java serves a tombstone that it has inherited.
	if state := m.TransactionState(); m.Body == nil || state == codec.SysFlagTransactionPrepared ||
		state == codec.SysFlagTransactionRollback {
		m = *record.Filler(&m, 1)
	}
	// Those are offsets in the other broker's light queues. A replica or a later run may have them enabled.
	m.Properties = record.DropProperty(m.Properties, record.MultiQueueOffsetPattern, codec.PropInnerMultiQueueOffset)
	err = c.gather(&m, at, 1)
	return err == nil, err
}

// gather adds a record that takes count offsets, or in a batch queue as many as it says.
func (c *copier) gather(m *codec.Message, at, count int64) error {
	s, b := c.s, &c.batch
	if r := s.checkMessage(m, reserveNever); r.Status != PutOK {
		return errors.Join(errors.New(r.Status.String()), r.Err)
	}
	buf, seal, err := s.encode(b.Buf, m)
	if err != nil {
		return err
	}
	if int64(len(buf)-len(b.Buf))+codec.BlankRecordBytes > s.cl.Files.FileSize {
		return commitlog.ErrTooLongForFile
	}
	it := commitlog.BatchItem{Start: len(b.Buf), End: len(buf), Topic: m.Topic, QueueID: m.QueueID, Seal: seal}
	if it.Next, err = c.find(m.Topic, m.QueueID); err != nil {
		return err
	}
	if cq := s.queues.Lookup(m.Topic, m.QueueID); cq != nil && cq.Info().Kind == base.BatchKind {
		count = int64(record.InnerCount(m.Properties))
	} else if m.SysFlag&codec.SysFlagInnerBatch != 0 && c.end >= 0 {
		return illegal("an inner batch, but the queue type of topic %s is not %s", m.Topic, base.BatchKind).Err
	}
	place := commitlog.Copy{After: c.end, Offset: at, Count: count, StoreTimestamp: m.StoreTimestamp}
	if b.Buf, b.Items, b.Copies = buf, append(b.Items, it), append(b.Copies, place); c.end >= 0 {
		c.end = at + count
	}
	return nil
}
