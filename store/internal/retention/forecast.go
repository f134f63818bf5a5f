package retention

import (
	"math"
	"slices"
	"time"

	"skylark/store/internal/base"
)

// Never is the longest time that a Forecast tells.
const Never = 100 * 365 * 24 * time.Hour

// The growth of the log is its highest average since the start of a recent file, taken over at least shortestSpan.
const recent, shortestSpan = 10 * time.Minute, time.Minute

// Forecast estimates when Round deletes each log file. It is for one goroutine and one moment.
type Forecast struct {
	c          *Service
	live       *base.Tuning
	now        time.Time
	start, end int64
	rate       float64 // bytes a second
	// The bytes that the log can grow by until the disk passes DiskMaxUsedSpaceRatio and DiskSpaceCleanForciblyRatio.
	roomToMaxUsed, roomToForcibly float64
	byFile                        map[int64]deletion
}

type deletion struct {
	in    time.Duration
	cause string
}

// Forecast takes the growth from the log itself, so it is right after a restart or a failover.
func (c *Service) Forecast() *Forecast {
	f := &Forecast{c: c, live: c.o.Live(), now: time.UnixMilli(c.o.Clock.Millis()), end: c.hooks.End(),
		roomToMaxUsed: math.Inf(1), roomToForcibly: math.Inf(1), byFile: map[int64]deletion{}}
	files := c.files.List()
	if len(files) > 0 {
		f.start = files[0].FileFrom
	}
	for _, mf := range slices.Backward(files) {
		if began := c.beganAt(mf.FileFrom); began > 0 {
			span := max(f.now.Sub(time.UnixMilli(began)), shortestSpan)
			if f.rate = max(f.rate, float64(f.end-mf.FileFrom)/span.Seconds()); span >= recent {
				break
			}
		}
	}
	if disk, err := c.o.FS.Usage(c.o.CommitLogDir); err == nil { // WatchDisk reports errors
		limits, queueRatio := limitsOf(c.o), c.DiskRatio(c.hooks.QueueDir)
		room := func(mark float64) float64 {
			bytes := (mark-disk.UsedRatio)*float64(disk.UsedBytes+disk.FreeBytes) - float64(c.files.FileSize) // made ahead
			if queueRatio > mark {
				return min(bytes, 0)
			}
			return bytes
		}
		f.roomToMaxUsed, f.roomToForcibly = room(limits.maxUsed), room(min(limits.forcibly, limits.warning))
	}
	return f
}

// beganAt is the time of the first write to a log file, or -1. Where its first record does not tell, the file before does.
func (c *Service) beganAt(from int64) int64 {
	began := c.hooks.StoreTime(from)
	if before := c.files.Find(from - 1); began <= 0 && before != nil {
		if info, err := c.o.FS.Stat(before.Path); err == nil {
			return info.ModTime().UnixMilli()
		}
	}
	return began
}

// Of returns when and why the file with the offset p goes. The cause is empty if that is Never.
func (f *Forecast) Of(p int64) (in time.Duration, cause string) {
	from := p - p%f.c.files.FileSize
	d, ok := f.byFile[from]
	if !ok {
		d = f.ofFile(from)
		f.byFile[from] = d
	}
	return d.in, d.cause
}

func (f *Forecast) ofFile(from int64) deletion {
	size, d := f.c.files.FileSize, deletion{in: Never}
	finished := f.toGrow(float64(from + size - f.end)) // the last file never goes
	consider := func(in time.Duration, cause string) {
		if in = max(in, finished); in < d.in {
			d = deletion{in, cause}
		}
	}
	expires := finished + min(f.live.FileReservedTime, Never)
	if mf := f.c.files.Find(from); mf != nil {
		expires = max(expires-f.c.age(mf), 0)
	}
	consider(min(f.nextHour(expires), max(expires, f.toGrow(f.roomToMaxUsed))), "age")
	if limit := f.live.LogMaxBytes; limit > 0 {
		consider(f.toGrow(float64(from-f.end)+float64(limit)), "size")
	}
	if f.live.CleanFileForciblyEnable {
		before, batch := from-f.start, size*int64(max(f.live.DeleteFileBatchMax, 1)) // a full disk costs a whole batch
		consider(f.toGrow(f.roomToForcibly+float64(before-before%batch)), "disk")
	}
	return d
}

// toGrow is the time in which the log grows by so many bytes.
func (f *Forecast) toGrow(bytes float64) time.Duration {
	if bytes <= 0 {
		return 0
	}
	return time.Duration(min(bytes/f.rate, Never.Seconds()) * float64(time.Second))
}

// nextHour extends a time from now to the first moment at which expired files are deleted.
func (f *Forecast) nextHour(in time.Duration) time.Duration {
	for range 48 { // a change to summer time skips an hour
		at := f.now.Add(in)
		if f.live.DeleteAtAnyHour || hourMatches(f.live.DeleteWhen, at) {
			return in
		}
		in += time.Hour - time.Duration(at.Minute())*time.Minute - time.Duration(at.Second())*time.Second
	}
	return Never
}

// StartWith returns where the log would begin with another FileReservedTime and LogMaxBytes, if nothing held it.
func (c *Service) StartWith(reserved time.Duration, maxBytes int64) (start int64) {
	for _, mf := range c.files.List() {
		if start = mf.FileFrom; c.age(mf) < reserved && c.excess(mf, maxBytes) == 0 {
			break
		}
	}
	return start
}
