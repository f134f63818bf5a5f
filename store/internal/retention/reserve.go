package retention

import (
	"fmt"
	"sync"
	"sync/atomic"
	"syscall"

	"skylark/internal/vfs"
	"skylark/store/internal/base"
)

// The space above DiskSpaceWarningLevelRatio is a reserve for the broker's own writes. Three things protect it:
//
//   - The disk is checked whenever a log file is made, so producers cannot fill it between two rounds.
//   - The log leaves a floor of free space to checkpoints, tables and archives. It takes that only to move waiting messages
//     out of an expired file.
//   - A ballast file is given up when other programs have taken the space.

const (
	// The floor is half of the reserve, and at most this share of the disk.
	maxFloorPercent = 5
	// The log never takes this fraction of the floor, since a deletion needs checkpoints.
	keptFloorShare = 16
	// The ballast is less than the gap between the default marks, so giving it up lets no producer in.
	ballastPercent, ballastFiles, maxBallastBytes = 4, 16, 64 << 20
)

var errFloor = fmt.Errorf("store: the rest of the disk is kept until a log file expires: %w", syscall.ENOSPC)

type reserve struct {
	filesWhenFull atomic.Int64 // of the log, when producers were first refused
	noSpare       atomic.Bool  // the disk had no room for the last log file that was wanted
	atFloor       atomic.Bool  // that file needed the floor
	expiredHeld   atomic.Bool  // messages wait in an expired file

	watching sync.Mutex // held by WatchDisk
	// ballast has no name, so a stop or a crash frees its space for the next start. It belongs to the service's goroutine.
	ballast vfs.File
}

// checkFloor fails if another log file would leave less room than the log has taken from the reserve.
func (c *Service) checkFloor() error {
	var floor, left int64
	if files := len(c.files.List()); files > 1 && c.flags.Has(base.FlagDiskFull) {
		disk, _ := c.o.FS.Usage(c.o.CommitLogDir) // a disk of unknown size has no floor
		taken := (int64(files) - c.filesWhenFull.Load()) * c.files.FileSize
		floor, left = min(taken, int64(disk.TotalBytes/100*maxFloorPercent)), int64(disk.FreeBytes)-c.files.FileSize
	}
	atFloor := floor > 0 && left < floor
	if c.atFloor.Store(atFloor); atFloor && (!c.expiredHeld.Load() || left < floor/keptFloorShare) {
		return errFloor
	}
	return nil
}

// GuardLogFile runs the creation of a log file, unless that would go below the floor.
func (c *Service) GuardLogFile(create func() error) error {
	if err := c.checkFloor(); err != nil {
		return err
	}
	err := create()
	c.noSpare.Store(base.IsDiskFull(err) && len(c.files.List()) > 1) // a sole file never expires
	if c.WatchDisk(); c.flags.Has(base.FlagsOfFullDisk) {
		c.lookSoon()
	}
	return err
}

// lacksSpare reports whether the current log file is the last that fits. Its rest is the reserve then.
func (c *Service) lacksSpare() bool {
	if !c.noSpare.Load() {
		return false
	}
	disk, err := c.o.FS.Usage(c.o.CommitLogDir)
	return err == nil && int64(disk.FreeBytes) < c.files.FileSize
}

// adjustBallast takes the ballast while there is room, and gives it up when it is needed.
func (c *Service) adjustBallast() {
	disk, err := c.o.FS.Usage(c.o.RootDir)
	if err != nil {
		return // WatchDisk reports it
	}
	size := min(int64(disk.TotalBytes/100*ballastPercent), ballastFiles*c.files.FileSize, maxBallastBytes)
	limits, free := limitsOf(c.o), int64(disk.FreeBytes)-c.files.FileSize
	switch {
	case c.ballast != nil && disk.UsedRatio > limits.warning && free < size:
		c.o.Log.Warn("the disk is nearly used up; the space that was set aside is released", "freeBytes", disk.FreeBytes)
		c.dropBallast()
	case c.ballast == nil && size > 0 && free > 2*size &&
		disk.UsedRatio+float64(size)/float64(disk.TotalBytes) < min(limits.forcibly, limits.warning):
		if c.ballast, err = vfs.Ballast(c.o.FS, c.o.RootDir, size); err != nil {
			c.o.Log.Debug("no space is set aside for a full disk", "err", err)
		}
	}
}

func (c *Service) dropBallast() {
	if c.ballast != nil {
		_ = c.ballast.Close() // it has no content
		c.ballast = nil
	}
}
