package store

// auditOf makes an audit of the files that the log has now.
func auditOf(cl *commitLog, deleted map[string]PhyOffset) *audit {
	var starts []int64
	for _, mf := range cl.files.list() {
		starts = append(starts, mf.fileFrom)
	}
	return newAudit(cl.o, starts, deleted, cl.o.CheckCRCOnRecover)
}

// damageEnd is commitLog.damageEnd.
func damageEnd(cl *commitLog, from, limit int64) (int64, error) {
	a := auditOf(cl, nil)
	defer a.log.files.close()
	end := a.measure(from, limit, nil).to
	return end, a.err()
}

// nextRecord is MessageStore.NextRecord.
func nextRecord(cl *commitLog, p PhyOffset) PhyOffset {
	a, end := auditOf(cl, nil), cl.recordBoundary()
	defer a.log.files.close()
	at, ok := a.skipHole(int64(p))
	if !ok || at > int64(p) || at >= end {
		return PhyOffset(at)
	}
	rec, err := a.log.record(at)
	next := at + int64(rec.TotalSize)
	if err != nil {
		next = a.measure(at, min(end, a.log.files.fileEnd(at)), err).to
	}
	if a.err() != nil {
		return p
	}
	return PhyOffset(next)
}
