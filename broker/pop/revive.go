package pop

import (
	"errors"
	"fmt"
	"maps"
	"strconv"
	"sync"
	"time"

	"skylark/broker/stats"
	"skylark/codec"
	"skylark/codec/fastjson"
	"skylark/store"
)

// Limits and rhythms of the revive service.
const (
	// tick is how often offsets are committed and buffered check points looked at.
	tick = 100 * time.Millisecond
	// entriesPerRead is Java's read of the revive queue, recordsPerTurn what one turn takes from each.
	entriesPerRead = 32
	recordsPerTurn = 1 << 14
	// maxReviving bounds the check points of a revive queue that wait in memory, about 300 bytes each.
	maxReviving = 1 << 17
	// ackLag is how long after the revive time ack records may come out, in ms (Java ackTimeInterval + 1 s).
	ackLag = 2000
	// sweepInterval is how often idle queues and leftovers are looked for.
	sweepInterval = time.Minute
	// catchUpWait is how long after a start the timer may have overdue records; nothing is judged until they are read.
	catchUpWait = time.Minute
)

// rePutSeconds are the pauses of a check point whose messages could not be returned (Java
// ckRewriteIntervalsInSeconds).
var rePutSeconds = [...]int64{10, 20, 30, 60, 120, 180, 240, 300, 360, 420, 480, 540, 600, 1200, 1800, 3600, 7200}

// ReviveService reads the revive queues and returns the messages that were not acknowledged (Java PopReviveService): one
// goroutine for all queues.
type ReviveService struct {
	s      *Service
	queues []reviveQueue
	stop   chan struct{}
	done   chan struct{}
	once   sync.Once
	began  bool
	// returning has an element while messages are returned and their check point does not say so yet.
	returning chan struct{}
	stance    stance
	swept     time.Time
	turned    time.Time
	since     time.Time // of begin
	// caughtUp: what was overdue at the start has been read, acks no longer come later than records that are due later.
	caughtUp bool
	// skew is the most that the wall clock was ahead of the steady clock at an open pop; see returnOverdue.
	skew     int64
	searched time.Time // when returnOverdue last went through the ledger

	mu     sync.Mutex
	behind int64 // ms, of the oldest check point that is over
	// overruns are kept by queue, until it is read.
	overruns  map[int32]overrun
	movedBack bool // since the last CorrectReviveOffsets
}

// reviveQueue is the state of one revive queue.
type reviveQueue struct {
	id        int32
	next      codec.QueueOffset // to read
	committed codec.QueueOffset // the last that is done with, -1 none
	cks       []*reviving       // in the order of the queue
	byKey     map[brokerKey]*reviving
	seen      map[copyKey]struct{} // see repeats.go
	endTime   int64                // ms, the latest time a record was due
}

// brokerKey names a check point among those of several brokers.
type brokerKey struct {
	key
	broker string
}

func (s *Service) brokerKey(k key, broker string) brokerKey {
	if broker == "" {
		broker = s.o.BrokerName
	}
	return brokerKey{k, broker}
}

// reviving is a check point that came out.
type reviving struct {
	ck    CheckPoint
	at    codec.QueueOffset // in the revive queue
	came  int64             // steady ms
	phy   codec.PhyOffset   // of its record
	entry *open             // in the ledger when it came out, or nil
	acked uint32            // by ack records, and what was returned
	done  bool
	gave  bool // messages were returned
	// earlier is an open check point of the same name: the one from which this one was put again.
	earlier *reviving
}

func (r *ReviveService) init(s *Service) {
	r.s, r.stop, r.done = s, make(chan struct{}), make(chan struct{})
	r.overruns, r.returning = map[int32]overrun{}, make(chan struct{}, 1)
}

func (r *ReviveService) start() {
	r.begin()
	r.began = true
	go r.run()
}

// begin reads from the revive offsets on.
func (r *ReviveService) begin() {
	s := r.s
	r.queues = nil
	r.addQueues()
	r.swept, r.turned, r.since = s.o.Clock.Now(), s.o.Clock.Now(), s.o.Clock.Now()
	r.caughtUp = false
	r.skew, r.searched = s.skew(), r.since
}

// ReviveQueues is the number of revive queues in use. It exceeds reviveQueueNum if that was larger in an earlier run.
func (s *Service) ReviveQueues() int32 {
	n := int32(s.o.ReviveQueues)
	for _, id := range s.o.StoredQueues(s.reviveTopic) {
		n = max(n, id+1)
	}
	return n
}

