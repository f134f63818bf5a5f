package mirror

import (
	"errors"
	"sync"
	"time"

	"skylark/client"
	"skylark/codec"
	"skylark/internal/clock"
	"skylark/internal/recmark"
	"skylark/internal/wording"
	"skylark/store"
)

const (
	workers = 32
	// batchMessages is what a pull asks for. The source's own limits are mostly lower.
	batchMessages = 1024
	// pollMessages is less, because all long polls may be answered at once.
	pollMessages = 32
	pollTime     = 20 * time.Second
	// maxPolledBytes bounds the responses that wait for a worker. Others are dropped, and pulled again.
	maxPolledBytes = 16 << 20
	// maxUnconfirmedBytes bounds how far copies run ahead of the replicas. Local sends would wait behind them.
	maxUnconfirmedBytes = 2 << 20

	minPause, maxPause = 50 * time.Millisecond, 5 * time.Second
)

// worker has the buffers of one goroutine.
type worker struct {
	*runner
	parsed   codec.Record
	messages []codec.Message
	// behind has the status of the link behind each message.
	behind []position
	// filtered counts the offsets of the records that were not kept.
	filtered codec.QueueOffset
}

type position struct {
	next     codec.QueueOffset
	last     identity
	lastTime int64
}

func (r *runner) work() {
	for w := (worker{runner: r}); ; {
		select {
		case <-r.ctx.Done():
			return
		case l := <-r.ready:
			w.serve(l)
			clear(w.messages) // they point into the response
			w.parsed = codec.Record{}
		}
	}
}

// serve copies one batch, and sees to the link's next turn.
func (w *worker) serve(l *link) {
	resp := l.polled
	if l.polled = nil; resp != nil {
		w.polledBytes.Add(-int64(cap(resp.Body)))
	}
	before := l.status()
	if before.dropped {
		w.circulating.Add(-1)
		return
	}
	if before.removed {
		l.verified = nil
		w.postpone(l)
		return
	}
	err := w.step(l, resp)
	if w.ctx.Err() != nil {
		return
	}
	l.update(func(s *linkStatus) {
		if !s.removed {
			s.problem = err
		}
	})
	switch now := l.status(); {
	case err != nil:
		if isConflict(err) && !isConflict(before.problem) {
			w.log.Error("a mirrored queue has stopped", "topic", l.from.topic, "queueId", l.from.id, "reason", err)
		}
		l.verified = nil
		w.postpone(l)
	case now.next >= now.sourceEnd:
		l.pause = 0
		w.poll(l, now.next)
	case now.next == before.next: // the source has a limit, or cannot read just now
		w.postpone(l)
	default:
		l.pause = 0
		w.ready <- l
	}
}

func (r *runner) postpone(l *link) {
	if l.resumed.Swap(false) {
		l.pause = 0
	}
	l.pause = min(max(2*l.pause, minPause), maxPause)
	pause, end := l.pause, sync.OnceFunc(func() { r.ready <- l })
	l.endPause.Store(&end)
	r.svc.o.Clock.AfterFunc(pause, end)
}

// endPauses has all links try again at once, because the source is back.
func (r *runner) endPauses() {
	for _, l := range r.links {
		l.resumed.Store(true)
		if end := l.endPause.Load(); end != nil {
			(*end)()
		}
	}
}

// poll gives the link back when the source has more.
func (r *runner) poll(l *link, at codec.QueueOffset) {
	conn, ck := l.verified, r.svc.o.Clock
	began, sent := clock.Steady(ck), make(chan int32, 1)
	giveUp := func() {
		select {
		case opaque := <-sent:
			if conn.Forget(opaque) {
				r.ready <- l
			}
		default:
		}
	}
	l.endPoll.Store(&giveUp)
	timeout := ck.AfterFunc(pollTime+callTimeout, giveUp)
	done := func(resp *codec.Command, err error) {
		if timeout.Stop(); err == nil && r.polledBytes.Load() < maxPolledBytes {
			l.polled = resp
			r.polledBytes.Add(int64(cap(resp.Body)))
		}
		if err == nil && len(resp.Body) == 0 && clock.Steady(ck)-began < minPause.Milliseconds() { // it holds no polls now
			r.postpone(l)
			return
		}
		r.ready <- l
	}
	opaque, err := conn.Go(r.src.pullRequest(l.from, at, r.batchSize(pollMessages), pollTime), done)
	if sent <- opaque; err != nil {
		done(nil, err)
	}
}

// batchSize keeps what all workers hold within a second of the rate.
func (r *runner) batchSize(most int) int {
	if r.Spec.Rate == 0 {
		return most
	}
	return int(min(max(r.Spec.Rate/workers, 1), int64(most)))
}

