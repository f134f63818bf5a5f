package store

import (
	"strconv"

	"skylark/codec"
)

// A tombstone is a valid record that takes the place of a damaged one, with the same offset and size. It keeps the log
// readable from end to end for the dispatch, for replicas and for Java, which takes it for a rolled-back transaction.
//
// It has the rollback bits, tombstoneFlag as its flag, a born host of zeros (which no client can have) and a body of
// zeros. If the lost message is known it has its topic, queue and queue offset, and gets its queue entry, so the
// numbering survives every rebuild. Otherwise its topic is unknownTopic.
const (
	tombstoneFlag = 0x4C4F5354 // "LOST"
	unknownTopic  = "?"
	// maxTombstoneBytes bounds one tombstone of a long range of unknown messages.
	maxTombstoneBytes = 1 << 20
)

func isTombstone(rec *codec.Record) bool {
	return rec.Flag == tombstoneFlag && rec.TransactionState() == codec.SysFlagTransactionRollback &&
		rec.BornHost.Port() == 0 && rec.BornHost.Addr().IsUnspecified()
}

// queuePlace is where a record stands in a queue: count messages from offset on. The zero value is an unknown place.
type queuePlace struct {
	queueKey
	offset int64
	count  int64
}

func (p queuePlace) known() bool { return p.topic != "" }
func (p queuePlace) next() int64 { return p.offset + p.count }

// lostRecord is the range of one damaged record, or of several if their place is unknown.
type lostRecord struct {
	offsetRange
	place queuePlace
	blank bool // it was the blank at the end of a file, and no message
}

// tombstones calls write with the records that fill the range exactly.
func (l lostRecord) tombstones(storeTimestamp int64, write func(p int64, b []byte) error) error {
	if l.blank {
		return write(l.from, codec.AppendBlank(nil, int(l.len())))
	}
	m := codec.Message{Topic: l.place.topic, QueueID: l.place.queueID, Flag: tombstoneFlag,
		SysFlag: codec.SysFlagTransactionRollback}
	if l.place.count > 1 {
		m.Properties = codec.AppendProperty(nil, codec.PropInnerNum, strconv.FormatInt(l.place.count, 10))
	}
	if !l.place.known() || int64(codec.RecordBytes(&m)) > l.len() {
		m.Topic, m.Properties = unknownTopic, nil
	}
	overhead := int64(codec.RecordBytes(&m))
	for p := l.from; p < l.to; {
		size := l.to - p
		if m.Topic == unknownTopic && size > maxTombstoneBytes {
			size = min(maxTombstoneBytes, size-minStoredBytes)
		}
		m.Body = make([]byte, size-overhead)
		b, err := codec.AppendRecord(nil, &m)
		if err != nil {
			return err
		}
		codec.PatchRecord(b, QueueOffset(l.place.offset), PhyOffset(p), storeTimestamp)
		if err := write(p, b); err != nil {
			return err
		}
		p += size
	}
	return nil
}
