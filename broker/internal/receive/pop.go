package receive

import (
	"cmp"
	"context"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"skylark/broker/conn"
	"skylark/broker/group"
	"skylark/broker/internal/clients"
	"skylark/broker/internal/consume"
	"skylark/broker/internal/lite"
	"skylark/broker/internal/refusal"
	"skylark/broker/pop"
	"skylark/broker/topic"
	"skylark/codec"
	"skylark/internal/budget"
	"skylark/internal/chans"
	"skylark/internal/clock"
	"skylark/internal/rate"
	"skylark/internal/shared/access"
	"skylark/reactor"
	"skylark/store"
)

// maxPopMsgs is the most messages of one pop (Java).
const maxPopMsgs = 32

// maxAttemptIDBytes bounds the id of an orderly pop, which is in the state record of each of its acks.
const maxAttemptIDBytes = 1024

// popSlack is how much later than its deadline a pop may come, in ms (Java isTimeoutTooMuch).
const popSlack = 500

// popDeadline returns when a long poll ends, in ms. That is 50 ms plus 1 % before the client's time is over, and at most
// 200 ms, so that a proxy on a busy machine can still respond in time.
func popDeadline(born, wait int64) int64 {
	wait = min(wait, consume.MaxPollMillis)
	return born + wait - min(50+wait/100, 200)
}

// Result is the outcome of a pop that was not refused. It is valid only during the callback.
type Result struct {
	// Code is success, POLLING_TIMEOUT or POLLING_FULL.
	Code   int
	Status store.GetStatus
	*pop.Response
	svc *Service
}

// Undelivered says that the messages cannot reach their consumer. They become visible again, and no attempt is counted.
func (r Result) Undelivered() {
	if r.Count > 0 {
		r.svc.releaseSoon(r.Response)
	}
}

// poll is a pop while it is served and while it waits.
type poll struct {
	svc      *Service
	conn     reactor.Conn
	caller   *access.Caller // checked again when the poll is woken
	done     func(Result, error)
	req      pop.Request
	sub      *conn.Subscription
	lite     *lite.Reader // nil except for a pop of lite topics
	topic    *topic.Topic
	group    *group.Group
	deadline int64 // steady ms
	bytes    int   // of memory while it waits

	pollsLikePush bool // see pushPollMillis

	lineDeadline int64        // steady ms; ends the wait for a rate limit
	ticket       *rate.Ticket // of that wait

	canceled <-chan struct{}            // nil except for AwaitPop
	waiter   atomic.Pointer[pop.Waiter] // the latest
}

// Pop takes messages and makes them invisible, waiting up to h.PollTime for some to arrive. Unless it returns an error or
// c closes, it calls done once, possibly before it returns. If done is nil, it only registers the subscription.
func (svc *Service) Pop(h *codec.PopMessageRequestHeader, c reactor.Conn, caller *access.Caller,
	language codec.LanguageCode, done func(Result, error)) error {
	q, err := svc.newPoll(h, c, caller, done)
	if err == nil && done != nil {
		q.pollsLikePush = language == codec.LanguageJava && h.PollTime == pushPollMillis
		q.serve(h.PollTime <= 0, &rate.Grant{})
	}
	return err
}

// AwaitPop is Pop for a caller that waits, and whose c has no session. It calls found if it has taken messages. It takes
// none after ctx has ended.
func (svc *Service) AwaitPop(ctx context.Context, h *codec.PopMessageRequestHeader, c reactor.Conn, caller *access.Caller,
	found func(Result)) error {
	done := make(chan error, 1)
	q, err := svc.newPoll(h, c, caller, func(res Result, err error) {
		if res.Code == codec.RespPollingFull {
			err = refusal.New(res.Code, "too many receives are waiting")
		} else if err == nil && res.Count > 0 {
			found(res)
		}
		done <- err
	})
	if err != nil || ctx.Err() != nil {
		return err
	}
	q.canceled = ctx.Done()
	q.serve(h.PollTime <= 0, &rate.Grant{})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}
	if w := q.waiter.Load(); w != nil {
		svc.engine.Polling().Fire(w)
	}
	return <-done
}

func (q *poll) isCanceled() bool { return chans.Closed(q.canceled) }

