package store

import (
	"cmp"
	"errors"
	"math"

	"skylark/codec"
	"skylark/store/internal/archive"
	"skylark/store/internal/base"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
	"skylark/zerocopy"
)

// maxOffsetSpread bounds the distance between the offsets of one answer: POP keeps it in 32 bits.
const maxOffsetSpread = 1 << 30

// getArchived replaces the result of a local read that began below the log.
func (s *MessageStore) getArchived(a *archive.Archive, cq queue.Queue, req *GetRequest, res *GetResult) {
	end, _ := cq.Bounds()
	if req.AllowCold {
		end = a.Front(cq)
	}
	if req.AllowCold && int64(req.Offset) >= end {
		return
	}
	res.Messages.Release()
	res.Status, res.Count, res.NextOffset, res.SuggestSlave = GetCold, 0, req.Offset, false
	g := s.newGetter(cq, req, res)
	defer g.finish()
	end = min(end, int64(req.Offset)+maxOffsetSpread)
	for looked := 0; looked == 0 && int64(res.NextOffset) < end; {
		if nearest, _ := s.archives.next(req.Topic, req.QueueID, int64(res.NextOffset)); nearest != nil {
			a = nearest
		}
		c, err := a.Read(g.head.QueueKey, int64(res.NextOffset), end, req.AllowCold)
		if err != nil {
			if res.Status, res.NextOffset = GetCold, req.Offset; req.AllowCold {
				res.Status, res.Err = GetUnavailable, err
			}
			return
		}
		if res.Status, looked = GetNoMatchedMessage, len(c.Records); g.takeArchived(c.Records) {
			if c.Finish(); res.Count == 0 {
				res.NextOffset = max(res.NextOffset, QueueOffset(c.Next))
			}
		}
	}
}

// takeArchived adds the records that pass the filter, and returns false if the answer ends before the last one. As in Java's
// tiered storage, only the request limits their number.
func (g *getter) takeArchived(list []archive.Record) bool {
	filter, res := g.req.Filter, g.res
	maxBytes := min(g.tuning.MaxTransferBytesInMemory, maxPullBytes, cmp.Or(max(g.req.MaxBytes, 0), maxPullBytes))
	for i, r := range list {
		count := int(r.Next - r.Offset)
		if i > max(g.tuning.MaxFilterMessageSize/queue.RefBytes, g.req.MaxMsgs) ||
			res.Count > 0 && (res.Count+count > g.req.MaxMsgs || res.Messages.Size()+len(r.Bytes) > maxBytes) {
			return false
		}
		if res.NextOffset = QueueOffset(r.Next); g.hiding && g.hidden(r.Bytes) {
			continue
		}
		if filter == nil || g.matchTags(filter, r.Bytes) && (!filter.NeedsRecord() || g.matchRecord(filter, r.Bytes)) {
			res.Messages.Add(zerocopy.Segment{Bytes: r.Bytes, Owner: collected{}})
			res.Status, res.Count = GetFound, res.Count+count
		}
	}
	return true
}

// collected owns heap memory. Only segments with an owner are merged.
type collected struct{}

func (collected) Release() {}

var errFrontAwaited = errors.New("store: messages between the archive and the queue may wait for a replica's copy")

// SearchByTime is OffsetByTime that reports an archive which cannot be read. The offset is then not behind the right one.
func (s *MessageStore) SearchByTime(topic string, queueID int32, millis int64, b Boundary) (QueueOffset, error) {
	cq := s.queues.Lookup(topic, queueID)
	if cq == nil {
		return 0, nil
	}
	first, awaited := s.awaitedFront(cq, 0)
	start, _ := cq.Bounds()
	offset, err := s.searchByTime(cq, millis, b == BoundaryUpper)
	if awaited && offset == QueueOffset(start) { // the lost messages have no times
		if offset = QueueOffset(first); s.firstFrom(cq, 0) < start {
			err = errors.Join(err, errFrontAwaited)
		}
	}
	if cq.Info().Floor() != nil {
		offset = max(offset, s.MinOffset(topic, queueID))
	}
	return offset, err
}

