package store

import "skylark/store/internal/queue"

// Cold data in Java's sense, for the broker's flow control (Java CommitLog.ColdDataCheckService): the area of the log
// further behind its end than a share of the memory, whether or not the pages are there.

// InColdArea tells whether the message at an offset of a queue lies in the cold area, without waiting: a queue entry that
// is not in memory belongs to old messages. false for an offset without an entry.
func (s *MessageStore) InColdArea(topic string, queueID int32, offset QueueOffset) bool {
	cq := s.queues.Lookup(topic, queueID)
	if cq == nil || offset < 0 {
		return false
	}
	if _, first := cq.Front(); first >= 0 && !s.inColdArea(first, int64(s.cl.MaxOffset())) {
		return false // its entries may just not be loaded
	}
	g := s.newGetter(cq, new(GetRequest), new(GetResult))
	defer g.finish()
	status := g.read(int64(offset), 1)
	return status == queue.ReadCold || status == queue.ReadOK && s.inColdArea(g.cursor.Entries[0].PhyOffset, g.maxPhy)
}

func (s *MessageStore) inColdArea(phyOffset, maxPhy int64) bool {
	return maxPhy-phyOffset > s.reads.memoryPercent*int64(s.o.Live().AccessMessageInMemoryHotRatio)
}

// SetReadAhead switches reading ahead of consumers on the disk (Java dataReadAheadEnable, SET_COMMITLOG_READ_MODE).
func (s *MessageStore) SetReadAhead(on bool) { s.readAhead.Enable(on) }

// ReadAhead tells whether it is on.
func (s *MessageStore) ReadAhead() bool { return s.readAhead.Enabled() }

// countCold adds a record that is to be sent or filtered to the cold ones if it is one.
func (g *getter) countCold(e queue.Ref) {
	seconds := uint32(g.tuning.ColdDataCheckInterval.Seconds())
	if !g.s.inColdArea(e.PhyOffset, g.maxPhy) {
		return
	}
	if g.tuning.ColdDataScanEnable && !g.mf.Cache.ReadWithin(g.mf, e.PhyOffset-g.mf.FileFrom, g.cursor.Pages.Millis(),
		seconds) {
		return
	}
	g.res.ColdBytes += int64(e.Size)
}