// newPoll validates a pop and registers its subscription.
func (svc *Service) newPoll(h *codec.PopMessageRequestHeader, c reactor.Conn, caller *access.Caller,
	done func(Result, error)) (*poll, error) {
	now := svc.o.Clock.Millis()
	born := cmp.Or(h.BornTime, now)
	if now-born-h.PollTime > popSlack {
		return nil, refusal.Newf(codec.RespPollingTimeout, "the broker[%s] pop message is timeout too much", svc.o.Self.Addr.Text)
	}
	if h.MaxMsgNums > maxPopMsgs || h.MaxMsgNums < 1 || h.InvisibleTime < 0 {
		return nil, refusal.Newf(codec.RespInvalidParameter,
			"the broker[%s] pop message's num is greater than 32, or maxMsgNums %d or invisibleTime %d is too small",
			svc.o.Self.Addr.Text, h.MaxMsgNums, h.InvisibleTime)
	}
	if n := len(h.AttemptID); n > maxAttemptIDBytes {
		return nil, refusal.Newf(codec.RespInvalidParameter, "attemptId has %d bytes, at most %d", n, maxAttemptIDBytes)
	}
	if svc.o.Delivery.Engines().Timer == nil {
		return nil, refusal.Newf(codec.RespSystemError,
			"the broker[%s] pop message is forbidden because timerWheelEnable is false", svc.o.Self.Addr.Text)
	}
	if limit := int64(svc.o.Config.Store().TimerMaxDelaySec) * 1000; h.InvisibleTime > limit {
		return nil, refusal.Newf(codec.RespInvalidParameter, "invisibleTime %d ms is more than timerMaxDelaySec allows: %d",
			h.InvisibleTime, limit)
	}
	t, g, err := svc.resolve(h.Topic, h.ConsumerGroup, h.QueueID, c.RemoteAddr())
	if err != nil {
		return nil, err
	}
	if strings.Contains(g.Name, "/") { // only that of a light group can
		return nil, refusal.Newf(codec.RespInvalidParameter,
			"group %q cannot pop: with a slash in its name it can have no topics for retries and dead letters", g.Name)
	}
	// Only a proxy names a retry limit. It means to follow the group's settings, but may have them from a late slave.
	order := h.Order || h.RetryLimit != nil && g.Config.ConsumeMessageOrderly
	q := &poll{svc: svc, conn: c, done: done, topic: t, group: g, caller: caller,
		bytes:    consume.ParkedBytes(len(h.AttemptID)+len(h.LiteClient), len(h.Exp)),
		deadline: popDeadline(min(born, now), h.PollTime) - now + clock.Steady(svc.o.Clock),
		req: pop.Request{Topic: t.Name, Group: g.Name, AttemptID: h.AttemptID, QueueID: max(h.QueueID, -1),
			MaxMsgs: int(h.MaxMsgNums), Invisible: h.InvisibleTime, FromMax: h.InitMode != codec.ConsumeInitModeMin,
			Order: order, OneKey: h.OneKey != nil && *h.OneKey, OnePerKey: h.OnePerKey != nil && *h.OnePerKey,
			RetryLimit: h.RetryLimit}}
	if q.lineDeadline = q.deadline; h.PollTime <= 0 {
		q.lineDeadline += rate.ShortWaitMillis
	}
	if h.LiteClient != "" {
		if q.lite, err = svc.o.Lite.Reader(t.Name, g.Name, h.LiteClient); err == nil {
			q.req.Lite, q.req.QueueID, q.req.Order, q.req.FromMax = q.lite.Queues, q.lite.WaitID(), true, false
		}
		return q, err
	}
	q.req.ByPriority = t.IsPriority() && !order && rand.Int32N(100) < group.PriorityPercent(&g.Config)
	sub, err := svc.o.Subscriptions.Get([]byte(h.Exp), []byte(h.ExpType))
	if err != nil {
		return nil, refusal.Newf(codec.RespSubscriptionParseFailed, "parse the consumer's subscription failed: %v", err)
	}
	if !sub.All() {
		q.sub, q.req.Filter = sub, sub
	}
	if t.BatchCQ && sub.NeedsRecord() {
		q.sub, q.req.Filter = nil, entryFilter{sub}
	}
	svc.o.Consumers.Compensate(g.Name, t.Name, sub)
	return q, nil
}

// entryFilter lets inner batches pass, so that the engine can judge each of their messages.
type entryFilter struct{ store.MessageFilter }

// MatchRecord implements store.MessageFilter.
func (f entryFilter) MatchRecord(rec *codec.Record) bool {
	return rec.IsInnerBatch() || f.MessageFilter.MatchRecord(rec)
}

