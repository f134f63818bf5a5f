package retention

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"skylark/internal/clock"
	"skylark/store/internal/base"
	"skylark/store/internal/mapped"
)

const (
	// manualDeleteRounds is how many rounds DeleteExpiredFiles lasts (Java MAX_MANUAL_DELETE_FILE_TIMES).
	manualDeleteRounds = 20
)

// diskLimits are the watermarks as shares of 1, clamped as Java clamps them.
type diskLimits struct{ maxUsed, forcibly, warning float64 }

func limitsOf(o *base.Settings) diskLimits {
	clamp := func(percent, low, high int) float64 { return float64(min(max(percent, low), high)) / 100 }
	return diskLimits{
		maxUsed:  clamp(o.Live().DiskMaxUsedSpaceRatio, 10, 95),
		forcibly: o.Live().ForciblyRatio(),
		warning:  clamp(o.Live().DiskSpaceWarningLevelRatio, 35, 90),
	}
}

// Service deletes what has expired (Java CleanCommitLogService, CleanConsumeQueueService, CorrectLogicOffsetService)
// and watches the disk. Every CleanResourceInterval, and at once when DeleteExpiredFiles asks:
//
//	disk used by more than       effect
//	DiskSpaceWarningLevelRatio   producers are refused (reserve.go), and files go as below
//	DiskSpaceCleanForciblyRatio  the oldest log files go regardless of age
//	DiskMaxUsedSpaceRatio        log files older than FileReservedTime go at any hour
//
// Between the second and the first mark the refusal of puts stays as it was. Otherwise files older than FileReservedTime
// go in the hours of DeleteWhen. A round deletes DeleteFileBatchMax log files at most, DeleteCommitLogFilesInterval apart,
// and never the last one; then the files of queues and index that point before the log. A file in which messages
// still wait goes only regardless of age (SetRetention).
//
// DeleteAtAnyHour makes every hour one of DeleteWhen. While the log is longer than LogMaxBytes its oldest files go at any
// hour and age, but never one that is still needed or that is not replicated.
//
// A file that is being read is unlinked at once, so the space is free when its last reader lets go; Java waits for
// DestroyMappedFileForcibly and then unmaps under the reader.
type Service struct {
	retention
	reserve
	// Unexpired, set before Start, has Hooks.Expired called at once.
	Unexpired bool

	o            *base.Settings
	files        *mapped.FileQueue // of the log
	flags        *base.Flags
	hooks        Hooks
	manualRounds atomic.Int32
	looked       atomic.Int64 // ms, of the last LookNow
	wakeup       chan struct{}
	look         chan struct{} // the disk is to be watched, between rounds
	stop         chan struct{}
	done         chan struct{}
}

// Hooks are what the service needs of the rest of the store.
type Hooks struct {
	QueueDir string                     // its disk is watched too
	Flush    func() error               // makes all that was put durable
	Archive  func(end int64) error      // fails while the log before end must stay, however full the disk is
	Deleting func(end int64)            // is called before a log file is deleted
	Expired  func(stop <-chan struct{}) // is called after log files were deleted
	Tick     func()                     // is called before each round

	End        func() int64        // of the log
	Replicated func() int64        // the end of what is confirmed, dispatched and copied by the slaves
	StoreTime  func(p int64) int64 // of the record at p in ms, or -1
}

func New(o *base.Settings, files *mapped.FileQueue, flags *base.Flags, hooks Hooks) *Service {
	return &Service{o: o, files: files, flags: flags, hooks: hooks,
		wakeup: make(chan struct{}, 1), look: make(chan struct{}, 1), stop: make(chan struct{}),
		done: make(chan struct{})}
}

func (c *Service) Start() {
	c.noteFinished()
	c.adjustBallast()
	go c.run()
}

func (c *Service) Close() {
	close(c.stop)
	<-c.done
}

// DeleteNow asks for the next manualDeleteRounds rounds to delete at any hour, the first at once.
func (c *Service) DeleteNow() {
	c.manualRounds.Store(manualDeleteRounds)
	base.Notify(c.wakeup)
}

// lookInterval is how often the disk is looked at while messages are refused.
const lookInterval = 500 * time.Millisecond

