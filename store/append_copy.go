package store

import (
	"errors"
	"math"

	"skylark/codec"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
)

// ErrQueueMoved is the error of AppendCopies for a queue that does not end where the caller expects.
var ErrQueueMoved = commitlog.ErrQueueMoved

// maxFillers bounds the tombstones of one call.
const maxFillers = 1 << 16

// AppendCopies stores messages of one queue of another broker with their StoreTimestamp. Each must have a negative
// PreparedTransactionOffset, which tells readers of the log that its time is not this broker's.
//
// If end is negative, the messages get the next offsets. Otherwise the queue must end at end, and they keep their
// QueueOffset. An empty queue begins at the first, and other offsets that are left out get tombstones. A message without
// a Body is one too.
//
// It returns how many messages are stored, and the queue's end behind them. That may be fewer than all without an error,
// after many tombstones. It may wait for the disk.
func (s *MessageStore) AppendCopies(messages []codec.Message, end QueueOffset) (n int, next QueueOffset, err error) {
	scratch := s.scratch.get(maxKeptTurnBytes)
	c := copier{Turn: Turn{s: s}, end: int64(end)}
	c.batch.Buf, c.batch.Epoch = (*scratch)[:0], s.cl.Epoch()
	defer func() { *scratch = c.batch.Buf; s.scratch.put(scratch) }()
	var items []int // of each message
	for i := range messages {
		var added bool
		if added, err = c.add(&messages[i]); !added {
			break
		}
		items = append(items, c.Len()-1)
	}
	c.Commit()
	s.Dispatch()
	next = end
	for i := range c.batch.Items {
		if it := &c.batch.Items[i]; it.Err != nil {
			return n, next, it.Err
		} else if next = QueueOffset(c.batch.Copies[i].Next); end < 0 {
			next = it.QueueOffset + 1
		}
		if n < len(items) && items[n] == i {
			n++
		}
	}
	return n, next, err
}

// copier gathers the records of AppendCopies.
type copier struct {
	Turn
	end     int64 // of the queue, behind what was gathered
	fillers int
}

func (c *copier) add(m *codec.Message) (added bool, err error) {
	s, at := c.s, int64(m.QueueOffset)
	if m.PreparedTransactionOffset >= 0 || c.end >= 0 && (at < c.end || at > math.MaxInt64/queue.EntryBytes/2) {
		return false, illegal("copy at offset %d of a queue that ends at %d", at, c.end).Err
	}
	if state := m.TransactionState(); state == codec.SysFlagTransactionPrepared || state == codec.SysFlagTransactionRollback {
		m.Body = nil // Java serves a tombstone that it has inherited
	}
	filler := codec.Message{Topic: m.Topic, QueueID: m.QueueID, Flag: record.TombstoneFlag, Body: []byte{},
		SysFlag: codec.SysFlagTransactionRollback, StoreTimestamp: m.StoreTimestamp, PreparedTransactionOffset: -1}
	begins := c.Len() == 0 && c.end == 0
	for ; c.end >= 0 && c.end < at && !begins; c.fillers++ {
		if c.fillers == maxFillers {
			return false, nil
		}
		if err := c.gather(&filler, c.end); err != nil {
			return false, err
		}
	}
	if m.Body == nil {
		m = &filler
	} else if s.o.EnableLmq { // those are the other broker's light queues
		m.Properties = record.DropProperty(m.Properties, record.MultiQueueOffsetPattern, codec.PropInnerMultiQueueOffset)
	}
	err = c.gather(m, at)
	return err == nil, err
}

func (c *copier) gather(m *codec.Message, at int64) error {
	s, b := c.s, &c.batch
	if r := s.checkMessage(m); r.Status != PutOK {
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
	place := commitlog.Copy{After: c.end, Offset: at, Next: at + 1, StoreTimestamp: m.StoreTimestamp}
	if m.SysFlag&codec.SysFlagInnerBatch != 0 {
		place.Next = at + int64(record.InnerCount(m.Properties))
	}
	if b.Buf, b.Items, b.Copies = buf, append(b.Items, it), append(b.Copies, place); c.end >= 0 {
		c.end = place.Next
	}
	return nil
}
