package wal

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path"

	"skylark/internal/vfs"
)

const (
	syncedName  = "synced"
	syncedBytes = 12
)

// readSynced returns the sequence number of the last batch that is known to have been durable, or 0.
func (w *WAL) readSynced() (uint64, error) {
	file := path.Join(w.o.Dir, syncedName)
	data, err := vfs.ReadFile(w.o.FS, file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return 0, nil
	case err != nil:
		return 0, fmt.Errorf("wal: %w", err)
	case len(data) < syncedBytes || crc32.Checksum(data[:8], castagnoli) != binary.BigEndian.Uint32(data[8:]):
		w.o.Log.Warn("the mark of the durable end of the controller's log is damaged and will be rewritten", "file", file)
		return 0, nil
	}
	return binary.BigEndian.Uint64(data), nil
}

// markSynced records that the batches up to sequence are durable. Its first call also syncs the directory, in which a
// killed process may have left names that are not durable.
func (w *WAL) markSynced(sequence uint64) error {
	if w.synced == nil {
		f, err := w.o.FS.OpenReadWrite(path.Join(w.o.Dir, syncedName))
		if err != nil {
			return err
		}
		w.synced = f
		if err := w.o.FS.SyncDir(w.o.Dir); err != nil {
			return err
		}
	}
	data := binary.BigEndian.AppendUint64(nil, sequence)
	data = binary.BigEndian.AppendUint32(data, crc32.Checksum(data, castagnoli))
	if _, err := w.synced.WriteAt(data, 0); err != nil {
		return err
	}
	return w.synced.Sync()
}