func (r *ReviveService) addQueues() {
	for id, n := int32(len(r.queues)), r.s.ReviveQueues(); id < n; id++ {
		q := reviveQueue{id: id, committed: -1, byKey: map[brokerKey]*reviving{}}
		if at, ok := r.s.o.Offsets.Query(codec.ReviveGroup, r.s.reviveTopic, id); ok {
			q.committed, q.next = at, at+1
		}
		r.queues = append(r.queues, q)
	}
}

func (r *ReviveService) close() {
	r.once.Do(func() {
		close(r.stop)
		if r.began {
			<-r.done
		}
	})
}

func (r *ReviveService) stopping() bool {
	select {
	case <-r.stop:
		return true
	default:
		return false
	}
}

func (r *ReviveService) run() {
	defer close(r.done)
	t := r.s.o.Clock.NewTicker(tick)
	defer t.Stop()
	for {
		select {
		case <-r.stop:
			return
		case <-t.C():
			r.turn()
		}
	}
}

// stance is what the broker is to POP.
type stance uint8

const (
	leads   stance = iota // a master
	follows               // a slave
	acts                  // a slave that acts as master
)

func (s *Service) stance() stance {
	switch {
	case !s.o.Follower():
		return leads
	case s.o.Acting != nil && s.o.Acting():
		return acts
	}
	return follows
}

func (r *ReviveService) turn() {
	s := r.s
	if now := s.stance(); now != r.stance {
		s.acting.Store(false)
		if r.stance != follows {
			s.resign()
		}
		if now != follows {
			s.takeOver()
			s.acting.Store(now == acts)
		}
		r.stance = now
	}
	switch r.stance {
	case follows:
		return
	case acts:
		r.act()
		return
	}
	s.progress.touch(s.o.Clock.Millis())
	s.flushBuffer(false)
	s.advanceAll()
	now := s.o.Clock.Now()
	if now.Sub(r.turned) >= s.o.Settings().ReviveInterval {
		r.turned = now
		behind := int64(0)
		idle, all := s.o.TimerIdle(), true // before the queues are read
		r.addQueues()
		for i := range r.queues {
			b, tail := r.reviveQueue(&r.queues[i])
			behind, all = max(behind, b), all && tail
		}
		r.caughtUp = r.caughtUp || idle && all || now.Sub(r.since) >= catchUpWait
		if all {
			r.returnOverdue(idle)
		}
		r.mu.Lock()
		r.behind = behind
		r.mu.Unlock()
	}
	if now.Sub(r.swept) >= sweepInterval {
		r.swept = now
		s.sweep()
		s.sweepLedger()
		if limit := s.o.Clock.Millis() - lostAfter.Milliseconds(); s.o.TimerIdle() && s.Behind() == 0 {
			s.inherited.drop(func(_ key, p *earlierPop) bool { return p.until < limit })
		}
	}
}

// sweepLedger forgets the used receipts of earlier runs that have expired.
func (s *Service) sweepLedger() {
	now := s.o.Clock.Millis()
	s.ledger.mu.Lock()
	defer s.ledger.mu.Unlock()
	maps.DeleteFunc(s.ledger.before, func(_ key, u *used) bool { return u.until < now })
}

// Behind is how long the oldest check point has been over whose messages are not returned yet.
func (s *Service) Behind() time.Duration {
	s.revive.mu.Lock()
	defer s.revive.mu.Unlock()
	return time.Duration(s.revive.behind) * time.Millisecond
}

// reviveQueue does one round and tells how far behind it is, in ms, and whether it has read all there is.
func (r *ReviveService) reviveQueue(q *reviveQueue) (behind int64, tail bool) {
	tail = r.read(q)
	now := r.s.o.Clock.Millis()
	idle := tail && r.s.o.TimerIdle()
	first := true // all before are done with
	for _, c := range q.cks {
		if !c.done {
			r.judge(q, c, now, idle)
		}
		switch {
		case !c.done:
			first = false
			behind = max(behind, now-c.ck.PopTime-c.ck.Invisible)
		case first && c.gave: // a broker that is killed now must not give it again
			r.commitTo(q, c.at)
			c.gave = false
		}
	}
	r.commit(q)
	return behind, tail
}