// resolve returns the topic and the group of a request, if the group may read the queue.
func (svc *Service) resolve(topicName, groupName string, queueID int32, remote netip.AddrPort) (*topic.Topic,
	*group.Group, error) {
	if svc.o.Config.Broker().BrokerPermission&codec.PermRead == 0 {
		return nil, nil, refusal.Newf(codec.RespNoPermission, "the broker[%s] pop message is forbidden", svc.o.Self.Addr.Text)
	}
	t := svc.o.Topics.Get(topicName)
	switch {
	case t == nil:
		return nil, nil, refusal.Newf(codec.RespTopicNotExist, "topic[%s] not exist, apply first please! %s", topicName,
			refusal.FAQ)
	case t.Config.Perm&codec.PermRead == 0:
		return nil, nil, refusal.Newf(codec.RespNoPermission, "the topic[%s] peeking message is forbidden", topicName)
	case queueID >= t.Config.ReadQueueNums:
		return nil, nil, refusal.Newf(codec.RespInvalidParameter,
			"queueId[%d] is illegal, topic:[%s] topicConfig.readQueueNums:[%d] consumer:[%s]", queueID, topicName,
			t.Config.ReadQueueNums, remote)
	}
	if svc.o.Groups.Get(groupName) == nil {
		if err := svc.o.Self.CheckTables(); err != nil {
			return nil, nil, err
		}
	}
	g, err := svc.o.Groups.Find(groupName)
	switch {
	case err != nil:
		return nil, nil, refusal.Newf(codec.RespSubscriptionGroupNotExist, "subscription group [%s] does not exist, %s", groupName,
			refusal.GroupAdvice(err))
	case !g.Config.ConsumeEnable:
		return nil, nil, refusal.New(codec.RespNoPermission, "subscription group no permission, "+groupName)
	}
	return t, g, nil
}

// serve pops and responds. If there is no message and last is false, it parks the poll.
func (q *poll) serve(last bool, grant *rate.Grant) {
	svc := q.svc
	if clients.Closed(q.conn) { // nobody would get the messages
		q.wakeNext()
		return
	}
	if svc.awaitsReplicas() {
		q.done(Result{}, errReplicasBehind)
		return
	}
	began := clock.Steady(svc.o.Clock)
	if !q.limitRate(grant, began) {
		return
	}
	ends := svc.engine.Ends(q.req.Topic, q.req.Group, q.req.QueueID)
	body := popBodies.Get().(*[]byte)
	q.req.Buf, q.req.Withheld = *body, svc.withheld(&q.req)
	resp, err := svc.engine.Pop(&q.req)
	q.req.Buf = nil
	taken := 0
	if err == nil {
		taken = resp.Count
	}
	grant.Settle(taken)
	defer func() { // the callback has copied it
		if resp != nil && cap(resp.Body) <= maxKeptPopBody {
			*body = resp.Body[:0]
			popBodies.Put(body)
		}
	}()
	switch {
	case err != nil && svc.o.Moved():
		q.replyEmpty(codec.RespPollingTimeout)
	case err != nil:
		q.done(Result{}, popError(err))
	case resp.Count > 0:
		q.count(resp, began)
		q.replyFound(resp)
		if resp.More {
			q.wakeNext()
		}
	case last, began >= q.deadline:
		q.reply(codec.RespPollingTimeout, store.GetNoMessageInQueue, resp)
	default:
		q.park(resp, ends)
	}
}

// wakeNext is called when the poll may leave messages, since those have woken no other.
func (q *poll) wakeNext() { q.svc.engine.Polling().Notify(q.req.Topic, q.req.Group, q.req.QueueID) }

// park parks the poll. ends is the state of its queues before they were read.
func (q *poll) park(resp *pop.Response, ends int64) {
	svc, withheld := q.svc, q.req.Withheld
	w := &pop.Waiter{Topic: q.req.Topic, Group: q.req.Group, QueueID: q.req.QueueID,
		Deadline: q.deadline - clock.Steady(svc.o.Clock) + svc.o.Clock.Millis(), Conn: q.conn.ID(), Fire: q.fire,
		Owner: q.caller}
	if q.sub != nil {
		w.Interested = q.sub.Interested
	}
	q.waiter.Store(w)
	if !parkCharged(svc.engine.Polling(), w, budget.Of(q.conn), q.bytes) {
		q.reply(codec.RespPollingFull, store.GetNoMessageInQueue, resp)
		return
	}
	svc.o.Clients.ForgetIfClosed(q.conn)
	switch {
	case q.isCanceled(), q.lite.HasReady(), svc.engine.FreedSince(resp),
		withheld != nil && !slices.Equal(svc.withheld(&q.req), withheld):
		svc.engine.Polling().Fire(w)
	case resp.More:
		q.wakeNext()
	case q.lite == nil && svc.engine.Ends(q.req.Topic, q.req.Group, q.req.QueueID) != ends:
		svc.engine.Polling().Fire(w) // a message arrived since the read
	}
}

// parkCharged parks w and takes n bytes for it from an account. w.Fire must return them.
func parkCharged(p *pop.Polling, w *pop.Waiter, account *budget.Account, n int) bool {
	if !account.Park(n) {
		return false
	}
	if !p.Park(w) {
		account.Unpark(n)
		return false
	}
	return true
}

