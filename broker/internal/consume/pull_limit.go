package consume

import (
	"skylark/broker/hold"
	"skylark/broker/internal/clients"
	"skylark/internal/clock"
	"skylark/internal/rate"
	"skylark/store"
)

// limitRate applies max.receive.rate to the read in q.get. If done is true, the pull waits for its turn or was answered.
func (q *Pull) limitRate(limit *rate.Pacer) (outcome pullOutcome, done bool) {
	if q.grant.N == 0 {
		q.grant = limit.Take(q.get.MaxMsgs, q.Millis)
	}
	if q.grant.N > 0 {
		q.get.MaxMsgs = min(q.get.MaxMsgs, q.grant.N)
		return 0, false
	}
	res, st, at := &q.res, q.svc.o.Store, q.get.Offset
	res.MinOffset, res.MaxOffset = st.MinOffset(q.get.Topic, q.get.QueueID), st.MaxOffset(q.get.Topic, q.get.QueueID)
	if at < res.MinOffset || at >= res.MaxOffset { // it will find nothing, unless a message arrives just now
		q.get.MaxMsgs = min(q.get.MaxMsgs, 1)
		return 0, false
	}
	q.commit()
	res.NextOffset, res.SuggestSlave = at, false
	if q.notePull(); q.awaitTurn(limit) {
		return pullParked, true
	}
	res.Status = store.GetNoMatchedMessage // "no new message" would tell the consumer that it has read everything
	return q.answer(), true
}

// awaitTurn parks the pull in its group's line. It is parked under a negative queue id of its own, where no message arrives.
func (q *Pull) awaitTurn(limit *rate.Pacer) bool {
	svc, c, now := q.svc, q.Conn, clock.Steady(q.svc.o.Clock)
	if q.deadline == 0 {
		q.deadline = now + max(q.pollMillis(), rate.ShortWaitMillis)
	}
	if q.Oneway || now >= q.deadline {
		return false
	}
	key := hold.Key{Topic: q.topic.Name, QueueID: ^int32(svc.tickets.Add(1) << 1 >> 1)}
	t := &rate.Ticket{Want: q.get.MaxMsgs, Wake: func() { svc.parked.WakeQueue(key) },
		Gone: func() bool { return clients.Closed(c) }}
	limit.Join(rate.Flow{Client: c.RemoteAddr(), Topic: q.topic.Name, QueueID: q.get.QueueID}, t)
	hp := q.keep()
	hp.ticket, hp.cold = t, q.afterCold
	if !hp.charge() || !svc.parked.Park(key, c.ID(), svc.o.Clock.Millis()+q.deadline-now, hp) {
		q.grant = t.Leave()
		hp.release()
		return false
	}
	if t.Due() {
		t.Wake()
	}
	svc.o.Clients.ForgetIfClosed(c)
	return true
}

// endOf is the end of a queue for the table of long polls.
func (svc *Service) endOf(topic string, queueID int32) store.QueueOffset {
	if queueID < 0 {
		return 0
	}
	return svc.o.Store.MaxOffset(topic, queueID)
}
