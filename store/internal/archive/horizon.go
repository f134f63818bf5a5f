package archive

import (
	"skylark/store/internal/base"
	"skylark/store/internal/record"
)

// behind reports whether a segment has records, and a horizon hides them all. One that came from elsewhere has no
// range in the log.
func (s *segment) behind(h base.Horizon) bool {
	return s.count > 0 && s.maxTime < h.Before && (s.endPhy <= int64(h.End) || s.firstPhy == s.endPhy)
}

// HiddenEnd moves end behind the last record below the log that a horizon hides. With an error it may be too low,
// and so it may in a tier unless download is set.
func (a *Archive) HiddenEnd(k base.QueueKey, h base.Horizon, end int64, download bool) (_ int64, err error) {
	if a.Idle() {
		return end, nil
	}
	err = a.incomplete(k.Topic)
	for at, front := end, a.frontOf(k); at < front; {
		sp, ok := a.catalog.from(k, at)
		switch {
		case !ok || sp.From >= front || sp.count > 0 && sp.minTime >= h.Before:
			return end, err
		case sp.behind(h):
			end = min(sp.To, front)
		case sp.count > 0 && (download || a.compacts()):
			return a.hiddenIn(k, h, base.Range{From: max(sp.From, at), To: min(sp.To, front)}, end)
		case sp.count > 0:
			return end, err
		}
		at = sp.To
	}
	return end, err
}

// hiddenIn moves end behind the hidden records at the start of a range.
func (a *Archive) hiddenIn(k base.QueueKey, h base.Horizon, r base.Range, end int64) (int64, error) {
	for at := r.From; at < r.To; {
		c, err := a.read(k, at, r.To, mayWait)
		if c.Finish(); err != nil {
			return end, err
		}
		for _, rec := range c.Records {
			if !h.Hides(rec.StoreTime(), record.PhyOffset(rec.Bytes)) {
				return end, nil
			}
			end = rec.Next
		}
		at = c.Next
	}
	return end, nil
}
