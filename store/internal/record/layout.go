package record

import (
	"encoding/binary"

	"skylark/codec"
)

// Plain finds topic, properties and end of a plain record at the start of b. false: it is another kind of record, or
// none.
func Plain(b []byte) (topicAt, propertiesAt, size int, ok bool) {
	be := binary.BigEndian
	if len(b) < codec.MinRecordBytes {
		return 0, 0, 0, false
	}
	size, magic := codec.RecordSize(b)
	if magic != codec.MagicV1 || size < codec.MinRecordBytes || size > len(b) {
		return 0, 0, 0, false
	}
	const v6 = codec.SysFlagBornHostV6 | codec.SysFlagStoreHostV6
	if int32(be.Uint32(b[SysFlagAt:]))&v6 != 0 {
		return 0, 0, 0, false
	}
	body := int(int32(be.Uint32(b[BodyAt:])))
	topicAt = BodyAt + 4 + body + 1
	if body < 0 || topicAt > size {
		return 0, 0, 0, false
	}
	topic := int(int8(b[topicAt-1]))
	propertiesAt = topicAt + topic + 2
	if topic < 0 || propertiesAt > size || propertiesAt+int(int16(be.Uint16(b[propertiesAt-2:]))) != size {
		return 0, 0, 0, false
	}
	return topicAt, propertiesAt, size, true
}

// Sizes, and positions in a record that are read without parsing it.
const (
	// MinBytes is the smallest record that can be in a log: its topic has one byte.
	MinBytes = codec.MinRecordBytes + 1
	// Overhead is how much longer than MaxMessageSize a record may be (Java MessageExtEncoder: 64 KiB).
	Overhead = 64 << 10

	QueueIDAt              = 12
	FlagAt                 = 16
	QueueOffsetAt          = 20
	SysFlagAt              = 36
	recordStoreTimestampAt = 56 // 12 more with an IPv6 born host
	TimeBytes              = recordStoreTimestampAt + 12 + 8
	// BodyAt is behind store host, reconsume times and transaction offset, with IPv4 hosts.
	BodyAt = recordStoreTimestampAt + 8 + 8 + 4 + 8
	markAt = BodyAt - 8
)

// StoreTimestamp reads the store timestamp of a record of which b has at least TimeBytes.
func StoreTimestamp(b []byte) int64 {
	at := recordStoreTimestampAt
	if int32(binary.BigEndian.Uint32(b[SysFlagAt:]))&codec.SysFlagBornHostV6 != 0 {
		at += 12
	}
	return int64(binary.BigEndian.Uint64(b[at:]))
}

func PhyOffset(rec []byte) int64 { return int64(binary.BigEndian.Uint64(rec[28:])) }

// OffsetAndTime reads where a record, of which at least MinRecordBytes are there, says that it is, and its store time.
func OffsetAndTime(b []byte) (p codec.PhyOffset, storeTimestamp int64) {
	be := binary.BigEndian
	at := recordStoreTimestampAt
	if int32(be.Uint32(b[SysFlagAt:]))&codec.SysFlagBornHostV6 != 0 {
		at += 12
	}
	return codec.PhyOffset(be.Uint64(b[28:])), int64(be.Uint64(b[at:]))
}
