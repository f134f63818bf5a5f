package produce

import (
	"slices"
	"sync/atomic"
	"time"

	"skylark/broker/dedup"
	"skylark/broker/internal/delivery"
	"skylark/broker/internal/refusal"
	"skylark/broker/statictopic"
	"skylark/broker/stats"
	"skylark/broker/topic"
	"skylark/codec"
	"skylark/internal/budget"
	"skylark/internal/latency"
	"skylark/internal/shared/access"
	"skylark/internal/wording"
	"skylark/reactor"
	"skylark/store"
)

// Request is one send: a message, or several if Header.Batch is set. The service keeps no part of it.
type Request struct {
	Header codec.SendMessageHeader
	Body   []byte
	// Tag comes back in the Result.
	Tag uint64
	// Oneway requests get no Result.
	Oneway bool
	// Sender is nil without access control.
	Sender *access.Caller
	// Exempt is set by the Limiter for a send that it has not counted.
	Exempt bool
}

// Caller describes the source of a batch.
type Caller struct {
	Conn      reactor.Conn
	Responder Responder
	Span      *latency.Span
	Millis    int64 // when the requests arrived
	MayWait   bool  // false on an event loop
}

// Responder receives the outcome of each request that Batch.Add accepted. resp is valid only during the call.
type Responder interface {
	Respond(tag uint64, resp *codec.SendResponse, cause error) // cause is behind the remark, or nil
}

// Batch appends the sends that arrived together under one lock, and lets them wait for one flush. The caller owns and
// reuses it: Begin, Add for each request, Finish, then AwaitDurable and Complete if responses wait, and Reset.
//
// A plain message costs no allocation and no system call. Its properties are copied once into a scratch buffer, and its
// record is encoded once and copied once into the log.
type Batch struct {
	svc    *Service
	cfg    *settings
	caller Caller
	open   *atomic.Int64

	// The request that is being added.
	req         *Request
	msg         codec.Message
	props       []byte
	resp        codec.SendResponse
	queueID     int32 // as reported to the client, before any redirection
	entries     int   // of a client's batch; else 0
	inner       bool  // msg is an inner batch
	generatedID bool  // the broker generated the unique id
	event       stats.Event
	dead        *stats.Series // nil unless msg is a dead letter
	tickets     []dedup.Ticket
	static      *statictopic.Mapping

	puts    store.Turn
	tally   sendTally
	staged  []pendingSend   // one for each message in puts
	waiting []pendingSend   // appended, but not yet durable
	ids     []byte          // the unique ids of both lists
	end     store.PhyOffset // the offset that waiting needs to be durable

	peakBytes int // the most that puts has held; it keeps that capacity
	charged   int // bytes taken from the connection's budget
}

// pendingSend is a send that has not been answered yet.
type pendingSend struct {
	tag            uint64
	oneway         bool
	wait           bool   // for durability
	queueID        int32  // as reported to the client
	storedIn       int32  // the queue it was put to
	holdingTopic   string // the topic it was put to, if not its own
	inner          bool   // an inner batch
	repeats        bool   // see Batch.senderRepeats
	event          stats.Event
	dead           *stats.Series
	recall         []byte // handle of a timer message
	topic          *topic.Topic
	static         *statictopic.Mapping
	put            store.PutResult
	ticket         dedup.Ticket
	idStart, idEnd int // of its transaction id in ids
}

const (
	// maxKeptSendScratch bounds the buffers of a batch that is reused.
	maxKeptSendScratch = 256 << 10
	// maxStagedBytes bounds the records of one append.
	maxStagedBytes = 256 << 10
)

// Begin starts a batch. All its requests see the same settings.
func (batch *Batch) Begin(svc *Service, c Caller) {
	batch.svc, batch.cfg, batch.caller = svc, svc.settings(), c
	batch.open = &svc.open[c.Conn.ID()%uint64(len(svc.open))].n
	batch.open.Add(1)
	batch.puts.Reset(svc.o.Store)
}

