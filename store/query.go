package store

import (
	"iter"
	"slices"

	"skylark/codec"
	"skylark/store/internal/base"
	"skylark/store/internal/index"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
	"skylark/store/internal/recovery"
)

// maxKeyReads bounds the records one query by key reads: other keys can have the same hash, on purpose even.
const maxKeyReads = 4096

// MinOffset is the first offset of a queue that can be consumed, 0 for an unknown queue. Equal to MaxOffset it means that
// all messages have expired. While a replica may still supply earlier messages, it is not behind them.
func (s *MessageStore) MinOffset(topic string, queueID int32) QueueOffset {
	if cq := s.queues.Lookup(topic, queueID); cq != nil {
		_, end := cq.Bounds()
		floor := s.floorOffset(cq, end)
		if first, awaited := s.awaitedFront(cq, floor); awaited {
			return QueueOffset(first)
		}
		return QueueOffset(s.firstFrom(cq, floor))
	}
	return 0
}

// awaitedFront tells that reads before a queue's first entry have to wait, because a lost record may belong there. Nothing
// says at which offset, so the queue counts as beginning at the floor, unless an archive has its beginning.
func (s *MessageStore) awaitedFront(cq queue.Queue, floor int64) (first int64, awaited bool) {
	if _, awaited = s.repairs.AwaitsFront(cq); !awaited {
		return 0, false
	}
	start, _ := cq.Bounds()
	if first = s.firstFrom(cq, floor); first >= start {
		first = floor
	}
	return first, first < start
}

// firstFrom is the first offset from one on that a queue or an archive has.
func (s *MessageStore) firstFrom(cq queue.Queue, from int64) int64 {
	start, _ := cq.Bounds()
	if a, first := s.archives.next(cq.Info().Topic, cq.Info().QueueID, from); a != nil {
		start = min(start, first)
	}
	return max(start, from)
}

// MaxOffset is one past the last offset that can be consumed, 0 for an unknown queue. Messages that were put and not
// dispatched yet, or with SYNC_FLUSH not flushed, are not counted.
func (s *MessageStore) MaxOffset(topic string, queueID int32) QueueOffset {
	if cq := s.queues.Lookup(topic, queueID); cq != nil {
		_, end := cq.Bounds()
		return QueueOffset(end)
	}
	return 0
}

// NextOffset is MaxOffset, but on a master it also counts the messages that cannot be consumed yet.
func (s *MessageStore) NextOffset(topic string, queueID int32) QueueOffset {
	next := s.MaxOffset(topic, queueID)
	if cq := s.queues.Lookup(topic, queueID); cq != nil && !s.Following() {
		next = max(next, QueueOffset(cq.Info().Next.Load()))
	}
	return next
}

// HasQueue tells whether the queue exists: a message was put into it.
func (s *MessageStore) HasQueue(topic string, queueID int32) bool {
	return s.queues.Lookup(topic, queueID) != nil
}

// Queues are the ids of a topic's queues in ascending order.
func (s *MessageStore) Queues(topic string) []int32 { return s.queues.QueueIDs(topic) }

// Topics are the topics that have queues, sorted.
func (s *MessageStore) Topics() []string { return s.queues.Topics() }

// UnsortedTopics yields the topics that have queues. Those that come or go meanwhile may or may not be among them.
func (s *MessageStore) UnsortedTopics() iter.Seq[string] { return s.queues.UnsortedTopics() }

// OffsetByTime searches a queue by store time (Java ConsumeQueue.getOffsetInQueueByTime; request 29).
//
//	BoundaryLower  first message with storeTime >= t; past the end max; before the start min
//	BoundaryUpper  last message with storeTime <= t; past the end max-1; before the start min
//
// In queues of the kind BatchCQ the first message of a batch stands for all. An unknown queue gives 0, one whose messages
// have all expired max. A message whose record is missing counts as stored at the time of the next record that is there. It
// may wait for the disk.
func (s *MessageStore) OffsetByTime(topic string, queueID int32, timestampMillis int64, b Boundary) QueueOffset {
	offset, err := s.SearchByTime(topic, queueID, timestampMillis, b)
	if err != nil {
		s.log.Warn("search by time answers an earlier offset", "topic", topic, "queueId", queueID, "err", err)
	}
	return offset
}

// StoreTimeOf is the store timestamp of one message, ms, -1 if it is not there. It may wait for the disk.
func (s *MessageStore) StoreTimeOf(topic string, queueID int32, q QueueOffset) int64 {
	_, e, ok := s.messageEntry(topic, queueID, q)
	if a, _ := s.archives.next(topic, queueID, int64(q)); a != nil &&
		(!ok || PhyOffset(e.PhyOffset) < s.cl.MinOffset()) &&
		q < s.MaxOffset(topic, queueID) {
		return a.StoreTime(base.QueueKey{Topic: topic, QueueID: queueID}, int64(q), int64(s.MaxOffset(topic, queueID)))
	}
	if !ok || e.IsBlank() || e.Size < record.TimeBytes {
		return -1
	}
	return s.cl.StoreTime(e.PhyOffset)
}

// messageEntry is the entry of a message that can be consumed.
func (s *MessageStore) messageEntry(topic string, queueID int32, q QueueOffset) (queue.Queue, queue.Ref, bool) {
	cq := s.queues.Lookup(topic, queueID)
	if cq == nil {
		return nil, queue.Ref{}, false
	}
	if start, end := cq.Bounds(); int64(q) < start || int64(q) >= end {
		return nil, queue.Ref{}, false
	}
	e, ok := cq.EntryOf(int64(q))
	return cq, e, ok
}

