package archive

import (
	"skylark/store/internal/base"
	"skylark/store/internal/record"
)

// behind reports whether a segment has records, and a horizon hides them all.
func (s *segment) behind(h base.Horizon) bool {
	return s.count > 0 && h.Hides(s.maxTime, max(s.endPhy-1, 0))
}

// hides judges a record of a segment. An imported record takes the log's end offset at the time of import, which is
// within the segment's range.
func (s *segment) hides(h base.Horizon, storeMillis, phyOffset int64) bool {
	if phyOffset < base.ImportedFrom {
		return h.Hides(storeMillis, phyOffset)
	}
	return s.behind(h) || storeMillis < h.Before && s.firstPhy <= int64(h.End)
}

// HidesImported judges the record at an offset of a queue, which came from elsewhere. ok is false if the archive lacks it.
func (a *Archive) HidesImported(k base.QueueKey, offset, storeMillis int64, h base.Horizon) (hidden, ok bool) {
	sp, ok := a.catalog.from(k, offset)
	ok = ok && sp.From <= offset
	return ok && sp.hides(h, storeMillis, base.ImportedFrom), ok
}

// HiddenEnd moves end behind the last record below the log that a horizon hides. With an error it may be too low,
// and so it may in a tier unless download is set.
func (a *Archive) HiddenEnd(k base.QueueKey, h base.Horizon, end int64, download bool) (_ int64, err error) {
	if a.Idle() {
		return end, nil
	}
	if err = a.unloaded(k.Topic); a.unverified() { // its segments may be those of a topic that was deleted in the gap
		return end, err
	} else if a.losses.isVoid() { // and so may those of the tier's last listing
		return end, errLoading
	}
	incomplete := a.incomplete(k.Topic)
	for at, front := end, a.frontOf(k); at < front; {
		sp, ok := a.catalog.from(k, at)
		switch {
		case !ok || sp.From >= front:
			return end, incomplete
		case sp.count > 0 && !h.Hides(sp.minTime, max(sp.firstPhy-1, 0)):
			return end, err
		case sp.behind(h):
			end = min(sp.To, front)
		case sp.count > 0 && (download || a.compacts()):
			return a.hiddenIn(sp.segment, h, base.Range{From: max(sp.From, at), To: min(sp.To, front)}, end)
		case sp.count > 0:
			return end, err
		}
		at = sp.To
	}
	return end, err
}

// hiddenIn moves end behind the hidden records at the start of a range.
func (a *Archive) hiddenIn(s *segment, h base.Horizon, r base.Range, end int64) (int64, error) {
	for at := r.From; at < r.To; {
		c, err := a.read(s.QueueKey, at, r.To, mayWait)
		if c.Finish(); err != nil {
			return end, err
		}
		for _, rec := range c.Records {
			if !s.hides(h, rec.StoreTime(), record.PhyOffset(rec.Bytes)) {
				return end, nil
			}
			end = rec.Next
		}
		at = c.Next
	}
	return end, nil
}
