package doctor

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"skylark/config"
	"skylark/internal/textenc"
	"skylark/internal/vfs"
)

// slowSync is the time of one fsync from which SYNC_FLUSH disappoints.
const slowSync = 50 * time.Millisecond

func directories(set *config.Set) (all []Finding) {
	c := set.Store()
	if err := set.Check(vfs.OS); err != nil {
		all = append(all, failure("settings", err, ""))
	}
	all = append(all, directory(c.StorePathRootDir, c)...)
	for _, dir := range textenc.SplitList(c.StorePathCommitLog, ",") {
		all = append(all, directory(dir, c)...)
	}
	return all
}

// directory checks dir or, if a start would create it, its nearest parent.
func directory(dir string, c *config.MessageStoreConfig) []Finding {
	at := filepath.Clean(dir)
	for _, err := os.Stat(at); errors.Is(err, fs.ErrNotExist) && at != filepath.Dir(at); _, err = os.Stat(at) {
		at = filepath.Dir(at)
	}
	took, err := tryWrite(at)
	usage, usageErr := vfs.OS.Usage(at)
	if err = cmp.Or(err, usageErr); err != nil {
		return []Finding{failure("file system", fmt.Errorf("%s: %w", dir, err),
			"the broker's user needs a directory in which it can write and map files")}
	}
	kind, flaw := fileSystem(at)
	return []Finding{
		finding("file system", "%s is on %s; a sync took %v", dir, kind, took.Round(10*time.Microsecond)).
			when(flaw != "", Warn, "%s; use a volume with ext4 or XFS", flaw).
			when(took > slowSync && c.FlushDiskType == config.SyncFlush, Warn, "with SYNC_FLUSH each send waits that long"),
		space(dir, usage, c),
	}
}

func space(dir string, u vfs.DiskUsage, c *config.MessageStoreConfig) Finding {
	used := int(math.Round(u.UsedRatio * 100))
	return finding("disk space", "%s has %d MiB free; %d %% are used", dir, u.FreeBytes>>20, used).
		when(u.FreeBytes < uint64(c.MappedFileSizeCommitLog), Fail, "a log file needs %d MiB", c.MappedFileSizeCommitLog>>20).
		when(used > c.DiskSpaceWarningLevelRatio, Fail, "sends are refused above diskSpaceWarningLevelRatio").
		when(used > c.DiskMaxUsedSpaceRatio, Warn, "that is above diskMaxUsedSpaceRatio; add space or lower fileReservedTime")
}

// tryWrite writes, maps and syncs a page of a file without a name, and returns the time of the sync.
func tryWrite(dir string) (time.Duration, error) {
	f, err := os.CreateTemp(dir, ".skylark-doctor")
	if err != nil {
		return 0, err
	}
	defer f.Close()
	if err := os.Remove(f.Name()); err != nil {
		return 0, err
	}
	if _, err := f.Write(make([]byte, os.Getpagesize())); err != nil {
		return 0, err
	}
	page, err := syscall.Mmap(int(f.Fd()), 0, os.Getpagesize(), syscall.PROT_READ|syscall.PROT_WRITE, syscall.MAP_SHARED)
	if err != nil {
		return 0, fmt.Errorf("mmap: %w", err)
	}
	began := time.Now()
	err = f.Sync()
	return time.Since(began), errors.Join(err, syscall.Munmap(page))
}
