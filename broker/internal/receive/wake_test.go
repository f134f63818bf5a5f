package receive

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"skylark/broker/internal/servicetest"
	"skylark/broker/pop"
	"skylark/codec"
	"skylark/reactor"
	"skylark/store/storetest"
)

// parkingConn calls a function between a pop that found nothing and its parking, which asks for the connection's id.
type parkingConn struct {
	*servicetest.Conn
	meanwhile func()
}

func (c *parkingConn) ID() uint64 {
	c.meanwhile()
	return c.Conn.ID()
}

// poller pops two messages of T at a time, and keeps their bodies.
type poller struct {
	*Service
	t       *testing.T
	ordered bool
	got     []string
	receipt pop.Receipt // of the last pop
}

// runPoller calls f when a and b are popped, and c is left.
func runPoller(t *testing.T, conf string, ordered bool, f func(*poller, *servicetest.Env)) {
	servicetest.Run(t, conf, func(t *testing.T, e *servicetest.Env) {
		p := &poller{Service: newService(t, e), t: t, ordered: ordered}
		for _, text := range []string{"a", "b", "c"} {
			e.Put(text)
		}
		p.poll(e.Connect())
		p.expect("a", "b")
		f(p, e)
	})
}

func (p *poller) poll(c reactor.Conn) {
	h := codec.PopMessageRequestHeader{ConsumerGroup: "g", Topic: "T", QueueID: -1, MaxMsgNums: 2, InvisibleTime: 60_000,
		PollTime: 20_000, InitMode: codec.ConsumeInitModeMin, Order: p.ordered}
	require.NoError(p.t, p.Pop(&h, c, nil, codec.LanguageGo, func(res Result, err error) {
		if err == nil {
			p.got = append(p.got, servicetest.Bodies(p.t, res.Body)...)
			p.receipt = pop.Receipt{PopTime: res.PopTime, Invisible: h.InvisibleTime, ReviveQID: res.ReviveQID}
		}
	}))
}

func (p *poller) ackFirstPop() {
	_, errs := p.engine.AckBatch(new(p.receipt), "T", "g", []codec.QueueOffset{0, 1})
	require.Equal(p.t, []error{nil, nil}, errs)
}

// expect checks what has come since its last call. No time passes.
func (p *poller) expect(want ...string) {
	p.t.Helper()
	synctest.Wait()
	require.Equal(p.t, want, p.got)
	p.got = nil
}

// elapse lets virtual time pass.
func elapse(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func TestPollSeesAnOrderedAckWhileItParks(t *testing.T) {
	runPoller(t, "", true, func(p *poller, e *servicetest.Env) {
		p.poll(&parkingConn{e.Connect(), sync.OnceFunc(p.ackFirstPop)})
		p.expect("c")
	})
}

func TestPollSeesAResetWhileItParks(t *testing.T) {
	runPoller(t, "", true, func(p *poller, e *servicetest.Env) {
		p.poll(&parkingConn{e.Connect(), sync.OnceFunc(func() {
			require.NoError(p.t, e.Offsets.AssignReset("T", "g", 0, 1))
			p.engine.Moved("T", "g", 0, 1)
		})})
		p.expect("b", "c")
	})
}

func TestAcksWakeAPollAtALimitOfOpenPops(t *testing.T) {
	for _, conf := range []string{"enablePopMessageThreshold=true\npopInflightMessageThreshold=1\n",
		"enablePopBufferMerge=true\npopCkOffsetMaxQueueSize=1\n"} {
		runPoller(t, conf, false, func(p *poller, e *servicetest.Env) {
			parked := 0
			p.poll(&parkingConn{e.Connect(), func() { parked++ }})
			elapse(time.Second)
			p.expect()
			require.Equal(p.t, 1, parked, "nothing wakes it at the limit")
			p.ackFirstPop()
			elapse(200 * time.Millisecond)
			p.expect("c")
		})
	}
}

// watch adds tag to what has come once there is a message for it.
func (p *poller) watch(c reactor.Conn, tag string) {
	h := codec.NotificationRequestHeader{ConsumerGroup: "g", Topic: "T", QueueID: -1, PollTime: 20_000,
		Order: p.ordered, Exp: tag}
	require.NoError(p.t, p.Watch(&h, c, nil, func(has, _ bool) {
		if has {
			p.got = append(p.got, tag)
		}
	}))
	elapse(time.Second)
	p.expect()
}

func TestMessageWakesTheWatchWithItsTag(t *testing.T) {
	runPoller(t, "useMessageFilterForNotification=true\n", false, func(p *poller, e *servicetest.Env) {
		p.watch(e.Connect(), "old")
		p.watch(e.Connect(), "new")
		e.Store.Append(storetest.Message("T", 0, "d", "new", ""))
		require.Equal(p.t, 4, e.Count("T", 0))
		p.expect("new")
	})
}

func TestResetWakesAnOrderedWatch(t *testing.T) {
	runPoller(t, "", true, func(p *poller, e *servicetest.Env) {
		p.watch(e.Connect(), "*")
		require.NoError(p.t, e.Offsets.AssignReset("T", "g", 0, 0))
		p.engine.Moved("T", "g", 0, 0)
		p.expect("*")
	})
}

func TestClosedPollPassesItsWakeUpOn(t *testing.T) {
	runPoller(t, "", true, func(p *poller, e *servicetest.Env) {
		gone := e.Connect()
		p.poll(gone)
		p.poll(e.Connect())
		e.Clients.Disconnect(gone, nil)
		p.ackFirstPop()
		p.expect("c")
	})
}
