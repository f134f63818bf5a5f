package consume

import (
	"cmp"
	"slices"
	"sync"

	"skylark/broker/conn"
	"skylark/broker/hold"
	"skylark/codec"
	"skylark/internal/budget"
	"skylark/internal/clock"
	"skylark/internal/latency"
	"skylark/internal/rate"
	"skylark/internal/shared/access"
	"skylark/reactor"
)

// MaxPollMillis bounds a long poll to one day. Clients ask for 15 to 20 s.
const MaxPollMillis = 24 * 60 * 60 * 1000

// heldPull is a parked pull. It owns a copy of the header and is reused after its response.
type heldPull struct {
	svc *Service
	h   codec.PullMessageHeader
	sub *conn.Subscription
	Origin
	woken    int64 // by latency.Recorder.Now; set if a reader goroutine serves it
	text     []byte
	matchAll bool // the subscription cannot rule a message out; see Pull.byOrigin
	cold     bool // it has waited because its group reads too much cold data
	anew     bool // it has waited in postpone, and has not been served
	charged  int  // bytes taken from the account of conn

	deadline int64        // see Pull
	ticket   *rate.Ticket // nil unless it waits for a rate limit
	grant    rate.Grant   // while it moves to a reader goroutine
}

var heldPulls = sync.Pool{New: func() any { return &heldPull{} }}

// maxKeptText bounds the text that a heldPull in the pool keeps.
const maxKeptText = 1 << 10

// ParkedBytes estimates the memory of a long poll whose header has textBytes of text. A parsed subscription is several
// times larger than its text.
func ParkedBytes(textBytes, subscriptionBytes int) int { return 512 + textBytes + 16*subscriptionBytes }

// charge takes the pull's memory from the budget, and reports whether there was room.
func (w *heldPull) charge() bool {
	n := ParkedBytes(cap(w.text), len(w.h.Subscription))
	if !budget.Of(w.Conn).Park(n) {
		return false
	}
	w.charged = n
	return true
}

func (w *heldPull) release() {
	budget.Of(w.Conn).Unpark(w.charged)
	if cap(w.text) <= maxKeptText {
		*w = heldPull{text: w.text[:0]}
		heldPulls.Put(w)
	}
}

// pollMillis is how long the request may wait for messages.
func (q *Pull) pollMillis() int64 {
	switch {
	case q.Header.SysFlag&codec.PullFlagSuspend == 0:
		return 0
	case !q.cfg.Broker.LongPollingEnable:
		return min(q.cfg.Broker.ShortPollingTimeMills, MaxPollMillis)
	}
	return min(q.Header.SuspendTimeoutMillis, MaxPollMillis)
}

// park parks the request. It returns false if too many are parked or the broker is stopping.
func (q *Pull) park() bool {
	svc, wait := q.svc, q.pollMillis()
	if wait <= 0 || q.Oneway {
		return q.Oneway // nobody waits for an answer
	}
	if q.group.ReceiveLimit != nil {
		q.deadline = clock.Steady(svc.o.Clock) + wait
	}
	hp := q.keep()
	key := hold.Key{Topic: q.topic.Name, QueueID: q.Header.QueueID}
	if !hp.charge() || !svc.parked.Park(key, q.Conn.ID(), svc.o.Clock.Millis()+wait, hp) {
		hp.release()
		return false
	}
	if !svc.mayHold(q, key) {
		svc.parked.WakeQueue(key)
	}
	if q.MayWait { // in a pool: the connection may have ended since the request came
		svc.o.Clients.ForgetIfClosed(q.Conn)
	}
	return true
}

// mayHold repeats the checks for an offset reset and a changed topic or filter. A change just before the pull was parked
// has not woken it.
func (svc *Service) mayHold(q *Pull, key hold.Key) bool {
	if svc.hasReset(key.Topic, q.group.Name, key.QueueID, q.sender) || q.filterChanged() {
		return false
	}
	return q.topic.Light || svc.o.Topics.Get(key.Topic) == q.topic
}

// WakeOutdated responds to a member's pulls that are parked with other filters for the topics of subs.
func (svc *Service) WakeOutdated(c reactor.Conn, group string, subs []*conn.Subscription) {
	byTopic := make(map[string]*conn.Subscription, len(subs))
	for _, sub := range subs {
		byTopic[sub.Data.Topic] = sub
	}
	svc.parked.WakeIf(func(wait hold.Wait) bool {
		w := wait.(*heldPull)
		if w.Conn.ID() != c.ID() || string(w.h.ConsumerGroup) != group {
			return false
		}
		sub := byTopic[string(w.h.Topic)]
		return sub != nil && !sub.SameFilter(w.sub)
	})
}

// WakeRevoked refuses the parked pulls whose callers have lost their rights.
func (svc *Service) WakeRevoked() {
	svc.parked.WakeIf(func(wait hold.Wait) bool {
		w := wait.(*heldPull)
		return w.Caller.Consume(access.Borrow(w.h.Topic), access.Borrow(w.h.ConsumerGroup)) != nil
	})
}

// keep copies the request for parking.
func (q *Pull) keep() *heldPull {
	hp := heldPulls.Get().(*heldPull)
	hp.matchAll = q.byOrigin() || q.splitsBatches() // a batch does not show its messages' properties
	hp.svc, hp.sub, hp.Origin, hp.deadline = q.svc, q.sub, q.Origin, q.deadline
	hp.keepHeader(&q.Header)
	return hp
}

