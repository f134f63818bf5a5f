package mirror

import (
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"skylark/broker/internal/tasks"
	"skylark/broker/internal/waiting"
	"skylark/client"
	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/wording"
)

// A POP group's offset passes a message when it is popped. What is still open can be told only from the check points and
// acks, which the source writes into its timer topic, and from there, when they are due, into its revive queues.

const (
	// maxOpenPops bounds the check points in memory, of about 200 bytes each.
	maxOpenPops = 500_000
	// maxPopScan bounds the time that one survey spends on them.
	maxPopScan = 5 * time.Second
)

var errScanGoesOn = errors.New("mirror: the check points are not all read yet")

// popRecord is the body of a check point or an ack.
type popRecord struct {
	Topic   string              `json:"t"`
	Group   string              `json:"c"`
	QueueID int32               `json:"q"`
	Start   codec.QueueOffset   `json:"so"`
	PopTime int64               `json:"pt"`
	Count   int                 `json:"n"`
	Diffs   []codec.QueueOffset `json:"d"`
	Bits    int64               `json:"bm"`
	Acked   codec.QueueOffset   `json:"ao"`
	Batch   []codec.QueueOffset `json:"aol"`
}

type popKey struct {
	groupQueue
	start   codec.QueueOffset
	popTime int64
}

// openPop is a check point with messages that are not acknowledged.
type openPop struct {
	offsets []codec.QueueOffset
	// timerOffset and due place it in the timer.
	timerOffset codec.QueueOffset
	due         int64
	// reviveOffset is -1 until it is seen in reviveQueue.
	reviveQueue  int32
	reviveOffset codec.QueueOffset
}

// popTracker follows the open pops of a source.
type popTracker struct {
	src   *source
	clock clock.Clock

	conn *client.Conn // on which the positions were reached
	next map[queueKey]codec.QueueOffset
	last map[queueKey]identity
	open map[popKey]*openPop
	// readUntil is the store time of the last record that was read of the timer topic.
	readUntil int64
	// hidden says why the pops cannot be followed. history then has the offsets of the hold time, the oldest first.
	hidden  error
	history []*survey
}

// whyPopsAreHidden returns the reason why a source's open pops cannot be read, or nil.
func (s *source) whyPopsAreHidden(ctx context.Context, c *catalog) (reason, err error) {
	switch {
	case !s.hasPop(c):
		return nil, nil
	case s.traits.hidesPops && c.mirrors.Instance == "": // Skylark ignores those keys
		return errors.New("it keeps them in RocksDB"), nil
	case c.topics[codec.TimerTopic] == nil, !s.traits.hasTimer:
		return errors.New("it does not show its timer"), nil
	}
	for _, name := range []string{codec.TimerTopic, s.reviveTopic()} {
		if _, err := s.pull(ctx, queueKey{name, 0}, 0, 1); isRefusal(err) {
			return err, nil
		} else if err != nil {
			return nil, err
		}
	}
	return nil, nil
}

func (s *source) popWarning(ids wording.Table, reason error) string {
	return ids.Sprintf("the source does not show which popped messages are open (%v), so consumer offsets follow %v late "+
		"(--pop-hold)", reason, tasks.Millis(s.spec.PopHoldMillis))
}

const unseenRetries = "retries of POP and gRPC consumers may wait unseen at the source; " +
	"keep it until their longest retry delay is over"

// mayHideRetries reports whether a failed message may wait at the source unseen. It stays popped for its whole retry delay,
// which can outlast the hold time. A hold time of 0 says that no consumer pops.
func (r *runner) mayHideRetries() bool { return r.pops.hidden != nil && r.Spec.PopHoldMillis > 0 }

