package operations_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/client"
	"skylark/codec"
	"skylark/internal/ops"
	"skylark/internal/vfs"
)

// lossyConn delays what it reads, and then drops it unless arrives agrees.
type lossyConn struct {
	net.Conn
	arrives func() bool
	ended   <-chan struct{}
}

const lossyLatency = 25 * time.Millisecond

func (c lossyConn) Read(p []byte) (int, error) {
	for {
		n, err := c.Conn.Read(p)
		select {
		case <-time.After(lossyLatency):
		case <-c.ended:
		}
		if err != nil || c.arrives() {
			return n, err
		}
	}
}

// lossyToB returns a dialer whose connections to broker-b are lossyConns.
func (f *fleet) lossyToB(arrives func() bool) client.Dialer {
	return client.DialerFunc(func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := f.b.Setup.Namesrv.DialContext(ctx, network, addr)
		if err == nil && addr == f.b.Addr().String() {
			c = lossyConn{c, arrives, f.Context().Done()}
		}
		return c, err
	})
}

// joinOver lets broker-b join, and decides on its answers to broker-a.
func (f *fleet) joinOver(arrives func() bool) {
	f.must("broker join", "name=broker-b grace=0s")
	f.a.Setup.Namesrv = f.lossyToB(arrives)
	f.a = f.a.Restart()
	Elapse(time.Second)
}

func TestRecallPassesABrokerThatFails(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		var silent atomic.Bool
		s := f.a.Setup
		s.FS, s.Conf = vfs.NewMem(), s.Conf+"brokerName=broker-c\n"
		c := Start(f.T, s)
		c.CreateTopic("T", 1, 6)
		f.joinOver(func() bool { return !silent.Load() })
		var handles []string
		for i := range 8 {
			handles = append(handles, RecallOf(f.T, f.a.MustSend("T", 0, TimedProps(fmt.Sprint(i), 2*time.Minute), "x")))
		}
		f.must("broker retire", "name=broker-a grace=0s")
		require.NotEmpty(f, c.All(codec.TimerTopic, 0))
		silent.Store(true)
		for _, handle := range handles {
			require.Contains(f, f.a.RecallFromT(handle).Remark, "may have moved to broker-b")
		}
		Elapse(2 * time.Minute)
		require.Empty(f, Texts(c.All("T", 0)))
	})
}

// broker-b falls silent when it has a number of messages. Only the last of them is in doubt.
func TestRetiringBrokerEndsWhileAnotherIsSilent(t *testing.T) {
	check := func(props string, taken int, end func(*Instance) *Instance) {
		twoBrokers(t, "", func(f *fleet) {
			var mended atomic.Bool
			f.joinOver(func() bool {
				return mended.Load() || int(f.b.Store().MaxOffset(codec.TimerTopic, 0)) < taken
			})
			for i := range 20 {
				f.a.MustSend("T", 0, props, fmt.Sprint(i))
			}
			f.fails("broker retire", "name=broker-a grace=0s wait=1s", "not finished")
			began := time.Now()
			f.a = end(f.a)
			require.Less(f, time.Since(began), 3*time.Second)
			mended.Store(true)
			Elapse(time.Second)
			f.must("broker retire", "name=broker-a")
			Elapse(time.Minute)
			require.Empty(f, f.a.All("T", 0))
			require.Len(f, Texts(f.b.All("T", 0)), 20+min(taken, 1))
		})
	}
	check("DELAY\x015\x02", 0, (*Instance).Restart)
	check("DELAY\x015\x02", 10, (*Instance).Kill)
	check("TIMER_DELAY_SEC\x0160\x02", 10, (*Instance).Kill)
}

// The messages come due faster than broker-b takes them, so some stay between those that move.
func TestRetireRepeatsNothingOfABusyDelayLevel(t *testing.T) {
	if testing.Short() {
		t.Skip("takes a second")
	}
	twoBrokers(t, "", func(f *fleet) {
		f.joinOver(func() bool { return true })
		const sent = 1000
		for i := range sent {
			f.a.MustSend("T", 0, "DELAY\x015\x02", fmt.Sprint(i))
			Elapse(10 * time.Millisecond)
		}
		Elapse(20 * time.Second)
		f.must("broker retire", "name=broker-a grace=0s abandon=T")
		Elapse(time.Minute)
		stayed, moved := len(f.a.All("T", 0)), len(f.b.All("T", 0))
		require.Greater(f, moved, sent/4)
		require.Equal(f, sent, stayed+moved)
	})
}

// A delay becomes a delivery time, for which the longest properties have no room.
func TestRetireWithTheLongestProperties(t *testing.T) {
	if testing.Short() {
		t.Skip("takes half a second")
	}
	twoBrokers(t, "", func(f *fleet) {
		f.must("broker join", "name=broker-b grace=0s")
		for text, props := range map[string]string{"time": TimedProps("t", time.Minute), "level": "DELAY\x015\x02",
			"delay": "TIMER_DELAY_SEC\x0160\x02"} {
			for n := codec.MaxPropertiesBytes - 100; ; n-- {
				if f.a.Send("T", 0, props+"p\x01"+strings.Repeat("x", n)+"\x02", []byte(text)).Code == codec.RespSuccess {
					break
				}
			}
		}
		f.fails("broker retire", "name=broker-a grace=0s wait=2s", "T (delayed: 2); 1 passed on", "properties")
		Elapse(time.Minute)
		require.ElementsMatch(f, []string{"level", "delay"}, Texts(f.a.All("T", 0)))
		require.Equal(f, []string{"time"}, Texts(f.b.All("T", 0)))
	})
}

func TestExportWhileABrokerIsDown(t *testing.T) {
	twoBrokers(t, "", func(f *fleet) {
		Permitted(f, f.a.UpdateConfig("commitLogMaxBytes=9000000000\nuserMaxSendRate=70"))
		f.target.Client = ops.NewClient(f.lossyToB(func() bool { return false }), time.Second)
		defer f.target.Client.Close()
		export := func() *ops.Manifest {
			f.last = ops.NewSession(f.target)
			m, err := f.last.Export(f.Context(), nil)
			require.NoError(f, err)
			require.Len(f, m.Settings, 2)
			return m
		}
		m := export()
		require.Contains(f, f.warnings(), "some settings are left out: broker-b")
		require.Equal(f, []string{"broker-a"}, m.Topics[0].Brokers)
		for _, setting := range m.Settings {
			require.Equal(f, []string{f.a.Addr().String()}, setting.Brokers)
		}
		f.b.HangUpAndStop() // the name server forgets it
		Elapse(time.Second)
		require.Equal(f, []ops.SettingSpec{{Name: "commitLogMaxBytes", Value: new("9000000000"), Brokers: []string{"broker-a"}},
			{Name: "userMaxSendRate", Value: new("70")}}, export().Settings)
	})
}