// read takes what is new in a revive queue; tail tells that it has seen all of it.
func (r *ReviveService) read(q *reviveQueue) (tail bool) {
	s := r.s
	r.correctOffset(q)
	q.next = max(q.next, s.o.Store.MinOffset(s.reviveTopic, q.id), 0)
	r.watchRepeats(q)
	var buf []byte
	for n := 0; n < recordsPerTurn && len(q.cks) < maxReviving; {
		entries := s.o.Store.QueueEntries(s.reviveTopic, q.id, q.next, entriesPerRead)
		if len(entries) == 0 {
			return q.next >= s.o.Store.MaxOffset(s.reviveTopic, q.id)
		}
		for i := range entries {
			raw, err := s.o.Store.ReadRecord(entries[i].PhyOffset, buf)
			if err != nil && !isGone(err) {
				s.o.Log.Error("revive record not read, will be tried again", "queueId", q.id, "offset", int64(q.next), "error", err)
				return false
			}
			var rec codec.Record
			if err == nil {
				rec, err = codec.ParseRecord(raw, true)
			}
			if err == nil {
				err = r.take(q, &rec)
			}
			if err != nil {
				s.o.Log.Error("revive record passed over", "queueId", q.id, "offset", int64(q.next), "error", err)
			}
			buf = raw[:0]
			q.next++
		}
		n += len(entries)
	}
	return false
}

// take enters one record.
func (r *ReviveService) take(q *reviveQueue, rec *codec.Record) error {
	if due, ok := rec.Property(codec.PropTimerDeliverMs); ok {
		if t, err := strconv.ParseInt(string(due), 10, 64); err == nil {
			q.endTime = max(q.endTime, t)
		}
	}
	tag, _ := rec.Property(codec.PropTags)
	switch string(tag) {
	case tagCheckPoint:
		c := &reviving{at: q.next, came: r.s.steady(), phy: rec.PhyOffset}
		if err := fastjson.Unmarshal(rec.Body, &c.ck); err != nil {
			return err
		}
		if c.ck.Topic == "" || c.ck.Group == "" || c.ck.Num < 0 || c.ck.Num > 32 {
			return fmt.Errorf("pop: check point without topic or group, or with %d messages", c.ck.Num)
		}
		if len(c.ck.Diffs) > 0 && len(c.ck.Diffs) < int(c.ck.Num) {
			return fmt.Errorf("pop: check point of %d messages has %d offsets", c.ck.Num, len(c.ck.Diffs))
		}
		if r.repeated(q, &c.ck) {
			return nil
		}
		c.acked = (uint32(c.ck.BitMap) | r.s.returnedBefore[checkPointAt{q.id, c.at}]) & c.ck.all()
		if r.s.own(&c.ck) && !r.s.outdated(&c.ck, c.phy) {
			c.entry = r.s.ledger.cameOut(c.ck.key())
		}
		r.s.count(stats.CheckPointRead, c.ck.Group, c.ck.Topic)
		q.cks = append(q.cks, c)
		k := r.s.brokerKey(c.ck.key(), c.ck.BrokerName)
		if old := q.byKey[k]; old != nil && !old.done && c.ck.rePuts() > old.ck.rePuts() {
			c.earlier = old
		}
		q.byKey[k] = c
	case tagAck, tagBatchAck:
		var a ackRecord
		if err := fastjson.Unmarshal(rec.Body, &a); err != nil {
			return err
		}
		r.s.count(stats.AckRead, a.Group, a.Topic)
		if string(tag) == tagAck {
			a.Offsets = []codec.QueueOffset{a.Offset}
		}
		for c := q.byKey[r.s.brokerKey(a.key(), a.BrokerName)]; c != nil; c = c.earlier {
			for _, at := range a.Offsets {
				if i := c.ck.index(at); i >= 0 {
					c.acked |= 1 << i
				} else if at == uncounted {
					c.ck.Suspend = new(true)
				}
			}
		}
	}
	return nil
}

// judge returns the messages of a check point that is over.
func (r *ReviveService) judge(q *reviveQueue, c *reviving, now int64, idle bool) {
	s := r.s
	if s.outdated(&c.ck, c.phy) {
		c.done = true
		return
	}
	var e *open
	var bits uint32
	ok, own := true, s.own(&c.ck)
	if own {
		e, bits, ok = s.ledger.due(c.ck.key(), s.steady())
	}
	if e == nil && c.entry != nil { // settled since it came out
		c.acked |= s.ledger.acked(c.entry)
	}
	if e != nil {
		if !ok {
			return
		}
		c.acked |= bits
	} else if c.acked != c.ck.all() {
		reviveTime := c.ck.PopTime + c.ck.Invisible
		if !r.caughtUp || min(q.endTime, now)-reviveTime <= ackLag && !(idle && now-reviveTime > ackLag+checkPointAhead) {
			return // more acks may come
		}
		if !own && s.steady()-c.came < strangerStay.Milliseconds() {
			return
		}
	}
	if !r.revive(q, c) {
		return
	}
	c.done = true
	if e != nil {
		s.ledger.remove(e)
		e.queue.visible(e.ck.all() &^ bits)
	} else if own && c.ck.PopTime <= s.started.Load() {
		s.inherited.finish(&c.ck)
	}
}