// LookNow has the disk watched without waiting for the next round: a put found no room for a file.
func (c *Service) LookNow() {
	now, last := clock.Steady(c.o.Clock), c.looked.Load()
	if since := now - last; since >= 0 && since < lookInterval.Milliseconds() || !c.looked.CompareAndSwap(last, now) {
		return
	}
	c.lookSoon()
}

func (c *Service) lookSoon() { base.Notify(c.look) }

func (c *Service) run() {
	defer close(c.done)
	defer c.dropBallast()
	if c.Unexpired {
		c.hooks.Expired(c.stop)
	}
	live := c.o.Live()
	ticker := c.o.Clock.NewTicker(live.CleanResourceInterval)
	defer func() { ticker.Stop() }()
	dropped := clock.Steady(c.o.Clock)
	var nextLook clock.Timer
	for {
		if nextLook != nil {
			nextLook.Stop()
		}
		if c.flags.Has(base.FlagsOfFullDisk) {
			nextLook = c.o.Clock.AfterFunc(lookInterval, c.lookSoon)
		}
		select {
		case <-c.stop:
			return
		case <-c.look:
			c.WatchDisk()
			if c.adjustBallast(); c.atFloor.Load() && c.expiredHeld.Load() {
				c.Round() // files go one by one now, and consumers wait for that
			}
			continue
		case <-live.Outdated():
			ticker.Stop()
			live = c.o.Live()
			ticker = c.o.Clock.NewTicker(live.CleanResourceInterval)
		case <-ticker.C():
		case <-c.wakeup:
		}
		c.hooks.Tick()
		c.Round()
		c.adjustBallast()
		if now := clock.Steady(c.o.Clock); now-dropped >= mapped.IdlePagesInterval {
			c.files.DropIdlePages(c.o.Clock.Millis())
			dropped = now
		}
	}
}

// Round is one pass.
func (c *Service) Round() {
	c.noteFinished()
	byDisk, atOnce := c.WatchDisk()
	manual := c.manualRounds.Load() > 0
	if manual {
		c.manualRounds.Add(-1)
	}
	live := c.o.Live()
	byAge := byDisk || manual || live.DeleteAtAnyHour || hourMatches(live.DeleteWhen, time.UnixMilli(c.o.Clock.Millis()))
	if n := c.deleteLogFiles(byAge, atOnce && live.CleanFileForciblyEnable); n > 0 {
		c.hooks.Expired(c.stop)
	}
}

// WatchDisk sets and clears the disk flags. byDisk: expired files may go now; atOnce: so may others.
func (c *Service) WatchDisk() (byDisk, atOnce bool) {
	c.watching.Lock()
	defer c.watching.Unlock()
	o := c.o
	limits := limitsOf(o)
	for _, d := range []struct {
		dir  string
		flag base.Flag
	}{{o.CommitLogDir, base.FlagDiskFull}, {c.hooks.QueueDir, base.FlagLogicDiskFull}} {
		ratio := c.DiskRatio(d.dir)
		switch {
		case ratio > limits.warning:
			atOnce = true
			c.refuse(d.flag, d.dir, ratio, diskError(d.dir, ratio, limits.warning))
		case d.flag == base.FlagDiskFull && c.lacksSpare():
			byDisk, atOnce = true, ratio > limits.forcibly
			c.refuse(d.flag, d.dir, ratio, fmt.Errorf("%w: %s has no room for another file", base.ErrDiskFull, d.dir))
		case ratio > limits.forcibly:
			atOnce = true
		default:
			if c.flags.Clear(d.flag) {
				c.o.Log.Info("disk has room again", "dir", d.dir, "usedRatio", ratio)
				o.DiskFull(d.dir, ratio, false)
			}
		}
		byDisk = byDisk || ratio > limits.maxUsed
	}
	return byDisk || atOnce, atOnce
}

func (c *Service) refuse(flag base.Flag, dir string, ratio float64, why error) {
	if !c.flags.Has(base.FlagDiskFull) {
		c.filesWhenFull.Store(int64(len(c.files.List())))
	}
	if c.flags.Set(flag, why) {
		c.o.Log.Error("disk too full, messages are refused", "dir", dir, "usedRatio", ratio)
		c.o.DiskFull(dir, ratio, true)
	}
}

