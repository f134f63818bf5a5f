package grpcserver

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	v2 "github.com/apache/rocketmq-clients/golang/v5/protocol/v2"

	"skylark/internal/fanout"
	"skylark/internal/shared/backend"
)

const (
	// maxLeases bounds the messages that are renewed, at about 400 bytes each, and maxClientLeases those of one client.
	maxLeases, maxClientLeases = 1 << 18, 1 << 15
	// renewTimeout bounds one change of an invisible time that no client waits for.
	renewTimeout = 3 * time.Second
)

// lease keeps a message invisible while a push consumer works on it.
type lease struct {
	table     *leaseTable
	origin    *backend.Call
	first     delivery // as the client knows it
	since     time.Time
	response  *response
	retries   int32 // of the message
	visibleAt atomic.Int64

	mu        sync.Mutex // held during a renewal; taken before the table's
	current   receipt
	failures  int
	suspended bool // the client has tried to settle the message, so it is not renewed any more
}

// assignedQueue is what a push consumer polls, with one receive at a time.
type assignedQueue struct {
	topic, broker string
	id            int32
}

// response is what one receive has sent. The client's next receive for its queue shows whether it has arrived.
type response struct {
	queue     assignedQueue
	conn      *conn
	stream    *telemetryStream // the client's at that time
	attemptID string
	leases    []*lease
	doubtful  atomic.Bool // the client had reconnected by its next receive
	arrived   atomic.Bool // the client has tried to settle one of the messages
}

// mayBeLost keeps its messages from being renewed. A client that has them can acknowledge them in the time that is left.
func (r *response) mayBeLost() bool {
	return r.doubtful.Load() && !r.arrived.Load() && r.conn.closed.Load()
}

// leaseTable holds the leases of one client.
type leaseTable struct {
	total *atomic.Int64 // of all clients

	mu    sync.Mutex
	byKey map[delivery]*lease
	// unconfirmed has the last response for each queue, until one of its leases ends.
	unconfirmed map[assignedQueue]*response
	keyed       bool // its group orders by key
	closed      bool
}

// leaseKey leaves out what the broker ignores in an ordered receipt. A receive repeated within a millisecond may begin
// at a later offset, and the first lease would go on renewing a message that the client has given back.
func (d *delivery) leaseKey() delivery {
	key := *d
	if key.Orderly() {
		key.StartOffset = 0
	}
	return key
}

func (t *leaseTable) checkRoom() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.byKey) >= maxClientLeases || t.total.Load() >= maxLeases {
		return refuse(v2.Code_TOO_MANY_REQUESTS, "too many unacknowledged messages with auto_renew: max is %d for a client "+
			"and %d in all", maxClientLeases, maxLeases)
	}
	return nil
}

func (t *leaseTable) add(c *call, r *receiver, messages []outgoing) error {
	origin, now := new(c.Call), time.Now() // the original would keep its whole request alive
	sent := &response{queue: r.queue, conn: c.conn, stream: r.client.stream.Load(), attemptID: r.header.AttemptID,
		leases: make([]*lease, len(messages))}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return refuse(v2.Code_MESSAGE_NOT_FOUND, "the client has left")
	}
	if t.byKey == nil {
		t.byKey, t.unconfirmed = map[delivery]*lease{}, map[assignedQueue]*response{}
	}
	before := len(t.byKey)
	t.keyed, t.unconfirmed[r.queue] = r.byKey, sent
	for i := range messages {
		m := &messages[i]
		l := &lease{table: t, origin: origin, first: r.delivery(m), since: now, response: sent, retries: m.ReconsumeTimes,
			current: m.receipt}
		l.visibleAt.Store(m.receipt.visibleAt())
		t.byKey[l.first.leaseKey()], sent.leases[i] = l, l
	}
	t.total.Add(int64(len(t.byKey) - before))
	return nil
}

// checkLastResponse judges it by the next receive. Some SDKs repeat their attempt id if they got none. For an ordered
// group, the broker then sends the same messages again.
func (s *Server) checkLastResponse(c *call, r *receiver) {
	t := &r.client.leases
	t.mu.Lock()
	last := t.unconfirmed[r.queue]
	delete(t.unconfirmed, r.queue)
	t.mu.Unlock()
	switch {
	case last == nil:
	case last.attemptID != "" && last.attemptID == r.header.AttemptID && !last.leases[0].first.Orderly():
		s.releaseAll(last.leases, notTried)
	default:
		last.doubtful.Store(last.conn != c.conn && last.stream != r.client.stream.Load()) // a load balancer may change only conn
	}
}

// grace is how long the leases outlast their connection. A consumer that lives goes on with the keys that it has.
func (t *leaseTable) grace() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.keyed && len(t.byKey) > 0 {
		return reconnectGrace
	}
	return 0
}

// due returns the leases whose messages become visible by a time in ms, or by orderedBy if they are ordered.
func (t *leaseTable) due(by, orderedBy int64) (list []*lease) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, l := range t.byKey {
		if at := l.visibleAt.Load(); at <= by || l.first.Orderly() && at <= orderedBy {
			list = append(list, l)
		}
	}
	return list
}

// close refuses further leases and returns the present ones.
func (t *leaseTable) close() []*lease {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	return t.due(math.MaxInt64, 0)
}

