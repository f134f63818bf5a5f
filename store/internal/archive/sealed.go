package archive

import (
	"encoding/json"
	"errors"
	"path"

	"skylark/internal/persist"
	"skylark/store/internal/base"
)

// The small files of this package are JSON that is followed by a checksum line.

func parseSealed[T any](data []byte) (v T, err error) {
	text, ok := persist.HexLine.Open(data)
	if !ok {
		return v, errors.New("wrong checksum")
	}
	err = json.Unmarshal(text, &v)
	return v, err
}

func writeSealed[T any](file persist.File[T], v T) error {
	text, _ := json.Marshal(v) // plain structs
	return file.Write(persist.HexLine.Wrap(text), persist.Main)
}

// removeSealed also syncs if the file is gone, because the sync of an earlier call may have failed.
func removeSealed[T any](file persist.File[T]) error {
	return errors.Join(base.IgnoreNotExist(file.FS.Remove(file.Path)), file.FS.SyncDir(path.Dir(file.Path)))
}