// holdBack sets the survey's safe offsets. It leaves them nil while they cannot be told.
func (r *runner) holdBack(s *survey) (err error) {
	p := &r.pops
	if !r.src.hasPop(s.catalog) {
		s.safe = s.offsets
		return nil
	}
	if p.hidden == nil && p.open == nil || s.began.Equal(r.retriedAt) {
		if p.hidden, err = r.src.whyPopsAreHidden(r.ctx, s.catalog); err != nil {
			return err
		}
	}
	if p.hidden != nil {
		if s.safe = maps.Clone(p.aged(s, tasks.Millis(r.Spec.PopHoldMillis))); s.safe == nil && r.record().leaving() {
			s.safe = offsetTable{} // an earlier runner has copied them, and a promotion must go on
		}
		for key, queues := range s.offsets { // an ordered pop moves its offset only with the ack
			if _, group := splitLiteKey(key); r.record().referral.Moving() && popsInOrder(s.catalog.groups[group]) && s.safe != nil {
				s.safe[key] = queues
			}
		}
		return nil
	}
	if err = p.findSafe(r.ctx, s); errors.Is(err, errScanGoesOn) {
		r.hurry()
		return nil
	}
	return err
}

// findSafe reads on, and sets the survey's safe offsets once it has read all.
func (p *popTracker) findSafe(ctx context.Context, s *survey) error {
	if err := p.readPops(ctx, s); err != nil {
		return err
	}
	revived := s.offsets[offsetKey(p.src.reviveTopic(), codec.ReviveGroup)]
	s.safe = offsetTable{}
	for key, queues := range s.offsets {
		s.safe[key] = maps.Clone(queues)
	}
	for k, pop := range p.open {
		last, begun := revived[pop.reviveQueue]
		if pop.reviveOffset >= 0 && begun && pop.reviveOffset <= last ||
			pop.reviveOffset < 0 && s.progress.timerDone(pop.timerOffset, pop.due) {
			delete(p.open, k) // its messages are in the retry topic
		} else if queues := s.safe[offsetKey(k.topic, k.group)]; queues != nil {
			queues[k.id] = min(queues[k.id], slices.Min(pop.offsets))
		}
	}
	return nil
}

// aged returns the offsets as they were at least hold ago, or nil if it has not seen any so old.
func (p *popTracker) aged(s *survey, hold time.Duration) offsetTable {
	const steps = 16
	if n := len(p.history); n == 0 || s.began.Sub(p.history[n-1].began) >= hold/steps {
		p.history = append(p.history, &survey{began: s.began, offsets: s.offsets})
	}
	for len(p.history) > 1 && s.began.Sub(p.history[1].began) >= hold {
		p.history = slices.Delete(p.history, 0, 1)
	}
	if s.began.Sub(p.history[0].began) < hold {
		return nil
	}
	return p.history[0].offsets
}

// readPops reads the timer topic, and then the revive queues. A change to a short invisible time writes its check point
// straight to those, before it acknowledges the old one in the timer.
func (p *popTracker) readPops(ctx context.Context, s *survey) error {
	reviveTopic := p.src.reviveTopic()
	if err := p.checkPopPositions(ctx); err != nil {
		return err
	}
	revived := s.offsets[offsetKey(reviveTopic, codec.ReviveGroup)]
	var queues []queueKey
	for id := range min(s.catalog.topics[reviveTopic].ReadQueueNums, 1024) {
		k := queueKey{reviveTopic, id}
		if last, ok := revived[id]; ok && last >= p.next[k] {
			p.next[k], p.last[k] = last+1, 0
		}
		queues = append(queues, k)
	}
	deadline, timers := p.clock.Now().Add(maxPopScan), queueKey{codec.TimerTopic, 0}
	end, err := p.src.end(ctx, timers)
	if err != nil {
		return err
	}
	ends, err := collect(ctx, queues, func(k queueKey) (codec.QueueOffset, error) { return p.src.end(ctx, k) })
	if err != nil {
		return err
	}
	err = p.scanPops(ctx, timers, end, deadline, &s.progress)
	for i := 0; i < len(queues) && err == nil; i++ {
		err = p.scanPops(ctx, queues[i], ends[i], deadline, &s.progress)
	}
	return err
}

// checkPopPositions begins anew if the source has lost records that were read.
func (p *popTracker) checkPopPositions(ctx context.Context) error {
	conn, err := p.src.client.Conn(ctx, p.src.addr())
	if err != nil || conn == p.conn && p.open != nil {
		return err
	}
	for k, next := range p.next {
		res, err := p.src.pull(ctx, k, max(next-1, 0), 1)
		if err != nil {
			return err
		}
		if theirs, has := identityIn(res, next-1); res.MaxOffset < next || has && p.last[k] != 0 && theirs != p.last[k] {
			p.open = nil
		}
	}
	if p.conn = conn; p.open == nil {
		p.open, p.next, p.last = map[popKey]*openPop{}, map[queueKey]codec.QueueOffset{}, map[queueKey]identity{}
	}
	return nil
}

