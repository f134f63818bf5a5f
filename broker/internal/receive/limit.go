package receive

import (
	"math"

	"skylark/broker/internal/clients"
	"skylark/broker/pop"
	"skylark/codec"
	"skylark/internal/budget"
	"skylark/internal/clock"
	"skylark/internal/rate"
)

// inLine is the queue id under which a pop is parked while it waits for max.receive.rate.
const inLine = math.MinInt32

// limitRate sets how many messages the pop may take. If it returns false, the pop waits for its turn or was answered.
func (q *poll) limitRate(grant *rate.Grant, now int64) bool {
	limit := q.group.ReceiveLimit
	if limit == nil {
		q.req.MaxNew = 0
		return true
	}
	if grant.N == 0 {
		*grant = limit.Take(q.req.MaxMsgs, now)
	}
	if q.req.MaxNew = grant.N; grant.N > 0 {
		return true
	}
	code := codec.RespPollingTimeout
	if now < q.lineDeadline {
		if q.awaitTurn(limit) {
			return false
		}
		code = codec.RespPollingFull
	}
	q.wakeNext()
	q.replyEmpty(code)
	return false
}

// awaitTurn parks the poll in its group's line, and reports whether there was room.
func (q *poll) awaitTurn(limit *rate.Pacer) bool {
	svc, c, polls, queueID := q.svc, q.conn, q.svc.engine.Polling(), q.req.QueueID
	w := &pop.Waiter{Topic: q.req.Topic, Group: q.req.Group, QueueID: inLine, Conn: c.ID(), Fire: q.fire, Owner: q.caller,
		Deadline: q.lineDeadline - clock.Steady(svc.o.Clock) + svc.o.Clock.Millis()}
	t := &rate.Ticket{Want: q.req.MaxMsgs, Wake: func() { polls.Fire(w) }, Gone: func() bool { return clients.Closed(c) }}
	q.ticket = t
	q.waiter.Store(w)
	limit.Join(rate.Flow{Client: c.RemoteAddr(), Topic: w.Topic, QueueID: queueID}, t)
	if !parkCharged(polls, w, budget.Of(c), q.bytes) {
		unused := t.Leave()
		unused.Settle(0)
		return false
	}
	svc.o.Clients.ForgetIfClosed(c)
	if t.Due() || q.isCanceled() {
		polls.Fire(w)
	}
	return true
}
