package record

import (
	"encoding/binary"
	"math"
	"strconv"

	"skylark/codec"
	"skylark/internal/recmark"
)

// A copy is a record from another broker, marked by a negative preparedTransactionOffset. Its store time is in order within
// its queue, but says nothing about this log or clock.
//
// A filler is a copy in the form of a tombstone. It takes queue offsets at which the other broker has no message, so nothing
// is lost. Their number stands in INNER_NUM and, since no checksum covers that, again in the mark.

// MaxFilled is the most offsets that one filler takes.
const MaxFilled = math.MaxInt16

// HeadBytes reach to the mark in any record.
const HeadBytes = BodyAt + 2*12

// IsCopy reports whether b begins with a copy. b has HeadBytes, or the whole record.
func IsCopy(b []byte) bool {
	at, flags := markAt, int32(binary.BigEndian.Uint32(b[SysFlagAt:]))
	if flags&codec.SysFlagBornHostV6 != 0 {
		at += 12
	}
	if flags&codec.SysFlagStoreHostV6 != 0 {
		at += 12
	}
	return at < len(b) && int8(b[at]) < 0
}

// OwnTime is the time at which a record came into this log, or 0 for a copy.
func OwnTime(rec *codec.Record) int64 {
	if recmark.Of(rec).IsCopy() {
		return 0
	}
	return rec.StoreTimestamp
}

// IsLoss reports whether a record is a tombstone other than a filler.
func IsLoss(rec *codec.Record) bool { return IsTombstone(rec) && !recmark.Of(rec).IsCopy() }

// Filler takes count offsets in the queue of m, at its time. It gets a checksum, since nothing else vouches for its offset.
func Filler(m *codec.Message, count int64) *codec.Message {
	f := &codec.Message{Topic: m.Topic, QueueID: m.QueueID, Flag: TombstoneFlag, SysFlag: codec.SysFlagTransactionRollback,
		Body: []byte{}, StoreTimestamp: m.StoreTimestamp, PreparedTransactionOffset: recmark.Filler(count)}
	if count > 1 {
		f.Properties = codec.AppendProperty(nil, codec.PropInnerNum, strconv.FormatInt(count, 10))
	}
	f.Properties = append(f.Properties, placeholder...)
	return f
}

// Filled is the number of offsets that an intact filler takes, and 0 for any other record.
func Filled(rec *codec.Record) int16 {
	if count := recmark.Of(rec).Filled(); IsTombstone(rec) && count == int64(InnerCount(rec.Properties)) {
		return int16(count)
	}
	return 0
}