// step stores the messages of resp, or if that is nil of a new pull.
func (w *worker) step(l *link, resp *codec.Command) (err error) {
	var res *client.PullResult
	if resp != nil && !l.doubted.Load() {
		res, err = client.ParsePull(resp)
	} else if err = w.verify(l); err == nil {
		res, err = w.src.pullOn(w.ctx, l.verified, l.from, l.status().next, w.batchSize(batchMessages))
	}
	if err != nil {
		return err
	}
	defer bodies.Put(res.Body)
	defer l.heardEnd(res.MaxOffset, w.svc.o.Clock.Millis())
	if res.Code == codec.RespSuccess || res.Code == codec.RespPullNotFound && res.MaxOffset > 0 {
		l.update(func(s *linkStatus) { s.sourceFirst = res.MinOffset })
	}
	switch next := l.status().next; {
	case res.MaxOffset < next && res.Code != codec.RespSuccess:
		return lostError(res.MaxOffset, next)
	case res.MinOffset > next && res.Code != codec.RespSuccess:
		if res.NextBeginOffset <= next { // a slave does not move the offset on, because its master may have the messages
			return wording.Errorf("the source's broker lacks the offsets before %d, and may be a slave now", res.MinOffset)
		}
		return w.skipExpired(l, next, res.MinOffset)
	case res.Code == codec.RespSuccess, res.Code == codec.RespPullRetryImmediately && res.NextBeginOffset > next:
		if err := w.prove(l, res); err != nil {
			return err
		}
		if err = w.store(l, res); codec.IsCorrupt(err) { // a Skylark source verifies a single message, and so repairs it
			_, _ = w.src.pull(w.ctx, l.from, l.status().next, 1) // the next step tells whether that has helped
		}
		return err
	}
	return nil
}

func lostError(end, next codec.QueueOffset) error {
	return conflictf("the source has lost messages that were copied: it ends at %d, and the copy at %d", end, next)
}

// skipExpired deals with messages that the source has deleted before they were copied. That leaves a gap only in an
// ordinary topic of which something was copied.
func (w *worker) skipExpired(l *link, next, first codec.QueueOffset) error {
	t, known := w.record().topics[l.from.topic]
	if !known || int(l.from.id) >= len(t.Queues) {
		return errors.New("the topic was deleted here")
	}
	own := w.svc.o.Topics.Get(l.to.topic)
	compacted := own != nil && own.Compaction
	start := t.Queues[l.from.id].Start
	switch untouched := next < start || next == start && w.svc.o.Store.MinOffset(l.to.topic, l.to.id) >= next; {
	case !l.ordinary, compacted:
		return w.store(l, &client.PullResult{NextBeginOffset: first})
	case t.exact() && (untouched || next == 0):
		if short, err := w.restartAt(l, first); err != nil || !short {
			return err
		}
		return w.store(l, &client.PullResult{NextBeginOffset: first})
	}
	return conflictf("the source has deleted the messages from %d to %d before they were copied", next, first-1)
}

// restartAt moves the beginning of an empty queue. One that still has hidden records stays short of it, and needs fillers.
func (w *worker) restartAt(l *link, first codec.QueueOffset) (short bool, err error) {
	l.writing.Lock()
	defer l.writing.Unlock()
	if !l.exact || l.status().dropped {
		return false, nil
	}
	l.update(func(s *linkStatus) { s.sourceFirst = first })
	err = w.editTopics([]string{l.from.topic}, func(_ string, t *topicState) { t.Queues[l.from.id] = startAtOldest(first) })
	if err == nil {
		err = w.svc.o.Commit() // the replicas need it before the first message
	}
	if short = w.svc.o.Store.NextOffset(l.to.topic, l.to.id) < first; err == nil && !short {
		l.update(func(s *linkStatus) { s.next = first })
	}
	return short, err
}

// store appends the messages of a response, and moves the link behind those that are in the log.
func (w *worker) store(l *link, res *client.PullResult) error {
	keep, check := w.filter(l), func(rec *codec.Record) error { return w.checkLiteOrder(l, rec) }
	if l.ordinary && !w.record().topics[l.from.topic].exact() {
		w.adopted.mu.Lock()
		defer w.adopted.mu.Unlock()
		keep = func(rec *codec.Record) bool { return !w.committedHere(l.to, rec) }
		check = func(rec *codec.Record) error {
			if _, adopted := w.adopted.halves[identify(rec)]; adopted && len(w.messages) > 0 { // its commit would overtake them
				return errNotYet
			}
			return w.checkLiteOrder(l, rec)
		}
	}
	count, fresh, end, damage := w.decode(l, res, keep, check)
	if err := w.pace(count); err != nil {
		return err
	}
	l.writing.Lock()
	defer l.writing.Unlock()
	before := l.status()
	if before.dropped {
		return nil
	}
	reached, err := w.append(l, position{before.next, before.last, before.lastTime}, end)
	if err == nil && l.ordinary && w.filtered == 0 && w.hasHole(before.next, end.next) {
		if t := w.svc.o.Topics.Get(l.to.topic); t != nil && !t.Compaction {
			w.log.Warn("the source has no message at some offsets; they stay empty here", "topic", l.from.topic,
				"queueId", l.from.id, "from", before.next, "to", end.next)
		}
	}
	l.update(func(s *linkStatus) {
		if s.next, s.last, s.lastTime = reached.next, reached.last, reached.lastTime; fresh {
			s.sentAt = w.svc.o.Clock.Now()
		}
	})
	return errors.Join(err, damage)
}

