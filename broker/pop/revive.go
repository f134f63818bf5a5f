package pop

import (
	"cmp"
	"container/heap"
	"context"
	"math/bits"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"skylark/codec"
	"skylark/internal/chans"
	"skylark/internal/clock"
	"skylark/internal/recmark"
)

// Limits and rhythms of the revive service.
const (
	// tick is how often the log is read, offsets are committed and buffered check points are looked at.
	tick = 100 * time.Millisecond
	// recordsPerTurn bounds the check points of one queue that a turn returns.
	recordsPerTurn = 1 << 16
	// ackLag is how long after the revive time ack records may leave the timer, in ms (Java ackTimeInterval + 1 s).
	ackLag = 2000
	// sweepInterval is how often idle queues are looked for.
	sweepInterval = time.Minute
)

// rePutSeconds are the pauses of a check point whose messages could not be returned (Java
// ckRewriteIntervalsInSeconds).
var rePutSeconds = [...]int64{10, 20, 30, 60, 120, 180, 240, 300, 360, 420, 480, 540, 600, 1200, 1800, 3600, 7200}

// ReviveService returns the messages that were not acknowledged in time (Java PopReviveService). It has one goroutine.
type ReviveService struct {
	s    *Service
	stop chan struct{}
	done sync.WaitGroup
	once sync.Once
	// returning has an element while messages are returned and the log does not say so yet.
	returning     chan struct{}
	swept, turned time.Time
	sweptAt       codec.PhyOffset // the end of the log at the last sweep
	behind        atomic.Int64    // ms
}

func (r *ReviveService) start() {
	r.swept, r.turned = r.s.o.Clock.Now(), r.s.o.Clock.Now()
	r.done.Go(func() { clock.Every(r.s.o.Clock.NewTicker(tick), r.stop, r.turn) })
}

func (r *ReviveService) close() {
	r.once.Do(func() { close(r.stop) })
	r.done.Wait()
}

func (r *ReviveService) stopping() bool {
	return chans.Closed(r.stop)
}

func (r *ReviveService) turn() {
	s, now := r.s, r.s.o.Clock.Now()
	s.following.Lock()
	s.report(s.catchUp())
	t := s.table.Load()
	timerTime := t.timerTime
	s.following.Unlock()
	if now.Sub(r.swept) >= sweepInterval {
		r.swept = now
		if _, confirmed := s.logBounds(); confirmed >= r.sweptAt { // else Pops must go on telling of unconfirmed pops
			r.sweptAt = s.o.Store.MaxPhyOffset()
			s.sweep()
		}
		t.each(func(d *deliveries) { s.dropDeleted(d); d.removeIfEmpty() })
	}
	if !t.serving.Load() {
		r.behind.Store(0)
		return
	}
	s.sendAcks()
	s.flushBuffer(false)
	s.advanceAll()
	s.tendKeyed(t)
	if now.Sub(r.turned) >= s.o.Settings().ReviveInterval {
		if r.turned = now; s.acting.Load() {
			s.handOn(t)
		} else {
			r.returnExpired(t, timerTime)
		}
	}
	s.advanceOffsets(t)
}

// Behind is how long the oldest check point has been over whose messages are not returned yet.
func (s *Service) Behind() time.Duration {
	return time.Duration(s.revive.behind.Load()) * time.Millisecond
}

// expire closes the check points for acks whose time is over, and lists them in log order. It lists them again in the next
// turn unless they are settled.
func (s *Service) expire(t *table) (list []entry) {
	t.each(func(d *deliveries) {
		now := s.steady()
		for n := 0; n < recordsPerTurn && len(d.byTime) > 0 && d.byTime[0].deadline <= now; n++ {
			e := d.byTime[0]
			e.flags, e.deadline = e.flags|expired, now+1
			if heap.Fix(&d.byTime, 0); !e.is(buffered) {
				list = append(list, entry{d, e})
			}
		}
	})
	slices.SortFunc(list, func(a, b entry) int { return cmp.Compare(a.phy, b.phy) })
	return list
}

