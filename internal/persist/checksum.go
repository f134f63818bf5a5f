package persist

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"skylark/codec/fastjson"
	"skylark/internal/vfs"
)

// ChecksumSuffix names the file that holds the checksum of a table's file.
//
// A flipped bit can turn a digit or a letter into another one, and the table still parses. Java's format has
// no room for a checksum, so a file beside it holds the length, the CRC-32 and the CRC-32C of the last text
// that SaveChecked wrote, 4 bytes each. The first CRC locates one flipped bit, and the second confirms it;
// earlier releases left the second out. Any other difference is logged and accepted, because Java's broker,
// an earlier release and an operator all write the table without its checksum.
const ChecksumSuffix = ".crc"

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksumOf(text []byte) []byte {
	sum := binary.BigEndian.AppendUint32(nil, uint32(len(text)))
	sum = binary.BigEndian.AppendUint32(sum, crc32.ChecksumIEEE(text))
	return binary.BigEndian.AppendUint32(sum, crc32.Checksum(text, castagnoli))
}

// SaveChecked is Save with a checksum, which Load and Check verify. With both, the backup gets the new
// content too.
func SaveChecked(fsys vfs.FS, path string, v any, both bool) error {
	text, err := fastjson.MarshalPretty(v)
	if err == nil && both { // the newline tells verify that this is not the file's earlier content
		err = vfs.WriteFileAtomic(fsys, path+Backup, append(text, '\n'), false)
	}
	if err == nil {
		err = vfs.WriteFileAtomic(fsys, path, text, !both)
	}
	if err != nil {
		return fmt.Errorf("persist: %s: %w", path, err)
	}
	// The change is durable, so it must not be reported as failed. An old checksum does no harm.
	_ = vfs.WriteFileAtomic(fsys, path+ChecksumSuffix, checksumOf(text), false)
	return nil
}

// verdict is the result of comparing a file with its checksum.
type verdict uint8

const (
	asWritten verdict = iota // or there is no checksum, or a broker wrote the file after it
	corrected                // one bit had flipped
	foreign                  // it differs in some other way
)

// verify compares the text of a file with its checksum, and corrects a flipped bit in place.
func verify(fsys vfs.FS, path string, text []byte) verdict {
	sum, _ := vfs.ReadFile(fsys, path+ChecksumSuffix) // what cannot be read verifies nothing
	matches := func(b []byte) bool { return bytes.HasPrefix(checksumOf(b), sum) }
	if len(sum) != 8 && len(sum) != 12 || matches(text) {
		return asWritten
	}
	backup, _ := vfs.ReadFile(fsys, path+Backup)
	if bytes.Equal(bytes.TrimSuffix(backup, []byte("\n")), text) || matches(backup) {
		return asWritten // by Java's broker, or by one that crashed before the checksum
	}
	bit := -1
	if binary.BigEndian.Uint32(sum) == uint32(len(text)) {
		bit = flippedBit(text, binary.BigEndian.Uint32(sum[4:]))
	}
	if bit >= 0 {
		if text[bit/8] ^= 1 << (bit % 8); matches(text) {
			return corrected
		}
		text[bit/8] ^= 1 << (bit % 8)
	}
	if isNewer(fsys, path+Backup, path+ChecksumSuffix) {
		return asWritten // only brokers write the backup, and this one does so before the checksum
	}
	return foreign
}

func isNewer(fsys vfs.FS, name, than string) bool {
	a, errA := fsys.Stat(name)
	b, errB := fsys.Stat(than)
	return errA == nil && errB == nil && a.ModTime().After(b.ModTime())
}

// HasFlippedBit reports whether Load corrects the file at path. The file stays as it is until it is saved.
func HasFlippedBit(fsys vfs.FS, path string) bool {
	text, err := vfs.ReadFile(fsys, path)
	return err == nil && verify(fsys, path, text) == corrected
}

// flippedBit returns the bit of text whose flip gives it the checksum want, or -1. A CRC is linear: flipping
// the last bit changes it by the polynomial, and flipping each earlier bit by one more shift of the register.
func flippedBit(text []byte, want uint32) int {
	difference, change := crc32.ChecksumIEEE(text)^want, uint32(crc32.IEEE)
	for bit := 8*len(text) - 1; bit >= 0 && difference != 0; bit-- {
		if change == difference {
			return bit
		}
		change = change>>1 ^ change&1*crc32.IEEE
	}
	return -1
}