// revive returns what is not acknowledged. false: it has to be tried again; what was returned is marked.
func (r *ReviveService) revive(q *reviveQueue, c *reviving) bool {
	s, ck := r.s, &c.ck
	if c.acked == ck.all() {
		return true
	}
	limit, group := s.retryLimit(ck)
	topic := s.o.TopicQueues(codec.NormalTopicOf(ck.Topic, ck.Group)) > 0
	own := s.own(ck)
	if own && !(topic && group) {
		s.o.Log.Warn("check point passed over, its topic or group is gone", "topic", ck.Topic, "group", ck.Group)
		return true
	}
	var returned []codec.QueueOffset
	r.returning <- struct{}{}
	defer func() {
		s.markReturned(ck, returned, q.id)
		<-r.returning
	}()
	for i := range int(ck.Num) {
		if c.acked&(1<<i) != 0 {
			continue
		}
		err := errNotHere
		if own || topic {
			err = r.giveBack(ck, c.phy, ck.offset(i), limit)
		}
		if err != nil {
			s.o.Log.Warn("message not returned", "topic", ck.Topic, "group", ck.Group, "queueId", ck.QueueID, "offset",
				int64(ck.offset(i)), "error", err)
			if err = r.rePut(ck, ck.offset(i), q.id); err != nil {
				return false
			}
		} else {
			returned = append(returned, ck.offset(i))
		}
		c.acked |= 1 << i
		c.gave = true
		s.progress.returned(checkPointAt{q.id, c.at}, i, s.lastPut.Load())
	}
	return true
}

// retryLimit is how often the messages of a check point are returned, and whether its group exists. A group that has an
// offset does, even if a full disk or a failover has lost its configuration: that offset has passed the messages.
func (s *Service) retryLimit(ck *CheckPoint) (limit int32, exists bool) {
	if limit, ok := s.o.RetryLimit(ck.Group); ok {
		return limit, true
	}
	_, exists = s.o.Offsets.Query(ck.Group, ck.Topic, ck.QueueID)
	return strangerLimit, exists
}

// isGone reports whether a read failed for good.
func isGone(err error) bool {
	return errors.Is(err, store.ErrNotFound) || store.IsCorrupt(err) || codec.IsCorrupt(err)
}

// rePut writes a check point for a message that could not be returned.
func (r *ReviveService) rePut(ck *CheckPoint, at codec.QueueOffset, reviveQID int32) error {
	s, n := r.s, ck.rePuts()
	if n >= len(rePutSeconds) && s.o.Settings().SkipRePutMax {
		s.o.Log.Error("message given up, it could not be returned", "topic", ck.Topic, "group", ck.Group, "queueId",
			ck.QueueID, "offset", int64(at), "times", n)
		return nil
	}
	again := CheckPoint{BrokerName: ck.BrokerName, Group: ck.Group, Diffs: []int32{0}, Num: 1, PopTime: ck.PopTime,
		Invisible: ck.Invisible, QueueID: ck.QueueID, RePut: strconv.Itoa(n + 1), StartOffset: at, Topic: ck.Topic,
		Suspend: ck.Suspend, Unpacked: ck.Unpacked}
	if ck.PopTime+ck.Invisible <= s.o.Clock.Millis() {
		again.Invisible += rePutSeconds[min(n, len(rePutSeconds)-1)] * 1000
	}
	_, err := s.putCheckPoint(&again, reviveQID)
	return err
}

// commit moves the revive offset over what is done.
func (r *ReviveService) commit(q *reviveQueue) {
	n := 0
	for ; n < len(q.cks) && q.cks[n].done; n++ {
		ck := &q.cks[n].ck
		if k := r.s.brokerKey(ck.key(), ck.BrokerName); q.byKey[k] == q.cks[n] {
			delete(q.byKey, k)
		}
	}
	rest := copy(q.cks, q.cks[n:])
	clear(q.cks[rest:])
	q.cks = q.cks[:rest]
	at := q.next - 1
	if rest > 0 {
		at = q.cks[0].at - 1
	}
	r.commitTo(q, at)
}

func (r *ReviveService) commitTo(q *reviveQueue, at codec.QueueOffset) {
	if at <= q.committed || at < 0 {
		return
	}
	q.committed = at
	r.s.commit(&queue{queueKey: queueKey{r.s.reviveTopic, codec.ReviveGroup, q.id}}, at)
}
