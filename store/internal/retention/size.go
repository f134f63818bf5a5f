package retention

import (
	"strconv"

	"skylark/store/internal/mapped"
)

// hold is a log file that is due for deletion and stays.
type hold struct {
	file      *mapped.File
	by        string // "waiting", "archive" or "replication"
	overLimit bool
}

// excess is the bytes by which the log from mf on is longer than a limit. A limit of 0 is none.
func (c *Service) excess(mf *mapped.File, limit int64) int64 {
	if limit <= 0 {
		return 0
	}
	return max(c.hooks.End()-mf.FileFrom-limit, 0)
}

// reportHeld says once for each file and reason that it is kept.
func (c *Service) reportHeld(mf *mapped.File, by string, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	excess, before := c.excess(mf, c.o.Live().LogMaxBytes), c.held
	switch c.held = (hold{mf, by, excess > 0}); {
	case c.held == before:
	case excess > 0:
		c.o.Log.Warn("the log is longer than commitLogMaxBytes, because its first file is still needed", "file", mf.Path,
			"heldBy", by, "excessBytes", excess, "err", err)
	default:
		c.o.Log.Info("expired commit log file is kept for messages that still wait", "file", mf.Path, "err", err)
	}
}

// RuntimeInfo adds what keeps the log over its limit, if anything does.
func (c *Service) RuntimeInfo(info map[string]string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if files := c.files.List(); len(files) > 0 && files[0] == c.held.file {
		if excess := c.excess(files[0], c.o.Live().LogMaxBytes); excess > 0 {
			info["commitLogHeldBy"], info["commitLogOverLimitBytes"] = c.held.by, strconv.FormatInt(excess, 10)
		}
	}
}
