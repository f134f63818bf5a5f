package grpcserver

import (
	"encoding/binary"

	"google.golang.org/protobuf/encoding/protowire"
)

// Messages and acks are read and written field by field. The generated types would cost a message about twenty allocations
// and a copy of its body each way. Tests compare both directions with the generated code.

// Field numbers of Message.
const fieldTopic, fieldUserProperties, fieldSystemProperties, fieldBody = 1, 2, 3, 4

// Field numbers of SystemProperties.
const (
	fieldTag = iota + 1
	fieldKeys
	fieldMessageID
	fieldBodyDigest
	fieldBodyEncoding
	fieldMessageType
	fieldBornTimestamp
	fieldBornHost
	fieldStoreTimestamp
	fieldStoreHost
	fieldDeliveryTimestamp
	fieldReceiptHandle
	fieldQueueID
	fieldQueueOffset
	_ // invisible_duration
	fieldDeliveryAttempt
	fieldMessageGroup
	fieldTraceContext
	fieldRecoveryDuration
	fieldDeadLetterQueue
	fieldLiteTopic
	fieldPriority
)

// fieldReader walks the varint and length-delimited fields of an encoded message.
type fieldReader struct {
	rest      []byte
	malformed *bool // shared with the readers of nested messages

	number protowire.Number
	data   []byte // nil for a varint
	value  int64
}

func (r *fieldReader) next() bool {
	for len(r.rest) > 0 {
		number, kind, n := protowire.ConsumeTag(r.rest)
		r.rest, r.number, r.data = r.rest[max(n, 0):], number, nil
		var value uint64
		switch {
		case n < 0:
		case kind == protowire.BytesType:
			r.data, n = protowire.ConsumeBytes(r.rest)
		case kind == protowire.VarintType:
			value, n = protowire.ConsumeVarint(r.rest)
		default:
			n = protowire.ConsumeFieldValue(number, kind, r.rest)
		}
		if n < 0 {
			*r.malformed = true
			return false
		}
		if r.rest, r.value = r.rest[n:], int64(value); kind == protowire.BytesType || kind == protowire.VarintType {
			return true
		}
	}
	return false
}

// nested returns a reader of the current field.
func (r *fieldReader) nested() fieldReader { return fieldReader{rest: r.data, malformed: r.malformed} }

// pair reads fields 1 and 2 of a map entry, a Resource or an AckMessageEntry.
func (r *fieldReader) pair(into *[2][]byte) {
	for f := r.nested(); f.next(); {
		if f.number <= 2 && f.data != nil {
			into[f.number-1] = f.data
		}
	}
}

// wireTime is a Timestamp or a Duration.
type wireTime struct {
	set            bool
	seconds, nanos int64
}

func (r *fieldReader) time(into *wireTime) {
	into.set = true
	for f := r.nested(); f.next(); {
		if f.number == 1 && f.data == nil {
			into.seconds = f.value
		} else if f.number == 2 && f.data == nil {
			into.nanos = int64(int32(f.value))
		}
	}
}

// maxSeconds is the end of the year 9999, the limit of a Timestamp.
const maxSeconds = 253402300799

func (t wireTime) valid() bool {
	return t.seconds >= 0 && t.seconds <= maxSeconds && t.nanos >= 0 && t.nanos < 1e9
}

func (t wireTime) millis() int64 { return t.seconds*1000 + t.nanos/1e6 }

func appendInt(dst []byte, field protowire.Number, v int64) []byte {
	return protowire.AppendVarint(protowire.AppendTag(dst, field, protowire.VarintType), uint64(v))
}

func appendBytes[T string | []byte](dst []byte, field protowire.Number, v T) []byte {
	return append(protowire.AppendVarint(protowire.AppendTag(dst, field, protowire.BytesType), uint64(len(v))), v...)
}

// appendOptional leaves an empty value out.
func appendOptional(dst []byte, field protowire.Number, v []byte) []byte {
	if len(v) == 0 {
		return dst
	}
	return appendBytes(dst, field, v)
}

// beginNested starts a length-delimited field. The caller appends its content, and passes start to endNested.
func beginNested(dst []byte, field protowire.Number) (out []byte, start int) {
	dst = append(protowire.AppendTag(dst, field, protowire.BytesType), 0)
	return dst, len(dst)
}

func endNested(dst []byte, start int) []byte {
	n := len(dst) - start
	if extra := protowire.SizeVarint(uint64(n)) - 1; extra > 0 {
		dst = append(dst, make([]byte, extra)...)
		copy(dst[start+extra:], dst[start:])
	}
	binary.PutUvarint(dst[start-1:], uint64(n))
	return dst
}

func appendPair(dst []byte, field protowire.Number, first, second []byte) []byte {
	dst, start := beginNested(dst, field)
	return endNested(appendBytes(appendBytes(dst, 1, first), 2, second), start)
}

// appendTimestamp clamps a time to the range that clients accept.
func appendTimestamp(dst []byte, field protowire.Number, ms int64) []byte {
	ms = min(max(ms, 0), maxSeconds*1000)
	dst, start := beginNested(dst, field)
	return endNested(appendInt(appendInt(dst, 1, ms/1000), 2, ms%1000*1e6), start)
}
