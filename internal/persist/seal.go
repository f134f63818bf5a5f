package persist

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
)

// Seal is a way to store a CRC-32 with some content. Binary numbers are big-endian.
type Seal uint8

const (
	NoSeal    Seal = iota
	Prefix32       // 4 bytes before the content
	Suffix32       // 4 bytes after it
	Suffix64       // 8 bytes after it
	HexLine        // a newline, then a line of 8 hex digits
	NamedLine      // a line of "crc " and 8 hex digits
)

var errChecksum = errors.New("wrong checksum")

func (s Seal) appendSum(b, content []byte) []byte {
	switch sum := crc32.ChecksumIEEE(content); s {
	case Prefix32, Suffix32:
		return binary.BigEndian.AppendUint32(b, sum)
	case Suffix64:
		return binary.BigEndian.AppendUint64(b, uint64(sum))
	case HexLine:
		return fmt.Appendf(b, "\n%08x\n", sum)
	case NamedLine:
		return fmt.Appendf(b, "crc %08x\n", sum)
	}
	return b
}

// Wrap returns content with its checksum. Like append, it may use the spare capacity of content.
func (s Seal) Wrap(content []byte) []byte {
	if s == Prefix32 {
		return append(s.appendSum(nil, content), content...)
	}
	return s.appendSum(content, content)
}

// Open returns the content of what Wrap made, and whether it is intact.
func (s Seal) Open(data []byte) (content []byte, ok bool) {
	n := min(len(s.appendSum(nil, nil)), len(data))
	content, sum := data[:len(data)-n], data[len(data)-n:]
	if s == Prefix32 {
		sum, content = data[:n], data[n:]
	}
	return content, bytes.Equal(sum, s.appendSum(nil, content))
}