func (p *popTracker) scanPops(ctx context.Context, k queueKey, end codec.QueueOffset, deadline time.Time, done *progress,
) error {
	for p.next[k] < end {
		if p.clock.Now().After(deadline) {
			return errScanGoesOn
		}
		if len(p.open) > maxOpenPops {
			p.hidden, p.open, p.next, p.last, p.readUntil = wording.Errorf("there are more than %d", maxOpenPops), nil, nil, nil, 0
			return errScanGoesOn
		}
		res, err := p.src.pullOn(ctx, p.conn, k, p.next[k], int(min(end-p.next[k], batchMessages)))
		if err != nil {
			return wording.Errorf("%v: %w", k, err)
		}
		if res.NextBeginOffset <= p.next[k] {
			return errScanGoesOn
		}
		p.last[k] = 0
		if err := client.EachRecord(res.Body, func(rec *codec.Record) error {
			p.notePop(k, rec, done)
			p.last[k] = identify(rec)
			return nil
		}); err != nil {
			return wording.Errorf("%v: %w", k, err)
		}
		p.next[k] = res.NextBeginOffset
	}
	return nil
}

// notePop applies a record of the timer topic or of a revive queue, if it is a check point or an ack.
func (p *popTracker) notePop(from queueKey, rec *codec.Record, done *progress) {
	inTimer, due := from.topic == codec.TimerTopic, waiting.Number(rec, codec.PropTimerOutMs)
	tag, _ := rec.Property(codec.PropTags)
	// What was due long ago is skipped in the timer. If it still matters, it is in its revive queue.
	old := due+time.Minute.Milliseconds() < done.TimerMillis
	if inTimer {
		p.readUntil = rec.StoreTimestamp
		real, _ := rec.Property(codec.PropRealTopic)
		if string(real) != p.src.reviveTopic() || old && rec.QueueOffset < done.TimerOffset {
			return
		}
	} else if string(tag) != "ck" { // such an ack may stand for a retry in a topic that this survey has not seen
		return
	}
	var v popRecord
	if json.Unmarshal(rec.Body, &v) != nil || !p.src.wants(v.Topic) && !codec.IsRetryTopic(v.Topic) {
		return
	}
	k := popKey{groupQueue{queueKey{v.Topic, v.QueueID}, v.Group}, v.Start, v.PopTime}
	pop := p.open[k]
	switch {
	case pop == nil && string(tag) != "ck":
		return
	case string(tag) != "ck":
		pop.offsets = slices.DeleteFunc(pop.offsets, func(at codec.QueueOffset) bool {
			return string(tag) == "ack" && at == v.Acked || slices.Contains(v.Batch, at)
		})
	case pop == nil && !inTimer && due > 0 && !old && rec.BornTimestamp <= p.readUntil && v.PopTime < p.readUntil:
		return // it was seen in the timer, and acknowledged
	default:
		if pop == nil {
			pop = &openPop{due: -1}
		}
		if pop.due != due { // it is new, or was put again
			pop.offsets, pop.due, pop.reviveOffset = append(pop.offsets, v.offsets()...), due, -1
		}
		if inTimer {
			pop.timerOffset = rec.QueueOffset
		} else {
			pop.reviveQueue, pop.reviveOffset = from.id, rec.QueueOffset
		}
	}
	if p.open[k] = pop; len(pop.offsets) == 0 {
		delete(p.open, k)
	}
}

// offsets lists the messages of a check point that were open when it was written.
func (v *popRecord) offsets() (list []codec.QueueOffset) {
	for i := range min(v.Count, 32) {
		diff := codec.QueueOffset(i)
		if i < len(v.Diffs) {
			diff = v.Diffs[i]
		}
		if v.Bits&(1<<i) == 0 {
			list = append(list, max(v.Start+diff, 0))
		}
	}
	return list
}
