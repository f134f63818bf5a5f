package store

import (
	"cmp"
	"time"

	"skylark/store/internal/queue"
	"skylark/store/internal/retention"
)

// ForecastDeletion returns a function that estimates how long a message of some age can still be read, if the log goes on
// growing as it does now. The cause is "age", "size", "disk" or "archive", or empty if no deletion is in sight. Holds on the
// log do not count, since they can end at any time. Both functions may wait for the disk.
func (s *MessageStore) ForecastDeletion() func(topic string, queueID int32, q QueueOffset, age time.Duration) (
	left time.Duration, cause string) {
	forecast := s.clean.Forecast()
	return func(topic string, queueID int32, q QueueOffset, age time.Duration) (left time.Duration, cause string) {
		kept := s.archivedFor(topic)
		if _, e, ok := s.messageEntry(topic, queueID, q); ok && PhyOffset(e.PhyOffset) >= s.cl.MinOffset() {
			left, cause = forecast.Of(e.PhyOffset)
		} else if a, _ := s.archives.next(topic, queueID, int64(q)); a != nil {
			kept, cause = cmp.Or(a.Policy(topic).Reserve, retention.Never), "archive"
		}
		if cause == "" || kept >= retention.Never {
			return retention.Never, ""
		}
		if kept-age > left {
			return kept - age, "archive"
		}
		return left, cause
	}
}

// archivedFor is the age up to which an archive keeps what a topic has in the log, or 0.
func (s *MessageStore) archivedFor(topic string) (kept time.Duration) {
	for _, a := range s.archives.all {
		if p := a.Policy(topic); p.Selected {
			kept = max(kept, cmp.Or(p.Reserve, retention.Never))
		}
	}
	return kept
}

// PreviewRetention returns how many bytes of the log are due for deletion with the given FileReservedTime and LogMaxBytes,
// and a function that counts the messages of a queue, from an offset on, which nobody could read afterwards.
func (s *MessageStore) PreviewRetention(reserved time.Duration, maxBytes int64) (bytes int64,
	lost func(topic string, queueID int32, from QueueOffset) int64) {
	start, now := s.clean.StartWith(reserved, maxBytes), s.o.Clock.Millis()
	return max(start-int64(s.cl.MinOffset()), 0), func(topic string, queueID int32, from QueueOffset) int64 {
		cq, kept := s.queues.Lookup(topic, queueID), s.archivedFor(topic)
		if cq == nil {
			return 0
		}
		first, _ := cq.Bounds()
		stays := cq.SearchOffset(func(e queue.Ref) bool {
			return e.PhyOffset >= start || kept > 0 && queue.TimeOf(s.cl, cq, e) >= now-kept.Milliseconds()
		}, false)
		return max(stays-max(first, int64(from)), 0)
	}
}
