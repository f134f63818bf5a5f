package ha

import (
	"encoding/binary"
	"math/bits"

	"skylark/codec"
)

// secondByte is what a slave asks for to get a log from offset 0 on, because a master answers 0 with its last file.
const secondByte = 1

// restoreFirstByte fills in b[0], the high byte of a record's size. It follows from the length of the body, since the rest
// of a record is shorter than 16 MiB. The result is false while b is too short.
func restoreFirstByte(b []byte) bool {
	const sysFlagAt, bodyLengthAt, longerHostBytes = 36, 84, 12
	if len(b) < bodyLengthAt {
		return false
	}
	be := binary.BigEndian
	v6 := be.Uint32(b[sysFlagAt:]) & uint32(codec.SysFlagBornHostV6|codec.SysFlagStoreHostV6)
	at := bodyLengthAt + longerHostBytes*bits.OnesCount32(v6)
	if len(b) < at+4 {
		return false
	}
	body := be.Uint32(b[at:])
	b[0] = byte((body + (be.Uint32(b)-body)&(1<<24-1)) >> 24)
	return true
}