// decode fills the worker's buffers with the records to keep, up to a damaged one. fresh says that one of them has not
// waited at the source. end is the position behind all.
func (w *worker) decode(l *link, res *client.PullResult, keep func(*codec.Record) bool, check func(*codec.Record) error,
) (count int, fresh bool, end position, err error) {
	s, host := l.status(), w.svc.o.Self.StoreHost()
	var early error
	w.filtered = 0
	w.messages, w.behind, end = w.messages[:0], w.behind[:0], position{s.next, s.last, s.lastTime}
	err = w.eachRecord(res.Body, func(rec *codec.Record) error {
		if rec.QueueOffset < end.next || rec.QueueOffset >= 1<<recmark.OffsetBits {
			return wording.Errorf("it has the offset %d", rec.QueueOffset)
		}
		if early = check(rec); early != nil {
			return early
		}
		count, end = count+1, position{rec.QueueOffset + span(rec), identify(rec), rec.StoreTimestamp}
		if !fresh {
			_, waited := rec.Property(codec.PropRealTopic)
			fresh = !waited && rec.TransactionState() == codec.SysFlagTransactionNone
		}
		if here := l.common <= rec.QueueOffset && rec.QueueOffset < l.cut; !here && (keep == nil || keep(rec)) {
			w.behind = append(w.behind, end)
			w.messages = append(w.messages, codec.Message{Topic: l.to.topic, QueueID: l.to.id, Flag: rec.Flag, SysFlag: rec.SysFlag,
				BornTimestamp: rec.BornTimestamp, BornHost: rec.BornHost, StoreHost: host, ReconsumeTimes: rec.ReconsumeTimes,
				PreparedTransactionOffset: recmark.Copy(w.Number, rec.QueueOffset), Body: rec.Body, Properties: rec.Properties,
				QueueOffset: rec.QueueOffset, StoreTimestamp: rec.StoreTimestamp})
		} else {
			w.filtered += span(rec)
		}
		return nil
	})
	if errors.Is(early, errNotYet) {
		return count, fresh, end, nil
	} else if early != nil {
		return count, fresh, end, early
	} else if err != nil {
		return count, fresh, end, wording.Errorf("the source's message at %d is damaged: %w", end.next, err)
	}
	if count == 0 && res.NextBeginOffset > end.next { // the source has none of these
		end = position{next: min(res.NextBeginOffset, 1<<recmark.OffsetBits), lastTime: end.lastTime}
	}
	return count, fresh, end, nil
}

// eachRecord is client.EachRecord without an allocation for each record, which is valid only during its call.
func (w *worker) eachRecord(b []byte, f func(*codec.Record) error) (err error) {
	for ; len(b) > 0; b = b[w.parsed.TotalSize:] {
		if w.parsed, err = codec.ParseRecord(b, true); err != nil {
			return err
		}
		if w.parsed.IsBlank() {
			return wording.Errorf("%w: a blank among messages", codec.ErrCorrupt)
		}
		if err := f(&w.parsed); err != nil {
			return err
		}
	}
	return nil
}

// filter returns the test for the records to keep, or nil for all.
func (r *runner) filter(l *link) func(*codec.Record) bool {
	switch {
	case l.to.topic == codec.MirrorTopic:
		return r.worthHolding(l.from.topic)
	case !l.ordinary && r.fedByUs.Load(): // the retries of a group that works on both sides would go round
		return func(rec *codec.Record) bool { return !recmark.Of(rec).IsCopy() }
	}
	return nil
}

// pace waits for the mirror's rate, and for replicas that are far behind.
func (r *runner) pace(messages int) error {
	o := &r.svc.o
	for r.Spec.Rate > 0 && !r.bucket.Take(int64(messages), r.Spec.Rate, o.Clock, o.Clock.Millis()) {
		if !r.svc.sleep(r.ctx, minPause, nil) {
			return r.ctx.Err()
		}
	}
	end := o.Store.MaxPhyOffset() - maxUnconfirmedBytes
	result := make(chan store.PutStatus, 1)
	if end <= 0 || o.Store.Durable(end, 0, func(s store.PutStatus) { result <- s }) {
		return nil
	}
	select {
	case <-r.ctx.Done():
		return r.ctx.Err()
	case status := <-result:
		if status != store.PutOK {
			return wording.Errorf("this broker cannot make the copies durable: %v", status)
		}
	}
	return nil
}
