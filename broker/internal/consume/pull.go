package consume

import (
	"sync"

	"skylark/broker/conn"
	"skylark/broker/consumerfilter"
	"skylark/broker/group"
	"skylark/broker/internal/clients"
	"skylark/broker/internal/refusal"
	"skylark/broker/internal/roster"
	"skylark/broker/offset"
	"skylark/broker/pop"
	"skylark/broker/topic"
	"skylark/codec"
	"skylark/config"
	"skylark/internal/latency"
	"skylark/internal/rate"
	"skylark/internal/shared/access"
	"skylark/reactor"
	"skylark/store"
	"skylark/zerocopy"
)

// Origin identifies a pull to its caller. It stays with a pull that is parked.
type Origin struct {
	Conn reactor.Conn
	// Tag comes back in the Result.
	Tag uint64
	// Caller is checked again when the pull is woken.
	Caller *access.Caller
	// Lite marks a lite pull consumer.
	Lite bool
	// ForLite marks the leader of a static topic's queue that pulls for one.
	ForLite bool
	// Mirror marks the mirror of another cluster.
	Mirror bool
	// MayBeSDK is clients.MayBeSDK for the request.
	MayBeSDK bool
	// Version is that of the client.
	Version int
	// Forwarded, Start, Stored and Begins come from a former master. See clients.Peer and clients.Member.
	Forwarded uint64
	Start     clients.Start
	Stored    bool
	Begins    bool
	// NewWriter provides the Responder for a pull that was parked.
	NewWriter func() Writer

	asked logicalPosition
	// hasReport says that the client has answered a question since it sent the pull, or has failed to.
	hasReport bool
	// lacksOffset marks a broadcaster's first pull. It is not parked, since the consumer stores an offset only after an answer.
	lacksOffset bool
	// bringsOffset says that the client sent an offset to commit. A postponed or translated pull may have lost that flag.
	bringsOffset bool
	// awaited is the entry on the roster that it has waited for.
	awaited *roster.Entry
}

// Result is the outcome of a pull. It is valid only during Respond.
type Result struct {
	Conn   reactor.Conn
	Tag    uint64
	Code   int
	Remark string
	Cause  error // a refusal with Code, Remark and message ids, or nil
	Header codec.PullResponse
	// Messages is nil unless Code is success. The Responder may take the segments over.
	Messages *zerocopy.Segments
	// Copy asks the Responder to copy the messages rather than send them from the files (transferMsgByHeap).
	Copy bool
}

// Responder receives results. If it cannot read the messages it returns an error, and is then called with a refusal.
type Responder interface{ Respond(*Result) error }

// Writer collects the results of parked pulls for one connection.
type Writer interface {
	Responder
	// Full reports whether the results should be sent before more are added.
	Full() bool
	// Flush sends the results. The Writer is not used afterwards.
	Flush(c reactor.Conn)
}

// Pull is one execution of a pull request. The caller gets it from NewPull, sets the exported fields, passes it to
// Service.Pull and releases it. That allocates nothing, and the messages are ranges of the mapped log.
type Pull struct {
	Origin
	Header    codec.PullMessageHeader
	Responder Responder
	Span      *latency.Span
	Millis    int64 // when the execution began
	Oneway    bool  // no result is wanted
	MayWait   bool  // for the disk, or for the creation of a group

	svc       *Service
	cfg       *config.Snapshot
	first     bool // not woken: it commits its offset and may be parked
	afterCold bool // it has been delayed for reading cold data
	refused   bool
	longPoll  bool              // as the client sent it; toPhysical may clear the flag
	hasBegin  bool              // beginAt knows where the queue ended at the heartbeat
	requested codec.QueueOffset // before beginAt
	deadline  int64             // steady ms; 0 until a pull of a limited group is parked
	resets    uint64            // the version of the reset table when the execution began
	grant     rate.Grant

	topic *topic.Topic
	group *group.Group
	sub   *conn.Subscription
	data  *consumerfilter.Entry // of an SQL92 subscription from a heartbeat
	// parkedWith is the subscription with which a woken pull has waited.
	parkedWith *conn.Subscription

	entry *roster.Entry // of its sender, or nil

	static staticRead
	match  consumerfilter.MessageFilter
	get    store.GetRequest
	res    store.GetResult
	result Result
}

