package pop

import (
	"context"
	"time"

	"skylark/broker/stats"
	"skylark/codec"
	"skylark/codec/fastjson"
)

// The timer of a new master may repeat the last deliveries of the old one, and so it does after a Java broker was killed. A
// check point may then come out a second time, and would return messages that are acknowledged. For a while the revive
// service remembers what has come out.
const (
	// repeatsTime is for how long after a start or a takeover.
	repeatsTime = time.Minute
	// lookBack is how many records before the revive offset are read for that. They span lookBackTime at most: the timer
	// saves its progress every few seconds, and older records may be cold.
	lookBack     = 4096
	lookBackTime = 2 * time.Minute
	// maxSeen bounds the check points of one revive queue that are remembered, about 150 bytes each.
	maxSeen = 1 << 15
)

// copyKey is the same for all copies of one check point record.
type copyKey struct {
	brokerKey
	invisible int64
	messages  int8
	rePut     string
}

func (s *Service) copyKey(ck *CheckPoint) copyKey {
	return copyKey{s.brokerKey(ck.key(), ck.BrokerName), ck.Invisible, ck.Num, ck.RePut}
}

// watchRepeats is called before a revive queue is read.
func (r *ReviveService) watchRepeats(q *reviveQueue) {
	s := r.s
	if s.o.Clock.Now().Sub(r.since) >= repeatsTime {
		q.seen = nil
		return
	}
	if q.seen != nil {
		return
	}
	q.seen = map[copyKey]struct{}{}
	var buf []byte
	var newest int64
	for at := q.next - 1; at >= max(q.next-lookBack, s.o.Store.MinOffset(s.reviveTopic, q.id)) && !r.stopping(); at-- {
		for _, e := range s.o.Store.QueueEntries(s.reviveTopic, q.id, at, 1) {
			buf, _ = s.o.Store.ReadRecord(e.PhyOffset, buf)
			rec, err := codec.ParseRecord(buf, false)
			if err != nil {
				continue // what cannot be read may repeat its messages
			}
			if newest = max(newest, rec.StoreTimestamp); newest-rec.StoreTimestamp > lookBackTime.Milliseconds() {
				return
			}
			var ck CheckPoint
			if tag, _ := rec.Property(codec.PropTags); string(tag) == tagCheckPoint && fastjson.Unmarshal(rec.Body, &ck) == nil {
				q.seen[s.copyKey(&ck)] = struct{}{}
			}
		}
		s.progress.touch(s.o.Clock.Millis())
	}
}

// repeated reports whether a check point has come out before, and remembers that it has now.
func (r *ReviveService) repeated(q *reviveQueue, ck *CheckPoint) bool {
	k := r.s.copyKey(ck)
	if first := q.byKey[k.brokerKey]; first != nil && r.s.copyKey(&first.ck) == k && !r.s.outdated(&first.ck, first.phy) {
		return true
	}
	_, seen := q.seen[k]
	if q.seen != nil && len(q.seen) < maxSeen {
		q.seen[k] = struct{}{}
	}
	return seen
}

// markReturned acknowledges messages that were returned, for the replicas. The revive offset cannot pass their check point
// while an earlier one is open, so without this record a new master would return them again.
func (s *Service) markReturned(ck *CheckPoint, offsets []codec.QueueOffset, reviveQID int32) {
	if len(offsets) == 0 || s.o.HasReplicas == nil || !s.o.HasReplicas() {
		return
	}
	a := ck.ack(offsets[0])
	if len(offsets) > 1 {
		a.Offsets = offsets
	}
	// It is due at once, and no later than the check point was: its time must not suggest that the timer is further.
	m, err := s.ackRecord(&a, reviveQID, min(ck.PopTime+ck.Invisible-checkPointAhead, s.o.Clock.Millis()))
	if err == nil {
		_, err = s.putCounted(m, stats.AckWritten, a.key())
	}
	if err != nil {
		s.o.Log.Warn("a returned message may come twice after a failover", "topic", ck.Topic, "group", ck.Group, "error", err)
	}
}

// BetweenReturns calls f at a moment when every returned message is marked in the log, or else when ctx ends.
func (s *Service) BetweenReturns(ctx context.Context, f func()) {
	select {
	case s.revive.returning <- struct{}{}:
		defer func() { <-s.revive.returning }()
	case <-ctx.Done():
	}
	f()
}
