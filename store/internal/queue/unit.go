package queue

import (
	"encoding/binary"
	"math"
)

const (
	// UnitHeaderBytes is the length of a unit without its bit map.
	UnitHeaderBytes = 20
	// MaxUnitBytes is Java's limit of a unit.
	MaxUnitBytes = math.MaxInt16
	// MaxExtOffset is the last position that has an address.
	MaxExtOffset = math.MinInt32 - 1 - math.MinInt64
)

// ExtAddress is the tagsCode that stands for a position among the units (Java decorate), ExtOffset the way back.
func ExtAddress(offset int64) int64 { return offset + math.MinInt64 }
func ExtOffset(address int64) int64 { return address - math.MinInt64 }

// AppendUnit encodes a unit, which is what ConsumeQueueExt keeps of a message, all big-endian:
//
//	offset  size  field
//	0       2     length of the unit, 20 + n
//	2       8     tagsCode: what the ConsumeQueue entry would say
//	10      8     store time of the message, ms
//	18      2     n, 0 without a bit map
//	20      n     bit map: the bits of every SQL92 consumer whose condition the message fits (package filter)
//
// A unit does not cross files and the last 4 bytes of a file stay free; where the next one does not fit, a length of -1
// says that the rest is unused.
func AppendUnit(b []byte, u Unit) []byte {
	be := binary.BigEndian
	b = be.AppendUint16(b, uint16(UnitHeaderBytes+len(u.BitMap)))
	b = be.AppendUint64(b, uint64(u.TagsCode))
	b = be.AppendUint64(b, uint64(u.StoreTimestamp))
	b = be.AppendUint16(b, uint16(len(u.BitMap)))
	return append(b, u.BitMap...)
}

// UnitSize is the length of the unit at the start of b, 0 if none stands there: nothing was written, or not all of it
// reached the disk.
func UnitSize(b []byte) int {
	if len(b) < UnitHeaderBytes {
		return 0
	}
	size := int(int16(binary.BigEndian.Uint16(b)))
	n := int(int16(binary.BigEndian.Uint16(b[18:])))
	if n < 0 || size != UnitHeaderBytes+n {
		return 0
	}
	return size
}

// DecodeUnit reads the unit at the start of b; false if it is none.
func DecodeUnit(b []byte) (u Unit, ok bool) {
	size := UnitSize(b)
	if size == 0 || size > len(b) {
		return u, false
	}
	u.TagsCode = int64(binary.BigEndian.Uint64(b[2:]))
	u.StoreTimestamp = int64(binary.BigEndian.Uint64(b[10:]))
	u.BitMap = b[UnitHeaderBytes:size:size]
	return u, true
}