// diskError says how full the disk is.
func diskError(dir string, ratio, limit float64) error {
	return fmt.Errorf("%w: %s is used by %.0f %%, the limit is %.0f %%", base.ErrDiskFull, dir, ratio*100, limit*100)
}

// hourMatches tells whether the hour is in a ';'-list of hours such as "04;16".
func hourMatches(list string, now time.Time) bool {
	for hour := range strings.SplitSeq(list, ";") {
		if n, err := strconv.Atoi(strings.TrimSpace(hour)); err == nil && n == now.Hour() {
			return true
		}
	}
	return false
}

// awaitArchives is Hooks.Archive. A slow tier must not keep sends refused after the disk has room again.
func (c *Service) awaitArchives(end int64) error {
	done := make(chan struct{})
	var looking sync.WaitGroup
	looking.Go(func() {
		for c.flags.Has(base.FlagsOfFullDisk) && clock.Sleep(c.o.Clock, lookInterval, nil, done) {
			c.WatchDisk()
		}
	})
	defer looking.Wait()
	defer close(done)
	return c.hooks.Archive(end)
}

// deleteLogFiles deletes the oldest log files that exceed LogMaxBytes, with byAge also those that have expired, and any with
// regardlessOfAge. It pauses between two of them: freeing a GiB keeps a file system's journal busy.
func (c *Service) deleteLogFiles(byAge, regardlessOfAge bool) (n int) {
	replicated := c.hooks.Replicated() // in each round, so that a slave is known before it leaves
	c.expiredHeld.Store(false)         // so that the floor gets the room of a deleted file back
	for n < c.o.Live().DeleteFileBatchMax {
		if n > 0 && !clock.Sleep(c.o.Clock, c.o.Live().DeleteCommitLogFilesInterval, nil, c.stop) {
			return n
		}
		files := c.files.List()
		if len(files) < 2 {
			return n
		}
		bySize := !regardlessOfAge && !(byAge && c.age(files[0]) >= c.o.Live().FileReservedTime)
		if bySize && c.excess(files[0], c.o.Live().LogMaxBytes) == 0 {
			return n
		}
		if bySize && replicated < files[0].FileFrom+files[0].Size {
			c.reportHeld(files[0], "replication", nil)
			return n
		}
		if err := c.awaitArchives(files[0].FileFrom + files[0].Size); err != nil {
			c.reportHeld(files[0], "archive", err)
			return n
		}
		c.hooks.Deleting(files[0].FileFrom + files[0].Size)
		waiting, unknown := c.waitingIn(files[0], regardlessOfAge)
		if (waiting > 0 || unknown != nil) && !(regardlessOfAge && c.stillFull()) {
			c.reportHeld(files[0], "waiting", unknown)
			c.expiredHeld.Store(!bySize)
			return n
		}
		deleted, err := c.files.DeleteLeading(1, func(mf *mapped.File) bool { return mf == files[0] })
		if err != nil {
			c.o.Log.Error("expired file not deleted", "err", err)
		}
		if len(deleted) == 0 {
			return n
		}
		n++
		c.reportLost(files[0], waiting, unknown)
		c.o.Log.Info("commit log file deleted", "file", deleted[0], "regardlessOfAge", regardlessOfAge, "bySize", bySize)
		c.o.FileDeleted(deleted[0])
	}
	return n
}

// stillFull reports whether the disk forces a deletion, after those that this round has made.
func (c *Service) stillFull() bool {
	_, atOnce := c.WatchDisk()
	return atOnce
}

// DiskRatio is the used share of the partition of a directory, 0..1; -1 if it cannot be told.
func (c *Service) DiskRatio(dir string) float64 {
	usage, err := c.o.FS.Usage(dir)
	if base.IgnoreNotExist(err) == nil && err != nil {
		usage, err = c.o.FS.Usage(c.o.RootDir) // no queue was made yet
	}
	if err != nil {
		c.o.Log.Error("disk usage unknown", "dir", dir, "err", err)
		return -1
	}
	return usage.UsedRatio
}
