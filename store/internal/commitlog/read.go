package commitlog

import (
	"fmt"
	"math"

	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/mapped"
	"skylark/store/internal/record"
	"skylark/zerocopy"
)

// ReadRecord is MessageStore.ReadRecord.
func (cl *Log) ReadRecord(p codec.PhyOffset, buf []byte) ([]byte, error) {
	return cl.ReadChecked(p, buf, record.CheckOf(cl.Settings))
}

// ReadChecked is ReadRecord with a check of the caller's choice.
func (cl *Log) ReadChecked(p codec.PhyOffset, buf []byte, check record.Check) (_ []byte, err error) {
	defer vfs.CatchFault(vfs.ArmFault(), &err)
	if cl.Pool != nil && p >= cl.MaxOffset() && p < cl.WroteEnd() {
		cl.CommitNow()
	}
	head, mf, ok := cl.Slice(p, codec.BlankRecordBytes)
	if !ok {
		return nil, fmt.Errorf("%w: no record at %d", base.ErrNotFound, p)
	}
	defer mf.Release()
	pos := int64(p) - mf.FileFrom
	cl.warm(mf, pos, codec.BlankRecordBytes)
	size, magic := codec.RecordSize(head)
	limit := mf.ReadPosition()
	if magic != codec.MagicV1 && magic != codec.MagicV2 || size < codec.MinRecordBytes || pos+int64(size) > limit {
		return nil, fmt.Errorf("%w: no record at %d", base.ErrNotFound, p)
	}
	cl.warm(mf, pos, int64(size))
	rec := mf.Data()[pos : pos+int64(size)]
	parsed, err := record.Parse(rec, check)
	if err != nil || parsed.PhyOffset != p || record.IsTombstone(&parsed) {
		return nil, fmt.Errorf("%w: no record at %d", base.ErrNotFound, p)
	}
	return append(buf[:0], rec...), nil
}

// IsLoss tells whether the tombstone of a lost record takes size bytes at p.
func (cl *Log) IsLoss(p codec.PhyOffset, size int) bool {
	defer vfs.CatchFault(vfs.ArmFault(), nil)
	b, mf, ok := cl.Slice(p, size)
	if !ok {
		return false
	}
	defer mf.Release()
	rec, err := record.Parse(b, record.CheckLengths)
	return err == nil && record.IsLoss(&rec)
}

// PeekRecord is MessageStore.PeekRecord.
func (cl *Log) PeekRecord(p codec.PhyOffset, buf []byte) ([]byte, bool) {
	defer vfs.CatchFault(vfs.ArmFault(), nil)
	head, mf, ok := cl.Slice(p, codec.BlankRecordBytes)
	if !ok {
		return nil, false
	}
	defer mf.Release()
	pos, now := int64(p)-mf.FileFrom, cl.Settings.Clock.Millis()
	if !mf.Cache.Resident(mf, pos, codec.BlankRecordBytes, now) {
		return nil, false
	}
	size, magic := codec.RecordSize(head)
	if magic != codec.MagicV1 && magic != codec.MagicV2 || size < codec.MinRecordBytes ||
		pos+int64(size) > mf.ReadPosition() || !mf.Cache.Resident(mf, pos, int64(size), now) {
		return nil, false
	}
	rec := mf.Data()[pos : pos+int64(size)]
	parsed, err := record.Parse(rec, record.CheckOf(cl.Settings))
	if err != nil || parsed.PhyOffset != p || record.IsTombstone(&parsed) {
		return nil, false
	}
	return append(buf[:0], rec...), true
}

// ReadBytes is MessageStore.ReadLog.
func (cl *Log) ReadBytes(from codec.PhyOffset, maxBytes int) (seg zerocopy.Segment, ok bool) {
	mf := cl.Files.Find(int64(from))
	if mf == nil || from >= cl.MaxOffset() {
		return seg, false
	}
	pos := int64(from) - mf.FileFrom
	n := min(mf.ReadPosition()-pos, int64(maxBytes), int64(cl.MaxOffset()-from))
	if n <= 0 {
		return seg, false
	}
	b, ok := mf.Slice(pos, n)
	if !ok {
		return seg, false
	}
	return zerocopy.Segment{Bytes: b, Owner: mf}, true
}

// StoreTime is the store timestamp of the record at p, ms; -1 when it is gone. It may wait for the disk.
func (cl *Log) StoreTime(p int64) (millis int64) {
	millis = -1
	defer vfs.CatchFault(vfs.ArmFault(), nil)
	b, mf, ok := cl.Slice(codec.PhyOffset(p), record.TimeBytes)
	if !ok {
		return -1
	}
	defer mf.Release()
	cl.warm(mf, p-mf.FileFrom, record.TimeBytes)
	return record.StoreTimestamp(b)
}

// warm reads a range in before it is touched, by a system call instead of a page fault.
func (cl *Log) warm(mf *mapped.File, pos, n int64) {
	if mf.Resident(pos, n) {
		return
	}
	if err := mf.Prefetch(pos, n); err != nil {
		cl.Settings.Log.Warn("reading ahead failed", "file", mf.Path, "err", err)
	}
}

// RecordTime is the store time of the record at an offset of the log.
type RecordTime struct {
	At, Millis int64
	Copied     bool // the time is another broker's
}

// OwnTime is the time at which the log reached the record boundary p, or -1 if the record there does not tell.
func (cl *Log) OwnTime(p int64) int64 {
	if t := cl.TimeFrom(p); !t.Copied && t.At != math.MaxInt64 {
		return t.Millis
	}
	return -1
}

// TimeFrom finds the first record at or behind an offset of the log that is not lost. Behind the last record, offset and
// time are larger than any.
func (cl *Log) TimeFrom(phyOffset int64) RecordTime {
	for {
		mf := cl.Files.Find(phyOffset)
		if mf == nil {
			if mf = cl.Files.After(phyOffset); mf == nil {
				return RecordTime{At: math.MaxInt64, Millis: math.MaxInt64}
			}
			phyOffset = mf.FileFrom
		}
		pos := phyOffset - mf.FileFrom
		if b, ok := mf.Slice(pos, min(max(mf.ReadPosition()-pos, record.TimeBytes), record.HeadBytes)); ok {
			cl.warm(mf, pos, int64(len(b)))
			var head [record.HeadBytes]byte
			_ = mapped.Copy(head[:], b) // zeros are no record
			size, magic := codec.RecordSize(head[:])
			t := RecordTime{phyOffset, record.StoreTimestamp(head[:]), record.IsCopy(head[:])}
			mf.Release()
			if magic == codec.MagicV1 || magic == codec.MagicV2 {
				if t.Copied || !record.BeginsTombstone(head[:]) || size < record.MinBytes {
					return t
				}
				phyOffset = min(phyOffset+int64(size), mf.FileFrom+mf.Size) // its time may be that of the start of the log
				continue
			}
		}
		phyOffset = mf.FileFrom + mf.Size
	}
}

// EarliestTimestamp is the store time of the first record, -1 without any (Java getEarliestMessageTime).
func (cl *Log) EarliestTimestamp() (millis int64) {
	millis = -1
	defer vfs.CatchFault(vfs.ArmFault(), nil)
	first := cl.Files.First()
	if first == nil || !first.Acquire() {
		return -1
	}
	defer first.Release()
	rec, err := codec.ParseRecord(first.Data()[:first.ReadPosition()], false)
	if err != nil || rec.IsBlank() {
		return -1
	}
	return rec.StoreTimestamp
}