// Add validates a request and stages its message. If it returns an error, nothing is stored and the Responder is not
// called. The error is refusal.ErrWouldBlock if the caller may not wait, but a topic or a log file has to be created.
func (batch *Batch) Add(req *Request) error {
	svc, h, m := batch.svc, &req.Header, &batch.msg
	batch.req = req
	if err := batch.toPhysical(h); err != nil {
		return err
	}
	t, err := svc.admit(batch.cfg, req, &batch.caller, false)
	if err != nil {
		return err
	}
	dead := false
	if codec.IsRetryTopic(t.Name) {
		if t, dead, err = svc.retryOrDeadLetter(h, t); err != nil {
			return err
		}
	}
	if err := batch.buildMessage(t, dead); err != nil {
		return err
	}
	if dead && isDeadLetterOf(m.Properties, t.Name) { // a copy would come to the group again, without end
		if w := batch.pending(t); !w.oneway {
			batch.respond(codec.RespSuccess, nil, &w)
		}
		return nil
	}
	if m.WaitStoreMsgOK && (holdsFailures(t) || batch.senderRepeats()) {
		if err := svc.o.Durable.Stranded(); err != nil {
			return err
		}
	}
	if !batch.caller.MayWait && !svc.o.Store.CanAppend(batch.puts.Bytes()+codec.RecordBytes(m)+batch.batchSlack()) {
		return refusal.ErrWouldBlock
	}
	if fresh, err := batch.reserve(t); !fresh {
		return err
	}
	batch.peakBytes = max(batch.peakBytes, batch.puts.Bytes()+len(m.Body)+len(m.Properties))
	batch.caller.Span.About(m.Topic, m.QueueID)
	if h.Batch || m.Topic == codec.HalfTopic {
		batch.putAlone(t)
		return nil
	}
	if put := batch.puts.Add(m); put.Status != store.PutOK {
		dropTickets(batch.tickets)
		return refusal.Put(&put)
	}
	batch.staged = append(batch.staged, batch.pending(t))
	if len(batch.tickets) > 0 {
		batch.staged[len(batch.staged)-1].ticket = batch.tickets[0]
	}
	if batch.puts.Bytes() >= maxStagedBytes {
		batch.commit()
	}
	return nil
}

// reserve passes the rate limits and duplicate suppression, and reports whether the message is to be stored.
func (batch *Batch) reserve(t *topic.Topic) (fresh bool, err error) {
	svc, req, messages := batch.svc, batch.req, max(batch.entries, 1)
	limited := mayBeLimited(t, req)
	if limited {
		if err := svc.o.Limiter.Take(t, req, messages, batch.caller.Millis); err != nil {
			return false, err
		}
	}
	if svc.windows == nil {
		return true, nil
	}
	if fresh, err = batch.claim(t); !fresh && limited {
		svc.o.Limiter.Return(t, req, messages)
	}
	return fresh, err
}

// putAlone appends what cannot be staged: a client's batch, or a half message, which the transaction engine must see.
func (batch *Batch) putAlone(t *topic.Topic) {
	svc, m := batch.svc, &batch.msg
	batch.commit() // keep the order
	batch.caller.Span.Enter(latency.Append)
	w := batch.pending(t)
	if batch.req.Header.Batch && !batch.inner {
		w.put = batch.puts.AppendBatch(m)
	} else {
		w.put = batch.puts.Append(m)
	}
	batch.stored(w.put.Waited, &w.put)
	if len(batch.tickets) > 0 {
		batch.settleTickets(&w)
	}
	if m.Topic == codec.HalfTopic && w.put.Status == store.PutOK {
		svc.o.Delivery.Engines().Transactions.Prepared(m, t.Name, &w.put)
	}
	batch.answer(&w)
	batch.tally.flush(svc.o.Stats)
}

