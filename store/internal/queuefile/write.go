package queuefile

import (
	"errors"
	"fmt"
	iofs "io/fs"
	"path"
	"slices"
	"syscall"

	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/mapped"
	"skylark/store/internal/queue"
)

// changesPerWorker keeps small batches on one goroutine.
const changesPerWorker = 512

func (b *Files) Apply(changes ...queue.Change) error {
	if len(changes) == 1 {
		return b.apply(changes[0])
	}
	return base.ForEach(slices.Collect(slices.Chunk(changes, changesPerWorker)), base.DiskWorkers,
		func(changes []queue.Change) error {
			for _, c := range changes {
				if err := b.apply(c); err != nil {
					return err
				}
			}
			return nil
		})
}

func (b *Files) apply(c queue.Change) error {
	size := b.SegmentBytes(c.Part)
	switch c.Op {
	case queue.Touch:
		for from := c.Pos - c.Pos%size; from < c.End; from += size {
			b.changed(segment{c.Stream, from}, from >= c.Pos)
		}
		return nil
	case queue.DropFrom:
		return b.dropFrom(c.Stream, c.Pos)
	case queue.DropBefore:
		return b.dropBefore(c.Stream, c.Pos)
	}
	return queue.Split(c.Data, c.Pos, size, func(part []byte, from, at int64) error {
		if c.Op == queue.Append { // Java ends a queue at the first zero entry, and a crash may have left others there
			part = slices.Concat(part, mapped.ZeroBytes[:min(c.Part.ItemBytes(), size-at-int64(len(part)))])
		}
		return b.edit(segment{c.Stream, from}, at == 0, func(f vfs.File) error {
			_, err := f.WriteAt(part, at)
			if c.Op == queue.Overwrite && errors.Is(err, syscall.EIO) {
				// The repair still fails. It must begin again, because its audit has not seen the zeros.
				_, clearErr := b.clearUnreadable(segment{c.Stream, from})
				return errors.Join(err, clearErr)
			}
			return err
		})
	})
}

// edit opens a file for one change. A missing or short one gets its length first. newName tells that the name may not be
// durable even if the file exists.
func (b *Files) edit(file segment, newName bool, change func(f vfs.File) error) error {
	name, size := b.path(file), b.SegmentBytes(file.Part)
	f, err := b.fs.OpenReadWrite(name)
	if errors.Is(err, iofs.ErrNotExist) {
		if err = b.fs.MkdirAll(path.Dir(name)); err == nil {
			f, err = b.fs.OpenReadWrite(name)
		}
	}
	if err != nil {
		return fmt.Errorf("store: %w", err)
	}
	info, err := f.Stat()
	if err == nil && info.Size() < size {
		newName, err = true, f.Truncate(size)
	}
	if err == nil {
		err = change(f)
	}
	b.changed(file, newName)
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("store: %w", err)
	}
	return nil
}

// dropFrom writes zeros, because a reader's mapping would not survive a shorter file.
func (b *Files) dropFrom(s queue.Stream, pos int64) error {
	dir, size := b.Location(s), b.SegmentBytes(s.Part)
	if _, err := b.fs.Stat(dir); err != nil {
		return base.IgnoreNotExist(err)
	}
	if pos == 0 {
		defer b.changedDirs(dir, path.Dir(dir))
		return mapped.RemoveOffsetFiles(b.fs, dir)
	}
	found, err := mapped.ListOffsetFiles(b.fs, dir)
	for _, f := range slices.Backward(found) {
		if f.From >= pos {
			err = errors.Join(err, b.remove(f.Path))
		}
	}
	end, endErr := b.DataEnd(s, pos)
	if err = errors.Join(err, endErr); err != nil || end == pos {
		return err
	}
	return b.edit(segment{s, pos - pos%size}, false, func(f vfs.File) error {
		for n := int64(len(mapped.ZeroBytes)); pos < end; pos += n {
			if _, err := f.WriteAt(mapped.ZeroBytes[:min(n, end-pos)], pos%size); err != nil {
				return err
			}
		}
		return nil
	})
}

func (b *Files) dropBefore(s queue.Stream, pos int64) error {
	found, err := mapped.ListOffsetFiles(b.fs, b.Location(s))
	for _, f := range found {
		if f.From+b.SegmentBytes(s.Part) > pos {
			break
		}
		if err := b.remove(f.Path); err != nil {
			return err
		}
		b.o.FileDeleted(f.Path)
	}
	return err
}

func (b *Files) remove(name string) error {
	defer b.changedDirs(path.Dir(name))
	return base.IgnoreNotExist(b.fs.Remove(name))
}

// RemoveTopic moves the directories out of the way. If that fails, as on a full disk, they are removed in place.
func (b *Files) RemoveTopic(topic string, parts ...queue.Part) error {
	trash := path.Join(b.o.RootDir, trashDirName)
	for _, p := range parts {
		dir := path.Join(b.roots[p], topic)
		if _, err := b.fs.Stat(dir); errors.Is(err, iofs.ErrNotExist) {
			continue
		}
		if b.fs.MkdirAll(trash) != nil || b.fs.Rename(dir, path.Join(trash, fmt.Sprint(b.trashSeq.Add(1)))) != nil {
			if err := b.fs.RemoveAll(dir); err != nil {
				return fmt.Errorf("store: delete topic %s: %w", topic, err)
			}
		}
		if err := mapped.SyncDirs(b.fs, b.roots[p]); err != nil {
			return err
		}
	}
	return nil
}

func (b *Files) Purge() error {
	trash := path.Join(b.o.RootDir, trashDirName)
	names, err := b.fs.List(trash)
	for _, name := range names {
		if err := b.fs.RemoveAll(path.Join(trash, name)); err != nil {
			return fmt.Errorf("store: remove deleted queues: %w", err)
		}
	}
	return base.IgnoreNotExist(err)
}

// RemoveAll leaves foreign files alone. It is durable when it returns.
func (b *Files) RemoveAll() (err error) {
	for _, root := range b.roots {
		keys, listErr := ListQueues(b.fs, root)
		for _, k := range keys {
			topic := path.Join(root, k.Topic)
			err = errors.Join(err, mapped.RemoveOffsetFiles(b.fs, k.Dir(root)), mapped.RemoveOffsetFiles(b.fs, topic))
			b.changedDirs(k.Dir(root), topic, root)
		}
		err = errors.Join(err, listErr)
	}
	return errors.Join(err, b.Sync())
}