// EarliestStoreTime is the store timestamp of the first message of a queue, ms, -1 without messages.
func (s *MessageStore) EarliestStoreTime(topic string, queueID int32) int64 {
	return s.StoreTimeOf(topic, queueID, s.MinOffset(topic, queueID))
}

// EarliestMessageTime is the store timestamp of the first record in the log, ms, -1 without records.
func (s *MessageStore) EarliestMessageTime() int64 {
	return s.cl.EarliestTimestamp()
}

// NextRecord is where the log goes on behind the record boundary p, at which a record, a blank, a tombstone, damage or a
// missing file may stand. It is p at the end of the log, and if the files cannot be read. It may wait for the disk.
func (s *MessageStore) NextRecord(p PhyOffset) PhyOffset {
	return recovery.NextRecord(s.cl, s.queues, p)
}

// QueryByKey returns copies of the records of a topic that have key as their UNIQ_KEY or as one of their KEYS and were
// stored in [beginMillis, endMillis], oldest first: the newest maxNum of them, and never more than MaxMsgsNumBatch.
// lastUpdate and lastPhy tell how far the index has come. Unlike Java's the answer has no records whose key only has the
// same hash. It may wait for the disk.
func (s *MessageStore) QueryByKey(topic, key string, maxNum int, beginMillis, endMillis int64) (recs [][]byte,
	lastUpdate int64, lastPhy PhyOffset) {
	maxNum = min(maxNum, s.o.Live().MaxMsgsNumBatch)
	if maxNum <= 0 || topic == "" || key == "" {
		return nil, 0, 0
	}
	s.index.CatchUp()
	hash := index.Hash([]byte(topic + "#" + key))
	var found []int64
	reads := maxKeyReads
	lastUpdate, last, err := s.index.Query(hash, beginMillis, endMillis, func(phyOffset int64) bool {
		// A record is met twice when its UNIQ_KEY is one of its KEYS, or when it was indexed again after a crash.
		if !slices.Contains(found, phyOffset) && PhyOffset(phyOffset) >= s.DeletedBefore(topic) {
			rec, err := s.ReadRecord(PhyOffset(phyOffset), nil)
			if err == nil && recordHasKey(rec, topic, key, beginMillis, endMillis) && !s.hiddenBytes(rec) {
				found = append(found, phyOffset)
				recs = append(recs, rec)
			}
		}
		reads--
		return len(found) < maxNum && reads > 0
	})
	if err != nil {
		s.log.Error("index cannot be read", "err", err)
	}
	slices.SortFunc(recs, func(a, b []byte) int {
		return int(min(max(record.PhyOffset(a)-record.PhyOffset(b), -1), 1))
	})
	return recs, lastUpdate, PhyOffset(last)
}

// recordHasKey tells whether a record is one that a query by key asked for.
func recordHasKey(b []byte, topic, key string, beginMillis, endMillis int64) bool {
	rec, err := codec.ParseRecord(b, false)
	if err != nil || string(rec.Topic) != topic || rec.StoreTimestamp < beginMillis || rec.StoreTimestamp > endMillis {
		return false
	}
	if string(record.Property(rec.Properties, record.UniqKeyPattern)) == key {
		return true
	}
	for k := range record.EachKey(record.Property(rec.Properties, record.KeysPattern)) {
		if string(k) == key {
			return true
		}
	}
	return false
}

// CheckInMemory tells whether a message is in memory (Java checkInMemByConsumeOffset, for request 14). It may wait for the
// queue's entry.
func (s *MessageStore) CheckInMemory(topic string, queueID int32, q QueueOffset) bool {
	_, e, ok := s.messageEntry(topic, queueID, q)
	if !ok || e.IsBlank() {
		return false
	}
	_, mf, ok := s.cl.Slice(PhyOffset(e.PhyOffset), int(e.Size))
	if !ok {
		return false
	}
	defer mf.Release()
	return mf.Resident(e.PhyOffset-mf.FileFrom, int64(e.Size))
}

// ReadRecord copies the record at p to buf[:0] and returns it. Where no intact record starts it is ErrNotFound. One that
// is in a write buffer only is committed first: who was told its offset, such as the producer that ends a transaction,
// must not have to wait for a commit interval. Java answers such a producer with an error.
func (s *MessageStore) ReadRecord(p PhyOffset, buf []byte) ([]byte, error) {
	return s.cl.ReadRecord(p, buf)
}

// PeekRecord is ReadRecord for event loops: it copies the whole record at p to buf[:0] if its bytes are in memory. false
// says that it would have to wait, or that no record starts there; ReadRecord knows which.
func (s *MessageStore) PeekRecord(p PhyOffset, buf []byte) ([]byte, bool) {
	return s.cl.PeekRecord(p, buf)
}

// LightQueues is the number of light queues.
func (s *MessageStore) LightQueues() int { return s.queues.LightQueues() }

// QueueUnit reads the unit of a message; false if there is none. It may wait for the disk.
func (s *MessageStore) QueueUnit(topic string, queueID int32, q QueueOffset) (QueueUnit, bool) {
	cq, e, ok := s.messageEntry(topic, queueID, q)
	if !ok || !queue.IsExtAddress(e.TagsCode) {
		return QueueUnit{}, false
	}
	u, ok := cq.UnitAt(e.TagsCode)
	return QueueUnit{u.TagsCode, u.StoreTimestamp, u.BitMap}, ok
}