func (r *ReviveService) returnExpired(t *table, timerTime int64) {
	s, behind := r.s, int64(0)
	escapes := s.o.Settings().Escapes
	earlier := &earlierReturns{s: s, before: t.ownFrom, queues: map[queueKey]map[markedCopy]bool{}}
	for _, e := range s.expire(t) {
		if !t.serving.Load() || r.stopping() {
			return
		}
		e.d.Lock()
		ck, f := s.checkPointOf(e), e.flags
		// If the record of an inherited check point does not leave the timer, an acting master has sent it to another broker.
		away := escapes && e.phy < t.ownFrom && e.reviveAt < 0
		if e.d.Unlock(); away { // unless the timer could not read it
			raw, err := s.o.Store.ReadRecord(e.phy, nil)
			away = err == nil && isIntact(raw)
		}
		waits := (away || f&acksInTimer != 0) && timerTime <= ck.PopTime+ck.Invisible+ackLag
		if waits || !r.revive(e, &ck, away, earlier.of(e)) {
			behind = max(behind, s.o.Clock.Millis()-ck.PopTime-ck.Invisible)
		}
	}
	r.behind.Store(behind)
}

// revive returns or drops the open messages of a check point. It reports whether none is left.
func (r *ReviveService) revive(e entry, ck *CheckPoint, drop bool, earlier *earlierReturns) bool {
	s := r.s
	limit, group := s.retryLimit(ck)
	topic := s.o.TopicQueues(codec.NormalTopicOf(ck.Topic, ck.Group)) > 0
	if s.own(ck) && !(topic && group) || s.outdated(ck, e.phy) {
		s.o.Log.Warn("check point passed over, its topic or group is gone", "topic", ck.Topic, "group", ck.Group)
		drop = true
	}
	var returned uint32
	r.returning <- struct{}{}
	defer func() {
		s.markReturned(e, ck, returned)
		<-r.returning
	}()
	for _, at := range e.offsets(^uint32(ck.BitMap)) {
		err := errNotHere
		if !drop && topic {
			err = s.giveBack(ck, e.phy, at, limit, returnOf{recmark.Returned(e.phy, bits.TrailingZeros32(e.bit(at))), earlier})
		}
		if !drop && err != nil {
			s.o.Log.Warn("message not returned", "topic", ck.Topic, "group", ck.Group, "queueId", ck.QueueID, "offset",
				int64(at), "error", err)
			if s.rePut(e, *ck, at) != nil {
				return false
			}
		}
		returned |= e.bit(at)
	}
	returned = e.all() &^ uint32(ck.BitMap) // also where an offset stands twice
	return true
}

// markReturned acknowledges messages that were returned.
func (s *Service) markReturned(e entry, ck *CheckPoint, messages uint32) {
	if messages == 0 {
		return
	}
	e.d.Lock()
	defer e.d.Unlock()
	// It is due with its check point, so at once. A later time would suggest to other brokers that the timer is further.
	due := ck.PopTime + ck.Invisible - checkPointAhead
	if due > s.o.Clock.Millis() { // the clock was set back
		due += checkPointAhead
	}
	if _, err := s.putAck(e, e.offsets(messages), false, due); err != nil {
		s.o.Log.Warn("a returned message may come twice after a crash", "topic", ck.Topic, "group", ck.Group, "error", err)
	}
	e.d.settle(e.open, messages)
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

// retryLimit is how often the messages of a check point are returned, and whether its group exists. A group that has an
// offset does, even if a full disk or a failover has lost its configuration: that offset has passed the messages.
func (s *Service) retryLimit(ck *CheckPoint) (limit int32, exists bool) {
	if limit, ok := s.o.RetryLimit(ck.Group); ok {
		return limit, true
	}
	return strangerLimit, s.committed(ck.queue()) >= 0
}

// rePut writes a check point for a message that could not be returned.
func (s *Service) rePut(e entry, ck CheckPoint, at codec.QueueOffset) error {
	n := ck.rePuts()
	if n >= len(rePutSeconds) && s.o.Settings().SkipRePutMax {
		s.o.Log.Error("message given up, it could not be returned", "topic", ck.Topic, "group", ck.Group, "queueId",
			ck.QueueID, "offset", int64(at), "times", n)
		return nil
	}
	pause := rePutSeconds[min(n, len(rePutSeconds)-1)] * 1000
	ck.BitMap, ck.Diffs, ck.Num, ck.RePut, ck.StartOffset = 0, []int32{0}, 1, strconv.Itoa(n+1), at
	ck.Invisible = max(s.o.Clock.Millis()-ck.PopTime, 0) + pause
	d := e.d.t.lock(e.d.brokerQueue, true)
	defer d.Unlock()
	for d.find(at, ck.PopTime, 0) != nil { // acks find their check point by its time
		ck.PopTime++
	}
	_, err := s.record(d, &ck, newOpen(&ck, e.reviveQID, s.steady()+pause))
	return err
}
