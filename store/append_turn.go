package store

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"skylark/codec"
	"skylark/store/internal/base"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
)

// Turn gathers the messages that came together, the frames of one read of a connection, and puts them with one lock, one
// clock read and one wake-up. The zero value needs a Reset. One goroutine at a time uses it.
//
//	t.Reset(s)
//	t.Add(m) …            checks and encodes, no lock
//	t.Commit()            places all in order
//	t.Result(i)           where the i-th went
//
// Memory: the encoded records; the user commits when Bytes has become too much.
type Turn struct {
	s     *MessageStore
	batch commitlog.Batch
	done  int // items that are placed already
	alone []aloneResult

	waited time.Duration // for the lock or a file

	topic  string // of the last queue looked up
	queues queue.TopicCounters
}

// aloneResult is the result of a message that was put by itself; its item is empty.
type aloneResult struct {
	item   int
	result PutResult
}

// maxKeptTurnBytes bounds the scratch that an empty Turn keeps.
const maxKeptTurnBytes = 256 << 10

// Reset forgets everything; what follows goes to s.
func (t *Turn) Reset(s *MessageStore) {
	t.s, t.batch.Buf = s, t.batch.Buf[:0]
	if cap(t.batch.Buf) > maxKeptTurnBytes {
		t.batch.Buf = nil
	}
	clear(t.batch.Items)
	t.batch.Items, t.done = t.batch.Items[:0], 0
	t.alone = t.alone[:0]
	t.topic, t.queues, t.waited = "", nil, 0
}

// Len is the number of messages added since the last Reset.
func (t *Turn) Len() int { return len(t.batch.Items) }

// Bytes is the size of their records.
func (t *Turn) Bytes() int { return len(t.batch.Buf) }

// Waited is what Commit has waited for the put lock or a file.
func (t *Turn) Waited() time.Duration { return t.waited }

// Add checks a message and encodes its record. The answer is PutOK when it will be put by Commit; its offsets are not known
// before. What is refused leaves no trace. The bytes of m are copied; its Topic must not change.
//
// A prepared or rolled back transaction message gets queue offset 0 and no place in its queue, as in Java.
func (t *Turn) Add(m *codec.Message) PutResult {
	s := t.s
	if r := s.checkMessage(m, reserveByTopic); r.Status != PutOK {
		return s.stats.failed(r)
	}
	if s.isNumbered(m) {
		return t.addAlone(m)
	}
	start := len(t.batch.Buf)
	buf, seal, err := s.encode(t.batch.Buf, m)
	if err != nil {
		return s.stats.failed(encodeFailure(err))
	}
	if n := len(buf) - start; n > s.o.Live().MaxMessageSize+record.Overhead {
		return s.stats.failed(illegal("record of %d bytes, at most %d", n, s.o.Live().MaxMessageSize+record.Overhead))
	}
	if int64(len(buf)-start)+codec.BlankRecordBytes > s.cl.Files.FileSize {
		return s.stats.failed(s.putFailure(commitlog.ErrTooLongForFile))
	}
	if len(t.batch.Items) == t.done {
		t.batch.Epoch = s.cl.Epoch()
	}
	it := commitlog.BatchItem{Start: start, End: len(buf), Topic: m.Topic, QueueID: m.QueueID, Seal: seal}
	state := m.TransactionState()
	if consumable := state == codec.SysFlagTransactionNone || state == codec.SysFlagTransactionCommit; consumable {
		if it.Next, err = t.find(m.Topic, m.QueueID); err != nil {
			return s.stats.failed(s.putFailure(err))
		}
	}
	t.batch.Buf = buf
	t.batch.Items = append(t.batch.Items, it)
	return PutResult{Status: PutOK}
}

// find is the next offset of a queue, which is made if there is none.
func (t *Turn) find(topic string, queueID int32) (*commitlog.Counter, error) {
	if t.queues == nil || t.topic != topic {
		t.topic, t.queues = topic, t.s.queues.Counters(topic)
	}
	if t.queues != nil {
		if next := t.queues.Counter(queueID); next != nil {
			return next, nil
		}
	}
	if !base.IsTopicDirName(topic) {
		return nil, fmt.Errorf("%w: %q", queue.ErrTopicName, topic)
	}
	cq, err := t.s.openQueue(topic, queueID)
	if err != nil {
		return nil, err
	}
	t.queues = nil // it may be another one now
	return &cq.Info().Next, nil
}