func (s *MessageStore) searchByTime(cq queue.Queue, millis int64, upper bool) (QueueOffset, error) {
	if upper {
		millis = min(millis, math.MaxInt64-1) + 1
	}
	reached := func(e queue.Ref) bool { return queue.TimeOf(s.cl, cq, e) >= millis }
	a, _ := s.archives.next(cq.Info().Topic, cq.Info().QueueID, 0)
	if a == nil || cq.SearchOffset(reached, false) > a.Front(cq) || a.Front(cq) == 0 {
		return QueueOffset(cq.SearchOffset(reached, upper)), nil
	}
	k, offset := cq.Info().QueueKey, a.Front(cq)
	var err error
	for _, a := range s.archives.all {
		if offset, err = a.OffsetByTime(k, millis, offset); err != nil {
			if upper {
				offset = max(offset-1, 0)
			}
			return QueueOffset(offset), err
		}
	}
	for i, end := 0, offset; upper && i < len(s.archives.all) && err == nil; i++ {
		var before int64
		if before, err = s.archives.all[i].OffsetBefore(k, end); before < end && (offset == end || before > offset) {
			offset = before
		}
	}
	return QueueOffset(offset), err
}

// QueryArchived adds to the result of QueryByKey the older records that compaction or tiered storage has kept.
func (s *MessageStore) QueryArchived(recs [][]byte, topic, key string, maxNum int, beginMillis, endMillis int64,
) ([][]byte, error) {
	for _, a := range s.archives.all {
		room := min(maxNum, s.o.Live().MaxMsgsNumBatch) - len(recs)
		if a.Idle() || room <= 0 || key == "" {
			continue
		}
		older, err := a.Query(topic, key, room, beginMillis, endMillis, func(b []byte) bool {
			return recordHasKey(b, topic, key, beginMillis, endMillis) && !s.hiddenBytes(b)
		})
		if recs = append(older, recs...); err != nil {
			return recs, err
		}
	}
	return recs, nil
}

// FindRecord is ReadRecord that also looks in the archives, and tells whether it found the record there. It is for the
// workers that serve sends: while one call waits for tiered storage, others find only what is cached. While an archive may
// have the record without knowing it, the error is not ErrNotFound.
func (s *MessageStore) FindRecord(p PhyOffset) (rec []byte, archived bool, err error) {
	return s.findAnywhere(p, true)
}

// AwaitRecord is FindRecord for callers that can afford to wait together.
func (s *MessageStore) AwaitRecord(p PhyOffset) (rec []byte, archived bool, err error) {
	return s.findAnywhere(p, false)
}

func (s *MessageStore) findAnywhere(p PhyOffset, hurried bool) (rec []byte, archived bool, err error) {
	if rec, err = s.ReadRecord(p, nil); !errors.Is(err, ErrNotFound) {
		return rec, false, err
	}
	s.noticeDamage(p)
	var doubt error
	for _, a := range s.archives.all {
		doubt = cmp.Or(doubt, a.MayLackRecord(int64(p))) // a listing may end the doubt after the search has begun
		if rec, err := a.RecordAt(int64(p), hurried); rec != nil || err != nil {
			return rec, rec != nil, err
		}
		doubt = cmp.Or(doubt, a.MayLackRecord(int64(p)))
	}
	return nil, false, cmp.Or(doubt, err)
}

// noticeDamage starts the repair of a record at p that has a wrong checksum, which consumers' reads may never compare. It
// goes through the queue that the record names, because p comes from a client and may be anything.
func (s *MessageStore) noticeDamage(p PhyOffset) {
	raw, _ := s.cl.ReadChecked(p, nil, record.CheckLengths) // after an error, raw does not parse
	if rec, err := codec.ParseRecord(raw, false); err == nil {
		s.QueueEntries(string(rec.Topic), rec.QueueID, rec.QueueOffset, 1)
	}
}

// CompactedAway counts the offsets of a queue, from one on, whose messages a compaction has removed. It may wait for
// the disk. It is not for batch queues, whose records have several offsets each.
func (s *MessageStore) CompactedAway(topic string, queueID int32, from QueueOffset) int64 {
	a, _ := s.archives.next(topic, queueID, int64(from))
	if a == nil {
		return 0
	}
	return a.Dropped(base.QueueKey{Topic: topic, QueueID: queueID}, int64(from))
}
