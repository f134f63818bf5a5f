package store

import (
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/queue"
)

// QueueEntries returns up to count entries of a queue from an offset on; fewer where the queue or one of its files ends,
// or where the first ones have expired: entry i is that of offset from+i. Each is checked against its record and repaired
// first; the result ends before one that cannot be yet, so it may be empty. For that of a lost message ReadRecord answers
// ErrNotFound. It may wait for the disk.
func (s *MessageStore) QueueEntries(topic string, queueID int32, from QueueOffset, count int) []QueueEntry {
	cq := s.queues.Lookup(topic, queueID)
	if cq == nil {
		return nil
	}
	start, end := cq.Bounds()
	if count = int(min(int64(count), end-int64(from))); int64(from) < start || count <= 0 {
		return nil
	}
	for tries := 0; ; tries++ {
		g := s.newGetter(cq, &GetRequest{AllowCold: true, Verify: true}, new(GetResult))
		entries, fault := g.listEntries(int64(from), count)
		if len(entries) > 0 || !g.suspect && fault == nil || tries == maxRepairs ||
			!s.repairs.RepairEntry(cq, g.index, false) {
			return entries
		}
	}
}

// AwaitedEntry returns the entry of a damaged message at which reads wait for a replica's copy, and which QueueEntries
// therefore leaves out. Before a queue's first entry, it is a blank one that points to the loss. It asks no replica, but may
// wait for the disk.
func (s *MessageStore) AwaitedEntry(topic string, queueID int32, q QueueOffset) (QueueEntry, bool) {
	cq, e, ok := s.messageEntry(topic, queueID, q)
	if front := s.queues.Lookup(topic, queueID); !ok && front != nil {
		p, awaited := s.repairs.AwaitsFront(front)
		start, _ := front.Bounds()
		archive, first := s.archives.next(topic, queueID, int64(q))
		if awaited && int64(q) < start && (archive == nil || first >= start) {
			return QueueEntry{PhyOffset: PhyOffset(p), Size: queue.BlankEntrySize}, true
		}
	}
	if !ok || !s.repairs.WaitsAt(cq.Info().QueueKey, e) {
		return QueueEntry{}, false
	}
	return QueueEntry{PhyOffset: PhyOffset(e.PhyOffset), Size: e.Size, TagsCode: e.TagsCode}, true
}

// listEntries lists entries up to the first suspect one. Each message of a batch has the batch's entry.
func (g *getter) listEntries(q int64, count int) (entries []QueueEntry, fault error) {
	defer g.finish()
	defer vfs.CatchFault(vfs.ArmFault(), &fault)
	c := g.cursor
	c.WantUnits, entries = true, make([]QueueEntry, 0, min(count, 1024))
	for len(entries) < count && g.read(q, count-len(entries)) == queue.ReadOK {
		for i := range c.Entries {
			g.index = c.Index + int64(i)
			e := &c.Entries[i]
			entry, ok := g.listEntry(e, c.Units[i])
			if !ok || e.Base > q {
				return entries, nil
			}
			for ; q < e.Next() && len(entries) < count; q++ {
				entries = append(entries, entry)
			}
		}
		if c.Last && g.head.Kind != base.BatchKind {
			break
		}
	}
	return entries, nil
}

// listEntry checks an entry. An address in it gives way to the tags code of its unit, else of its record.
func (g *getter) listEntry(e *queue.Entry, u queue.Unit) (entry QueueEntry, ok bool) {
	b, ok := g.record(e.Ref)
	if ok {
		g.inMemory(e.PhyOffset-g.mf.FileFrom, int64(e.Size))
		state := g.checkRecord(b, e)
		ok = state == queue.EntryIntact || g.skip(e.Ref, state)
	} else {
		ok = g.skipUnreadable(e.Ref)
	}
	entry = QueueEntry{PhyOffset: PhyOffset(e.PhyOffset), Size: e.Size, TagsCode: e.TagsCode}
	switch {
	case e.IsBlank():
		entry.PhyOffset++ // it is the end of the record before, where one of another queue may start
	case len(b) > 0 && g.mayLackTags(e):
		entry.TagsCode = g.tagsCodeOf(b)
	case !queue.IsExtAddress(e.TagsCode):
	case u.StoreTimestamp > 0:
		entry.TagsCode = u.TagsCode
	default:
		entry.TagsCode = g.tagsCodeOf(b)
	}
	return entry, ok && e.Valid(-1)
}
