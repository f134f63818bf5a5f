package operations_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/client"
)

// broker-a stays in the routes, but broker-b cannot ask it until after a second absence.
func TestGroupMissesNothingOfABrokerThatIsAwayAgainBeforeAnAnswer(t *testing.T) {
	for name, with := range map[string]func(*testing.T, func(*fleet)){"empty": withEmptyTopic, "old": withOldTopic} {
		t.Run(name, func(t *testing.T) {
			with(t, func(f *fleet) {
				f.b.HangUpAndStop()
				var lacksA atomic.Bool
				s, addrOfA := f.b.Setup, f.a.Addr().String()
				link := &cable{dial: func(ctx context.Context, addr string) (net.Conn, error) {
					if addr == addrOfA && lacksA.Load() {
						return nil, net.ErrClosed
					}
					return s.Network.Dial(ctx, addr)
				}}
				s.Namesrv = client.DialerFunc(link.DialContext)
				f.b = Start(f, s)
				Elapse(time.Minute)
				link.setCut(true)
				lacksA.Store(true)
				Elapse(time.Second)
				f.beginOnA("pops")
				link.setCut(false)
				f.b.SendN("T", 0, 3)
				Elapse(5 * time.Minute)
				link.setCut(true)
				Elapse(time.Second)
				link.setCut(false)
				Elapse(time.Minute)
				lacksA.Store(false)
				Elapse(time.Minute)
				require.Equal(f, []string{"m0", "m1", "m2"}, beginPopping(f, "pops", 0))
			})
		})
	}
}
