package retention

import (
	"sync"
	"sync/atomic"

	"skylark/codec"
	"skylark/internal/clock"
	"skylark/store/internal/mapped"
)

// retention is what the Service needs to delete no log file too early.
type retention struct {
	waiting atomic.Pointer[func(end codec.PhyOffset, all bool) (int, error)]
	lost    atomic.Int64

	mu       sync.Mutex             // for what follows
	held     string                 // the file that was last reported as kept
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

// expired reports whether a file is older than FileReservedTime. Steps of the wall clock since it was finished do not count.
func (c *Service) expired(mf *mapped.File) bool {
	info, err := c.o.FS.Stat(mf.Path)
	if err != nil {
		c.o.Log.Error("age of a file unknown", "file", mf.Path, "err", err)
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	f, ok := c.finished[mf.FileFrom]
	written := min(info.ModTime().UnixMilli()-f.skew, f.steady)
	return ok && clock.Steady(c.o.Clock)-written >= c.o.Live().FileReservedTime.Milliseconds()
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

// reportHeld says once for each file that it is kept.
func (c *Service) reportHeld(mf *mapped.File, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.held != mf.Path {
		c.held = mf.Path
		c.o.Log.Info("expired commit log file is kept for messages that still wait", "file", mf.Path, "err", err)
	}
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