// postpone holds a pull that has not been served, and runs it anew at its Wake. hold arranges that call, or returns false.
func (q *Pull) postpone(hold func(*heldPull) bool) bool {
	if !q.first || q.Oneway {
		return false
	}
	w := heldPulls.Get().(*heldPull)
	w.svc, w.Origin, w.anew = q.svc, q.Origin, true
	w.keepHeader(&q.Header)
	id := q.Header.ProxyForwardClientID
	w.h.ProxyForwardClientID = slices.Clone(id[:min(len(id), maxClientIDBytes)])
	if w.h.QueueOffset, w.h.SuspendTimeoutMillis = q.requested, q.Header.SuspendTimeoutMillis; q.longPoll {
		w.h.SysFlag |= codec.PullFlagSuspend
	}
	w.h.SysFlag &^= codec.PullFlagCommitOffset // a later commit may overtake it
	if !w.charge() || !hold(w) {
		w.release()
		return false
	}
	q.refused = true
	return true
}

// keepHeader copies the header, with all its text in one buffer.
func (w *heldPull) keepHeader(h *codec.PullMessageHeader) {
	kept := codec.PullMessageHeader{QueueID: h.QueueID, QueueOffset: h.QueueOffset, MaxMsgNums: h.MaxMsgNums,
		SysFlag: h.SysFlag, SubVersion: h.SubVersion, MaxMsgBytes: h.MaxMsgBytes, RequestSource: h.RequestSource,
		Physical: h.Physical}
	n := len(h.ConsumerGroup) + len(h.Topic) + len(h.Subscription) + len(h.ExpressionType)
	buf := slices.Grow(w.text[:0], n) // does not move any more
	keep := func(b []byte) []byte {
		at := len(buf)
		buf = append(buf, b...)
		return buf[at:len(buf):len(buf)]
	}
	kept.ConsumerGroup, kept.Topic = keep(h.ConsumerGroup), keep(h.Topic)
	kept.Subscription, kept.ExpressionType = keep(h.Subscription), keep(h.ExpressionType)
	w.h, w.text = kept, buf
}

// Want implements hold.Wait.
func (w *heldPull) Want() codec.QueueOffset {
	if w.ticket != nil {
		return 0 // see endOf
	}
	return w.h.QueueOffset
}

// Interested implements hold.Wait.
func (w *heldPull) Interested(tagsCode int64, properties []byte) bool {
	return w.matchAll || w.sub.Interested(tagsCode, properties)
}

// Wake implements hold.Wait. The pull runs again with all its checks, and moves to a reader goroutine if it needs the
// disk. Its rights or its topic may have changed while it waited.
func (w *heldPull) Wake() { w.serve(false) }

// Expire implements hold.Wait.
func (w *heldPull) Expire() { w.serve(false) }

func (w *heldPull) serve(mayWait bool) {
	s := wakes.Get().(*wake)
	defer wakes.Put(s)
	c := w.Conn
	s.millis = s.span.Begin(w.svc.o.Latency, w.woken, 0, mayWait)
	if s.add(w, mayWait) {
		s.send(c)
	}
}

// WakeAll responds to all parked pulls.
func (svc *Service) WakeAll() { svc.parked.WakeIf(func(hold.Wait) bool { return true }) }

// expired responds to pulls that timed out, with one write for each connection.
func (svc *Service) expired(waits []hold.Wait) {
	slices.SortStableFunc(waits, func(x, y hold.Wait) int {
		return cmp.Compare(x.(*heldPull).Conn.ID(), y.(*heldPull).Conn.ID())
	})
	s := wakes.Get().(*wake)
	defer wakes.Put(s)
	for i := 0; i < len(waits); {
		c, answered := waits[i].(*heldPull).Conn, false
		s.millis = s.span.Begin(svc.o.Latency, 0, 0, false)
		for ; i < len(waits) && waits[i].(*heldPull).Conn == c && (s.out == nil || !s.out.Full()); i++ {
			answered = s.add(waits[i].(*heldPull), false) || answered
		}
		if answered {
			s.send(c)
		}
	}
}

// wake serves parked pulls of one connection.
type wake struct {
	out       Writer // nil until the first result
	newWriter func() Writer
	span      latency.Span
	millis    int64
}

// Respond implements Responder.
func (s *wake) Respond(r *Result) error {
	if s.out == nil {
		s.out = s.newWriter()
	}
	return s.out.Respond(r)
}

// add serves and releases a pull. It returns false if it passed the pull to a reader goroutine.
func (s *wake) add(w *heldPull, mayWait bool) bool {
	q := NewPull()
	defer q.Release()
	q.svc, q.Header, q.Origin, q.Responder, q.Span, q.Millis = w.svc, w.h, w.Origin, s, &s.span, s.millis
	q.MayWait, q.afterCold, s.newWriter = mayWait, w.cold, w.NewWriter
	if q.deadline, q.grant = w.deadline, w.grant; w.ticket != nil {
		q.grant, w.ticket = w.ticket.Leave(), nil
	}
	class := latency.Wake
	if w.anew { // it has not waited for messages
		class = latency.Pull
	}
	s.span.Count(class, w.requestCode())
	if q.parkedWith = w.sub; w.anew && (!mayWait || !w.svc.Pull(q)) || !w.anew && q.serve() == pullWouldWait {
		w.woken, w.grant, q.grant = s.span.Began(), q.grant, rate.Grant{}
		if w.svc.o.Readers.Submit(func() { w.serve(true) }) {
			s.span.Uncount(class)
			return false
		}
		w.grant.Settle(0)
		q.cfg = w.svc.o.Config.Snapshot() // a postponed pull has not run
		q.refuse(codec.RespSystemBusy, "too many reads of cold data wait", 0)
	}
	w.release()
	return true
}

// send flushes the results.
func (s *wake) send(c reactor.Conn) {
	s.span.Enter(latency.Write)
	if s.out != nil {
		s.out.Flush(c)
		s.out = nil
	}
	s.span.End(c.RemoteAddr())
}

var wakes = sync.Pool{New: func() any { return &wake{} }}
