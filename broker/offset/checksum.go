package offset

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"skylark/codec/body"
	"skylark/codec/fastjson"
	"skylark/internal/vfs"
)

// A flipped bit can turn a digit of the offset file into another one. The file still parses, and a group, the revive service
// or the transactions skip messages. Java's format has no room for a checksum, so a file beside it holds the length and the
// CRC-32 of the last text that this broker wrote, 4 bytes each. That is enough to find one flipped bit.
const checksumSuffix = ".crc"

// save writes the offsets, then their checksum. After a deletion the backup gets the new offsets too: those of a deleted
// topic would skip messages of the next one.
func (m *Manager) save(w *body.ConsumerOffsetSerializeWrapper, deleted bool) error {
	text, err := fastjson.MarshalPretty(w)
	if err == nil && deleted { // the newline tells correct that this is not the file's earlier content
		err = vfs.WriteFileAtomic(m.o.FS, m.file()+vfs.BackupSuffix, append(text, '\n'), false)
	}
	if err == nil {
		err = vfs.WriteFileAtomic(m.o.FS, m.file(), text, !deleted)
	}
	if err == nil {
		sum := binary.BigEndian.AppendUint32(nil, uint32(len(text)))
		sum = binary.BigEndian.AppendUint32(sum, crc32.ChecksumIEEE(text))
		err = vfs.WriteFileAtomic(m.o.FS, m.file()+checksumSuffix, sum, false)
	}
	if err != nil {
		return fmt.Errorf("offset: %s: %w", m.file(), err)
	}
	return nil
}

// correct replaces w, which was loaded from the file, if that differs in one bit from what was written.
func (m *Manager) correct(w *body.ConsumerOffsetSerializeWrapper) {
	sum, _ := vfs.ReadFile(m.o.FS, m.file()+checksumSuffix) // what cannot be read corrects nothing
	text, _ := vfs.ReadFile(m.o.FS, m.file())
	if len(sum) != 8 || binary.BigEndian.Uint32(sum) != uint32(len(text)) {
		return
	}
	want := binary.BigEndian.Uint32(sum[4:])
	bit := flippedBit(text, want)
	if bit < 0 {
		return
	}
	backup, _ := vfs.ReadFile(m.o.FS, m.file()+vfs.BackupSuffix)
	if bytes.Equal(backup, text) || crc32.ChecksumIEEE(backup) == want {
		return // a broker wrote it: Java's, or one that crashed before the checksum
	}
	text[bit/8] ^= 1 << (bit % 8)
	var good body.ConsumerOffsetSerializeWrapper
	if fastjson.UnmarshalTables(text, &good) == nil {
		m.o.Log.Error("a flipped bit in the consumer offsets was corrected", "file", m.file(), "position", bit/8)
		*w = good
		m.commits.Add(1)
	}
}

// flippedBit returns the bit of text whose flip gives it the checksum want, or -1. A CRC is linear: flipping the last bit
// changes it by the polynomial, and flipping each earlier bit by one more shift of the register.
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