// Commit puts all messages, in their order. It does not wait for the disk unless CanAppend said so of their Bytes together.
// They are not durable yet (Durable), and consumers see them after Dispatch, which must follow.
func (t *Turn) Commit() {
	if len(t.batch.Items) == t.done {
		return
	}
	s := t.s
	for first := t.done; first < len(t.batch.Items); {
		at, n, err := s.cl.PutBatch(&t.batch, first)
		first += n
		if errors.Is(err, commitlog.ErrStaleQueue) {
			err = t.findAgain(first)
		}
		if err != nil {
			t.fail(first, err)
			first = len(t.batch.Items)
		}
		if n > 0 {
			size := t.batch.Items[first-1].End - t.batch.Items[first-n].Start
			s.countPut(n, n, size, at)
			t.waited += at.LockWait()
		}
	}
	t.done = len(t.batch.Items)
	s.appended()
}

// Append is MessageStore.Append behind the messages that were added. It takes no place among the results. It saves the
// wake-up of the ReputMessageService, so Dispatch must follow.
func (t *Turn) Append(m *codec.Message) PutResult {
	t.Commit()
	return t.s.appendOne(m, reserveByTopic)
}

// AppendBatch is the same for MessageStore.AppendBatch.
func (t *Turn) AppendBatch(m *codec.Message) PutResult {
	t.Commit()
	return t.s.appendBatch(m)
}

// addAlone is Add of a message that cannot be gathered (see appendNumbered): it is put at once, behind those added before.
func (t *Turn) addAlone(m *codec.Message) PutResult {
	r := t.Append(m)
	if r.Status == PutOK {
		t.batch.Items = append(t.batch.Items, commitlog.BatchItem{Start: len(t.batch.Buf), End: len(t.batch.Buf)})
		t.alone = append(t.alone, aloneResult{t.done, r})
		t.done = len(t.batch.Items)
	}
	return r
}

// findAgain looks the queues up that were found before some were taken away.
func (t *Turn) findAgain(first int) (err error) {
	t.batch.Epoch = t.s.cl.Epoch()
	t.queues = nil
	for i := first; i < len(t.batch.Items) && err == nil; i++ {
		if it := &t.batch.Items[i]; it.Next != nil {
			it.Next, err = t.find(it.Topic, it.QueueID)
		}
	}
	return err
}

// fail answers all from first on.
func (t *Turn) fail(first int, err error) {
	for i := range t.batch.Items[first:] {
		t.batch.Items[first+i].Err = err
	}
}

// Result tells what became of the i-th message, after Commit.
func (t *Turn) Result(i int) PutResult {
	it := &t.batch.Items[i]
	if it.Start == it.End {
		at, _ := slices.BinarySearchFunc(t.alone, i, func(a aloneResult, i int) int { return a.item - i })
		return t.alone[at].result
	}
	if it.Err != nil {
		return t.s.stats.failed(t.s.putFailure(it.Err))
	}
	return PutResult{Status: PutOK, PhyOffset: it.PhyOffset, EndOffset: it.PhyOffset + PhyOffset(it.End-it.Start),
		QueueOffset: it.QueueOffset, StoreTimestamp: it.StoreTimestamp, Count: 1}
}

// Dispatch gives what was put its ConsumeQueue entries and tells Listener.Arrived, as far as that takes no waiting; the
// rest is left to the ReputMessageService. An event loop calls it when its turn is over. It must not be called with a
// lock that Arrived wants.
func (s *MessageStore) Dispatch() { s.reput.assist() }

// PutAll puts messages in one Turn, dispatches what it can, and waits until those with WaitStoreMsgOK are durable. The
// results are in the order of the messages; those that were refused do not keep the others out.
func (s *MessageStore) PutAll(messages []*codec.Message) []PutResult {
	var t Turn
	t.Reset(s)
	results := make([]PutResult, len(messages))
	place := make([]int, 0, len(messages)) // of the taken ones in results
	for i, m := range messages {
		if results[i] = t.Add(m); results[i].Status == PutOK {
			place = append(place, i)
		}
	}
	t.Commit()
	wait := false
	var last PutResult
	for n, i := range place {
		results[i] = t.Result(n)
		if results[i].Status == PutOK && messages[i].WaitStoreMsgOK {
			wait, last = true, results[i]
		}
	}
	s.Dispatch()
	if last = s.await(last, wait); last.Status != PutOK {
		for _, i := range place {
			if results[i].Status == PutOK && messages[i].WaitStoreMsgOK {
				results[i].Status, results[i].Err = last.Status, last.Err
			}
		}
	}
	return results
}
