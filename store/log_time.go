package store

import (
	"skylark/codec"
	"skylark/internal/vfs"
	"skylark/store/internal/record"
)

// timeSearchBytes bounds the search for the start of a record in one file.
const timeSearchBytes = 16 << 20

// StoreTimeAfter returns the store time of the first record that begins at or after p, or else that of the last record.
// p may lie within a record, as what a slave confirms does. Unlike RecordStart it does not walk the file.
func (s *MessageStore) StoreTimeAfter(p PhyOffset) int64 {
	p = max(p, s.MinPhyOffset())
	for _, from := range []PhyOffset{p, p + PhyOffset(s.LogFileBytes()-int64(p)%s.LogFileBytes())} {
		if at, err := s.findRecord(from); err == nil {
			return s.cl.StoreTime(int64(at))
		}
	}
	return s.LastStoreTime()
}

// findRecord recognizes a record by the field that holds its own offset.
func (s *MessageStore) findRecord(from PhyOffset) (at PhyOffset, err error) {
	seg, ok := s.ReadLog(from, timeSearchBytes)
	if !ok {
		return 0, ErrNotFound
	}
	if seg.Owner != nil {
		defer seg.Owner.Release()
	}
	defer vfs.CatchFault(vfs.ArmFault(), &err)
	for rest := seg.Bytes; len(rest) >= codec.MinRecordBytes; rest, from = rest[1:], from+1 {
		if _, magic := codec.RecordSize(rest); magic != codec.MagicV1 && magic != codec.MagicV2 {
			continue
		}
		if own, _ := record.OffsetAndTime(rest); PhyOffset(own) == from {
			return from, nil
		}
	}
	return 0, ErrNotFound
}
