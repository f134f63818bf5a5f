package store

import "skylark/internal/vfs"

// QueueEntries returns up to count entries of a queue from an offset on; fewer where the queue or one of its files ends,
// or where the first ones have expired: entry i is that of offset from+i. Each is checked against its record and repaired
// first; the result ends before one that cannot be yet, so it may be empty. For that of a lost message ReadRecord answers
// ErrNotFound. It may wait for the disk.
func (s *MessageStore) QueueEntries(topic string, queueID int32, from QueueOffset, count int) []QueueEntry {
	cq := s.queues.lookup(topic, queueID)
	if cq == nil {
		return nil
	}
	start, end := cq.bounds()
	if count = int(min(int64(count), end-int64(from))); int64(from) < start || count <= 0 {
		return nil
	}
	for tries := 0; ; tries++ {
		g := s.newGetter(cq, &GetRequest{AllowCold: true}, new(GetResult))
		entries, fault := g.listEntries(int64(from), count)
		if len(entries) > 0 || !g.suspect && fault == nil || tries == maxRepairs || !s.repairs.repairEntry(cq, g.index) {
			return entries
		}
	}
}

// listEntries lists entries up to the first suspect one. Each message of a batch has the batch's entry.
func (g *getter) listEntries(q int64, count int) (entries []QueueEntry, fault error) {
	defer g.finish()
	defer vfs.CatchFault(vfs.ArmFault(), &fault)
	c := g.cursor
	c.wantUnits, entries = true, make([]QueueEntry, 0, min(count, 1024))
	for len(entries) < count && g.read(q, count-len(entries)) == readOK {
		for i := range c.entries {
			g.index = c.index + int64(i)
			e := &c.entries[i]
			entry, ok := g.listEntry(e, c.units[i])
			if !ok || e.base > q {
				return entries, nil
			}
			for ; q < e.next() && len(entries) < count; q++ {
				entries = append(entries, entry)
			}
		}
		if c.last && g.head.kind != batchKind {
			break
		}
	}
	return entries, nil
}

// listEntry checks an entry. An address in it gives way to the tags code of its unit, else of its record.
func (g *getter) listEntry(e *batchEntry, u extUnit) (entry QueueEntry, ok bool) {
	b, ok := g.record(e.cqEntry)
	if ok {
		g.inMemory(e.phyOffset-g.mf.fileFrom, int64(e.size))
		state := g.checkRecord(b, e)
		ok = state == entryIntact || g.skip(e.cqEntry, state)
	} else {
		ok = g.skipUnreadable(e.cqEntry)
	}
	entry = QueueEntry{PhyOffset: PhyOffset(e.phyOffset), Size: e.size, TagsCode: e.tagsCode}
	switch {
	case e.isBlank():
		entry.PhyOffset++ // it is the end of the record before, where one of another queue may start
	case !isExtAddress(e.tagsCode):
	case u.storeTimestamp > 0:
		entry.TagsCode = u.tagsCode
	default:
		entry.TagsCode = g.tagsCodeOf(b)
	}
	return entry, ok && e.valid(-1)
}
