package queuetable

import (
	"skylark/store/internal/base"
	"skylark/store/internal/queue"
	"skylark/store/internal/record"
)

var _ queue.Queue = (*Queue)(nil)

func (cq *Queue) Info() *queue.Head { return &cq.Head }

func (cq *Queue) Indexes() base.Range {
	return base.Range{From: cq.firstStored(), To: cq.maxOffset.Load()}
}

func (cq *Queue) At(index int64) queue.Entry {
	var b [queue.EntryBytes]byte
	cq.readEntry(index, b[:cq.unit()])
	if cq.batch != nil {
		return queue.DecodeEntry(b[:])
	}
	return queue.Entry{Ref: queue.DecodeRef(b[:]), Base: index, Count: 1}
}

func (cq *Queue) Front() (index, phyOffset int64) { return cq.minOffset.Load(), cq.minPhy.Load() }
func (cq *Queue) Uncache()                        { cq.entries.uncache() }

func (cq *Queue) UnitAt(address int64) (queue.Unit, bool) {
	return cq.Ext().Unit(queue.ExtOffset(address))
}

func (cq *Queue) SearchOffset(reached func(e queue.Ref) bool, before bool) int64 {
	from, to := cq.minOffset.Load(), cq.maxOffset.Load()
	if from >= to {
		return cq.offsetAt(to)
	}
	t := cq.topic.table
	failed := t.readErr.Load()
	i := cq.search(from, to, reached)
	if before {
		i = max(i-1, from)
	}
	offset := cq.offsetAt(i)
	if t.readErrorSince(failed) != nil {
		offset, _ = cq.Bounds() // nothing is skipped
	}
	return offset
}

// Read reads from one file. In a batch queue an offset without a message gets what is behind it (Java the batch before it,
// again and again).
func (cq *Queue) Read(c *queue.Cursor, offset int64, n int) queue.ReadStatus {
	if c.Reset(offset); cq.batch != nil {
		if status := cq.seek(c, offset); status != queue.ReadOK {
			return status
		}
	}
	perFile := cq.entries.part.FileBytes(cq.topic.table.o) / cq.unit()
	fileEnd := c.Index - c.Index%perFile + perFile
	count := min(int64(n), queue.CursorEntries, min(fileEnd, cq.maxOffset.Load())-c.Index)
	b := c.Raw[:max(count, 1)*cq.unit()]
	if status := cq.entries.read(b, c.Index*cq.unit(), &c.Pages); status != queue.ReadOK {
		start, _ := cq.Bounds()
		c.Resume = max(offset, start)
		return status
	}
	c.Entries, c.Last = c.Entries[:max(count, 1)], c.Index+count == fileEnd
	for i := range c.Entries {
		if e := &c.Entries[i]; cq.batch != nil {
			if *e = queue.DecodeEntry(b[i*queue.EntryBytes:]); i > 0 && e.Base == c.Entries[i-1].Base {
				c.Entries, c.Last = c.Entries[:i], false // it repeats, see keepPlaces; the next read seeks behind it
				break
			}
		} else {
			e.Ref, e.Base, e.Count = queue.DecodeRef(b[i*queue.RefBytes:]), c.Index+int64(i), 1
		}
	}
	if c.WantUnits {
		return cq.readUnits(c)
	}
	return queue.ReadOK
}

// readUnits adds the units, and drops the entries from the first whose unit is not in memory.
func (cq *Queue) readUnits(c *queue.Cursor) queue.ReadStatus {
	r := unitReader{x: cq.Ext(), pages: &c.Pages, buf: c.Raw[:0]}
	for i := range c.Entries {
		if !queue.IsExtAddress(c.Entries[i].TagsCode) {
			continue
		}
		u, status := r.unit(queue.ExtOffset(c.Entries[i].TagsCode))
		if status == queue.ReadCold && i == 0 {
			return queue.ReadCold
		}
		if status == queue.ReadCold {
			c.Entries, c.Last = c.Entries[:i], false
			break
		}
		c.SetUnit(i, u)
	}
	return queue.ReadOK
}

// seek is position for a reader. If the entry that it finds does not hold the offset, either no message has that offset,
// or a damaged entry has misled the search, and that is the one before.
func (cq *Queue) seek(c *queue.Cursor, offset int64) queue.ReadStatus {
	first, holds := max(cq.minOffset.Load(), cq.firstStored()), false
	from, to := first, cq.maxOffset.Load()
	for from < to {
		mid := from + (to-from)/2
		var unit [queue.EntryBytes]byte
		if status := cq.entries.read(unit[:], mid*queue.EntryBytes, &c.Pages); status == queue.ReadGone {
			from = mid + 1
			continue
		} else if status != queue.ReadOK {
			c.Index = mid
			return status
		}
		if e := queue.DecodeEntry(unit[:]); e.Valid(-1) && e.Next() <= offset {
			from = mid + 1
		} else {
			to, holds = mid, e.Valid(-1) && e.Base <= offset
		}
	}
	if c.Index = to; holds || to <= first {
		return queue.ReadOK
	}
	if !c.Pages.MayWait {
		return queue.ReadCold
	}
	if _, state := queue.Examine(cq.topic.table.cl, cq, to-1, record.CheckLengths); state == queue.EntrySuspect {
		c.Index--
		return queue.ReadSuspect
	}
	return queue.ReadOK
}
