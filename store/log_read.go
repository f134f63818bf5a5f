package store

import (
	"fmt"
	"math"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/zerocopy"
)

// readRecord is MessageStore.ReadRecord.
func (cl *commitLog) readRecord(p PhyOffset, buf []byte) (_ []byte, err error) {
	defer vfs.CatchFault(vfs.ArmFault(), &err)
	if cl.pool != nil && p >= cl.maxOffset() && p < cl.wroteEnd() {
		cl.commitNow()
	}
	head, mf, ok := cl.slice(p, codec.BlankRecordBytes)
	if !ok {
		return nil, fmt.Errorf("%w: no record at %d", ErrNotFound, p)
	}
	defer mf.Release()
	pos := int64(p) - mf.fileFrom
	cl.warm(mf, pos, codec.BlankRecordBytes)
	size, magic := codec.RecordSize(head)
	limit := mf.readPosition()
	if magic != codec.MagicV1 && magic != codec.MagicV2 || size < codec.MinRecordBytes || pos+int64(size) > limit {
		return nil, fmt.Errorf("%w: no record at %d", ErrNotFound, p)
	}
	cl.warm(mf, pos, int64(size))
	rec := mf.data()[pos : pos+int64(size)]
	parsed, err := codec.ParseRecord(rec, cl.o.CheckCRCOnRecover)
	if err != nil || parsed.PhyOffset != p || isTombstone(&parsed) {
		return nil, fmt.Errorf("%w: no record at %d", ErrNotFound, p)
	}
	return append(buf[:0], rec...), nil
}

// peekRecord is MessageStore.PeekRecord.
func (cl *commitLog) peekRecord(p PhyOffset, buf []byte) ([]byte, bool) {
	defer vfs.CatchFault(vfs.ArmFault(), nil)
	head, mf, ok := cl.slice(p, codec.BlankRecordBytes)
	if !ok {
		return nil, false
	}
	defer mf.Release()
	pos, now := int64(p)-mf.fileFrom, cl.o.Clock.Millis()
	if !mf.cache.resident(mf, pos, codec.BlankRecordBytes, now) {
		return nil, false
	}
	size, magic := codec.RecordSize(head)
	if magic != codec.MagicV1 && magic != codec.MagicV2 || size < codec.MinRecordBytes ||
		pos+int64(size) > mf.readPosition() || !mf.cache.resident(mf, pos, int64(size), now) {
		return nil, false
	}
	rec := mf.data()[pos : pos+int64(size)]
	parsed, err := codec.ParseRecord(rec, cl.o.CheckCRCOnRecover)
	if err != nil || parsed.PhyOffset != p || isTombstone(&parsed) {
		return nil, false
	}
	return append(buf[:0], rec...), true
}

// readBytes is MessageStore.ReadLog.
func (cl *commitLog) readBytes(from PhyOffset, maxBytes int) (seg zerocopy.Segment, ok bool) {
	mf := cl.files.find(int64(from))
	if mf == nil || from >= cl.maxOffset() {
		return seg, false
	}
	pos := int64(from) - mf.fileFrom
	n := min(mf.readPosition()-pos, int64(maxBytes), int64(cl.maxOffset()-from))
	if n <= 0 {
		return seg, false
	}
	b, ok := mf.slice(pos, n)
	if !ok {
		return seg, false
	}
	return zerocopy.Segment{Bytes: b, Owner: mf}, true
}

// storeTime is the store timestamp of the record at p, ms; -1 when it is gone. It may wait for the disk.
func (cl *commitLog) storeTime(p int64) (millis int64) {
	millis = -1
	defer vfs.CatchFault(vfs.ArmFault(), nil)
	b, mf, ok := cl.slice(PhyOffset(p), recordTimeBytes)
	if !ok {
		return -1
	}
	defer mf.Release()
	cl.warm(mf, p-mf.fileFrom, recordTimeBytes)
	return recordStoreTimestamp(b)
}

// warm reads a range in before it is touched, by a system call instead of a page fault.
func (cl *commitLog) warm(mf *mappedFile, pos, n int64) {
	if mf.resident(pos, n) {
		return
	}
	if err := mf.prefetch(pos, n); err != nil {
		cl.o.Log.Warn("reading ahead failed", "file", mf.path, "err", err)
	}
}

// timeFrom is the store timestamp of the first record at or behind an offset of the log, which grows with the offset also
// where records are missing. Behind the last record it is larger than any.
func (cl *commitLog) timeFrom(phyOffset int64) int64 {
	for {
		mf := cl.files.find(phyOffset)
		if mf == nil {
			if mf = cl.files.after(phyOffset); mf == nil {
				return math.MaxInt64
			}
			phyOffset = mf.fileFrom
		}
		if b, ok := mf.slice(phyOffset-mf.fileFrom, recordTimeBytes); ok {
			cl.warm(mf, phyOffset-mf.fileFrom, recordTimeBytes)
			var head [recordTimeBytes]byte
			_ = copyMapped(head[:], b) // zeros are no record
			_, magic := codec.RecordSize(head[:])
			timestamp := recordStoreTimestamp(head[:])
			mf.Release()
			if magic == codec.MagicV1 || magic == codec.MagicV2 {
				return timestamp
			}
		}
		phyOffset = mf.fileFrom + mf.size
	}
}

// earliestTimestamp is the store time of the first record, -1 without any (Java getEarliestMessageTime).
func (cl *commitLog) earliestTimestamp() (millis int64) {
	millis = -1
	defer vfs.CatchFault(vfs.ArmFault(), nil)
	first := cl.files.first()
	if first == nil || !first.Acquire() {
		return -1
	}
	defer first.Release()
	rec, err := codec.ParseRecord(first.data()[:first.readPosition()], false)
	if err != nil || rec.IsBlank() {
		return -1
	}
	return rec.StoreTimestamp
}
