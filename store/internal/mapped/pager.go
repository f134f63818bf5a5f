package mapped

import "skylark/store/internal/base"

// Pager keeps one reader of mapped files from page faults, which would stop a thread of the scheduler.
type Pager struct {
	ReadAhead *ReadAheadService
	Settings  *base.Settings
	// MayWait lets it wait for the disk; fetched tells that it has.
	MayWait, Fetched bool
	now              int64 // ms, 0 until asked for
}

// Millis is the time, read once.
func (p *Pager) Millis() int64 {
	if p.now == 0 {
		p.now = p.Settings.Clock.Millis()
	}
	return p.now
}

// Resident tells that a range is in memory, and then has what follows read ahead.
func (p *Pager) Resident(mf *File, pos, n int64) bool {
	if !mf.Cache.Resident(mf, pos, n, p.Millis()) {
		return false
	}
	mf.Cache.ahead(p.ReadAhead, mf, pos, p.now)
	return true
}

// Fetch reads a range in; false if that is not allowed.
func (p *Pager) Fetch(mf *File, pos, n int64) bool {
	if !p.MayWait {
		return false
	}
	p.Fetched = true
	if err := mf.Cache.Fetch(p.ReadAhead, mf, pos, n, p.Millis()); err != nil {
		p.Settings.Log.Warn("reading ahead failed", "file", mf.Path, "err", err)
	}
	return true
}

// InMemory makes sure that a range can be touched: it is in memory, or may be read in and was.
func (p *Pager) InMemory(mf *File, pos, n int64) bool {
	return p.Resident(mf, pos, n) || p.Fetch(mf, pos, n)
}
