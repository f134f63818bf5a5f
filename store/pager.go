package store

// pager keeps one reader of mapped files from page faults, which would stop a thread of the scheduler.
type pager struct {
	readAhead *readAheadService
	o         *settings
	// mayWait lets it wait for the disk; fetched tells that it has.
	mayWait, fetched bool
	now              int64 // ms, 0 until asked for
}

// millis is the time, read once.
func (p *pager) millis() int64 {
	if p.now == 0 {
		p.now = p.o.Clock.Millis()
	}
	return p.now
}

// resident tells that a range is in memory, and then has what follows read ahead.
func (p *pager) resident(mf *mappedFile, pos, n int64) bool {
	if !mf.cache.resident(mf, pos, n, p.millis()) {
		return false
	}
	mf.cache.ahead(p.readAhead, mf, pos, p.now)
	return true
}

// fetch reads a range in; false if that is not allowed.
func (p *pager) fetch(mf *mappedFile, pos, n int64) bool {
	if !p.mayWait {
		return false
	}
	p.fetched = true
	if err := mf.cache.fetch(p.readAhead, mf, pos, n, p.millis()); err != nil {
		p.o.Log.Warn("reading ahead failed", "file", mf.path, "err", err)
	}
	return true
}

// inMemory makes sure that a range can be touched: it is in memory, or may be read in and was.
func (p *pager) inMemory(mf *mappedFile, pos, n int64) bool {
	return p.resident(mf, pos, n) || p.fetch(mf, pos, n)
}
