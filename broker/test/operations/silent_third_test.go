package operations_test

import (
	"context"
	"errors"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	. "skylark/broker/internal/brokertest"
	"skylark/client"
	"skylark/internal/vfs"
)

// broker-c never answers broker-b, like a broker that denies its credentials. That leaves no question open at broker-a.
func TestSilentThirdBrokerGivesANewGroupNoHistory(t *testing.T) {
	twoBrokers(t, "initPopOffsetByCheckMsgInMem=false\n", func(f *fleet) {
		s := f.a.Setup
		s.FS, s.Conf = vfs.NewMem(), s.Conf+"brokerName=broker-c\n"
		c := Start(f, s)
		c.CreateTopic("T", 1, 6)
		f.b.HangUpAndStop()
		s = f.b.Setup
		s.Namesrv = client.DialerFunc(func(ctx context.Context, _, addr string) (net.Conn, error) {
			if addr == c.Self.Addr.Text {
				return nil, errors.New("no route to host")
			}
			return s.Network.Dial(ctx, addr)
		})
		f.b = Start(f, s)
		f.b.CreateTopic("T", 1, 6)
		f.b.MustSend("T", 0, "", "old")
		Elapse(time.Minute)
		f.b.HangUpAndStop()
		Elapse(62 * time.Minute)

		f.beginOnA("pops")
		f.b = Start(f, s)
		f.b.SendN("T", 0, 3)
		Elapse(time.Minute)
		require.Equal(f, []string{"m0", "m1", "m2"}, beginPopping(f, "pops", 0))
	})
}
