package queuefile

import (
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/mapped"
	"skylark/store/internal/queue"
)

var _ queue.Queue = (*Queue)(nil)

func (cq *Queue) Info() *queue.Head { return &cq.Head }

func (cq *Queue) Indexes() base.Range {
	return base.Range{From: cq.firstStored(), To: cq.MaxOffset.Load()}
}

func (cq *Queue) At(index int64) queue.Entry {
	var b [queue.EntryBytes]byte
	cq.readEntry(index, b[:cq.unit])
	if cq.batch != nil {
		return queue.DecodeEntry(b[:])
	}
	return queue.Entry{Ref: queue.DecodeRef(b[:]), Base: index, Count: 1}
}

func (cq *Queue) UnitAt(address int64) (queue.Unit, bool) {
	if cq.Ext == nil {
		return queue.Unit{}, false
	}
	return cq.Ext.Unit(ExtOffset(address))
}

func (cq *Queue) SearchOffset(reached func(e queue.Ref) bool, before bool) int64 {
	from, to := cq.MinOffset.Load(), cq.MaxOffset.Load()
	if from >= to {
		return cq.offsetAt(to)
	}
	i := cq.search(from, to, reached)
	if before {
		i = max(i-1, from)
	}
	return cq.offsetAt(i)
}

// Read reads from one file. In a batch queue an offset without a message gets what is behind it (Java the batch before it,
// again and again).
func (cq *Queue) Read(c *queue.Cursor, offset int64, n int) (status queue.ReadStatus) {
	if c.Reset(offset); cq.batch != nil {
		if status := cq.seek(c, offset); status != queue.ReadOK {
			return status
		}
	}
	perFile := cq.Files.FileSize / cq.unit
	fileEnd := c.Index - c.Index%perFile + perFile
	count := min(int64(n), queue.CursorEntries, min(fileEnd, cq.MaxOffset.Load())-c.Index)
	b, mf, ok := cq.Files.Slice(c.Index*cq.unit, max(count, 1)*cq.unit)
	if !ok {
		if c.Resume = fileEnd; cq.batch != nil {
			c.Resume = max(offset, cq.batch.min.Load())
		}
		return queue.ReadGone
	}
	defer mf.Release()
	if !c.Pages.InMemory(mf, c.Index*cq.unit-mf.FileFrom, int64(len(b))) {
		return queue.ReadCold
	}
	status = queue.ReadSuspect // after a fault
	defer vfs.CatchFault(vfs.ArmFault(), nil)
	c.Entries, c.Last = c.Entries[:max(count, 1)], c.Index+count == fileEnd
	for i := range c.Entries {
		if e := &c.Entries[i]; cq.batch != nil {
			*e = queue.DecodeEntry(b[i*queue.EntryBytes:])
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
	r := extReader{x: cq.Ext}
	defer r.release()
	for i := range c.Entries {
		if !queue.IsExtAddress(c.Entries[i].TagsCode) {
			continue
		}
		u, _, here := r.unit(&c.Pages, ExtOffset(c.Entries[i].TagsCode))
		if !here && i == 0 {
			return queue.ReadCold
		}
		if !here {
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
	first, holds := max(cq.MinOffset.Load(), cq.firstStored()), false
	from, to := first, cq.MaxOffset.Load()
	for from < to {
		mid := from + (to-from)/2
		b, mf, ok := cq.Files.Slice(mid*queue.EntryBytes, queue.EntryBytes)
		if !ok {
			from = mid + 1
			continue
		}
		if !c.Pages.InMemory(mf, mid*queue.EntryBytes-mf.FileFrom, queue.EntryBytes) {
			mf.Release()
			return queue.ReadCold
		}
		var unit [queue.EntryBytes]byte
		_ = mapped.Copy(unit[:], b) // zeros are a damaged entry
		mf.Release()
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
	if _, state := queue.Examine(cq.cl, cq, to-1, false); state == queue.EntrySuspect {
		c.Index--
		return queue.ReadSuspect
	}
	return queue.ReadOK
}