// fire serves a parked poll again, in a goroutine that may wait for the disk.
func (q *poll) fire(expired bool) {
	budget.Of(q.conn).Unpark(q.bytes)
	svc, grant := q.svc, q.ticket.Leave()
	q.ticket = nil
	svc.o.InFlight.Add()
	if !svc.o.Readers.Submit(func() { defer svc.o.InFlight.Done(); q.wake(expired, grant) }) {
		defer svc.o.InFlight.Done()
		unused := grant
		unused.Settle(0)
		q.done(Result{}, refusal.New(codec.RespSystemBusy, "too many pops are woken at once"))
	}
}

func (q *poll) wake(expired bool, grant rate.Grant) {
	defer grant.Settle(0)
	svc := q.svc
	select {
	case <-svc.o.Tasks.Stopping(): // the messages would be invisible for nothing
		q.replyEmpty(codec.RespPollingTimeout)
		return
	default:
	}
	if err := q.caller.Resume(q.req.Topic, q.req.Group, q.conn.RemoteAddr()); err != nil || q.isCanceled() {
		q.done(Result{}, cmp.Or(err, context.Canceled))
		q.wakeNext()
		return
	}
	t, g := svc.o.Topics.Get(q.req.Topic), svc.o.Groups.Get(q.req.Group)
	switch { // the permissions may have changed while it waited
	case t == nil:
		q.done(Result{}, refusal.Newf(codec.RespTopicNotExist, "topic[%s] not exist", q.req.Topic))
	case t.Config.Perm&int32(svc.o.Config.Broker().BrokerPermission)&codec.PermRead == 0, g != nil && !g.Config.ConsumeEnable:
		q.done(Result{}, refusal.New(codec.RespNoPermission, "popping was forbidden meanwhile"))
	case svc.o.Moved(): // the client asks again, and reaches the master
		q.replyEmpty(codec.RespPollingTimeout)
	default:
		q.group = cmp.Or(g, q.group) // for its limit
		q.serve(expired, &grant)
	}
}

// WakeRevoked ends the parked polls whose callers have lost their rights.
func (svc *Service) WakeRevoked() {
	svc.engine.Polling().FireIf(revoked)
	svc.watchers.FireIf(revoked)
}

func revoked(w *pop.Waiter) bool { return w.Owner.(*access.Caller).Consume(w.Topic, w.Group) != nil }

func (q *poll) reply(code int, status store.GetStatus, resp *pop.Response) {
	q.done(Result{code, status, resp, q.svc}, nil)
}

func (q *poll) replyEmpty(code int) {
	q.reply(code, store.GetNoMessageInQueue, &pop.Response{PopTime: q.svc.o.Clock.Millis()})
}

// replyConfirmed responds with messages once the replicas know that they are invisible. If they do not confirm that, the
// messages are released.
func (q *poll) replyConfirmed(resp *pop.Response) {
	w := q.svc.o.Durable
	end := q.svc.engine.LastPut()
	if !w.Replicated() || !w.Confirms(end) {
		q.reply(codec.RespSuccess, store.GetFound, resp)
		return
	}
	kept := *resp
	resp.Body = nil // it is not reused
	w.Confirm(end, func(err error) {
		if err != nil {
			q.svc.unconfirmed.Store(int64(end))
			q.svc.releaseSoon(&kept)
			q.done(Result{}, err)
			return
		}
		q.reply(codec.RespSuccess, store.GetFound, &kept)
	})
}

var errReplicasBehind = refusal.New(codec.RespSystemError, "no messages are popped until the replicas confirm earlier pops")

// awaitsReplicas reports whether the last pop that failed is still not confirmed, so that another would fail too.
func (svc *Service) awaitsReplicas() bool {
	end := svc.unconfirmed.Load()
	if end == 0 {
		return false
	}
	if at := min(store.PhyOffset(end), svc.o.Store.MaxPhyOffset()); svc.o.Durable.Confirms(at) &&
		!svc.o.Store.ChangeDurable(at, 0, func(store.PutStatus) {}) {
		return true
	}
	svc.unconfirmed.CompareAndSwap(end, 0)
	return false
}

// popBodies are buffers of messages that were popped.
var popBodies = sync.Pool{New: func() any { return new([]byte) }}

// maxKeptPopBody bounds one of them.
const maxKeptPopBody = 256 << 10

func (q *poll) count(resp *pop.Response, began int64) {
	svc := q.svc
	for i := range resp.Taken {
		n := &resp.Taken[i]
		if q.lite != nil {
			n.Topic = q.topic.Name
		}
		c := svc.o.Stats.GroupGet(q.group.Name, n.Topic)
		c.Count(n.QueueID, n.Count, n.Bytes, clock.Steady(svc.o.Clock)-began)
		if !q.req.Order {
			c.CheckPoint()
		}
	}
	svc.o.Stats.CountGet(resp.Count, q.topic.System)
}