var pulls = sync.Pool{New: func() any { return &Pull{} }}

// NewPull returns a Pull from a pool. Its Header has stale values.
func NewPull() *Pull { return pulls.Get().(*Pull) }

// Release returns q to the pool.
func (q *Pull) Release() {
	q.grant.Settle(0)
	q.res.Messages.Release()
	*q = Pull{Header: q.Header, res: store.GetResult{Messages: q.res.Messages}} // the scratch and the capacity stay
	pulls.Put(q)
}

// Pull responds to q or parks it. It does nothing and returns false if it would have to wait and q.MayWait is not set.
func (svc *Service) Pull(q *Pull) bool {
	q.svc, q.first, q.requested = svc, true, q.Header.QueueOffset
	q.longPoll = q.Header.SysFlag&codec.PullFlagSuspend != 0
	q.bringsOffset = q.bringsOffset || q.Header.SysFlag&codec.PullFlagCommitOffset != 0
	st, known := q.Conn.Context().(*clients.Session)
	if known {
		q.beginAt(st)
	}
	outcome := q.serve()
	if outcome == pullParked {
		q.Span.Uncount(latency.Pull)
	}
	if known && outcome != pullWouldWait && !q.refused { // a refused client asks again
		q.begun(st)
	}
	return outcome != pullWouldWait
}

// pullOutcome is the result of an execution.
type pullOutcome int

const (
	pullAnswered  pullOutcome = iota // the Responder has the result
	pullParked                       // it runs again later
	pullWouldWait                    // nothing was done
)

func (q *Pull) serve() pullOutcome {
	q.cfg, q.resets = q.svc.o.Config.Snapshot(), q.svc.o.Resets.Version()
	if ok, outcome := q.check(); !ok {
		return outcome
	}
	if queue := q.static.queue; queue != nil {
		if q.first && q.static.segment() != queue.Head { // the diagnosis finds the owner of all segments there
			q.svc.o.Offsets.NotePuller(q.group.Name, q.topic.Name, queue.Head.QueueID, q.Conn.ID())
		}
		if outcome, done := q.beginStatic(); done {
			return outcome
		} else if q.leadBack() {
			return pullAnswered
		}
	}
	watched := !q.sub.All() && q.svc.o.PassedOver.Watches(q.group.Name, q.topic.Name)
	switch {
	case q.elsewhere():
		return q.forward()
	case q.parkedWith != nil && !q.parkedWith.SameFilter(q.sub): // the client would apply its old tags to the response
		return q.moveTo(q.Header.QueueOffset, store.GetNoMatchedMessage)
	case watched && q.svc.o.Self.IsSlave() && q.svc.o.Cluster.Linked(): // only the master's count is reported
		return q.moveTo(q.Header.QueueOffset, store.GetNoMatchedMessage)
	case watched && q.mayBeAbandoned(): // it passes nothing over unless the client asks again
		return q.moveTo(q.Header.QueueOffset, store.GetNoMatchedMessage)
	case !q.MayWait && (watched || q.sub.SQL().ReadsBody() || q.splitsBatches()):
		return pullWouldWait // reading records would hold up the event loop
	}
	svc, h := q.svc, &q.Header
	if svc.o.Cold.Enabled() {
		if outcome, done := q.limitCold(); done {
			return outcome
		}
	}
	if outcome, done := q.correctStart(); done {
		return outcome
	}
	if outcome, done := q.awaitEntry(); done {
		return outcome
	}
	if at, reset := q.takeReset(); reset {
		return q.moveTo(max(at, 0), store.GetOffsetReset) // the queue may be on its way to another broker
	}
	// An orderly consumer of Java 4 pulls at -1 if its offset query has failed. Moved to the queue's first offset, it would
	// commit that and consume everything again.
	if h.QueueOffset == -1 && q.static.queue == nil {
		if at, ok := svc.o.Offsets.Query(q.group.Name, q.topic.Name, h.QueueID); ok {
			return q.moveTo(at, store.GetNoMatchedMessage)
		}
	}
	if r := q.popRetries(); r != nil {
		return q.readWithRetries(r)
	}
	note, parked := q.probe()
	if parked {
		return pullParked
	}
	outcome := q.read()
	if note != nil && outcome == pullAnswered && q.res.Status == store.GetFound {
		note(q.res.NextOffset)
	}
	return outcome
}

