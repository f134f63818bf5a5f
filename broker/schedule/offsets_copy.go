package schedule

import (
	"maps"

	"skylark/codec/fastjson"
	"skylark/internal/persist"
)

// file is delayOffset.json. It has no checksum, and one flipped bit can turn an offset into a larger one, which would skip
// messages. So a sealed copy lies beside it.
func (s *ScheduleMessageService) file() persist.File[offsetFile] {
	parse := func(text []byte) (f offsetFile, err error) {
		err = fastjson.Unmarshal(text, &f)
		return f, err
	}
	return persist.File[offsetFile]{FS: s.o.FS, Path: s.o.File, Parse: parse, CopySeal: persist.Prefix32}
}

func (s *ScheduleMessageService) saveCopy(f *offsetFile) error {
	text, err := fastjson.Marshal(f)
	if err != nil {
		return err
	}
	return s.file().Write(text, persist.Copy)
}

// correctByCopy corrects the offsets of f that are missing or beyond those of an intact copy of the same version.
func (s *ScheduleMessageService) correctByCopy(f *offsetFile) {
	copied := s.file().Read(persist.Copy)
	good := copied.Value
	if copied.Err != nil || good.DataVersion != f.DataVersion {
		return
	}
	if backup := s.file().Read(persist.Backup); backup.Err == nil && backup.Value.DataVersion == f.DataVersion {
		return // the file was written again without a new version, as Java does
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
