package queuefile

import (
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	"skylark/internal/vfs"
	"skylark/store/internal/base"
	"skylark/store/internal/mapped"
)

// maxSingleSyncs is the number of changed files above which the whole file system is synced instead: a sync of its own
// costs each file ten times as much CPU as its write, and a wait for the disk.
const maxSingleSyncs = 1024

func (b *Files) changed(file segment, newName bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.unsynced[file] = newName || b.unsynced[file]
}

func (b *Files) changedDirs(dirs ...string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, dir := range dirs {
		b.unsyncedDirs[dir] = true
	}
}

func (b *Files) Sync() error {
	b.syncMu.Lock()
	defer b.syncMu.Unlock()
	b.mu.Lock()
	files, dirs := b.unsynced, b.unsyncedDirs
	b.unsynced, b.unsyncedDirs = map[segment]bool{}, map[string]bool{}
	b.mu.Unlock()
	if b.syncErr != nil {
		return b.syncErr
	}
	if len(files) > maxSingleSyncs && b.syncFileSystems(files) == nil {
		clear(files)
	}
	err := b.syncEach(files, dirs)
	if !base.IsKernelLimit(err) {
		b.syncErr = err
		return err
	}
	for file, newName := range files {
		b.changed(file, newName)
	}
	b.changedDirs(slices.Collect(maps.Keys(dirs))...)
	return err
}

// syncFileSystems syncs that of each part, which may be a volume of its own.
func (b *Files) syncFileSystems(files map[segment]bool) error {
	var done [len(dirNames)]bool
	for file := range files {
		if done[file.Part] {
			continue
		}
		f, err := b.fs.Open(b.path(file))
		if err == nil {
			done[file.Part], err = true, errors.Join(vfs.SyncFileSystem(f), f.Close())
		}
		if base.IgnoreNotExist(err) != nil {
			return err
		}
	}
	return nil
}

// syncEach syncs files and directories; those that were deleted meanwhile need nothing. A few are synced one by one, which
// leaves the disk to the log.
func (b *Files) syncEach(files map[segment]bool, dirs map[string]bool) error {
	for file, newName := range files {
		if newName {
			dir := b.Location(file.Stream)
			dirs[dir], dirs[path.Dir(dir)], dirs[b.roots[file.Part]], dirs[b.o.RootDir] = true, true, true, true
		}
	}
	workers := min(1+len(files)/32, base.DiskWorkers)
	err := base.ForEach(slices.Collect(maps.Keys(files)), workers, func(file segment) error {
		f, err := b.fs.Open(b.path(file))
		if err == nil {
			err = errors.Join(f.Sync(), f.Close())
		}
		return base.IgnoreNotExist(err)
	})
	if err != nil {
		return fmt.Errorf("store: %w", err)
	}
	return base.ForEach(slices.Sorted(maps.Keys(dirs)), workers, func(dir string) error { return mapped.SyncDirs(b.fs, dir) })
}