// mayBeAbandoned reports whether another connection has pulled the queue while q waited for messages. A client cannot cancel
// the long poll of a queue that a rebalance takes from it, so it drops the response. A pull that has waited for a limit
// keeps its turn.
func (q *Pull) mayBeAbandoned() bool {
	return !q.first && !q.afterCold && q.grant.N == 0 &&
		q.svc.o.Offsets.LastPull(q.group.Name, q.topic.Name, q.Header.QueueID).Conn != q.Conn.ID()
}

// verifies reports whether a pull needs store.GetRequest.Verify. The tools copy what they read. So does a broker that
// returns a popped message. A mirror compares the checksums itself, and pulls a single message when one is wrong.
func (q *Pull) verifies() bool {
	return q.Header.Physical && q.group.Name == codec.ToolsConsumerGroup ||
		q.Header.MaxMsgNums == 1 && (q.Mirror || q.group.Name == codec.ReviveGroup)
}

func (q *Pull) read() pullOutcome {
	svc, h := q.svc, &q.Header
	q.get = store.GetRequest{Topic: q.topic.Name, QueueID: h.QueueID, Offset: h.QueueOffset,
		MaxMsgs: int(h.MaxMsgNums), MaxBytes: int(h.MaxMsgBytes), AllowCold: q.MayWait, Verify: q.verifies() || q.splitsBatches()}
	if limit := q.group.ReceiveLimit; limit != nil {
		if outcome, done := q.limitRate(limit); done {
			return outcome
		}
	}
	if !q.sub.All() {
		q.get.Filter = q.filter()
	}
	if codec.GroupOfRetryTopic(q.topic.Name) == q.group.Name {
		q.get.Filter = svc.o.Retries.Extend(q.topic.Name, q.group.Name, q.get.Filter)
	}
	q.Span.About(q.topic.Name, h.QueueID)
	q.Span.Enter(latency.Read)
	if svc.o.Store.Get(&q.get, &q.res); q.res.Status == store.GetFound && q.splitsBatches() {
		q.keepMatches()
	}
	q.Span.Enter(latency.Serve)
	if q.res.Status == store.GetCold {
		return pullWouldWait
	}
	if q.res.Status == store.GetUnavailable {
		_, outcome := q.refuseWith(refusal.Wrap(codec.RespSystemError, q.res.Err))
		return outcome
	}
	if q.res.ColdBytes > 0 && !isSystemGroup(q.group.Name) {
		svc.o.Cold.Count(q.group.Name, q.res.ColdBytes)
	}
	if q.MayWait && !q.sub.All() && (q.res.Status == store.GetFound || q.res.Status == store.GetNoMatchedMessage) {
		svc.o.PassedOver.Note(pop.GroupQueue{Topic: q.topic.Name, Group: q.group.Name, QueueID: h.QueueID}, q.sub,
			h.QueueOffset, q.res.NextOffset)
	}
	q.grant.Settle(q.res.Count)
	q.commit()
	return q.answer()
}