// forgetPortable closes the table, and drops the leases of messages that the client can acknowledge through another proxy.
func (t *leaseTable) forgetPortable() {
	for _, l := range t.close() {
		if l.first.Orderly() || l.visibleAt.Load() == l.first.visibleAt() {
			l.finish(nil)
		}
	}
}

// suspendLease stops the renewal of a message and puts its current receipt into d. It returns nil if there is no lease.
func (s *Server) suspendLease(c *call, d *delivery) *lease {
	if s.leases.Load() == 0 {
		return nil
	}
	cl := s.clients.find(c.key)
	if cl == nil {
		return nil
	}
	cl.leases.mu.Lock()
	l := cl.leases.byKey[d.leaseKey()]
	cl.leases.mu.Unlock()
	if l != nil {
		l.response.arrived.Store(true)
		*d, _ = l.suspend()
	}
	return l
}

func (l *lease) suspend() (d delivery, wasActive bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	wasActive, l.suspended = !l.suspended, true
	return l.delivery(), wasActive
}

func (l *lease) delivery() delivery { return delivery{l.first.topic, l.first.group, l.current} }

// finish removes a lease, which may be nil. After an error that may pass, the lease stays for the next attempt.
func (l *lease) finish(err error) {
	if l == nil || err != nil && statusOf(err).Code != v2.Code_INVALID_RECEIPT_HANDLE {
		return
	}
	t := l.table
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.unconfirmed[l.response.queue] == l.response {
		delete(t.unconfirmed, l.response.queue)
	}
	if t.byKey[l.first.leaseKey()] == l {
		delete(t.byKey, l.first.leaseKey())
		t.total.Add(-1)
	}
}

// renewLeases renews ordered messages at half time already, so that they outlast a failover or a stop of this proxy.
// A broker that does not answer holds up the others for one renewTimeout.
func (s *Server) renewLeases() {
	if s.leases.Load() == 0 {
		return
	}
	due, now := map[string][]*lease{}, time.Now()
	by, orderedBy := now.Add(millis(s.cfg.RenewAheadTimeMillis)), now.Add(millis(s.cfg.DefaultInvisibleTimeMills/2))
	for _, cl := range s.clients.all() {
		for _, l := range cl.leases.due(by.UnixMilli(), orderedBy.UnixMilli()) {
			due[l.first.Broker] = append(due[l.first.Broker], l)
		}
	}
	fanout.Each(slices.Collect(maps.Values(due)), len(due), func(ofBroker []*lease) {
		var silent atomic.Bool
		fanout.Each(ofBroker, maxParallel, func(l *lease) {
			if !silent.Load() && !s.renew(l, by.UnixMilli()) {
				silent.Store(true)
			}
		})
	})
}

// renew reports whether it ended in time. A failure counts if the message becomes visible by a time in ms.
func (s *Server) renew(l *lease, by int64) (inTime bool) {
	ctx, cancel := context.WithTimeout(s.running, renewTimeout)
	defer cancel()
	l.mu.Lock()
	defer l.mu.Unlock()
	switch d, user := l.delivery(), l.origin.Principal; {
	case d.visibleAt() <= time.Now().UnixMilli():
		l.finish(nil)
	case l.suspended, l.response.mayBeLost(), l.failures >= max(s.cfg.MaxRenewRetryTimes, 1), s.draining.Err() != nil:
	case user != nil && user.Consume(d.topic, d.group) != nil:
	case time.Since(l.since) >= millis(s.cfg.RenewMaxTimeMillis): // the attempt counts as failed
		if g, err := s.o.Backend.Group(ctx, d.group); err == nil {
			s.release(l.origin, &d, g.GroupRetryPolicy.NextDelay(l.retries).Milliseconds(), failed)
		}
		l.finish(nil)
	default:
		// Unlike Java's, the period does not grow, so messages return sooner after a crash of the proxy.
		to := change{invisible: s.cfg.DefaultInvisibleTimeMills, renewal: new(true)}
		if err := s.changeInvisible(ctx, l.origin, &d, to); err != nil {
			s.o.Log.Debug("invisible time not renewed", "topic", d.topic, "group", d.group, "error", err)
			if l.finish(err); d.visibleAt() <= by {
				l.failures++
			}
			break
		}
		l.current, l.failures = d.receipt, 0
		l.visibleAt.Store(d.visibleAt())
	}
	return ctx.Err() == nil
}

// attempt says whether a delivery counts as an attempt.
type attempt bool

const failed, notTried attempt = false, true

// releaseAll ends leases, and makes their messages visible soon unless the client has tried to settle them.
func (s *Server) releaseAll(leases []*lease, a attempt) {
	fanout.Each(leases, maxParallel, func(l *lease) {
		if d, wasActive := l.suspend(); wasActive {
			s.release(l.origin, &d, s.cfg.InvisibleTimeMillisWhenClear, a)
		}
		l.finish(nil)
	})
}

// release makes a message visible after some ms. If that fails, it becomes visible when its receipt expires.
func (s *Server) release(origin *backend.Call, d *delivery, after int64, a attempt) {
	ctx, cancel := context.WithTimeout(s.running, renewTimeout)
	defer cancel()
	if ctx.Err() != nil || d.visibleAt() <= time.Now().UnixMilli() {
		return
	}
	if err := s.changeInvisible(ctx, origin, d, change{invisible: after, suspend: new(a == notTried)}); err != nil {
		s.o.Log.Debug("message not released", "topic", d.topic, "group", d.group, "error", err)
	}
}
