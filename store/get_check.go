package store

// skip passes over the entry of a message that is gone, unless a replica may still supply it. An answer ends before such
// an entry, so that its messages have consecutive offsets.
func (g *getter) skip(e cqEntry, state entryState) bool {
	if g.res.Count > 0 {
		return false
	}
	if g.suspect = state != entryGone || g.s.repairs.awaitsEntry(e); g.suspect {
		return false
	}
	g.res.Status, g.pulling = GetMessageWasRemoving, e.phyOffset
	return true
}

// skipUnreadable is skip for an entry whose bytes the log does not have.
func (g *getter) skipUnreadable(e cqEntry) bool {
	var before cqEntry
	if !e.isBlank() {
		if !g.req.AllowCold {
			return false
		}
		before = g.cq.at(g.index - 1).cqEntry
	}
	return g.skip(e, checkUnreadable(g.s.cl, e, before))
}

// checkRecord checks a record before it is handed out. The checksum costs as much as the rest of a read, so it is left out for
// what this process wrote and still has in memory.
func (g *getter) checkRecord(b []byte, e *batchEntry) entryState {
	fresh := e.phyOffset >= max(g.s.reads.recoveredTo, g.maxPhy-g.hotBytes) && !g.cursor.pages.fetched
	checkCRC := g.s.o.CheckCRCOnRecover && !fresh
	state := g.head.checkEntry(b, e, checkCRC)
	if state == entryShifted && g.head.shifted.Load() {
		return entryIntact
	}
	return state
}