// pending captures what the response to the current request needs.
func (batch *Batch) pending(t *topic.Topic) pendingSend {
	start := len(batch.ids)
	batch.ids = append(batch.ids, batch.resp.TransactionID...)
	return pendingSend{tag: batch.req.Tag, oneway: batch.req.Oneway, wait: batch.msg.WaitStoreMsgOK,
		queueID: batch.queueID, storedIn: batch.msg.QueueID, topic: t, holdingTopic: delivery.HoldingTopic(&batch.msg),
		inner: batch.inner, event: batch.event, dead: batch.dead, static: batch.static, repeats: batch.senderRepeats(),
		recall: batch.resp.RecallHandle, idStart: start, idEnd: len(batch.ids)}
}

// commit appends the staged messages.
func (batch *Batch) commit() {
	if len(batch.staged) == 0 {
		return
	}
	batch.caller.Span.Enter(latency.Append)
	batch.puts.Commit()
	last := batch.puts.Result(len(batch.staged) - 1)
	batch.stored(batch.puts.Waited(), &last)
	for i := range batch.staged {
		w := &batch.staged[i]
		w.put = batch.puts.Result(i)
		if w.ticket.Valid() {
			w.settleTicket()
		}
		batch.answer(w)
	}
	batch.tally.flush(batch.svc.o.Stats)
	clear(batch.staged)
	batch.staged = batch.staged[:0]
	batch.puts.Reset(batch.svc.o.Store)
}

// stored records the latency of an append, which spent waited on locks.
func (batch *Batch) stored(waited time.Duration, last *store.PutResult) {
	span := batch.caller.Span
	span.Waited(latency.Lock, waited)
	span.Enter(latency.Serve)
	batch.svc.probe.put(span.Lapped(), last)
}

// batchSlack is what the records of a batch take beyond the bytes of its body, at most: every entry gets a
// record head, the topic and the outer properties.
func (batch *Batch) batchSlack() int {
	m := &batch.msg
	return batch.entries * (codec.MinRecordBytes + len(m.Topic) + len(m.Properties) + 32)
}

// answer reports a failed append, or counts a successful one and settles it.
func (batch *Batch) answer(w *pendingSend) {
	svc := batch.svc
	if w.put.Status != store.PutOK {
		if !w.oneway {
			cause := refusal.Put(&w.put)
			code, remark := refusal.Of(cause)
			batch.caller.Responder.Respond(w.tag, &codec.SendResponse{Code: code, Remark: remark,
				Region: batch.cfg.Broker.RegionId, TraceOn: batch.cfg.Broker.TraceOn}, cause)
		}
		return
	}
	latencyMillis := max(w.put.StoreTimestamp-batch.caller.Millis, 0)
	batch.tally.sizes.count(w.topic, w.event, &w.put)
	w.dead.Observe(stats.DeadLetter, 0)
	if w.holdingTopic == "" && w.put.Count == 1 {
		batch.tally.count(svc.o.Stats, w.topic, w.storedIn, int(w.put.EndOffset-w.put.PhyOffset), latencyMillis)
	} else {
		svc.o.Delivery.CountStored(w.topic, w.holdingTopic, w.storedIn, &w.put, latencyMillis)
	}
	batch.settle(w)
}

// settle responds to a stored message, or queues the response until the message is durable.
func (batch *Batch) settle(w *pendingSend) {
	switch svc := batch.svc; {
	case w.oneway:
	case w.wait && svc.o.Durable.Required():
		batch.end = max(batch.end, w.put.EndOffset)
		batch.waiting = append(batch.waiting, *w)
	default:
		batch.respond(codec.RespSuccess, nil, w)
	}
}

// respond passes the response for a stored message to the Responder.
func (batch *Batch) respond(code int, cause error, w *pendingSend) {
	rs := &batch.resp
	if rs.Code, rs.Remark = code, ""; cause != nil {
		rs.Remark = cause.Error()
	}
	rs.StoreHost = batch.svc.o.Self.StoreHost()
	rs.PhyOffset, rs.QueueID, rs.QueueOffset = w.put.PhyOffset, w.queueID, w.put.QueueOffset
	if w.static != nil {
		w.toLogical(rs)
	}
	rs.MorePhyOffset = nil
	if len(w.put.PhyOffsets) > 1 {
		rs.MorePhyOffset = w.put.PhyOffsets[1:]
	}
	rs.TransactionID, rs.RecallHandle, rs.BatchUniqID = batch.ids[w.idStart:w.idEnd], w.recall, nil
	if w.inner {
		rs.BatchUniqID = rs.TransactionID
	}
	rs.Region, rs.TraceOn = batch.cfg.Broker.RegionId, batch.cfg.Broker.TraceOn
	batch.caller.Responder.Respond(w.tag, rs, cause)
}