// moveTo answers with the next offset, and reads nothing.
func (q *Pull) moveTo(at codec.QueueOffset, status store.GetStatus) pullOutcome {
	q.res.Status, q.res.NextOffset, q.res.SuggestSlave = status, at, false
	q.res.MinOffset = q.svc.o.Store.MinOffset(q.topic.Name, q.Header.QueueID)
	q.res.MaxOffset = q.svc.o.Store.MaxOffset(q.topic.Name, q.Header.QueueID)
	return q.answer()
}

// commit takes the consumer offset that the request carries.
func (q *Pull) commit() {
	if svc, h := q.svc, &q.Header; q.first && h.SysFlag&codec.PullFlagCommitOffset != 0 && h.CommitOffset >= 0 {
		if h.CommitOffset > h.QueueOffset && svc.o.Store.DeletedBefore(q.topic.Name) > 0 { // it is one of the deleted topic
			return
		}
		q.storeOffset(h.CommitOffset)
	}
}

// storeOffset drops an offset that a reset may have overtaken. Consumers repeat their commits.
func (q *Pull) storeOffset(at codec.QueueOffset) {
	gate := q.svc.o.Resets.Enter(pop.GroupQueue{Topic: q.topic.Name, Group: q.group.Name, QueueID: q.Header.QueueID})
	defer gate.Leave()
	if gate.ResetSince(q.resets) {
		return
	}
	if err := q.svc.o.Offsets.Commit(q.Conn.RemoteAddr(), q.group.Name, q.topic.Name, q.Header.QueueID, at); err != nil {
		q.svc.o.Log.Warn("consumer offset not taken", "group", q.group.Name, "topic", q.topic.Name, "error", err)
	}
}

func (q *Pull) notePull() {
	p := offset.Pull{Next: q.res.NextOffset, Filter: &q.sub.Data}
	if !q.Mirror { // it is no consumer, whichever group it names
		p.Conn = q.Conn.ID()
	}
	q.svc.o.Offsets.NotePullFrom(q.group.Name, q.topic.Name, q.Header.QueueID, q.Header.QueueOffset, p)
}

// filter returns the message filter for the subscription.
func (q *Pull) filter() store.MessageFilter {
	switch {
	case q.sub.IsTag():
		return q.sub
	case q.byOrigin():
		q.match.ForRetry(q.svc.o.Filters, codec.GroupOfRetryTopic(q.topic.Name))
	case q.splitsBatches():
		return anyEntry{q.sub}
	case q.sub.SQL().ReadsBody():
		return q.sub
	case q.data != nil && !q.data.SQL.ReadsBody():
		q.match.ForEntry(q.svc.o.Filters, q.data)
	default:
		q.match.ForExpression(q.sub.SQL())
	}
	return &q.match
}

// byOrigin reports whether retries are filtered by the subscription to their original topic.
func (q *Pull) byOrigin() bool {
	return q.cfg.Broker.FilterSupportRetry && codec.IsRetryTopic(q.topic.Name) && !q.sub.IsTag()
}

// answer writes the result of a read, or parks the request.
func (q *Pull) answer() pullOutcome {
	res, h := &q.res, &q.Header
	if q.first || res.NextOffset != h.QueueOffset { // else it was noted before the pull was parked
		q.notePull()
	}
	if res.Status == store.GetOffsetTooSmall && max(h.QueueOffset, 0) < res.HiddenEnd {
		// A client pauses after PULL_OFFSET_MOVED, and by then a retention has moved the first offset again.
		res.Status, res.NextOffset = store.GetNoMatchedMessage, res.HiddenEnd
	}
	code := getStatusCode(res.Status, h.QueueOffset)
	if q.svc.o.Self.IsSlave() {
		code = q.onSlave(code)
	}
	q.result.Header = codec.PullResponse{SuggestWhichBrokerID: q.suggest(), NextBeginOffset: res.NextOffset,
		MinOffset: res.MinOffset, MaxOffset: res.MaxOffset, TopicSysFlag: &q.topic.Config.TopicSysFlag,
		GroupSysFlag: &q.group.Config.GroupSysFlag}
	if q.static.queue != nil {
		code = q.static.toLogical(code, h, &q.result.Header, &res.Messages)
	}
	if q.isLite() {
		q.noteNext(code)
	}
	switch {
	case code == codec.RespSuccess:
		q.count()
		q.respond(code, res.Status.String(), &res.Messages)
	case code == codec.RespPullNotFound && q.first && h.SysFlag&codec.PullFlagSuspend != 0 && !q.lacksOffset && q.park():
		return pullParked
	default:
		q.respond(code, res.Status.String(), nil)
	}
	return pullAnswered
}

