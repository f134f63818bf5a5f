package queue

import (
	"math"

	"skylark/store/internal/commitlog"
)

// maxLostSteps bounds the search for a message behind lost ones.
const maxLostSteps = 1024

// TimeOf is the store time by which a search judges an entry. A lost message counts as stored no earlier than it was: with
// the next record of the log, or with the next of its queue if either is a copy or its entry is blank. It may wait for the
// disk.
func TimeOf(cl *commitlog.Log, cq Queue, e Ref) int64 {
	if e.IsBlank() {
		return timeBehind(cl, cq, e.PhyOffset).Millis
	}
	inLog := cl.TimeFrom(e.PhyOffset)
	if inLog.At == e.PhyOffset {
		return inLog.Millis
	}
	if inQueue := timeBehind(cl, cq, inLog.At); inLog.Copied || inQueue.Copied {
		return inQueue.Millis
	}
	return inLog.Millis
}

// timeBehind is the time of the queue's first record from an offset of the log on.
func timeBehind(cl *commitlog.Log, cq Queue, from int64) commitlog.RecordTime {
	for range maxLostSteps {
		e, ok := cq.EntryOf(cq.SearchOffset(func(e Ref) bool {
			return e.PhyOffset > from || e.PhyOffset == from && !e.IsBlank()
		}, false))
		if !ok || e.PhyOffset < from {
			break
		}
		t := cl.TimeFrom(e.PhyOffset)
		if t.At == e.PhyOffset && !e.IsBlank() {
			return t
		}
		from = t.At
	}
	return commitlog.RecordTime{At: math.MaxInt64, Millis: math.MaxInt64}
}
