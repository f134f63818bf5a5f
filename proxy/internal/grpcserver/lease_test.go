package grpcserver

import (
	"context"
	"log/slog"
	"math"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/broker/pop"
	"skylark/codec"
	"skylark/config"
	"skylark/internal/shared/backend"
)

// renewals stands for brokers that note until when each message is invisible. One named "hung" never answers.
type renewals struct {
	backend.Backend
	mu        sync.Mutex
	downUntil time.Time
	visibleAt map[codec.QueueOffset]time.Time
	lapsed    bool // a message was visible when its change came
}

func (b *renewals) ChangeInvisible(ctx context.Context, _ *backend.Call, broker string,
	h *codec.ChangeInvisibleTimeRequestHeader) (*codec.ChangeInvisibleTimeResponseHeader, error) {
	if broker == "hung" {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	now := time.Now()
	if now.Before(b.downUntil) {
		return nil, backend.Errorf(codec.RespSystemError, "no master")
	}
	b.lapsed = b.lapsed || !now.Before(b.visibleAt[h.Offset])
	b.visibleAt[h.Offset] = now.Add(millis(h.InvisibleTime))
	r, err := parseReceipt(h.ExtraInfo)
	return &codec.ChangeInvisibleTimeResponseHeader{PopTime: now.UnixMilli(), InvisibleTime: h.InvisibleTime,
		ReviveQID: r.ReviveQID}, err
}

// leaseRig is a server with default settings and one push consumer, in virtual time.
type leaseRig struct {
	*Server
	*renewals
	t    *testing.T
	call *call
	stop func()
}

func runLeases(t *testing.T, f func(*testing.T, *leaseRig)) {
	synctest.Test(t, func(t *testing.T) {
		b := &renewals{visibleAt: map[codec.QueueOffset]time.Time{}}
		r := &leaseRig{Server: New(Options{Config: config.NewProxySet(), Backend: b, Log: slog.New(slog.DiscardHandler)}),
			renewals: b, t: t}
		r.stop = sync.OnceFunc(func() { r.Server.Close(context.Background()) })
		defer r.stop()
		r.connect()
		r.every(time.Second, r.expireClients)
		r.every(millis(r.cfg.RenewSchedulePeriodMillis), r.renewLeases)
		f(t, r)
	})
}

func (r *leaseRig) connect() {
	r.call = &call{key: clientKey{id: "c"}, conn: &conn{}}
	cl, err := r.client(r.call)
	require.NoError(r.t, err)
	r.clients.mu.Lock()
	defer r.clients.mu.Unlock()
	cl.expires = time.Now().Add(time.Hour)
}

// hold gives the consumer a response. scope is empty for a group without order.
func (r *leaseRig) hold(broker, scope string, offsets ...codec.QueueOffset) {
	r.renewals.mu.Lock()
	defer r.renewals.mu.Unlock()
	var messages []outgoing
	for _, at := range offsets {
		m := outgoing{receipt: receipt{Receipt: pop.Receipt{Broker: broker, PopTime: time.Now().UnixMilli(),
			Invisible: r.cfg.DefaultInvisibleTimeMills, Offset: at}}}
		if scope != "" {
			m.receipt.ReviveQID = codec.PopOrderReviveQueue
		}
		messages, r.visibleAt[at] = append(messages, m), time.UnixMilli(m.receipt.visibleAt())
	}
	cl := r.clients.find(r.call.key)
	require.NoError(r.t, cl.leases.add(r.call, &receiver{client: cl, byKey: scope == "key"}, messages))
}

// invisibleAfter lets time pass, and returns how much longer message 0 is invisible. It must have been so until now.
func (r *leaseRig) invisibleAfter(d time.Duration) time.Duration {
	r.t.Helper()
	<-time.After(d)
	synctest.Wait()
	r.renewals.mu.Lock()
	defer r.renewals.mu.Unlock()
	require.False(r.t, r.lapsed)
	return time.Until(r.visibleAt[0])
}

func TestHungBrokerDelaysNoRenewalAtAnother(t *testing.T) {
	runLeases(t, func(t *testing.T, r *leaseRig) {
		for at := range codec.QueueOffset(3000) {
			r.hold("hung", "", at+1)
			if at%1000 == 0 {
				<-time.After(5 * time.Second)
			}
		}
		r.hold("a", "", 0)
		require.Positive(t, r.invisibleAfter(5*time.Minute))
	})
}

func TestOrderedMessageStaysInvisibleThroughAnOutageAtAnyTime(t *testing.T) {
	for at := time.Duration(0); at < time.Minute; at += 2 * time.Second {
		runLeases(t, func(t *testing.T, r *leaseRig) {
			r.hold("a", "key", 0)
			r.invisibleAfter(at)
			r.renewals.mu.Lock()
			r.downUntil = time.Now().Add(20 * time.Second)
			r.renewals.mu.Unlock()
			require.Positive(t, r.invisibleAfter(2*time.Minute), "outage at %v", at)
		})
	}
}

func TestStopReleasesNoOrderedMessage(t *testing.T) {
	for at := time.Duration(0); at < 2*time.Minute; at += 7 * time.Second {
		for _, scope := range []string{"queue", "key"} {
			runLeases(t, func(t *testing.T, r *leaseRig) {
				r.hold("a", scope, 0)
				r.invisibleAfter(at)
				r.stop()
				require.GreaterOrEqual(t, r.invisibleAfter(0), 25*time.Second, "stop at %v", at)
			})
		}
	}
}

func TestLostConnectionKeepsItsKeysForAWhile(t *testing.T) {
	f := func(name, scope string, check func(*testing.T, *leaseRig)) {
		t.Run(name, func(t *testing.T) {
			runLeases(t, func(t *testing.T, r *leaseRig) {
				r.hold("a", scope, 0)
				r.call.conn.closed.Store(true)
				check(t, r)
			})
		})
	}
	f("by queue", "queue", func(t *testing.T, r *leaseRig) { require.Zero(t, r.invisibleAfter(2*time.Second)) })
	f("gone", "key", func(t *testing.T, r *leaseRig) { require.Zero(t, r.invisibleAfter(2*time.Second+reconnectGrace)) })
	f("back", "key", func(t *testing.T, r *leaseRig) {
		r.invisibleAfter(reconnectGrace)
		r.connect()
		require.Positive(t, r.invisibleAfter(5*time.Minute))
	})
}

// Go's SDK never repeats an attempt id, and others do so only after a timeout.
func TestResponseThatMayBeLostWithItsConnectionIsNotRenewed(t *testing.T) {
	f := func(name string, renewed bool, then func(r *leaseRig, receive func())) {
		t.Run(name, func(t *testing.T) {
			runLeases(t, func(t *testing.T, r *leaseRig) {
				r.clients.find(r.call.key).stream.Store(&telemetryStream{})
				r.hold("a", "key", 0, 1)
				then(r, func() { r.checkLastResponse(r.call, &receiver{client: r.clients.find(r.call.key)}) })
				require.Positive(t, r.invisibleAfter(50*time.Second))
				require.Equal(t, renewed, r.invisibleAfter(5*time.Minute) > 0)
			})
		})
	}
	nextConnection := func(r *leaseRig) {
		r.call.conn.closed.Store(true)
		r.connect()
	}
	reconnect := func(r *leaseRig) {
		nextConnection(r)
		r.clients.find(r.call.key).stream.Store(&telemetryStream{})
	}
	f("lost", false, func(r *leaseRig, receive func()) { reconnect(r); receive() })
	f("the proxy learns of it later", false, func(r *leaseRig, receive func()) {
		old := r.call.conn
		reconnect(r)
		old.closed.Store(false)
		receive()
		old.closed.Store(true)
	})
	f("arrived", true, func(r *leaseRig, receive func()) { receive(); reconnect(r); receive() })
	f("a load balancer with many connections", true, func(r *leaseRig, receive func()) { nextConnection(r); receive() })
	f("another of its messages is acknowledged", true, func(r *leaseRig, receive func()) {
		reconnect(r)
		receive()
		for _, l := range r.clients.find(r.call.key).leases.due(math.MaxInt64, 0) {
			if l.first.Offset == 1 {
				r.suspendLease(r.call, new(l.first)).finish(nil)
			}
		}
	})
}
