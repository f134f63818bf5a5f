package queuefile

import (
	"errors"

	"skylark/internal/vfs"
	"skylark/store/internal/mapped"
	"skylark/store/internal/queue"
)

// A page that the disk cannot read can neither be mapped nor written in part. So it is overwritten whole with zeros, which
// are ordinary damage: the entries are then rebuilt from the log.

// ClearUnreadable reads all files, and reports whether it has overwritten a page or removed a file of units.
func (b *Files) ClearUnreadable() (cleared bool, err error) {
	for part := range b.roots {
		keys, listErr := b.List(queue.Part(part))
		for _, k := range keys {
			s := queue.Stream{QueueKey: k, Part: queue.Part(part)}
			found, listErr := mapped.ListOffsetFiles(b.fs, b.Location(s))
			for _, f := range found {
				did, clearErr := b.clearUnreadable(segment{s, f.From})
				cleared, err = cleared || did, errors.Join(err, clearErr)
			}
			err = errors.Join(err, listErr)
		}
		err = errors.Join(err, listErr)
	}
	return cleared, err
}

func (b *Files) clearUnreadable(file segment) (cleared bool, err error) {
	files := b.fileSet(file.Stream)
	defer files.Close()
	files.Salvage = true
	end := file.from + files.FileSize
	buf := make([]byte, min(mapped.ZeroPiece, files.FileSize))
	for p := file.from; p < end && err == nil && file.from%files.FileSize == 0; p += int64(len(buf)) {
		err = files.Read(buf[:min(int64(len(buf)), end-p)], p)
	}
	if err != nil || len(files.Unreadable) == 0 {
		return false, err
	}
	pages := files.UnreadablePages()
	b.o.Log.Error("the disk cannot read part of a queue file; the log has its entries", "file", b.path(file),
		"pages", len(pages))
	if file.Part == queue.Units { // zeros in a bit map would hide its message, whereas a missing unit is made up for
		return true, b.remove(b.path(file))
	}
	return true, mapped.EditFile(b.fs, b.path(file), func(f vfs.File) error {
		for _, page := range pages {
			if err := mapped.WriteZeros(f, page.From-file.from, page.Len()); err != nil {
				return err
			}
		}
		return nil
	})
}