// Finish appends the staged messages, wakes their consumers and returns the number of responses that wait for durability.
func (batch *Batch) Finish() (waiting int) {
	batch.commit()
	batch.open.Add(-1)
	batch.svc.o.Store.Dispatch()
	return len(batch.waiting)
}

// AwaitDurable is durable.Waiter.Await for the waiting responses. The caller passes the outcome to Complete.
func (batch *Batch) AwaitDurable(done func(store.PutStatus)) bool {
	batch.chargeWait()
	if slices.ContainsFunc(batch.waiting, func(w pendingSend) bool { return !w.repeats && !holdsFailures(w.topic) }) {
		return batch.svc.o.Durable.Await(batch.end, done)
	}
	return batch.svc.o.Durable.AwaitRetries(batch.end, done)
}

// chargeWait accounts for the buffers that a batch keeps while it waits for a disk or a replica, which may have stalled.
// If the budget has no room for them, the batch gives them up.
func (batch *Batch) chargeWait() {
	batch.msg = codec.Message{}
	n := 2*batch.peakBytes + cap(batch.props) // the records, and the frame that the request points into
	if batch.peakBytes <= 2*maxStagedBytes && budget.Of(batch.caller.Conn).Retain(n) {
		batch.charged = n
		return
	}
	*batch.req, batch.resp, batch.puts = Request{}, codec.SendResponse{}, store.Turn{}
	batch.props, batch.staged, batch.peakBytes = nil, nil, 0
}

// Complete responds to the requests that waited for durability.
func (batch *Batch) Complete(status store.PutStatus) {
	code, cause := refusal.PutCode(status), error(nil)
	if status == store.ServiceNotAvailable {
		cause = refusal.Put(&store.PutResult{Status: status, Err: batch.svc.o.Store.NotDurable()})
	}
	lasts := batch.svc.o.Durable.Lasts(status)
	mayBeLost := !lasts && status != store.ServiceNotAvailable
	for i := range batch.waiting {
		if w := &batch.waiting[i]; mayBeLost && holdsFailures(w.topic) {
			batch.respond(codec.RespSystemError, wording.Errorf("the message is not confirmed: %v", status), w)
		} else if lasts && w.repeats {
			batch.respond(codec.RespSuccess, nil, w)
		} else if w.repeats && status == store.SlaveNotAvailable { // its sender would take that code for fixed roles
			batch.respond(codec.RespFlushSlaveTimeout, nil, w)
		} else {
			batch.respond(code, cause, w)
		}
	}
}

// senderRepeats reports whether the sender stores another copy after each timeout. An acting master does so with the
// messages that it passes on, and a former broker of a static topic's queue with late ones.
func (batch *Batch) senderRepeats() bool {
	return string(batch.req.Header.ProducerGroup) == codec.InnerProducerGroup
}

// holdsFailures reports whether t has retries or dead letters. A Java consumer that sends one itself takes the codes for a
// late disk or slave for a success, and commits the original.
func holdsFailures(t *topic.Topic) bool {
	return codec.IsRetryTopic(t.Name) || codec.IsDLQTopic(t.Name)
}

// Reset ends a batch and reports whether its buffers are small enough to be worth reusing.
func (batch *Batch) Reset() bool {
	budget.Of(batch.caller.Conn).Dequeue(batch.charged)
	batch.charged = 0
	clear(batch.waiting)
	batch.waiting, batch.ids, batch.end, batch.caller = batch.waiting[:0], batch.ids[:0], 0, Caller{}
	batch.msg, batch.resp = codec.Message{}, codec.SendResponse{}
	return cap(batch.props)+cap(batch.ids) <= maxKeptSendScratch
}
