package timer

import (
	"encoding/binary"

	"skylark/codec"
	"skylark/store"
)

// progress is a master's statement about its deliveries. It is true of every log that contains the master's
// up to end.
//
// A master with replicas appends it to codec.TimerProgressTopic with each checkpoint, after the deliveries
// that it covers. The body of that record is big-endian:
//
//	0  byte   1, the version
//	1  int64  until
//	9  int64  before
//	17 int64  oldest
type progress struct {
	lost
	end codec.PhyOffset
}

const (
	progressVersion = 1
	progressBytes   = 25
)

// appendProgress logs the progress of a snapshot, unless the last record says the same. It returns false if
// the store refuses the record. The caller holds flushMu.
func (s *TimerMessageStore) appendProgress(snap *snapshot) bool {
	next := lost{until: codec.QueueOffset(snap.cp.LastTimerQueueOffset), before: snap.cp.LastReadTimeMs,
		oldest: snap.mark.seal.oldest}
	if s.o.AppendProgress == nil || snap.standby || next.until == 0 ||
		next.until == s.appended.until && next.oldest == s.appended.oldest &&
			snap.waiting == s.appendedWaiting {
		return true
	}
	body := append(make([]byte, 0, progressBytes), progressVersion)
	for _, n := range [...]int64{int64(next.until), next.before, int64(next.oldest)} {
		body = binary.BigEndian.AppendUint64(body, uint64(n))
	}
	m := &codec.Message{Topic: codec.TimerProgressTopic, BornTimestamp: s.o.Clock.Millis(), Body: body}
	if s.o.AppendProgress(m).Status != store.PutOK {
		return false
	}
	s.appended, s.appendedWaiting = next, snap.waiting
	return true
}

// lastProgress reads the last progress record that this replica has dispatched. ok is false if there is
// none, or if it is damaged or of an unknown version.
func (s *TimerMessageStore) lastProgress() (p progress, ok bool) {
	last := s.o.Store.MaxOffset(codec.TimerProgressTopic, 0) - 1
	if last < 0 {
		return p, false
	}
	entries := s.o.Store.QueueEntries(codec.TimerProgressTopic, 0, last, 1)
	if len(entries) == 0 {
		return p, false
	}
	rec, err := s.record(entries[0].PhyOffset)
	if err != nil || len(rec.Body) < progressBytes || rec.Body[0] != progressVersion {
		return p, false
	}
	n := func(i int) int64 { return int64(binary.BigEndian.Uint64(rec.Body[1+8*i:])) }
	p.lost = lost{until: codec.QueueOffset(n(0)), before: s.floor(n(1)), oldest: codec.PhyOffset(n(2))}
	p.end = entries[0].PhyOffset + codec.PhyOffset(rec.TotalSize)
	return p, true
}
