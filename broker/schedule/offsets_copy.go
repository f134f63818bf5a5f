package schedule

import (
	"encoding/binary"
	"hash/crc32"
	"maps"

	"skylark/codec/fastjson"
	"skylark/internal/vfs"
)

// One flipped bit can turn an offset in delayOffset.json into a larger one, which would skip messages. Java's file has no
// checksum, so a copy lies beside it: the CRC-32 of the JSON text in 4 bytes, then the text.
const copySuffix = ".copy"

func (s *ScheduleMessageService) saveCopy(f *offsetFile) error {
	text, err := fastjson.Marshal(f)
	if err != nil {
		return err
	}
	data := append(binary.BigEndian.AppendUint32(nil, crc32.ChecksumIEEE(text)), text...)
	return vfs.WriteFileAtomic(s.o.FS, s.o.File+copySuffix, data, false)
}

// correctByCopy corrects the offsets of f that are missing or beyond those of an intact copy of the same version.
func (s *ScheduleMessageService) correctByCopy(f *offsetFile) {
	data, err := vfs.ReadFile(s.o.FS, s.o.File+copySuffix)
	if err != nil || len(data) < 4 || binary.BigEndian.Uint32(data) != crc32.ChecksumIEEE(data[4:]) {
		return
	}
	var good offsetFile
	if fastjson.Unmarshal(data[4:], &good) != nil || good.DataVersion != f.DataVersion || s.rewritten(f) {
		return
	}
	for lv, at := range f.OffsetTable {
		if want, ok := good.OffsetTable[lv]; ok && at < want { // this only repeats messages, and an operator may want that
			good.OffsetTable[lv] = at
		}
	}
	if !maps.Equal(good.OffsetTable, f.OffsetTable) {
		s.o.Log.Error("delay offsets differ from their copy, which is used", "file", s.o.File, "found", f.OffsetTable,
			"used", good.OffsetTable)
		f.OffsetTable = good.OffsetTable
		s.dirty.Store(true)
	}
}

// rewritten reports whether the file was written again without a new version, as Java does. Its backup then has that version
// too.
func (s *ScheduleMessageService) rewritten(f *offsetFile) bool {
	var backup offsetFile
	text, err := vfs.ReadFile(s.o.FS, s.o.File+vfs.BackupSuffix)
	return err == nil && fastjson.Unmarshal(text, &backup) == nil && backup.DataVersion == f.DataVersion
}