// suggest names the broker id the consumer should read from next.
func (q *Pull) suggest() int64 {
	switch {
	case !q.cfg.Broker.SlaveReadEnable, q.svc.o.Self.IsSlave() && q.toMaster():
		return codec.MasterID
	case !q.sub.All() && q.svc.o.PassedOver.Watches(q.group.Name, q.topic.Name):
		return codec.MasterID
	case q.res.SuggestSlave:
		return q.group.Config.WhichBrokerWhenConsumeSlowly
	}
	return q.group.Config.BrokerID
}

func (q *Pull) respond(code int, remark string, messages *zerocopy.Segments) {
	if q.Oneway {
		return
	}
	r := &q.result
	r.Conn, r.Tag, r.Code, r.Remark = q.Conn, q.Tag, code, remark
	r.Messages, r.Copy = messages, q.cfg.Broker.TransferMsgByHeap
	if err := q.Responder.Respond(r); err != nil && messages != nil {
		q.refuse(codec.RespSystemError, err.Error(), 0)
		return
	}
	q.Span.Answered(q.requestCode(), code)
}

func (o *Origin) requestCode() int {
	if o.Lite {
		return codec.ReqLitePullMessage
	}
	return codec.ReqPullMessage
}

// refuse responds with an error.
func (q *Pull) refuse(code int, remark string, forbidden int32) (ok bool, outcome pullOutcome) {
	q.result.Header, q.refused = codec.PullResponse{}, true
	if forbidden != 0 {
		q.result.Header.ForbiddenType = &forbidden
	}
	q.respond(code, remark, nil)
	return false, pullAnswered
}

// refusef is refuse for a remark that the console translates.
func (q *Pull) refusef(code int, forbidden int32, format string, args ...any) (ok bool, outcome pullOutcome) {
	q.result.Cause = refusal.Newf(code, format, args...)
	return q.refuse(code, q.result.Cause.Error(), forbidden)
}

func (q *Pull) count() {
	latency := int64(0)
	if q.MayWait { // else it took no time
		latency = max(q.svc.o.Clock.Millis()-q.Millis, 0)
	}
	q.svc.o.Stats.GroupGet(q.group.Name, q.topic.Name).Count(q.Header.QueueID, q.res.Count, q.res.Messages.Size(),
		latency)
	q.svc.o.Stats.CountGet(q.res.Count, q.topic.System)
}

// getStatusCode returns the response code for the status of a read.
func getStatusCode(s store.GetStatus, offset store.QueueOffset) int {
	switch s {
	case store.GetFound:
		return codec.RespSuccess
	case store.GetNoMatchedMessage, store.GetMessageWasRemoving:
		return codec.RespPullRetryImmediately
	case store.GetNoMatchedLogicQueue, store.GetNoMessageInQueue:
		if offset != 0 {
			return codec.RespPullOffsetMoved
		}
		return codec.RespPullNotFound
	case store.GetOffsetFoundNull, store.GetOffsetOverflowOne:
		return codec.RespPullNotFound
	default:
		return codec.RespPullOffsetMoved
	}
}
