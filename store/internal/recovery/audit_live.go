package recovery

import (
	"skylark/codec"
	"skylark/store/internal/commitlog"
	"skylark/store/internal/queue"
)

// auditOf makes an audit of the files that the log has now.
func auditOf(cl *commitlog.Log, queues queue.Finder) *Audit {
	var starts []int64
	for _, mf := range cl.Files.List() {
		starts = append(starts, mf.FileFrom)
	}
	a := newAudit(cl.Settings, starts, queues.Reader(), queues.Deletions())
	a.live = queues
	return a
}

// DamageEnd is commitlog.Log.DamageEnd.
func DamageEnd(cl *commitlog.Log, queues queue.Finder, from, limit int64) (int64, error) {
	a := auditOf(cl, queues)
	defer a.log.Files.Close()
	end := a.measure(from, limit, nil).To
	return end, a.err()
}

// NextRecord is MessageStore.NextRecord.
func NextRecord(cl *commitlog.Log, queues queue.Finder, p codec.PhyOffset) codec.PhyOffset {
	a, end := auditOf(cl, queues), cl.RecordBoundary()
	defer a.log.Files.Close()
	at, ok := a.skipHole(int64(p))
	if !ok || at > int64(p) || at >= end {
		return codec.PhyOffset(at)
	}
	rec, err := a.log.Record(at)
	next := at + int64(rec.TotalSize)
	if err != nil {
		next = a.measure(at, min(end, a.log.Files.FileEnd(at)), err).To
	}
	if a.err() != nil {
		return p
	}
	return codec.PhyOffset(next)
}
