package index

import "encoding/binary"

// The times of copies (see package record) are in no order, so they stay out of the header. Their range stands in entry 0,
// which Java does not use, and each has an absolute time in place of its seconds. Java takes that for the far future,
// and goes on along the chain.
const (
	copyBit = 1 << 30
	// copyShift makes units of about 4 s, which last until the year 2109.
	copyShift      = 12
	copyRangeBytes = 8
)

// copyTime is what the entry of a copy has for its seconds.
func copyTime(millis int64) int32 { return copyBit | int32(min(max(millis>>copyShift, 0), copyBit-1)) }

// copyRange includes the copyTime of each copy in a file. It is zero if there is none.
type copyRange struct{ first, last int32 }

func decodeCopyRange(b []byte) copyRange {
	return copyRange{int32(binary.BigEndian.Uint32(b)), int32(binary.BigEndian.Uint32(b[4:]))}
}

func (r copyRange) encode() []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(nil, uint32(r.first)), uint32(r.last))
}

func (r copyRange) with(t int32) copyRange {
	if r == (copyRange{}) {
		return copyRange{t, t}
	}
	return copyRange{min(r.first, t), max(r.last, t)}
}

// matches reports whether a copy may have been stored in [begin, end].
func (r copyRange) matches(begin, end int64) bool {
	return copyTime(begin) <= r.last && copyTime(end) >= r.first
}
