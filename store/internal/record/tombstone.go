package record

import (
	"encoding/binary"
	"strconv"

	"skylark/codec"
	"skylark/store/internal/base"
)

// A tombstone is a valid record that takes the place of a damaged one, with the same offset and size. It keeps the log
// readable from end to end for the dispatch, for replicas and for Java, which takes it for a rolled-back transaction.
//
// It has the rollback bits, TombstoneFlag as its flag, a born host of zeros (which no client can have) and a body of
// zeros. If the lost message is known it has its topic, queue and queue offset, and gets its queue entry, so the
// numbering survives every rebuild. Otherwise its topic is unknownTopic.
const (
	TombstoneFlag = 0x4C4F5354 // "LOST"
	unknownTopic  = "?"
	// maxTombstoneBytes bounds one tombstone of a long range of unknown messages.
	maxTombstoneBytes = 1 << 20
)

func IsTombstone(rec *codec.Record) bool {
	return rec.Flag == TombstoneFlag && rec.TransactionState() == codec.SysFlagTransactionRollback &&
		rec.BornHost.Port() == 0 && rec.BornHost.Addr().IsUnspecified()
}

// BeginsTombstone is IsTombstone for the first TimeBytes of a record.
func BeginsTombstone(head []byte) bool {
	const flagAt, sysFlagAt = 16, 36
	return binary.BigEndian.Uint32(head[flagAt:]) == TombstoneFlag &&
		int32(binary.BigEndian.Uint32(head[sysFlagAt:]))&codec.SysFlagTransactionRollback == codec.SysFlagTransactionRollback
}

// Place is where a record stands in a queue: count messages from offset on. The zero value is an unknown place.
type Place struct {
	base.QueueKey
	Offset int64
	Count  int64
}

func (p Place) Known() bool { return p.Topic != "" }
func (p Place) Next() int64 { return p.Offset + p.Count }

// Lost is the range of one damaged record, or of several if their place is unknown.
type Lost struct {
	base.Range
	Place Place
	Blank bool // it was the blank at the end of a file, and no message
}

// Tombstones calls write with the records that fill the range exactly. With seal they get a checksum where
// there is room, since Java's broker with forceVerifyPropCRC cuts the log at a record without one.
func (l Lost) Tombstones(storeTimestamp int64, seal bool, write func(p int64, b []byte) error) error {
	if l.Blank {
		return write(l.From, codec.AppendBlank(nil, int(l.Len())))
	}
	m := codec.Message{Topic: l.Place.Topic, QueueID: l.Place.QueueID, Flag: TombstoneFlag,
		SysFlag: codec.SysFlagTransactionRollback}
	if l.Place.Count > 1 {
		m.Properties = codec.AppendProperty(nil, codec.PropInnerNum, strconv.FormatInt(l.Place.Count, 10))
	}
	if !l.Place.Known() || int64(codec.RecordBytes(&m)) > l.Len() {
		m.Topic, m.Properties = unknownTopic, nil
	}
	overhead, properties := int64(codec.RecordBytes(&m)), m.Properties
	for p := l.From; p < l.To; {
		size := l.To - p
		if m.Topic == unknownTopic && size > maxTombstoneBytes {
			size = min(maxTombstoneBytes, size-MinBytes)
		}
		sealed, bodyBytes := seal && size-overhead >= int64(ChecksumBytes), size-overhead
		if m.Properties = properties; sealed {
			m.Properties, bodyBytes = append(properties, placeholder...), bodyBytes-int64(ChecksumBytes)
		}
		m.Body = make([]byte, bodyBytes)
		b, err := codec.AppendRecord(nil, &m)
		if err != nil {
			return err
		}
		codec.PatchRecord(b, codec.QueueOffset(l.Place.Offset), codec.PhyOffset(p), storeTimestamp)
		if sealed {
			Seal(b)
		}
		if err := write(p, b); err != nil {
			return err
		}
		p += size
	}
	return nil
}
