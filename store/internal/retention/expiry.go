package retention

import (
	"sync"
	"sync/atomic"
	"time"

	"skylark/codec"
	"skylark/internal/clock"
	"skylark/store/internal/mapped"
)

// retention is what the Service needs to delete no log file too early.
type retention struct {
	waiting atomic.Pointer[func(end codec.PhyOffset, all bool) (int, error)]
	lost    atomic.Int64

	mu       sync.Mutex             // for what follows
	held     hold                   // the file that was last reported as kept
	skew     int64                  // wall less steady time in ms, at the last round
	finished map[int64]finishedFile // by the first offset of the file
}

// finishedFile tells when a log file was first seen with a successor.
type finishedFile struct{ steady, skew int64 }

// noteFinished records the state of the clocks for the files that were finished since the last round.
func (c *Service) noteFinished() {
	c.mu.Lock()
	defer c.mu.Unlock()
	steady := clock.Steady(c.o.Clock)
	skew := c.o.Clock.Millis() - steady
	if c.finished == nil {
		c.skew = skew
	}
	files := c.files.List()
	finished := make(map[int64]finishedFile, len(files))
	for _, mf := range files[:max(len(files)-1, 0)] {
		f, ok := c.finished[mf.FileFrom]
		if !ok {
			f = finishedFile{steady, min(skew, c.skew)}
		}
		finished[mf.FileFrom] = f
	}
	c.finished, c.skew = finished, skew
}

// age is the time since the last write to a finished file, or else 0. Steps of the wall clock since then do not count.
func (c *Service) age(mf *mapped.File) time.Duration {
	info, err := c.o.FS.Stat(mf.Path)
	if err != nil {
		c.o.Log.Error("age of a file unknown", "file", mf.Path, "err", err)
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	f, ok := c.finished[mf.FileFrom]
	if !ok {
		return 0
	}
	written := min(info.ModTime().UnixMilli()-f.skew, f.steady)
	return time.Duration(min(clock.Steady(c.o.Clock)-written, Never.Milliseconds())) * time.Millisecond
}

// waitingIn counts the messages that need a file. If there are none, the copies that replaced them are durable.
func (c *Service) waitingIn(mf *mapped.File, all bool) (int, error) {
	waiting := c.waiting.Load()
	if waiting == nil {
		return 0, nil
	}
	end := codec.PhyOffset(mf.FileFrom + mf.Size)
	if n, err := (*waiting)(end, all); n > 0 || err != nil {
		return n, err
	}
	if err := c.hooks.Flush(); err != nil {
		return 0, err
	}
	return (*waiting)(end, all) // a message may have been popped during the flush
}

// reportLost counts the messages that waited in a deleted file. With an error there may have been more.
func (c *Service) reportLost(mf *mapped.File, n int, err error) {
	if n > 0 {
		c.o.Log.Error("waiting messages lost: the disk is full and their commit log file was deleted", "file", mf.Path,
			"messages", n, "total", c.lost.Add(int64(n)))
	}
	if err != nil {
		c.o.Log.Error("the disk is full and a commit log file was deleted before all waiting messages in it were counted",
			"file", mf.Path, "err", err)
	}
}

// SetWaiting is MessageStore.SetRetention.
func (c *Service) SetWaiting(waiting func(end codec.PhyOffset, all bool) (int, error)) {
	c.waiting.Store(&waiting)
}

// WaitingLost is MessageStore.WaitingMessagesLost.
func (c *Service) WaitingLost() int64 { return c.lost.Load() }
