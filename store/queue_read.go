package store

import "skylark/internal/vfs"

var _ messageQueue = (*consumeQueue)(nil)

func (cq *consumeQueue) head() *queueHead { return &cq.queueHead }

func (cq *consumeQueue) indexes() offsetRange {
	return offsetRange{cq.firstStored(), cq.maxOffset.Load()}
}

func (cq *consumeQueue) at(index int64) batchEntry {
	var b [batchEntryBytes]byte
	cq.readEntry(index, b[:cq.unit])
	if cq.batch != nil {
		return decodeBatchEntry(b[:])
	}
	return batchEntry{cqEntry: decodeCQEntry(b[:]), base: index, count: 1}
}

func (cq *consumeQueue) unitAt(address int64) (extUnit, bool) {
	if cq.ext == nil {
		return extUnit{}, false
	}
	return cq.ext.unit(extOffset(address))
}

func (cq *consumeQueue) searchOffset(reached func(e cqEntry) bool, before bool) int64 {
	from, to := cq.minOffset.Load(), cq.maxOffset.Load()
	if from >= to {
		return cq.offsetAt(to)
	}
	i := cq.search(from, to, reached)
	if before {
		i = max(i-1, from)
	}
	return cq.offsetAt(i)
}

// read reads from one file. In a batch queue an offset without a message gets what is behind it (Java the batch before it,
// again and again).
func (cq *consumeQueue) read(c *cursor, offset int64, n int) (status readStatus) {
	if c.reset(offset); cq.batch != nil {
		if status := cq.seek(c, offset); status != readOK {
			return status
		}
	}
	perFile := cq.mfq.fileSize / cq.unit
	fileEnd := c.index - c.index%perFile + perFile
	count := min(int64(n), cursorEntries, min(fileEnd, cq.maxOffset.Load())-c.index)
	b, mf, ok := cq.mfq.slice(c.index*cq.unit, max(count, 1)*cq.unit)
	if !ok {
		if c.resume = fileEnd; cq.batch != nil {
			c.resume = max(offset, cq.batch.min.Load())
		}
		return readGone
	}
	defer mf.Release()
	if !c.pages.inMemory(mf, c.index*cq.unit-mf.fileFrom, int64(len(b))) {
		return readCold
	}
	status = readSuspect // after a fault
	defer vfs.CatchFault(vfs.ArmFault(), nil)
	c.entries, c.last = c.entries[:max(count, 1)], c.index+count == fileEnd
	for i := range c.entries {
		if e := &c.entries[i]; cq.batch != nil {
			*e = decodeBatchEntry(b[i*batchEntryBytes:])
		} else {
			e.cqEntry, e.base, e.count = decodeCQEntry(b[i*cqEntryBytes:]), c.index+int64(i), 1
		}
	}
	if c.wantUnits {
		return cq.readUnits(c)
	}
	return readOK
}

// readUnits adds the units, and drops the entries from the first whose unit is not in memory.
func (cq *consumeQueue) readUnits(c *cursor) readStatus {
	r := extReader{x: cq.ext}
	defer r.release()
	for i := range c.entries {
		if !isExtAddress(c.entries[i].tagsCode) {
			continue
		}
		u, _, here := r.unit(&c.pages, extOffset(c.entries[i].tagsCode))
		if !here && i == 0 {
			return readCold
		}
		if !here {
			c.entries, c.last = c.entries[:i], false
			break
		}
		c.setUnit(i, u)
	}
	return readOK
}

// seek is position for a reader. If the entry that it finds does not hold the offset, either no message has that offset,
// or a damaged entry has misled the search, and that is the one before.
func (cq *consumeQueue) seek(c *cursor, offset int64) readStatus {
	first, holds := max(cq.minOffset.Load(), cq.firstStored()), false
	from, to := first, cq.maxOffset.Load()
	for from < to {
		mid := from + (to-from)/2
		b, mf, ok := cq.mfq.slice(mid*batchEntryBytes, batchEntryBytes)
		if !ok {
			from = mid + 1
			continue
		}
		if !c.pages.inMemory(mf, mid*batchEntryBytes-mf.fileFrom, batchEntryBytes) {
			mf.Release()
			return readCold
		}
		var unit [batchEntryBytes]byte
		_ = copyMapped(unit[:], b) // zeros are a damaged entry
		mf.Release()
		if e := decodeBatchEntry(unit[:]); e.valid(-1) && e.next() <= offset {
			from = mid + 1
		} else {
			to, holds = mid, e.valid(-1) && e.base <= offset
		}
	}
	if c.index = to; holds || to <= first {
		return readOK
	}
	if !c.pages.mayWait {
		return readCold
	}
	if _, state := examine(cq.cl, cq, to-1, false); state == entrySuspect {
		c.index--
		return readSuspect
	}
	return readOK
}
